//! Applies the YAML patches and manifests in a scenario, after expanding their placeholders.

use std::sync::Arc;

use chaos::{
    Observation,
    world::{S3_HOST, S3_PORT, WorldOperationError, WorldResult},
};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{
    Api,
    api::{DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams},
    core::{Request, TypeMeta},
    discovery::{self, Scope},
};
use serde_json::{Value, json};

use super::{
    Cluster, KubeErrorContext, User, UserResult,
    effective_spec::{opt_out_of_default_tls, with_effective_spec},
    manual_edits::{ETCD_BACKUPS, PODS, merge_patch},
};
use crate::inputs::{YamlFlowMapping, placeholder::PlaceholderValues};

/// The EtcdCluster's current and previous UID, and the last observed etcd revision. They are saved because a scenario's
/// `${...}` placeholders may refer to a cluster that has been deleted.
#[derive(Debug, Default)]
pub(super) struct SavedValuesForPlaceholders {
    uid: Option<String>,
    previous_uid: Option<String>,
    revision: i64,
}

impl SavedValuesForPlaceholders {
    pub(super) fn update_from_observation(&mut self, observation: &Observation) {
        self.record_cluster_uid(observation.resource.as_ref().map(|it| it.uid.as_str()));
        self.revision =
            observation.member_statuses().map(|it| it.revision).max().unwrap_or(self.revision);
    }

    fn record_cluster_uid(&mut self, uid: Option<&str>) {
        if self.uid.as_deref() != uid {
            let before = std::mem::replace(&mut self.uid, uid.map(str::to_owned));
            self.previous_uid = before.or(self.previous_uid.take());
        }
    }
}

impl User {
    pub(crate) async fn create_patched_cluster(
        &self,
        cluster: &Cluster,
        patch: &YamlFlowMapping,
    ) -> WorldResult {
        let mut manifest = json!(self.cluster_manifest(cluster)?);
        let patch = self.expand_yaml_placeholders(&cluster.name, patch).await?;
        json_patch::merge(&mut manifest["spec"], patch.value());
        super::cluster::raise_backend_quota_if_joining(&mut manifest["spec"]);
        self.server_side_apply(&YamlFlowMapping::from(manifest)).await
    }

    pub(crate) async fn patch_spec(&self, cluster: &str, patch: &YamlFlowMapping) -> WorldResult {
        let patch = self.expand_yaml_placeholders(cluster, patch).await?;
        let mut patch = patch.value().clone();
        if patch.get("tls").is_some() {
            opt_out_of_default_tls(&mut patch);
        }
        self.patch_cluster(cluster, json!({"spec": patch})).await
    }

    /// Applies an arbitrary manifest. On a real cluster, it must belong to the run's own namespace, so that it neither
    /// overwrites nor leaves behind an object.
    pub(crate) async fn apply_manifest(
        &self,
        cluster: &str,
        manifest: &YamlFlowMapping,
    ) -> WorldResult {
        self.require_own_namespace("apply a manifest")?;
        self.server_side_apply(&self.expand_yaml_placeholders(cluster, manifest).await?).await
    }

    pub(crate) fn require_own_namespace(&self, operation: &str) -> WorldResult {
        let is_own = self.world.has_own_namespace();
        is_own.then_some(()).ok_or_else(|| self.unsupported_in_world_error(operation))
    }

    pub(super) fn unsupported_in_world_error(&self, operation: &str) -> WorldOperationError {
        WorldOperationError::CannotDo { world: self.world.name(), what: operation.to_owned() }
    }

    /// Performs a forced server-side apply, sending the YAML text without converting it to JSON.
    async fn server_side_apply(&self, manifest: &YamlFlowMapping) -> WorldResult {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let object = manifest.value();
        let (name, kind) = (text(&object["metadata"]["name"]), text(&object["kind"]));
        let doing = format!("apply {kind} {name}");
        if let Some(kubernetes) = self.world.kubernetes().filter(|_| kind == "Node") {
            // A Node without a machine would never run a pod.
            kubernetes.add_node(object);
        }
        let types = TypeMeta { api_version: text(&object["apiVersion"]), kind };
        let url =
            self.discover_url(&types, object["metadata"]["namespace"].as_str(), &doing).await?;
        let params = PatchParams::apply("kubectl").force();
        let request = Request::new(url).patch(&name, &params, &Patch::Apply(object));
        let request = request.context(&doing)?.map(|_| manifest.to_string().into_bytes());
        self.world.kube().request_text(request).await.map(drop).context(&doing)
    }

    async fn discover_url(
        &self,
        types: &TypeMeta,
        namespace: Option<&str>,
        error_context: &str,
    ) -> UserResult<String> {
        let kube = self.world.kube();
        let kind = GroupVersionKind::try_from(types).context(error_context)?;
        let (resource, capabilities) =
            discovery::pinned_kind(&kube, &kind).await.context(error_context)?;
        let namespace = namespace.unwrap_or(&self.namespace);
        let is_outside = capabilities.scope == Scope::Cluster || namespace != self.namespace;
        if is_outside && self.world.kubernetes().is_none() {
            let operation = format!("{error_context} outside the run's namespace");
            return Err(self.unsupported_in_world_error(&operation));
        }
        let api: Api<DynamicObject> = match capabilities.scope {
            Scope::Cluster => Api::all_with(kube, &resource),
            Scope::Namespaced => Api::namespaced_with(kube, namespace, &resource),
        };
        Ok(api.resource_url().to_owned())
    }

