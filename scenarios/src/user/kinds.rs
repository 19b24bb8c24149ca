//! Everything that is in a namespace.
//!
//! Owns: the kinds that a cluster could leave behind.
//! Always holds: an object is told by kind, name and UID, so one that was recreated is another.
//! Deliberately does not know: whose objects they are; that is told from what was there before.

use kube::{
    Api, Error, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};

use super::failed;
use crate::{
    adapter::resource_of,
    world::{World, WorldFailed},
};

/// Group, version, kind, plural, whether it is in a namespace. Events and endpoints are not among
/// them: the former stay for an hour by design, the latter follow their Service.
const KINDS: [(&str, &str, &str, &str, bool); 12] = [
    ("apps", "v1", "StatefulSet", "statefulsets", true),
    ("apps", "v1", "ControllerRevision", "controllerrevisions", true),
    ("", "v1", "Pod", "pods", true),
    ("", "v1", "Service", "services", true),
    ("", "v1", "ConfigMap", "configmaps", true),
    ("", "v1", "Secret", "secrets", true),
    ("", "v1", "ServiceAccount", "serviceaccounts", true),
    ("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets", true),
    ("batch", "v1", "Job", "jobs", true),
    ("batch", "v1", "CronJob", "cronjobs", true),
    ("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims", true),
    ("", "v1", "PersistentVolume", "persistentvolumes", false),
];

/// What Kubernetes itself puts into every namespace, some moments after it was made.
const OF_EVERY_NAMESPACE: [&str; 2] = ["ConfigMap/kube-root-ca.crt", "ServiceAccount/default"];

/// An annotation of Secrets that cert-manager has written. It leaves them there when their Certificate goes (its
/// documentation, "Cleaning up Secrets when Certificates are deleted").
const OF_CERT_MANAGER: &str = "cert-manager.io/certificate-name";

/// An object that is there.
pub(super) struct Object {
    /// Kind, name and UID.
    pub(super) identity: String,
    pub(super) name: String,
    /// Whether it holds data.
    pub(super) volume: bool,
    /// The claim of a volume.
    claim: Option<String>,
}

impl Object {
    /// Whether it belongs to the cluster of this name, as far as names tell.
    pub(super) fn is_of(&self, cluster: &str) -> bool {
        self.claim.as_ref().unwrap_or(&self.name).contains(cluster)
    }
}

pub(super) async fn everything(
    world: &dyn World,
    namespace: &str,
) -> Result<Vec<Object>, WorldFailed> {
    let mut objects = Vec::new();
    let (kube, own) = (world.kube(), resource_of(world.adapter()));
    let clusters = (&*own.group, &*own.version, &*own.kind, &*own.plural, true);
    for (group, version, kind, plural, namespaced) in [clusters].into_iter().chain(KINDS) {
        let gvk = GroupVersionKind::gvk(group, version, kind);
        let resource = ApiResource::from_gvk_with_plural(&gvk, plural);
        let api: Api<DynamicObject> = if namespaced {
            Api::namespaced_with(kube.clone(), namespace, &resource)
        } else {
            Api::all_with(kube.clone(), &resource)
        };
        let found = match api.list(&ListParams::default()).await {
            Ok(found) => found,
            // A kind that the API server does not serve has no objects.
            Err(Error::Api(status)) if status.code == 404 => continue,
            // Not every user may see what is in no namespace.
            Err(Error::Api(status)) if status.code == 403 && !namespaced => continue,
            Err(error) => return Err(failed(&format!("list {plural}"), error)),
        };
        let ours = found.items.into_iter().filter(|object| {
            // Volumes are in no namespace; a claim of ours makes one ours.
            let in_namespace =
                namespaced || object.data["spec"]["claimRef"]["namespace"] == namespace;
            in_namespace && !object.annotations().contains_key(OF_CERT_MANAGER)
        });
        objects.extend(ours.map(|object| {
            let name = object.metadata.name.unwrap_or_default();
            let uid = object.metadata.uid.unwrap_or_default();
            let claim = object.data["spec"]["claimRef"]["name"].as_str();
            Object {
                identity: format!("{kind}/{name}/{uid}"),
                name: format!("{kind}/{name}"),
                volume: kind.starts_with("PersistentVolume"),
                claim: claim.map(str::to_owned),
            }
        }));
    }
    objects.retain(|object: &Object| !OF_EVERY_NAMESPACE.contains(&object.name.as_str()));
    Ok(objects)
}
