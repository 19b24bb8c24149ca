//! Lets faults act directly on the processes, disks and network of simulated pods. What also works for real processes
//! is in [`PodAccess`].

use std::{io, sync::Arc};

use simulator::{etcd::Disk, net::SimNet, runtime::SimRuntime, world::SimWorld};

use super::{BackupStoreFaults, PodAccess, pod_volumes::pod_volume_names};
use crate::targeting::FaultVictim;

pub struct SimPods {
    pub runtime: SimRuntime,
    pub net: SimNet,
    pub store: BackupStoreFaults,
    pub access: PodAccess,
}

impl SimPods {
    #[must_use]
    pub fn new(sim: &SimWorld, net: SimNet) -> Self {
        let store = BackupStoreFaults::default();
        sim.set_wrapper_for_agent_volumes(store.volume_wrapper_that_injects_faults());
        let access = PodAccess::new(sim.world.clone(), Arc::new(sim.pods.clone()), store.clone());
        Self { runtime: sim.pods.clone(), net, store, access }
    }

    #[must_use]
    pub(crate) fn disks_of_pod(&self, member: &FaultVictim) -> Vec<Disk> {
        let volumes = pod_volume_names(&self.access.world, &member.pod);
        volumes.iter().filter_map(|volume| self.runtime.persistent_volume_disk(volume)).collect()
    }

    /// See [`PodAccess::start_s3`].
    pub async fn start_s3(&self) -> io::Result<()> {
        self.access.start_s3().await
    }
}
