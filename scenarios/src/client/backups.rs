//! Requests backups and restores, and checks their contents.
//!
//! Before requesting a backup, the test writes a new value to a marker key and waits for etcd to acknowledge the write.
//! If a cluster restored from that backup lacks the value, an acknowledged write was lost.

use chaos::world::{BACKUP_PVC_NAME, WorldResult};
use etcd_client::Client as Etcd;
use kube::{
    Api,
    api::{DynamicObject, PostParams},
};
use serde_json::{Value, json};

use super::{
    Cluster, KubeErrorContext, User, UserResult, kubernetes_error,
    manual_edits::{ETCD_BACKUPS, ETCD_CLUSTERS, PVCS, merge_patch},
};

const KEY_WRITTEN_BEFORE_BACKUP: &str = "scenarios/backed-up";

#[derive(Clone, Debug)]
pub(super) struct RequestedBackup {
    name: String,
    /// The value written to `KEY_WRITTEN_BEFORE_BACKUP` just before the backup was requested. A restore must bring it back.
    content: String,
}

#[derive(Clone, Debug)]
pub(super) struct RequestedRestore {
    name: String,
    /// The cluster ID before the restore.
    id: String,
}

pub(super) async fn create_if_absent(
    api: &Api<DynamicObject>,
    object: Value,
    error_context: &str,
) -> WorldResult {
    let object: DynamicObject = serde_json::from_value(object).context(error_context)?;
    match api.create(&PostParams::default(), &object).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(response)) if response.reason == "AlreadyExists" => Ok(()),
        Err(error) => Err(kubernetes_error(error_context, error)),
    }
}

impl User {
    /// Returns the store for the backups of `cluster`. Creates its PVC, if it needs one.
    pub(super) async fn prepare_backup_store(&self, cluster: &Cluster) -> UserResult<Value> {
        let store = cluster.backup_store();
        if store["volume"]["claimName"] == BACKUP_PVC_NAME {
            self.ensure_backup_pvc().await?;
        }
        Ok(store)
    }

