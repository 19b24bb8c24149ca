//! Periodic snapshots of the members' volumes, which a fault can roll a volume back to.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simulator::{
    etcd::Disk, kubernetes::api::resource::PODS, runtime::SimRuntime, world::World as Kubernetes,
};

use super::{NAMESPACE, SimPods, pods::pod_volume_names};
use crate::targeting::FaultVictim;

const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(5);

/// When a volume has more snapshots than this, every second one is dropped.
const MAX_SNAPSHOTS: usize = 8;

/// The minimum number of voters for a snapshot to be taken. A member rolled back to when it was the only voter would
/// elect itself and serve stale data before any operator could act. With two voters, its synced log may still show only
/// one.
const MIN_VOTERS: usize = 3;

/// Snapshots by the name of their PersistentVolume, oldest first. A clone shares them.
#[derive(Clone, Default)]
pub(super) struct VolumeSnapshots(Arc<Mutex<BTreeMap<String, Vec<Disk>>>>);

impl VolumeSnapshots {
    fn snapshot_all_volumes(&self, world: &Kubernetes, runtime: &SimRuntime) {
        for pod in world.with_api(|api| api.list(&PODS, Some(NAMESPACE))) {
            let text = |field: &str| pod["metadata"][field].as_str().unwrap_or_default();
            let Some((_, member)) = runtime.member_status(text("uid")) else { continue };
            if member.members.iter().filter(|(.., is_learner)| !is_learner).count() < MIN_VOTERS {
                continue;
            }
            for volume in pod_volume_names(world, text("name")) {
                let Some(disk) = runtime.disk(&volume) else { continue };
                let mut all = self.0.lock();
                let snapshots = all.entry(volume).or_default();
                snapshots.push(disk.duplicate());
                if snapshots.len() > MAX_SNAPSHOTS {
                    *snapshots = snapshots.drain(..).step_by(2).collect();
                }
            }
        }
    }
}

impl SimPods {
    /// Takes snapshots for as long as the returned future is polled.
    pub fn take_volume_snapshots(&self) -> impl Future<Output = ()> + Send + use<> {
        let (snapshots, world) = (self.snapshots.clone(), self.world.clone());
        let runtime = self.runtime.clone();
        async move {
            loop {
                tokio::time::sleep(SNAPSHOT_INTERVAL).await;
                snapshots.snapshot_all_volumes(&world, &runtime);
            }
        }
    }

    /// Returns a `(live disk, snapshot)` pair for each snapshot of the member's volumes.
    pub(crate) fn volume_snapshots(&self, member: &FaultVictim) -> Vec<(Disk, Disk)> {
        let mut pairs = Vec::new();
        for volume in pod_volume_names(&self.world, &member.pod) {
            let Some(disk) = self.runtime.disk(&volume) else { continue };
            let snapshots = self.snapshots.0.lock().get(&volume).cloned().unwrap_or_default();
            pairs.extend(snapshots.into_iter().map(|snapshot| (disk.clone(), snapshot)));
        }
        pairs
    }
}
