//! Lets faults and checks reach the containers, volumes and backup store of a simulated Kubernetes, whether its pods are
//! simulated or real. Kubernetes and the operator are not told about changes, and must detect the effects themselves.

use std::{io, sync::Arc};

use bytes::Bytes;
use simulator::{s3::S3, world::World as Kubernetes};

use super::{
    BackupStoreFaults, Containers, Volume, VolumeRollback,
    pod_volumes::{bound_volume_name, pod_volume_names},
    volume_snapshots::VolumeSnapshots,
};

/// Backup pods reach the simulated S3 at `http://s3.test:9000`, with any credentials.
pub const S3_HOST: &str = "s3.test";
pub const S3_PORT: u16 = 9000;
pub const BACKUP_BUCKET_NAME: &str = "backups";

#[derive(Clone)]
#[non_exhaustive]
pub struct PodAccess {
    pub containers: Arc<dyn Containers>,
    pub store: BackupStoreFaults,
    pub(super) world: Kubernetes,
    pub(super) s3: S3,
    snapshots: VolumeSnapshots,
}

impl PodAccess {
    #[must_use]
    pub fn new(
        world: Kubernetes,
        containers: Arc<dyn Containers>,
        store: BackupStoreFaults,
    ) -> Self {
        let s3 =
            S3::new(BACKUP_BUCKET_NAME, *world.clock()).with_fault_source(Arc::new(store.clone()));
        Self { containers, store, world, s3, snapshots: VolumeSnapshots::default() }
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

    pub fn put_bucket_object(&self, key: &str, content: Bytes) {
        self.s3.bucket().insert_if_absent(key, content, self.world.clock().now());
    }

    #[must_use]
    pub fn volumes_of_pod(&self, pod: &str) -> Vec<Arc<dyn Volume>> {
        let names = pod_volume_names(&self.world, pod);
        names.iter().filter_map(|name| self.containers.volume(name)).collect()
    }

    /// Returns the volume that the PVC is bound to, even if no pod mounts it.
    #[must_use]
    pub fn volume_of_claim(&self, claim: &str) -> Option<Arc<dyn Volume>> {
        self.containers
            .volume(&self.world.with_api_server_state(|api| bound_volume_name(api, claim))?)
    }

    /// Takes snapshots of the members' volumes for as long as the returned future is polled.
    pub fn take_volume_snapshots(&self) -> impl Future<Output = ()> + Send + use<> {
        let containers = Arc::clone(&self.containers);
        self.snapshots.clone().snapshot_periodically(self.world.clone(), containers)
    }

    /// Returns the snapshots that the pod's volumes can be rolled back to.
    pub(crate) fn rollbacks_of_pod(&self, pod: &str) -> Vec<VolumeRollback> {
        let mut names = pod_volume_names(&self.world, pod);
        names.retain(|name| self.containers.volume(name).is_some());
        names.iter().flat_map(|name| self.snapshots.snapshots_of(name)).collect()
    }
}
