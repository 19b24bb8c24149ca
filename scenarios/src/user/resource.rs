//! Creates, patches and deletes the EtcdCluster as a user would.

use kube::{
    Api, Error,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams},
    core::Status,
    runtime::wait::delete::delete_and_finalize,
};
use serde_json::{Value, json};

use super::{Cluster, User, adapted};
use crate::{
    kubectl::{cluster_api, failed},
    world::{Done, WorldFailed},
};

/// The official etcd image, used unless the world overrides it.
const OFFICIAL_IMAGE: &str = "gcr.io/etcd-development/etcd";

impl User {
    /// Creates the cluster, with `bootstrap` as its `spec.bootstrap` if given.
    pub(crate) async fn create(&self, cluster: &Cluster, bootstrap: Option<Value>) -> Done {
        self.in_git.lock().clone_from(&bootstrap);
        let mut resource = self.manifest(cluster)?;
        if let Some(bootstrap) = bootstrap {
            resource.data["spec"]["bootstrap"] = bootstrap;
        }
        let created = self.clusters().create(&PostParams::default(), &resource).await;
        created.map_err(|error| failed("create the EtcdCluster", error))?;
        self.has_the_adapters_fields(cluster, &resource.data).await
    }

    /// Returns the `spec.bootstrap` that the cluster was created with, as a GitOps repository would keep it.
    pub(crate) fn in_git(&self) -> Option<Value> {
        self.in_git.lock().clone()
    }

    /// Creates a second cluster in the same namespace.
    pub(crate) async fn create_beside(&self, cluster: &Cluster, size: u32) -> Done {
        let resource = self.manifest(&cluster.beside(size))?;
        let created = self.clusters().create(&PostParams::default(), &resource).await;
        created.map(drop).map_err(|error| failed("create the EtcdCluster", error))
    }

    /// Returns the etcd image name, without a tag.
    pub(crate) fn image(&self) -> &str {
        self.image.as_deref().unwrap_or(OFFICIAL_IMAGE)
    }

    /// Re-applies the cluster's original manifest like `kubectl apply --force` or a GitOps tool: if the API server
    /// rejects it as invalid, the object is deleted and recreated.
    pub(crate) async fn apply_by_force(&self, cluster: &Cluster) -> Done {
        force(&self.clusters(), &self.manifest(cluster)?).await
    }

    pub(crate) async fn scale(&self, name: &str, size: u32) -> Done {
        self.patch(name, json!({"size": size}), &format!("set the size to {size}")).await
    }

    /// Merges `spec` into the cluster's spec. `doing` describes the change for error messages.
    pub(crate) async fn change(
        &self,
        cluster: &Cluster,
        doing: &impl ToString,
        spec: Value,
    ) -> Done {
        self.patch(&cluster.name, spec, &doing.to_string()).await
    }

    async fn patch(&self, name: &str, spec: Value, doing: &str) -> Done {
        let patch = Patch::Merge(match self.world.adapter() {
            Some(adapter) => adapted::patch(adapter, name, &spec).ok_or_else(|| {
                WorldFailed::CannotDo { world: self.world.name(), what: doing.to_owned() }
            })?,
            None => json!({"spec": spec}),
        });
        let patched = self.clusters().patch(name, &PatchParams::default(), &patch).await;
        patched.map(drop).map_err(|error| failed(doing, error))
    }

    pub(crate) async fn delete(&self, name: &str) -> Done {
        // A later cluster with this name reports its own endpoint.
        self.endpoint.tell(None);
        let deleted = self.clusters().delete(name, &DeleteParams::background()).await;
        deleted.map(drop).map_err(|error| failed("delete the EtcdCluster", error))
    }

    pub(super) fn clusters(&self) -> Api<DynamicObject> {
        cluster_api(self.world.kube(), &self.namespace, self.world.adapter())
    }

    /// Builds the EtcdCluster manifest. Like a typical user's, it sets more than the required fields.
    pub(super) fn manifest(&self, cluster: &Cluster) -> Result<DynamicObject, WorldFailed> {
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
            resource = adapted::manifest(adapter, &resource, self.image());
        }
        serde_json::from_value(resource).map_err(|error| failed("write the EtcdCluster", error))
    }
}

/// Applies a manifest like `kubectl apply --force`. If it cannot be created either, recreates the previous object, as
/// kubectl does (`deleteAndCreate` in `patcher.go`).
pub(super) async fn force(
    clusters: &Api<DynamicObject>,
    manifest: &DynamicObject,
) -> Result<(), WorldFailed> {
    let name = manifest.metadata.name.as_deref().unwrap_or_default();
    let params = PatchParams::apply("gitops").force();
    let apply = async |it: &DynamicObject| {
        let applied = clusters.patch(name, &params, &Patch::Apply(it)).await;
        applied.map(drop)
    };
    match apply(manifest).await {
        Err(Error::Api(status)) if is_refused_for_good(&status) => {}
        applied => return applied.map_err(|error| failed("apply the manifest", error)),
    }
    let before = clusters.get(name).await;
    let mut before = before.map_err(|error| failed("read the EtcdCluster", error))?;
    let options = DeleteParams::background();
    let deleted = delete_and_finalize(clusters.clone(), name, &options).await;
    deleted
        .map_err(|error| failed("delete the EtcdCluster after its manifest was rejected", error))?;
    let created = match apply(manifest).await {
        Err(Error::Api(status)) if is_refused_for_good(&status) => {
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
    created.map_err(|error| failed("recreate the EtcdCluster", error))
}

/// Whether kubectl and GitOps tools treat this error as a change to an immutable field.
fn is_refused_for_good(status: &Status) -> bool {
    status.code == 422 || status.message.contains("immutable")
}
