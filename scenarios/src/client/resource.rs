//! Creates, patches and deletes the EtcdCluster as a user would.

use chaos::{inspect::cluster_api, world::WorldResult};
use kube::{
    Api, Error,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams},
    core::Status,
    runtime::wait::delete::delete_and_finalize,
};
use serde_json::{Value, json};

use super::{
    Cluster, KubeErrorContext, User, UserResult, adapter_mapping, manual_edits::merge_patch,
};

/// The official etcd image, used unless `--image` names another.
const OFFICIAL_IMAGE: &str = "gcr.io/etcd-development/etcd";

impl User {
    pub(crate) async fn create_cluster(
        &self,
        cluster: &Cluster,
        bootstrap: Option<Value>,
    ) -> WorldResult {
        self.original_bootstrap.lock().clone_from(&bootstrap);
        let mut resource = self.cluster_manifest(cluster)?;
        if let Some(bootstrap) = bootstrap {
            resource.data["spec"]["bootstrap"] = bootstrap;
            super::cluster::raise_backend_quota_if_joining(&mut resource.data["spec"]);
            self.external_security.lock().add_to_join_spec(&mut resource.data["spec"]);
        }
        let created = self.clusters_api().create(&PostParams::default(), &resource).await;
        created.context("create the EtcdCluster")?;
        self.check_adapter_has_no_unknown_fields(cluster, &resource.data).await
    }

    /// Returns the `spec.bootstrap` that the cluster was created with, even if the spec has changed since.
    pub(crate) fn original_bootstrap_spec(&self) -> Option<Value> {
        self.original_bootstrap.lock().clone()
    }

    pub(crate) async fn create_second_cluster(&self, cluster: &Cluster, size: u32) -> WorldResult {
        let resource = self.cluster_manifest(&cluster.settings_for_second_cluster(size))?;
        let created = self.clusters_api().create(&PostParams::default(), &resource).await;
        created.map(drop).context("create the EtcdCluster")
    }

    pub(crate) fn etcd_image(&self) -> &str {
        self.image.as_deref().unwrap_or(OFFICIAL_IMAGE)
    }

    /// Re-applies the cluster's original manifest, as `kubectl apply --force` or a GitOps tool would. If the API server
    /// rejects the update as invalid, deletes the EtcdCluster and creates it again.
    pub(crate) async fn force_apply_original_manifest(&self, cluster: &Cluster) -> WorldResult {
        force_apply(&self.clusters_api(), &self.cluster_manifest(cluster)?).await
    }

    pub(crate) async fn scale(&self, name: &str, size: u32) -> WorldResult {
        self.merge_into_spec(name, json!({"size": size}), &format!("set the size to {size}")).await
    }

    /// Merges `spec` into the cluster's spec. `operation` describes the change for error messages.
    pub(crate) async fn change_spec(
        &self,
        cluster: &Cluster,
        operation: &impl ToString,
        spec: Value,
    ) -> WorldResult {
        self.merge_into_spec(&cluster.name, spec, &operation.to_string()).await
    }

    async fn merge_into_spec(&self, name: &str, spec: Value, operation: &str) -> WorldResult {
        let patch = match self.world.adapter() {
            Some(adapter) => adapter_mapping::translate_patch(adapter, name, &spec)
                .ok_or_else(|| self.unsupported_in_world_error(operation))?,
            None => json!({"spec": spec}),
        };
        merge_patch(&self.clusters_api(), name, &patch).await.context(operation)
    }

    pub(crate) async fn delete_cluster(&self, name: &str) -> WorldResult {
        // A later cluster with this name reports its own endpoint.
        self.endpoint.set_cluster_endpoint(None);
        self.endpoint.set_client_certificate(None);
        let deleted = self.clusters_api().delete(name, &DeleteParams::background()).await;
        deleted.map(drop).context("delete the EtcdCluster")
    }

    pub(super) fn clusters_api(&self) -> Api<DynamicObject> {
        cluster_api(self.world.kube(), &self.namespace, self.world.adapter())
    }

    /// Builds the EtcdCluster manifest. It also sets optional fields, as a typical user would.
    pub(super) fn cluster_manifest(&self, cluster: &Cluster) -> UserResult<DynamicObject> {
        let mut resource = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdCluster",
            "metadata": {"name": cluster.name, "namespace": self.namespace},
            "spec": cluster.to_etcd_cluster_spec(),
        });
        if *self.writes_much.lock() {
            super::cluster::raise_backend_quota(&mut resource["spec"]);
        }
        if let Some(image) = &self.image {
            resource["spec"]["image"] = json!(image);
        }
        let endpoint = resource.pointer_mut("/spec/backup/store/s3/endpoint");
        if let Some((endpoint, (in_scenario, in_cluster))) = endpoint.zip(self.s3_endpoints())
            && *endpoint == in_scenario
        {
            *endpoint = in_cluster.into();
        }
        if let Some(adapter) = self.world.adapter() {
            resource = adapter_mapping::translate_manifest(adapter, &resource, self.etcd_image());
        } else {
            super::effective_spec::opt_out_of_default_tls(&mut resource["spec"]);
        }
        serde_json::from_value(resource).context("build the EtcdCluster manifest")
    }
}

/// Applies `manifest` like `kubectl apply --force`: if the update is invalid, deletes and recreates the object.
/// If the creation is invalid too, restores the previous object, as kubectl does (`deleteAndCreate` in `patcher.go`).
pub(super) async fn force_apply(
    clusters: &Api<DynamicObject>,
    manifest: &DynamicObject,
) -> WorldResult {
    let name = manifest.metadata.name.as_deref().unwrap_or_default();
    let params = PatchParams::apply("gitops").force();
    let apply =
        async |it: &DynamicObject| clusters.patch(name, &params, &Patch::Apply(it)).await.map(drop);
    match apply(manifest).await {
        Err(Error::Api(status)) if is_immutable_field_error(&status) => {}
        applied => return applied.context("apply the manifest"),
    }
    let mut before = clusters.get(name).await.context("read the EtcdCluster")?;
    let options = DeleteParams::background();
    let deleted = delete_and_finalize(clusters.clone(), name, &options).await;
    deleted.context("delete the EtcdCluster to recreate it, as `kubectl apply --force` does")?;
    let created = match apply(manifest).await {
        Err(Error::Api(status)) if is_immutable_field_error(&status) => {
            before.metadata = kube::api::ObjectMeta {
                name: before.metadata.name,
                labels: before.metadata.labels,
                annotations: before.metadata.annotations,
                ..Default::default()
            };
            clusters.create(&PostParams::default(), &before).await.map(drop)
        }
        created => created,
    };
    created.context("recreate the EtcdCluster")
}

/// Whether kubectl and GitOps tools treat this error as a change to an immutable field.
fn is_immutable_field_error(status: &Status) -> bool {
    status.code == 422 || status.message.contains("immutable")
}
