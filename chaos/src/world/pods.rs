//! Lets faults act directly on the processes, disks and network of simulated pods. Kubernetes and the operator are not
//! told about these changes, and must detect the effects themselves.

use std::{io, sync::Arc};

use bytes::Bytes;
use simulator::{
    etcd::Disk,
    net::SimNet,
    runtime::SimRuntime,
    s3::S3,
    world::{SimWorld, World as Kubernetes},
};

use super::{
    pod_volumes::pod_volume_names, store::BackupStoreFaults, volume_snapshots::VolumeSnapshots,
};
use crate::targeting::FaultVictim;

/// Backup pods reach the simulated S3 at `http://s3.test:9000`, with any credentials.
const S3_HOST: &str = "s3.test";
const S3_PORT: u16 = 9000;
const BACKUP_BUCKET_NAME: &str = "backups";

pub struct SimPods {
    pub runtime: SimRuntime,
    pub net: SimNet,
    pub store: BackupStoreFaults,
    pub(super) world: Kubernetes,
    pub(super) s3: S3,
    snapshots: VolumeSnapshots,
}

impl SimPods {
    #[must_use]
    pub fn new(sim: &SimWorld, net: SimNet) -> Self {
        let store = BackupStoreFaults::default();
        sim.set_wrapper_for_agent_volumes(store.volume_wrapper_that_injects_faults());
        let s3 = S3::new(BACKUP_BUCKET_NAME, *sim.world.clock())
            .with_fault_source(Arc::new(store.clone()));
        let (runtime, world) = (sim.pods.clone(), sim.world.clone());
        Self { runtime, net, store, world, s3, snapshots: VolumeSnapshots::default() }
    }

    /// Starts the simulated S3 server on a host of its own.
    pub async fn start_s3(&self) -> io::Result<()> {
        self.world.serve_s3(self.s3.clone(), "s3", S3_HOST, S3_PORT).await
    }

    /// Returns the key and content of every object in the simulated S3 bucket.
    pub fn bucket_objects(&self) -> Vec<(String, Bytes)> {
        let bucket = self.s3.bucket();
        bucket.objects().map(|(key, content)| (key.to_owned(), content.clone())).collect()
    }

    #[must_use]
    pub fn disks_of_pod(&self, member: &FaultVictim) -> Vec<Disk> {
        let volumes = pod_volume_names(&self.world, &member.pod);
        volumes.iter().filter_map(|volume| self.runtime.persistent_volume_disk(volume)).collect()
    }

    /// Takes snapshots of the members' volumes for as long as the returned future is polled.
    pub fn take_volume_snapshots(&self) -> impl Future<Output = ()> + Send + use<> {
        self.snapshots.clone().snapshot_periodically(self.world.clone(), self.runtime.clone())
    }

    /// Returns the snapshots that the member's volumes can be rolled back to, as `(live disk, snapshot)` pairs.
    pub(crate) fn live_disk_and_snapshot_pairs(&self, member: &FaultVictim) -> Vec<(Disk, Disk)> {
        let mut pairs = Vec::new();
        for volume in pod_volume_names(&self.world, &member.pod) {
            let Some(disk) = self.runtime.persistent_volume_disk(&volume) else { continue };
            let snapshots = self.snapshots.snapshots_of(&volume);
            pairs.extend(snapshots.into_iter().map(|snapshot| (disk.clone(), snapshot)));
        }
        pairs
    }
}
