//! Lists the objects in a namespace that a deleted cluster could leave behind.
//!
//! Objects are identified by kind, name and UID, so a recreated object counts as a different one.

use chaos::{adapter::api_resource_for_cluster_kind, world::World};
use kube::{
    Api, Error, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};

use super::{UserResult, kubernetes_error};

/// The kinds checked for leftover objects, as `(group, version, kind, plural, is_namespaced)`. Not checked: Events,
/// which Kubernetes keeps for an hour by design, and Endpoints, which are deleted with their Service.
const KINDS_CHECKED_FOR_LEFTOVERS: [(&str, &str, &str, &str, bool); 12] = [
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

/// Objects that Kubernetes adds to every namespace shortly after creating it.
const NAMESPACE_DEFAULT_OBJECTS: [&str; 2] =
    ["ConfigMap/kube-root-ca.crt", "ServiceAccount/default"];

/// The annotation that identifies Secrets written by cert-manager. By design, such a Secret outlives its Certificate
/// (cert-manager documentation, "Cleaning up Secrets when Certificates are deleted").
const CERT_MANAGER_ANNOTATION: &str = "cert-manager.io/certificate-name";

pub(super) struct ListedObject {
    /// Identifies the object, in the form `KIND/NAME/UID`.
    pub(super) identity: String,
    pub(super) name: String,
    /// Whether the object is a PVC or a PersistentVolume.
    pub(super) volume: bool,
    /// For a PersistentVolume, the name of its PVC.
    claim: Option<String>,
}

impl ListedObject {
    /// Whether the object's name contains `cluster`. For a bound PersistentVolume, checks its PVC's name instead.
    pub(super) fn name_contains_cluster_name(&self, cluster: &str) -> bool {
        self.claim.as_ref().unwrap_or(&self.name).contains(cluster)
    }
}

pub(super) async fn list_objects(
    world: &dyn World,
    namespace: &str,
) -> UserResult<Vec<ListedObject>> {
    let mut objects = Vec::new();
    let (kube, own) = (world.kube(), api_resource_for_cluster_kind(world.adapter()));
    let clusters = (&*own.group, &*own.version, &*own.kind, &*own.plural, true);
    let kinds = [clusters].into_iter().chain(KINDS_CHECKED_FOR_LEFTOVERS);
    for (group, version, kind, plural, namespaced) in kinds {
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
            // The user may lack permission to list cluster-scoped objects.
            Err(Error::Api(status)) if status.code == 403 && !namespaced => continue,
            Err(error) => return Err(kubernetes_error(&format!("list {plural}"), error)),
        };
        let ours = found.items.into_iter().filter(|object| {
            // PersistentVolumes are cluster-scoped; include those claimed from this namespace.
            let in_namespace =
                namespaced || object.data["spec"]["claimRef"]["namespace"] == namespace;
            in_namespace && !object.annotations().contains_key(CERT_MANAGER_ANNOTATION)
        });
        objects.extend(ours.map(|object| {
            let name = object.metadata.name.unwrap_or_default();
            let uid = object.metadata.uid.unwrap_or_default();
            let claim = object.data["spec"]["claimRef"]["name"].as_str();
            ListedObject {
                identity: format!("{kind}/{name}/{uid}"),
                name: format!("{kind}/{name}"),
                volume: kind.starts_with("PersistentVolume"),
                claim: claim.map(str::to_owned),
            }
        }));
    }
    objects.retain(|object| !NAMESPACE_DEFAULT_OBJECTS.contains(&object.name.as_str()));
    Ok(objects)
}
