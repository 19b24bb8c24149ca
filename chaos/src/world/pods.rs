//! Lets faults act directly on the processes, disks and network of simulated pods. What also works for real processes
//! is in [`PodAccess`].

use std::{io, sync::Arc};

use parking_lot::Mutex;
use simulator::{net::SimNet, runtime::SimRuntime, world::SimWorld};

use super::{BackupStoreFaults, NAMESPACE, PodAccess, disks::DiskFaults};

pub struct SimPods {
    pub runtime: SimRuntime,
    pub net: SimNet,
    pub store: BackupStoreFaults,
    pub access: PodAccess,
    pub(super) disks: Arc<Mutex<DiskFaults>>,
}

impl SimPods {
    #[must_use]
    pub fn new(sim: &SimWorld, net: SimNet) -> Self {
        let store = BackupStoreFaults::default();
        sim.set_wrapper_for_agent_volumes(store.volume_wrapper_that_injects_faults());
        let access = PodAccess::new(sim.world.clone(), Arc::new(sim.pods.clone()), store.clone());
        let disks = Arc::new(Mutex::new(DiskFaults::default()));
        let faults = Arc::clone(&disks);
        sim.pods.on_volume_mounted(move |pod, volume, disk| {
            if pod.namespace == NAMESPACE {
                faults.lock().cover(&pod.name, volume, disk);
            }
        });
        Self { runtime: sim.pods.clone(), net, store, access, disks }
    }

    /// See [`PodAccess::start_s3`].
    pub async fn start_s3(&self) -> io::Result<()> {
        self.access.start_s3().await
    }
}
