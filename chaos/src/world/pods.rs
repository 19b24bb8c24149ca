//! Access to the processes, disks and network of simulated pods. Kubernetes and the operator are not notified of
//! changes and must detect them.

use std::{io, sync::Arc};

use bytes::Bytes;
use serde_json::Value;
use simulator::{
    etcd::Disk,
    kubernetes::api::resource::{PERSISTENT_VOLUME_CLAIMS, PODS},
    net::SimNet,
    runtime::SimRuntime,
    s3::S3,
    world::{SimWorld, World as Kubernetes},
};

use super::{NAMESPACE, store::StoreFaults, volume_snapshots::VolumeSnapshots};
use crate::targeting::FaultVictim;

/// Backup pods reach the simulated S3 at `http://s3.test:9000`, with any credentials.
const S3_HOST: &str = "s3.test";
const S3_PORT: u16 = 9000;
const BUCKET: &str = "backups";

/// The pods of a simulated world.
pub struct SimPods {
    pub runtime: SimRuntime,
    pub net: SimNet,
    /// The active faults of the backup store.
    pub store: StoreFaults,
    pub(super) world: Kubernetes,
    pub(super) s3: S3,
    pub(super) snapshots: VolumeSnapshots,
}

impl SimPods {
    /// Creates a handle to the pods of `sim` on the network `net`.
    #[must_use]
    pub fn new(sim: &SimWorld, net: SimNet) -> Self {
        let store = StoreFaults::default();
        sim.set_volume_wrapper(store.mount_wrapper());
        let s3 = S3::new(BUCKET, *sim.world.clock()).with_fault_source(Arc::new(store.clone()));
        let (runtime, world) = (sim.pods.clone(), sim.world.clone());
        Self { runtime, net, store, world, s3, snapshots: VolumeSnapshots::default() }
    }

    /// Starts the simulated S3 server on a host of its own.
    pub async fn start_s3(&self) -> io::Result<()> {
        let net = self.world.net();
        let host = net.add_host("s3")?;
        let listener = net.bind(host, S3_PORT).await?;
        net.spawn(host, Box::pin(self.s3.clone().serve(listener)));
        self.world.names().add_static_entry(S3_HOST, net.ip(host));
        Ok(())
    }

    /// Returns the key and content of every object in the simulated S3 bucket.
    pub fn bucket_objects(&self) -> Vec<(String, Bytes)> {
        let bucket = self.s3.bucket();
        bucket.objects().map(|(key, content)| (key.to_owned(), content.clone())).collect()
    }

    /// Returns the disks behind the pod's PVCs.
    #[must_use]
    pub fn disks(&self, of: &FaultVictim) -> Vec<Disk> {
        let volumes = pod_volume_names(&self.world, &of.pod);
        volumes.iter().filter_map(|volume| self.runtime.disk(volume)).collect()
    }
}

/// Returns the names of the PersistentVolumes behind a pod's PVCs.
pub(super) fn pod_volume_names(world: &Kubernetes, pod: &str) -> Vec<String> {
    world.with_api(|api| {
        let pod = api.get(&PODS, NAMESPACE, pod);
        let volumes = pod.and_then(|pod| pod.pointer("/spec/volumes").cloned());
        let volumes = volumes.as_ref().and_then(Value::as_array).cloned();
        let claims = volumes.unwrap_or_default().into_iter().filter_map(|volume| {
            let name = volume.pointer("/persistentVolumeClaim/claimName")?.as_str()?.to_owned();
            let claim = api.get(&PERSISTENT_VOLUME_CLAIMS, NAMESPACE, &name)?;
            Some(claim.pointer("/spec/volumeName")?.as_str()?.to_owned())
        });
        claims.collect()
    })
}
