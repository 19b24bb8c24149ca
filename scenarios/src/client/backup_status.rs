//! Reads the status and annotations of EtcdBackups, as input for the backup invariants in the `chaos` crate.

use std::sync::Arc;

use chaos::{
    observation::{ObservedBackup, ObservedBackupMetadata},
    world::{NAMESPACE, Volume},
};
use kube::{Error, api::ListParams};
use serde_json::Value;
use simulator::kubernetes::api::resource::PERSISTENT_VOLUME_CLAIMS;

use super::{
    BACKUP_PVC_NAME, KubeErrorContext, User, UserResult, kubernetes_error,
    manual_edits::ETCD_BACKUPS,
};

/// The annotation that marks an EtcdBackup as taken just before an in-place restore. Its value is `CLUSTER_ID/BACKUP`:
/// the ID of the old etcd cluster, and the backup being restored.
const BEFORE_RESTORE_ANNOTATION: &str = "etcd.etcd.io/before-restore";

impl User {
    pub(super) async fn observe_backups(&self, cluster: &str) -> UserResult<Vec<ObservedBackup>> {
        if self.world.adapter().is_some() {
            return Ok(Vec::new());
        }
        let objects = match self.read_simulated_backups() {
            Some(objects) => objects,
            None => self.list_backups().await?,
        };
        let of_cluster = objects.iter().filter(|it| it["spec"]["clusterRef"]["name"] == cluster);
        Ok(of_cluster.map(|it| self.parse_backup(it)).collect())
    }

    async fn list_backups(&self) -> UserResult<Vec<Arc<Value>>> {
        let found = match self.api_for(ETCD_BACKUPS).list(&ListParams::default()).await {
            Ok(found) => found.items,
            // This operator release has no EtcdBackup CRD.
            Err(Error::Api(status)) if status.code == 404 => Vec::new(),
            Err(error) => return Err(kubernetes_error("list the EtcdBackups", error)),
        };
        let objects = found.into_iter().map(|it| serde_json::to_value(it).map(Arc::new));
        objects.collect::<Result<_, _>>().context("read the EtcdBackups")
    }

    fn parse_backup(&self, object: &Value) -> ObservedBackup {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (metadata, status) = (&object["metadata"], &object["status"]);
        let annotation = metadata["annotations"][BEFORE_RESTORE_ANNOTATION].as_str();
        let id = annotation.and_then(|it| it.split('/').next());
        let location = status["location"].as_str();
        ObservedBackup {
            name: text(&metadata["name"]),
            uid: text(&metadata["uid"]),
            of_cluster: id.and_then(|id| u64::from_str_radix(id, 16).ok()),
            has_cluster_id: status["clusterID"].is_string(),
            has_failed: status["phase"] == "Failed",
            content: (status["phase"] == "Completed").then(|| ObservedBackupMetadata {
                cluster: text(&status["cluster"]),
                revision: status["revision"].as_i64().unwrap_or_default(),
                sha256: text(&status["sha256"]),
                is_stored: location.and_then(|location| self.snapshot_exists(location)),
            }),
        }
    }

    /// Reads the EtcdBackups directly from the simulated API server. Returns `None` if Kubernetes is not simulated.
    fn read_simulated_backups(&self) -> Option<Vec<Arc<Value>>> {
        self.world.kubernetes()?.with_api_server_state(|api| {
            let kind = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdBackup")?;
            Some(api.list(&kind, Some(NAMESPACE)))
        })
    }

    pub(super) fn is_backup_running(&self) -> bool {
        let has_ended = |it: &Arc<Value>| {
            let phase = it["status"]["phase"].as_str().unwrap_or_default();
            ["Completed", "Failed"].contains(&phase)
        };
        self.read_simulated_backups().is_some_and(|all| !all.iter().all(has_ended))
    }

    /// Whether the snapshot at `location` exists, or `None` if the store cannot be inspected.
    fn snapshot_exists(&self, location: &str) -> Option<bool> {
        let path = location.strip_prefix(&format!("pvc://{BACKUP_PVC_NAME}/"))?;
        Some(self.backup_volume()?.file_size(path).is_some())
    }

    /// Returns the volume of the backup PVC, if there is one and it can be read.
    pub(super) fn backup_volume(&self) -> Option<Arc<dyn Volume>> {
        let (kubernetes, pods) = (self.world.kubernetes()?, self.world.pod_access()?);
        let claims = &PERSISTENT_VOLUME_CLAIMS;
        let claim =
            kubernetes.with_api_server_state(|api| api.get(claims, NAMESPACE, BACKUP_PVC_NAME))?;
        pods.containers.volume(claim["spec"]["volumeName"].as_str()?)
    }
}
