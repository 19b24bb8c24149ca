//! Requests backups and restores, and checks their contents.
//!
//! Invariants: a marker key is acknowledged before each backup is requested, so a backup without it has lost an
//! acknowledged write.

use std::time::Duration;

use chaos::world::{BACKUP_PVC_NAME, WorldOperationError};
use etcd_client::Client as Etcd;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, User, kubernetes_error};

/// The key that is written before each backup is requested.
const MARKER_KEY: &str = "scenarios/backed-up";

/// How long an etcd request is retried, since the cluster may briefly have no leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// A backup that the user requested.
#[derive(Clone, Debug)]
pub(super) struct RequestedBackup {
    name: String,
    /// The value of the marker key when the backup was requested.
    content: String,
}

/// A cluster for which an in-place restore was requested.
#[derive(Clone, Debug)]
pub(super) struct RequestedRestore {
    name: String,
    /// The cluster ID before the restore.
    id: String,
}

pub(super) fn dynamic_api(
    kube: Client,
    namespace: &str,
    group: &str,
    kind: &str,
) -> Api<DynamicObject> {
    let version = if group.is_empty() { "v1" } else { "v1alpha1" };
    let kind = GroupVersionKind::gvk(group, version, kind);
    Api::namespaced_with(kube, namespace, &ApiResource::from_gvk(&kind))
}

pub(super) async fn create_if_absent(
    api: &Api<DynamicObject>,
    object: Value,
    doing: &str,
) -> Result<(), WorldOperationError> {
    let object: DynamicObject =
        serde_json::from_value(object).map_err(|error| kubernetes_error(doing, error))?;
    match api.create(&PostParams::default(), &object).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(answer)) if answer.reason == "AlreadyExists" => Ok(()),
        Err(error) => Err(kubernetes_error(doing, error)),
    }
}

