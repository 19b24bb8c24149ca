//! Reads the status and annotations of EtcdBackups. The invariants in the `chaos` crate check whether they are true.

use std::sync::Arc;

use chaos::observation::{Backup, Content};
use kube::{Error, api::ListParams};
use serde_json::Value;
use simulator::{etcd::Disk, kubernetes::api::resource::PERSISTENT_VOLUME_CLAIMS};

use super::{User, backups::STORE, failed, files::has_file};
use crate::world::{NAMESPACE, WorldFailed};

/// Annotation on the backup taken before an in-place restore. It holds the old cluster ID and the backup being
/// restored.
const BEFORE_RESTORE: &str = "etcd.etcd.io/before-restore";

impl User {
    /// Returns the EtcdBackups of a cluster.
    pub(super) async fn see_backups(&self, cluster: &str) -> Result<Vec<Backup>, WorldFailed> {
        if self.world.adapter().is_some() {
            return Ok(Vec::new());
        }
        let objects = match self.stored_backups() {
            Some(objects) => objects,
            None => self.ask_for_backups().await?,
        };
        let of_cluster = objects.iter().filter(|it| it["spec"]["clusterRef"]["name"] == cluster);
        Ok(of_cluster.map(|it| self.read_backup(it)).collect())
    }

    async fn ask_for_backups(&self) -> Result<Vec<Arc<Value>>, WorldFailed> {
        let backups = self.etcd_objects("EtcdBackup");
        let found = match backups.list(&ListParams::default()).await {
            Ok(found) => found.items,
            // This operator release has no EtcdBackup CRD.
            Err(Error::Api(status)) if status.code == 404 => Vec::new(),
            Err(error) => return Err(failed("list the EtcdBackups", error)),
        };
        let objects = found.into_iter().map(serde_json::to_value);
        let objects: Result<Vec<Value>, _> = objects.collect();
        let objects = objects.map_err(|error| failed("read the EtcdBackups", error))?;
        Ok(objects.into_iter().map(Arc::new).collect())
    }

    fn read_backup(&self, object: &Value) -> Backup {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (metadata, status) = (&object["metadata"], &object["status"]);
        let promised = metadata["annotations"][BEFORE_RESTORE].as_str();
        let id = promised.and_then(|it| it.split('/').next());
        let location = status["location"].as_str();
        Backup {
            name: text(&metadata["name"]),
            uid: text(&metadata["uid"]),
            of_cluster: id.and_then(|id| u64::from_str_radix(id, 16).ok()),
            content: (status["phase"] == "Completed").then(|| Content {
                cluster: text(&status["cluster"]),
                revision: status["revision"].as_i64().unwrap_or_default(),
                sha256: text(&status["sha256"]),
                is_stored: location.and_then(|location| self.is_stored(location)),
            }),
        }
    }

    /// Reads the EtcdBackups directly from the simulated API server. Returns `None` if Kubernetes is not simulated.
    fn stored_backups(&self) -> Option<Vec<Arc<Value>>> {
        self.world.kubernetes()?.with_api(|api| {
            let kind = api.resource_of_kind("etcd.etcd.io/v1alpha1", "EtcdBackup")?;
            Some(api.list(&kind, Some(NAMESPACE)))
        })
    }

    /// Whether any backup is in progress.
    pub(super) fn makes_a_backup(&self) -> bool {
        let has_ended = |it: &Arc<Value>| {
            let phase = it["status"]["phase"].as_str().unwrap_or_default();
            ["Completed", "Failed"].contains(&phase)
        };
        self.stored_backups().is_some_and(|all| !all.iter().all(has_ended))
    }

    /// Whether the snapshot at `location` exists, or `None` if the store cannot be inspected.
    fn is_stored(&self, location: &str) -> Option<bool> {
        let path = location.strip_prefix(&format!("pvc://{STORE}/"))?;
        Some(has_file(&self.volume_of_backups()?, path))
    }

    /// Returns the simulated disk behind the backup PVC, if there is one.
    pub(super) fn volume_of_backups(&self) -> Option<Disk> {
        let (kubernetes, pods) = (self.world.kubernetes()?, self.world.pods()?);
        let claims = &PERSISTENT_VOLUME_CLAIMS;
        let claim = kubernetes.with_api(|api| api.get(claims, NAMESPACE, STORE))?;
        pods.runtime.disk(claim["spec"]["volumeName"].as_str()?)
    }
}
