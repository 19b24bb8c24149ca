//! Manual edits, as with kubectl, of the objects that the operator manages.
//!
//! Invariants: objects are selected by owner reference, not by the operator's names or labels; finding none is an
//! error.

use chaos::{
    adapter::cluster_kind,
    inspect::{claims, pods},
    world::{WorldOperationError, WorldResult},
};
use kube::{
    Api, Client,
    api::{
        ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
    },
};
use serde_json::Value;

use super::{Cluster, User, kubernetes_error};

/// A Kubernetes resource type as `(group, version, kind, plural)`.
pub(crate) type ResourceType = (&'static str, &'static str, &'static str, &'static str);

pub(crate) const STATEFUL_SETS: ResourceType = ("apps", "v1", "StatefulSet", "statefulsets");
pub(crate) const CONFIG_MAPS: ResourceType = ("", "v1", "ConfigMap", "configmaps");
pub(crate) const SECRETS: ResourceType = ("", "v1", "Secret", "secrets");
pub(crate) const SERVICES: ResourceType = ("", "v1", "Service", "services");
pub(super) const PODS: ResourceType = ("", "v1", "Pod", "pods");
pub(super) const RESOURCE_QUOTAS: ResourceType = ("", "v1", "ResourceQuota", "resourcequotas");
pub(super) const LIMIT_RANGES: ResourceType = ("", "v1", "LimitRange", "limitranges");
pub(crate) const DISRUPTION_BUDGETS: ResourceType =
    ("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets");

impl User {
    /// Patches every object of `kind` that the cluster owns, or deletes them if `patch` is `None`.
    pub(crate) async fn edit_owned_objects(
        &self,
        cluster: &Cluster,
        doing: &impl ToString,
        kind: ResourceType,
        patch: Option<Value>,
    ) -> WorldResult {
        let (doing, api) =
            (doing.to_string(), namespaced_api(self.world.kube(), &self.namespace, kind));
        let owner = (cluster_kind(self.world.adapter()).1, cluster.name.as_str());
        for name in list_owned_names(&api, owner, &doing).await? {
            let edited = match &patch {
                Some(patch) => {
                    let params = PatchParams::default();
                    api.patch(&name, &params, &Patch::Merge(patch)).await.map(drop)
                }
                None => api.delete(&name, &DeleteParams::background()).await.map(drop),
            };
            edited.map_err(|error| kubernetes_error(&doing, error))?;
        }
        Ok(())
    }

    /// Deletes the cluster's CA Secret, `<cluster>-ca`.
    pub(crate) async fn delete_ca_secret(&self, cluster: &str) -> WorldResult {
        let secrets = namespaced_api(self.world.kube(), &self.namespace, SECRETS);
        let deleted = secrets.delete(&format!("{cluster}-ca"), &DeleteParams::default()).await;
        let doing = "delete the CA Secret";
        deleted.map(drop).map_err(|error| kubernetes_error(doing, error))
    }

    /// Deletes the PVCs that the cluster's pods use, regardless of their owner.
    pub(crate) async fn delete_claims(&self, cluster: &str) -> WorldResult {
        let (kube, namespace) = (self.world.kube(), self.namespace.as_str());
        for (pod, _) in
            pods::list_members(kube.clone(), namespace, cluster, self.world.adapter()).await?
        {
            claims::delete_for_pod(kube.clone(), namespace, &pod.name).await?;
        }
        Ok(())
    }
}

pub(super) fn namespaced_api(
    kube: Client,
    namespace: &str,
    kind: ResourceType,
) -> Api<DynamicObject> {
    let (group, version, kind, plural) = kind;
    let gvk = GroupVersionKind::gvk(group, version, kind);
    let resource = ApiResource::from_gvk_with_plural(&gvk, plural);
    Api::namespaced_with(kube, namespace, &resource)
}

/// Returns the names of the objects that the cluster owns. Fails if there are none.
async fn list_owned_names(
    api: &Api<DynamicObject>,
    (kind, cluster): (&str, &str),
    doing: &str,
) -> Result<Vec<String>, WorldOperationError> {
    let found = api.list(&ListParams::default()).await;
    let found = found.map_err(|error| kubernetes_error(doing, error))?;
    let names: Vec<String> = found
        .items
        .into_iter()
        .filter(|object| {
            let mut owners = object.metadata.owner_references.iter().flatten();
            owners.any(|owner| owner.kind == kind && owner.name == cluster)
        })
        .filter_map(|object| object.metadata.name)
        .collect();
    if names.is_empty() {
        return Err(WorldOperationError::Kubernetes {
            doing: doing.to_owned(),
            why: "the cluster owns no object of this kind".to_owned(),
        });
    }
    Ok(names)
}