    pub(crate) async fn annotate_pod(
        &self,
        cluster: &str,
        ordinal: u32,
        key: &str,
        value: &str,
    ) -> WorldResult {
        let name = format!("{cluster}-{ordinal}");
        let value = self.expand_placeholders(cluster, value).await?;
        let patch = json!({"metadata": {"annotations": {key: value}}});
        let pods = self.api_for(PODS);
        merge_patch(&pods, &name, &patch).await.context(&format!("annotate pod {name}"))
    }

    pub(crate) async fn read_cluster_json(&self, name: &str) -> UserResult<Option<Arc<Value>>> {
        if self.world.kubernetes().is_some() && self.world.adapter().is_none() {
            return Ok(self.read_simulated_cluster(name));
        }
        if let Some(stored) = self.read_simulated_objects(name) {
            return Ok(stored.cluster);
        }
        let found = self.clusters_api().get_opt(name).await.context("read the EtcdCluster")?;
        let mut text = json!(found).to_string();
        if let Some((in_scenario, in_cluster)) = self.s3_endpoints() {
            text = text.replace(&in_cluster, &in_scenario);
        }
        let cluster: Option<Value> = serde_json::from_str(&text).context("read the EtcdCluster")?;
        if self.world.adapter().is_some() {
            return Ok(cluster.map(Arc::new));
        }
        let sets = Api::<StatefulSet>::namespaced(self.world.kube(), &self.namespace);
        let set = json!(sets.get_opt(name).await.context("read the StatefulSet")?);
        Ok(cluster.map(|it| Arc::new(with_effective_spec(&it, &set))))
    }

    /// Returns the Pod objects of the members in `observed`.
    pub(crate) async fn read_pods_json(&self, observed: &Observation) -> UserResult<Vec<Value>> {
        let mut pods: Vec<Value> = match self.read_simulated_objects("") {
            Some(stored) => stored.pods.iter().map(|it| (**it).clone()).collect(),
            None => {
                let found = self.api_for(PODS).list(&ListParams::default()).await;
                found.context("list the pods")?.iter().map(|it| json!(it)).collect()
            }
        };
        pods.retain(|pod| observed.pods.iter().any(|it| pod["metadata"]["uid"] == *it.uid));
        Ok(pods)
    }

    /// Returns the URL of the simulated S3 as scenarios write it and as pods must use it, if those differ.
    pub(super) fn s3_endpoints(&self) -> Option<(String, String)> {
        let (_, address) = self.world.relocated_s3()?;
        Some((format!("http://{S3_HOST}:{S3_PORT}"), format!("http://{address}")))
    }

    /// Returns the completed EtcdBackups of a cluster, with the highest revision last.
    pub(crate) async fn completed_backups(&self, cluster: &str) -> UserResult<Vec<Value>> {
        let found = self.api_for(ETCD_BACKUPS).list(&ListParams::default()).await;
        let found = found.context("list the EtcdBackups")?;
        let mut backups: Vec<Value> = found.items.iter().map(|it| json!(it)).collect();
        backups.retain(|it| {
            it["spec"]["clusterRef"]["name"] == cluster && it["status"]["phase"] == "Completed"
        });
        backups.sort_by_key(|it| it["status"]["revision"].as_i64());
        Ok(backups)
    }

    pub(crate) async fn expand_placeholders(
        &self,
        cluster: &str,
        text: &str,
    ) -> UserResult<String> {
        if !text.contains("${") {
            return Ok(text.to_owned());
        }
        let values = self.placeholder_values(cluster).await?;
        values.expand(text).context("fill in a `${...}` placeholder in the scenario")
    }

    async fn expand_yaml_placeholders(
        &self,
        cluster: &str,
        yaml: &YamlFlowMapping,
    ) -> UserResult<YamlFlowMapping> {
        let mut text = self.expand_placeholders(cluster, &yaml.to_string()).await?;
        if let Some((in_scenario, in_cluster)) = self.s3_endpoints() {
            text = text.replace(&in_scenario, &in_cluster);
        }
        text.parse().context("parse the scenario's YAML after filling in its placeholders")
    }

    async fn placeholder_values(&self, cluster: &str) -> UserResult<PlaceholderValues> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let object = self.read_cluster_json(cluster).await?.unwrap_or_default();
        let backup = self.completed_backups(cluster).await?.pop().unwrap_or_default();
        // A location is the store's URL, followed by NAMESPACE/NAME/UID/FILE.
        let snapshot = text(&backup["status"]["location"]).and_then(|location| {
            Some(location[location.find(backup["status"]["cluster"].as_str()?)?..].to_owned())
        });
        let mut history = self.placeholders.lock();
        history.record_cluster_uid(object["metadata"]["uid"].as_str());
        Ok(PlaceholderValues {
            cluster_id: text(&object["status"]["clusterID"]),
            previous_uid: history.previous_uid.clone(),
            backup: text(&backup["metadata"]["name"]),
            snapshot,
            revision: history.revision,
            time: self.now(),
        })
    }
}
