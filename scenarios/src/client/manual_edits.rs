//! Simulates a user who edits or deletes the operator's objects with kubectl.
//!
//! Owned objects are found by owner reference, so their names and labels do not matter. An edit fails if it finds no
//! object.

use chaos::{
    adapter::cluster_kind,
    inspect::{claims, pods},
    world::{WorldOperationError, WorldResult},
};
use kube::{
    Api,
    api::{
        ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
    },
};
use serde_json::Value;

use super::{Cluster, KubeErrorContext, User, UserResult};

/// A Kubernetes resource type as `(group, version, kind, plural)`.
pub(crate) type ResourceType = (&'static str, &'static str, &'static str, &'static str);

pub(crate) const STATEFUL_SETS: ResourceType = ("apps", "v1", "StatefulSet", "statefulsets");
pub(crate) const CONFIG_MAPS: ResourceType = ("", "v1", "ConfigMap", "configmaps");
pub(crate) const SECRETS: ResourceType = ("", "v1", "Secret", "secrets");
pub(crate) const SERVICES: ResourceType = ("", "v1", "Service", "services");
pub(super) const PODS: ResourceType = ("", "v1", "Pod", "pods");
pub(super) const PVCS: ResourceType = ("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims");
pub(super) const ETCD_CLUSTERS: ResourceType =
    ("etcd.etcd.io", "v1alpha1", "EtcdCluster", "etcdclusters");
pub(super) const ETCD_BACKUPS: ResourceType =
    ("etcd.etcd.io", "v1alpha1", "EtcdBackup", "etcdbackups");
pub(super) const RESOURCE_QUOTAS: ResourceType = ("", "v1", "ResourceQuota", "resourcequotas");
pub(super) const LIMIT_RANGES: ResourceType = ("", "v1", "LimitRange", "limitranges");
pub(crate) const DISRUPTION_BUDGETS: ResourceType =
    ("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets");

impl User {
    pub(super) fn api_for(
        &self,
        (group, version, kind, plural): ResourceType,
    ) -> Api<DynamicObject> {
        let gvk = GroupVersionKind::gvk(group, version, kind);
        let resource = ApiResource::from_gvk_with_plural(&gvk, plural);
        Api::namespaced_with(self.world.kube(), &self.namespace, &resource)
    }

    pub(super) async fn delete_named(
        &self,
        kind: ResourceType,
        name: &str,
        error_context: &str,
    ) -> WorldResult {
        let api = self.api_for(kind);
        api.delete(name, &DeleteParams::default()).await.map(drop).context(error_context)
    }

    /// Patches every object of `kind` that the cluster owns, or deletes them if `patch` is `None`.
    pub(crate) async fn patch_or_delete_owned_objects(
        &self,
        cluster: &Cluster,
        error_context: &impl ToString,
        kind: ResourceType,
        patch: Option<Value>,
    ) -> WorldResult {
        let (error_context, api) = (error_context.to_string(), self.api_for(kind));
        if kind == SECRETS {
            // The record of a joined cluster's CA is deleted too, so clients need the cluster's own certificate.
            self.endpoint.set_client_certificate(None);
        }
        let owner = (cluster_kind(self.world.adapter()).1, cluster.name.as_str());
        for object in list_owned_objects(&api, owner, &error_context).await? {
            let name = object.metadata.name.unwrap_or_default();
            let edited = match &patch {
                // The API server rejects changes to a CA bundle ConfigMap.
                Some(_) if object.data["immutable"] == true => continue,
                Some(patch) => merge_patch(&api, &name, patch).await,
                None => api.delete(&name, &DeleteParams::background()).await.map(drop),
            };
            edited.context(&error_context)?;
        }
        Ok(())
    }

    pub(crate) async fn delete_ca_secret(&self, cluster: &str) -> WorldResult {
        self.delete_named(SECRETS, &format!("{cluster}-ca"), "delete the CA Secret").await
    }

    /// Deletes the PVCs that the cluster's pods use, regardless of their owner.
    pub(crate) async fn delete_member_pvcs(&self, cluster: &str) -> WorldResult {
        let (kube, namespace) = (self.world.kube(), self.namespace.as_str());
        let members =
            pods::list_member_pods(kube.clone(), namespace, cluster, self.world.adapter());
        for (pod, _) in members.await? {
            claims::delete_pvcs_of_pod(kube.clone(), namespace, &pod.name).await?;
        }
        Ok(())
    }
}

pub(super) async fn merge_patch(
    api: &Api<DynamicObject>,
    name: &str,
    patch: &Value,
) -> kube::Result<()> {
    api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop)
}

/// Returns the objects that the cluster owns. Fails if there are none.
async fn list_owned_objects(
    api: &Api<DynamicObject>,
    (kind, cluster): (&str, &str),
    error_context: &str,
) -> UserResult<Vec<DynamicObject>> {
    let found = api.list(&ListParams::default()).await.context(error_context)?;
    let owned = found.items.into_iter().filter(|object| {
        let mut owners = object.metadata.owner_references.iter().flatten();
        owners.any(|owner| owner.kind == kind && owner.name == cluster)
    });
    let owned: Vec<_> = owned.collect();
    if owned.is_empty() {
        let why = format!(
            "{kind} {cluster} owns no object of that kind. Check whether the operator should have \
             created one before this step"
        );
        return Err(WorldOperationError::Kubernetes { doing: error_context.to_owned(), why });
    }
    Ok(owned)
}