impl User {
    /// Creates the PVC for backups unless it exists.
    pub(super) async fn ensure_backup_pvc(&self) -> Result<(), WorldOperationError> {
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": BACKUP_PVC_NAME},
            "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}},
            },
        });
        let kube = self.world.kube();
        let claims = dynamic_api(kube, &self.namespace, "", "PersistentVolumeClaim");
        create_if_absent(&claims, claim, "create a volume for backups").await
    }

    /// Enables backups and drills (restore tests) on the same cron schedule.
    pub(crate) async fn schedule_backups(
        &self,
        cluster: &Cluster,
        schedule: String,
    ) -> Result<(), WorldOperationError> {
        self.ensure_backup_pvc().await?;
        let store = json!({"volume": {"claimName": BACKUP_PVC_NAME}});
        let options = json!({"store": store, "schedule": schedule, "drill": schedule});
        self.patch_cluster(&cluster.name, json!({"spec": {"backup": options}})).await
    }

    pub(super) async fn patch_cluster(
        &self,
        name: &str,
        patch: Value,
    ) -> Result<(), WorldOperationError> {
        let (patch, params) = (Patch::Merge(patch), PatchParams::default());
        let patched = self.operator_crd_api("EtcdCluster").patch(name, &params, &patch).await;
        patched.map(drop).map_err(|error| kubernetes_error("patch the EtcdCluster", error))
    }

    /// Writes the marker key, then creates an EtcdBackup.
    pub(crate) async fn request_backup(
        &self,
        cluster: &Cluster,
    ) -> Result<(), WorldOperationError> {
        self.ensure_backup_pvc().await?;
        let content = self.world.clock().elapsed().as_millis().to_string();
        let value = content.clone();
        self.with_etcd(async |client| client.put(MARKER_KEY, value.clone(), None).await.map(drop))
            .await?;
        let name = format!("backup-{content}");
        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": cluster.name}, "store": {"volume": {"claimName": BACKUP_PVC_NAME}}},
        });
        let backups = self.operator_crd_api("EtcdBackup");
        create_if_absent(&backups, backup, "create the EtcdBackup").await?;
        *self.asked.lock() = Some(RequestedBackup { name, content });
        Ok(())
    }

    /// Overwrites the marker key, then requests an in-place restore of the latest backup.
    pub(crate) async fn restore_latest_backup(
        &self,
        cluster: &Cluster,
    ) -> Result<(), WorldOperationError> {
        let backup = self.asked.lock().clone().map(|asked| asked.name);
        self.with_etcd(async |client| client.put(MARKER_KEY, "spoilt", None).await.map(drop))
            .await?;
        self.request_restore(&cluster.name, &backup.unwrap_or_default()).await
    }

    /// Sets the `restore` annotation. `to` is a backup name or `@REVISION`.
    pub(super) async fn request_restore(
        &self,
        name: &str,
        to: &str,
    ) -> Result<(), WorldOperationError> {
        let id = self.cluster_id(name).await?;
        self.annotate(name, "etcd.etcd.io/restore", Some(format!("{id}/{to}"))).await?;
        *self.makes_room.lock() = Some(RequestedRestore { name: name.to_owned(), id });
        Ok(())
    }

    /// Returns why the requested restore is not complete yet, or `None` if it is.
    pub(crate) async fn check_restore_complete(
        &self,
    ) -> Result<Option<String>, WorldOperationError> {
        let Some(RequestedRestore { name, id }) = self.makes_room.lock().clone() else {
            return Ok(None);
        };
        let now = self.cluster_id(&name).await?;
        Ok((now == id).then(|| format!("the cluster ID is still {id}")))
    }

    pub(super) async fn cluster_id(&self, name: &str) -> Result<String, WorldOperationError> {
        let found = self.operator_crd_api("EtcdCluster").get(name).await;
        let found = found.map_err(|error| kubernetes_error("read the EtcdCluster", error))?;
        let id = found.data["status"]["clusterID"].as_str();
        Ok(id.unwrap_or_default().to_owned())
    }

    pub(super) fn operator_crd_api(&self, kind: &str) -> Api<DynamicObject> {
        dynamic_api(self.world.kube(), &self.namespace, "etcd.etcd.io", kind)
    }

    /// Returns the `spec.bootstrap` that restores the latest requested backup.
    pub(crate) fn bootstrap_from_backup(&self) -> Option<Value> {
        let asked = self.asked.lock().clone()?;
        Some(json!({"restore": {"backupRef": {"name": asked.name}}}))
    }

    /// Returns the `spec.bootstrap` that restores the last write in the backup store.
    pub(crate) fn bootstrap_from_log(&self, cluster: &str) -> Value {
        let of = format!("{}/{cluster}", self.namespace);
        json!({"restore": {"cluster": of, "store": {"volume": {"claimName": BACKUP_PVC_NAME}}}})
    }

    /// Returns why the latest requested backup is not complete yet, or `None` if it is.
    pub(crate) async fn check_backup_complete(
        &self,
    ) -> Result<Option<String>, WorldOperationError> {
        let Some(asked) = self.asked.lock().clone() else {
            return Ok(Some("no backup was requested".to_owned()));
        };
        let backups = self.operator_crd_api("EtcdBackup");
        let found = backups.get(&asked.name).await;
        let found = found.map_err(|error| kubernetes_error("read the EtcdBackup", error))?;
        let status = &found.data["status"];
        let text = |field: &str| status[field].as_str().unwrap_or("none").to_owned();
        let lacks = format!(
            "the EtcdBackup is in phase {} with the message: {}",
            text("phase"),
            text("message")
        );
        Ok((status["phase"] != "Completed").then_some(lacks))
    }

    /// Returns a message if the marker key differs from its value in the latest backup.
    pub(crate) async fn check_backup_readable(
        &self,
    ) -> Result<Option<String>, WorldOperationError> {
        let expected = self.asked.lock().clone().map(|asked| asked.content);
        let read = async |client: &mut Etcd| {
            let answer = client.get(MARKER_KEY, None).await?;
            let value = answer.kvs().first().map(|it| it.value().to_vec());
            Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
        };
        let found = self.with_etcd(read).await?;
        Ok((found != expected).then(|| {
            let found = found.as_deref().unwrap_or("nothing").to_owned();
            let expected = expected.as_deref().unwrap_or("nothing");
            format!("{MARKER_KEY} is {found}, but was {expected} when the backup was requested")
        }))
    }

    /// Runs `ask` on a new etcd client, retrying until it succeeds or `RETRY_TIMEOUT` passes.
    pub(super) async fn with_etcd<T>(
        &self,
        ask: impl AsyncFn(&mut Etcd) -> Result<T, etcd_client::Error>,
    ) -> Result<T, WorldOperationError> {
        use chaos::traffic::Connector as _;
        let began = Instant::now();
        loop {
            let once = async {
                let mut client = self.endpoint.open(0).await?;
                ask(&mut client).await.map_err(|error| error.to_string())
            };
            let why = match timeout(ATTEMPT_TIMEOUT, once).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(why)) => why,
                Err(_) => format!("no response within {ATTEMPT_TIMEOUT:?}"),
            };
            if began.elapsed() >= RETRY_TIMEOUT {
                return Err(WorldOperationError::Etcd(why));
            }
            sleep(Duration::from_millis(250)).await;
            // The endpoint may have changed, for example to TLS.
            self.refresh_endpoint().await?;
        }
    }
}
