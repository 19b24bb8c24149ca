//! Creates, patches and deletes the EtcdCluster as a user would.

use chaos::{
    inspect::{cluster_api, kubernetes_error},
    world::{WorldOperationError, WorldResult},
};
use kube::{
    Api, Error,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams},
    core::Status,
    runtime::wait::delete::delete_and_finalize,
};
use serde_json::{Value, json};

use super::{Cluster, User, adapter_mapping};

/// The official etcd image, used unless the world overrides it.
const OFFICIAL_IMAGE: &str = "gcr.io/etcd-development/etcd";

impl User {
    /// Creates the cluster, with `bootstrap` as its `spec.bootstrap` if given.
    pub(crate) async fn create_cluster(
        &self,
        cluster: &Cluster,
        bootstrap: Option<Value>,
    ) -> WorldResult {
        self.in_git.lock().clone_from(&bootstrap);
        let mut resource = self.cluster_manifest(cluster)?;
        if let Some(bootstrap) = bootstrap {
            resource.data["spec"]["bootstrap"] = bootstrap;
            super::cluster::raise_quota_for_join(&mut resource.data["spec"]);
        }
        let created = self.clusters_api().create(&PostParams::default(), &resource).await;
        created.map_err(|error| kubernetes_error("create the EtcdCluster", error))?;
        self.check_adapter_fields(cluster, &resource.data).await
    }

    /// Returns the `spec.bootstrap` that the cluster was created with, as a GitOps repository would keep it.
    pub(crate) fn original_bootstrap(&self) -> Option<Value> {
        self.in_git.lock().clone()
    }

    /// Creates a second cluster in the same namespace.
    pub(crate) async fn create_second_cluster(&self, cluster: &Cluster, size: u32) -> WorldResult {
        let resource = self.cluster_manifest(&cluster.second_cluster(size))?;
        let created = self.clusters_api().create(&PostParams::default(), &resource).await;
        created.map(drop).map_err(|error| kubernetes_error("create the EtcdCluster", error))
    }

    /// Returns the etcd image name, without a tag.
    pub(crate) fn etcd_image(&self) -> &str {
        self.image.as_deref().unwrap_or(OFFICIAL_IMAGE)
    }

    /// Re-applies the cluster's original manifest like `kubectl apply --force` or a GitOps tool: if the API server
    /// rejects it as invalid, the object is deleted and recreated.
    pub(crate) async fn force_apply_original(&self, cluster: &Cluster) -> WorldResult {
        force_apply(&self.clusters_api(), &self.cluster_manifest(cluster)?).await
    }

    pub(crate) async fn scale(&self, name: &str, size: u32) -> WorldResult {
        self.merge_into_spec(name, json!({"size": size}), &format!("set the size to {size}")).await
    }

    /// Merges `spec` into the cluster's spec. `doing` describes the change for error messages.
    pub(crate) async fn change_spec(
        &self,
        cluster: &Cluster,
        doing: &impl ToString,
        spec: Value,
    ) -> WorldResult {
        self.merge_into_spec(&cluster.name, spec, &doing.to_string()).await
    }

    async fn merge_into_spec(&self, name: &str, spec: Value, doing: &str) -> WorldResult {
        let patch =
            Patch::Merge(match self.world.adapter() {
                Some(adapter) => adapter_mapping::translate_patch(adapter, name, &spec)
                    .ok_or_else(|| WorldOperationError::CannotDo {
                        world: self.world.name(),
                        what: doing.to_owned(),
                    })?,
                None => json!({"spec": spec}),
            });
        let patched = self.clusters_api().patch(name, &PatchParams::default(), &patch).await;
        patched.map(drop).map_err(|error| kubernetes_error(doing, error))
    }

    pub(crate) async fn delete_cluster(&self, name: &str) -> WorldResult {
        // A later cluster with this name reports its own endpoint.
        self.endpoint.set_cluster_endpoint(None);
        let deleted = self.clusters_api().delete(name, &DeleteParams::background()).await;
        deleted.map(drop).map_err(|error| kubernetes_error("delete the EtcdCluster", error))
    }

    pub(super) fn clusters_api(&self) -> Api<DynamicObject> {
        cluster_api(self.world.kube(), &self.namespace, self.world.adapter())
    }

    /// Builds the EtcdCluster manifest. Like a typical user's, it sets more than the required fields.
    pub(super) fn cluster_manifest(
        &self,
        cluster: &Cluster,
    ) -> Result<DynamicObject, WorldOperationError> {
        let mut resource = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdCluster",
            "metadata": {"name": cluster.name, "namespace": self.namespace},
            "spec": cluster.spec(),
        });
        if let Some(image) = &self.image {
            resource["spec"]["image"] = json!(image);
        }
        if let Some(adapter) = self.world.adapter() {
            resource = adapter_mapping::translate_manifest(adapter, &resource, self.etcd_image());
        }
        serde_json::from_value(resource)
            .map_err(|error| kubernetes_error("write the EtcdCluster", error))
    }
}

/// Applies a manifest like `kubectl apply --force`. If it cannot be created either, recreates the previous object, as
/// kubectl does (`deleteAndCreate` in `patcher.go`).
pub(super) async fn force_apply(
    clusters: &Api<DynamicObject>,
    manifest: &DynamicObject,
) -> Result<(), WorldOperationError> {
    let name = manifest.metadata.name.as_deref().unwrap_or_default();
    let params = PatchParams::apply("gitops").force();
    let apply = async |it: &DynamicObject| {
        let applied = clusters.patch(name, &params, &Patch::Apply(it)).await;
        applied.map(drop)
    };
    match apply(manifest).await {
        Err(Error::Api(status)) if is_immutable_field_error(&status) => {}
        applied => return applied.map_err(|error| kubernetes_error("apply the manifest", error)),
    }
    let before = clusters.get(name).await;
    let mut before = before.map_err(|error| kubernetes_error("read the EtcdCluster", error))?;
    let options = DeleteParams::background();
    let deleted = delete_and_finalize(clusters.clone(), name, &options).await;
    deleted.map_err(|error| {
        kubernetes_error("delete the EtcdCluster after its manifest was rejected", error)
    })?;
    let created = match apply(manifest).await {
        Err(Error::Api(status)) if is_immutable_field_error(&status) => {
            before.metadata = kube::api::ObjectMeta {
                name: before.metadata.name,
                labels: before.metadata.labels,
                annotations: before.metadata.annotations,
                ..Default::default()
            };
            let created = clusters.create(&PostParams::default(), &before).await;
            created.map(drop)
        }
        created => created,
    };
    created.map_err(|error| kubernetes_error("recreate the EtcdCluster", error))
}

/// Whether kubectl and GitOps tools treat this error as a change to an immutable field.
fn is_immutable_field_error(status: &Status) -> bool {
    status.code == 422 || status.message.contains("immutable")
}
