//! Periodic snapshots of the members' volumes, which a fault can roll a volume back to.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simulator::{kubernetes::api::resource::PODS, world::World as Kubernetes};

use super::{Containers, NAMESPACE, VolumeRollback, pod_volumes::pod_volume_names};

const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(5);

/// When a volume has more snapshots than this, every second one is dropped.
const MAX_SNAPSHOTS_PER_VOLUME: usize = 8;

/// Volume snapshots, which a fault can later roll back to, are taken only in clusters with at least this many voters.
///
/// A member rolled back to a snapshot in which it is the only voter would elect itself, and serve stale data before any
/// operator could act. The minimum is three, because with two voters the member's disk may not list the second yet.
const MIN_VOTERS_FOR_VOLUME_SNAPSHOT: usize = 3;

/// The snapshots of each PersistentVolume, by volume name and oldest first. Clones share the same snapshots.
#[derive(Clone, Default)]
pub(super) struct VolumeSnapshots(Arc<Mutex<BTreeMap<String, Vec<VolumeRollback>>>>);

impl VolumeSnapshots {
    pub(super) async fn snapshot_periodically(
        self,
        kubernetes: Kubernetes,
        runtime: Arc<dyn Containers>,
    ) {
        loop {
            tokio::time::sleep(SNAPSHOT_INTERVAL).await;
            self.snapshot_all_volumes(&kubernetes, &*runtime);
        }
    }

    pub(super) fn snapshots_of(&self, volume: &str) -> Vec<VolumeRollback> {
        self.0.lock().get(volume).cloned().unwrap_or_default()
    }

    fn snapshot_all_volumes(&self, kubernetes: &Kubernetes, runtime: &dyn Containers) {
        for pod in kubernetes.with_api_server_state(|api| api.list(&PODS, Some(NAMESPACE))) {
            let text = |field: &str| pod["metadata"][field].as_str().unwrap_or_default();
            let Some(member) = runtime.running_member(text("uid")) else { continue };
            let voters = member.members.values().filter(|is_learner| !**is_learner);
            if voters.count() < MIN_VOTERS_FOR_VOLUME_SNAPSHOT {
                continue;
            }
            for volume in pod_volume_names(kubernetes, text("name")) {
                // A volume can be deleted while it is copied.
                let Some(Ok(snapshot)) = runtime.volume(&volume).map(|it| it.take_snapshot())
                else {
                    continue;
                };
                let mut all = self.0.lock();
                let snapshots = all.entry(volume).or_default();
                snapshots.push(snapshot);
                if snapshots.len() > MAX_SNAPSHOTS_PER_VOLUME {
                    *snapshots = snapshots.drain(..).step_by(2).collect();
                }
            }
        }
    }
}
