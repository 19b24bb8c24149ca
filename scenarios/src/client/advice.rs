//! Performs the actions of the steps in `status.nextSteps`, as a user would.

use chaos::{
    inspect::ignore_not_found_or_conflict,
    json_path,
    world::{BACKUP_BUCKET_NAME, S3_HOST, S3_PORT, WorldOperationError, WorldResult},
};
use kube::api::DeleteParams;
use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

use super::{
    KubeErrorContext, User, UserResult,
    manual_edits::{PODS, PVCS},
};
use crate::inputs::YamlFlowMapping;

const COPY_CREDENTIALS_SECRET: &str = "saved-copy-credentials";

impl User {
    /// Deletes an object, like `kubectl delete RESOURCE NAME`.
    pub(crate) async fn delete_object(&self, resource: &str, name: &str) -> WorldResult {
        let doing = format!("delete {resource} {name}");
        let kind = match resource {
            "pod" => PODS,
            "pvc" => PVCS,
            "service" => ("", "v1", "Service", "services"),
            "configmap" => ("", "v1", "ConfigMap", "configmaps"),
            "networkpolicy" => ("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies"),
            "statefulset" => ("apps", "v1", "StatefulSet", "statefulsets"),
            "poddisruptionbudget" => {
                ("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets")
            }
            _ => return Err(self.unsupported_in_world_error(&doing)),
        };
        let deleted = self.api_for(kind).delete(name, &DeleteParams::default()).await;
        ignore_not_found_or_conflict(deleted.map(drop)).context(&doing)
    }

    /// Adds a worker node, and the hand-made volumes that come with its disks.
    pub(crate) async fn add_node(&self, cluster: &str, objects: &[Value]) -> WorldResult {
        for object in objects {
            self.apply_manifest(cluster, &YamlFlowMapping::literal(object.clone())).await?;
        }
        Ok(())
    }

    pub(crate) fn allow_metrics_requests(&self) {
        self.world.kubernetes().iter().for_each(|it| it.deny_operator_requests_to_port(None));
    }

    pub(crate) async fn run_etcdctl(&self, args: &[String]) -> WorldResult {
        let words: Vec<&str> = args.iter().map(String::as_str).collect();
        let id = words.get(2).and_then(|it| u64::from_str_radix(it, 16).ok());
        match (&words[..], id) {
            (["auth", "disable"], _) => {
                self.retry_etcd_request(async |it| it.auth_disable().await.map(drop)).await
            }
            (["member", "promote", _], Some(id)) => {
                self.retry_etcd_request(async |it| it.member_promote(id).await.map(drop)).await
            }
            _ => Err(self.unsupported_in_world_error(&format!("run etcdctl {}", args.join(" ")))),
        }
    }

    /// Replaces the spec, apart from `bootstrap`, which applies only at creation.
    pub(crate) async fn replace_spec(&self, cluster: &str, spec: &Value) -> WorldResult {
        let current = self.read_cluster_json(cluster).await?.unwrap_or_default();
        let mut patch = json_path::diff(&current["spec"], spec);
        json_path::remove(&mut patch, "bootstrap");
        self.patch_spec(cluster, &YamlFlowMapping::literal(patch)).await
    }

    pub(crate) async fn return_to_last_ready_spec(&self, cluster: &str) -> WorldResult {
        let Some(ready) = self.last_ready_cluster.lock().clone() else {
            return Err(WorldOperationError::Kubernetes {
                doing: "return to the last Ready spec".to_owned(),
                why: "the cluster has never been Ready".to_owned(),
            });
        };
        self.replace_spec(cluster, &ready["spec"]).await
    }

    /// Creates an EtcdCluster like the deleted `earlier`, with another `spec.bootstrap` or none.
    pub(crate) async fn create_cluster_again(
        &self,
        earlier: &Value,
        bootstrap: Option<&Value>,
    ) -> WorldResult {
        let mut spec = earlier["spec"].clone();
        json_patch::merge(&mut spec, &json!({"bootstrap": null}));
        json_patch::merge(&mut spec, &json!({"bootstrap": bootstrap}));
        super::effective_spec::opt_out_of_default_tls(&mut spec);
        let manifest = json!({
            "apiVersion": earlier["apiVersion"], "kind": earlier["kind"],
            "metadata": {"name": earlier.name()}, "spec": spec,
        });
        self.apply_manifest(earlier.name(), &YamlFlowMapping::literal(manifest)).await
    }

    /// A cluster that starts over has a new CA, so the clients need its client Secret.
    pub(crate) fn move_clients_to_new_cluster(&self) {
        self.endpoint.set_client_certificate(None);
        self.endpoint.forget_cached_client_secret();
    }

    /// Returns the revision and the database file of the member in `pod`, whether it runs or not.
    pub(crate) fn copy_database_of(&self, pod: &str) -> Option<(i64, Vec<u8>)> {
        let pods = self.world.pod_access()?;
        let on_disk = || pods.volumes_of_pod(pod).iter().find_map(|it| it.copy_database());
        pods.containers.copy_database(pod).or_else(on_disk)
    }

    /// Like [`Self::copy_database_of`], for a PVC that may have no pod.
    pub(crate) fn copy_database_on(&self, claim: &str) -> Option<(i64, Vec<u8>)> {
        self.world.pod_access()?.volume_of_claim(claim)?.copy_database()
    }

    /// Uploads a database file to the simulated S3. Returns the `spec.bootstrap` that restores it.
    pub(crate) async fn upload_copy(&self, cluster: &str, database: Vec<u8>) -> UserResult<Value> {
        let unsupported = || self.unsupported_in_world_error("upload a snapshot");
        let file = format!("saved/{}.db", self.elapsed().as_secs());
        self.world.pod_access().ok_or_else(unsupported)?.put_bucket_object(&file, database.into());
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": COPY_CREDENTIALS_SECRET},
            "stringData": {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"},
        });
        self.apply_manifest(cluster, &secret.into()).await?;
        let s3 = json!({
            "bucket": BACKUP_BUCKET_NAME, "endpoint": format!("http://{S3_HOST}:{S3_PORT}"),
            "credentialsSecretRef": {"name": COPY_CREDENTIALS_SECRET},
        });
        Ok(json!({"restore": {"store": {"s3": s3}, "file": file}}))
    }
}