    async fn ensure_backup_pvc(&self) -> WorldResult {
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": BACKUP_PVC_NAME},
            "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}},
            },
        });
        create_if_absent(&self.api_for(PVCS), claim, "create a volume for backups").await
    }

    /// Enables backups and drills (restore tests) on the same cron schedule.
    pub(crate) async fn schedule_backups(
        &self,
        cluster: &Cluster,
        schedule: String,
    ) -> WorldResult {
        let store = self.prepare_backup_store(cluster).await?;
        let options = json!({"store": store, "schedule": schedule, "drill": schedule});
        self.patch_cluster(&cluster.name, json!({"spec": {"backup": options}})).await
    }

    pub(crate) async fn configure_backup_store(&self, cluster: &Cluster) -> WorldResult {
        let store = self.prepare_backup_store(cluster).await?;
        self.patch_cluster(&cluster.name, json!({"spec": {"backup": {"store": store}}})).await
    }

    pub(super) async fn patch_cluster(&self, name: &str, patch: Value) -> WorldResult {
        let clusters = self.api_for(ETCD_CLUSTERS);
        merge_patch(&clusters, name, &patch).await.context("patch the EtcdCluster")
    }

    /// Creates an EtcdBackup. First writes a new value to `KEY_WRITTEN_BEFORE_BACKUP`, which the backup must then contain.
    pub(crate) async fn request_backup(&self, cluster: &Cluster) -> WorldResult {
        let store = self.prepare_backup_store(cluster).await?;
        let content = self.world.clock().elapsed().as_millis().to_string();
        self.put_key_for_verifying_restore(content.clone()).await?;
        let name = format!("backup-{content}");
        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": cluster.name}, "store": store},
        });
        create_if_absent(&self.api_for(ETCD_BACKUPS), backup, "create the EtcdBackup").await?;
        *self.last_backup.lock() = Some(RequestedBackup { name, content });
        Ok(())
    }

    async fn put_key_for_verifying_restore(&self, value: String) -> WorldResult {
        self.retry_etcd_request(async |client| {
            client.put(KEY_WRITTEN_BEFORE_BACKUP, value.clone(), None).await.map(drop)
        })
        .await
    }

    /// Requests an in-place restore of the latest backup. First overwrites `KEY_WRITTEN_BEFORE_BACKUP`, so that a later check
    /// can tell whether the restore brought back the old value.
    pub(crate) async fn restore_latest_backup(&self, cluster: &Cluster) -> WorldResult {
        let backup = self.last_backup.lock().clone().map(|backup| backup.name);
        self.put_key_for_verifying_restore("spoilt".to_owned()).await?;
        self.request_restore(&cluster.name, &backup.unwrap_or_default()).await
    }

    /// Requests an in-place restore by annotating the EtcdCluster. `target` is a backup name or `@REVISION`.
    pub(super) async fn request_restore(&self, name: &str, target: &str) -> WorldResult {
        let id = self.cluster_id(name).await?;
        self.annotate_cluster(name, "etcd.etcd.io/restore", Some(format!("{id}/{target}"))).await?;
        *self.requested_restore.lock() = Some(RequestedRestore { name: name.to_owned(), id });
        Ok(())
    }

    /// Returns why the requested restore is not complete yet, or `None` if it is.
    pub(crate) async fn why_restore_not_complete(&self) -> UserResult<Option<String>> {
        let Some(RequestedRestore { name, id }) = self.requested_restore.lock().clone() else {
            return Ok(None);
        };
        let now = self.cluster_id(&name).await?;
        Ok((now == id || now.is_empty()).then(|| {
            format!(
                "the restore has not finished. The status shows no new cluster ID yet (old ID: \
                 {id})"
            )
        }))
    }

    pub(super) async fn cluster_id(&self, name: &str) -> UserResult<String> {
        let found = self.api_for(ETCD_CLUSTERS).get(name).await.context("read the EtcdCluster")?;
        Ok(found.data["status"]["clusterID"].as_str().unwrap_or_default().to_owned())
    }

    /// Returns the `spec.bootstrap` that restores the latest requested backup.
    pub(crate) fn bootstrap_spec_from_last_backup(&self) -> Option<Value> {
        let backup = self.last_backup.lock().clone()?;
        Some(json!({"restore": {"backupRef": {"name": backup.name}}}))
    }

    /// Returns the `spec.bootstrap` for a point-in-time recovery up to the last archived write.
    pub(crate) fn bootstrap_spec_for_point_in_time_restore(&self, cluster: &Cluster) -> Value {
        let of = format!("{}/{}", self.namespace, cluster.name);
        json!({"restore": {"cluster": of, "store": cluster.backup_store()}})
    }

    /// Returns why the latest requested backup is not complete yet, or `None` if it is.
    pub(crate) async fn why_backup_is_incomplete(&self) -> UserResult<Option<String>> {
        let Some(backup) = self.last_backup.lock().clone() else {
            return Ok(Some("no backup was requested".to_owned()));
        };
        let backups = self.api_for(ETCD_BACKUPS);
        let found = backups.get(&backup.name).await.context("read the EtcdBackup")?;
        let status = &found.data["status"];
        let state = match status["phase"].as_str() {
            Some(phase) => format!("the EtcdBackup is in phase {phase}"),
            None => "the operator has not set the EtcdBackup's status.phase".to_owned(),
        };
        let why = match status["message"].as_str() {
            Some(text) => format!("{state}. Its status says: {text}"),
            None => state,
        };
        Ok((status["phase"] != "Completed").then_some(why))
    }

    /// Checks that `KEY_WRITTEN_BEFORE_BACKUP` has the value written just before the latest backup. Describes any mismatch.
    pub(crate) async fn describe_restored_test_key_mismatch(&self) -> UserResult<Option<String>> {
        let expected = self.last_backup.lock().clone().map(|backup| backup.content);
        let read = async |client: &mut Etcd| {
            let response = client.get(KEY_WRITTEN_BEFORE_BACKUP, None).await?;
            Ok(response.kvs().first().map(|it| String::from_utf8_lossy(it.value()).into_owned()))
        };
        let found = self.retry_etcd_request(read).await?;
        Ok((found != expected).then(|| {
            let Some(expected) = &expected else {
                return "no backup was requested, so there is nothing to compare with".to_owned();
            };
            let found = found.as_ref().map_or("missing".to_owned(), |it| format!("`{it}`"));
            format!(
                "etcd does not have the backed-up data. Key {KEY_WRITTEN_BEFORE_BACKUP} was \
                 `{expected}` just before the backup, but is now {found}"
            )
        }))
    }
}
