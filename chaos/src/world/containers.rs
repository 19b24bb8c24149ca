//! Direct access to the containers behind a simulated Kubernetes, which run simulated etcd or real processes.

use std::{collections::BTreeMap, sync::Arc};

use simulator::{kubernetes::runtime::ContainerId, runtime::SimRuntime};

use super::{NAMESPACE, Volume};

/// The key and value that a bit flip writes first if the simulated database is empty, because the flip needs a row to corrupt.
const BIT_FLIP_TARGET: (&str, &str) = ("scenarios/bit-flip", "0");

/// A running etcd member, as seen without asking it over the network.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunningMember {
    pub cluster: u64,
    pub id: u64,
    /// The index of the Raft log at which `members` is the membership.
    pub applied: u64,
    /// Whether each member is a learner, by member ID.
    pub members: BTreeMap<u64, bool>,
}

impl RunningMember {
    #[must_use]
    pub fn new(cluster: u64, id: u64, applied: u64, members: BTreeMap<u64, bool>) -> Self {
        Self { cluster, id, applied, members }
    }
}

/// A container runtime, as faults and checks use it. `pod` is the name of a pod in [`NAMESPACE`].
pub trait Containers: Send + Sync {
    /// Returns the PersistentVolume called `name`, if a pod has ever mounted it.
    fn volume(&self, name: &str) -> Option<Arc<dyn Volume>>;

    fn running_member(&self, pod_uid: &str) -> Option<RunningMember>;

    /// Returns the container that runs the pod's program. Each restart has a new ID.
    fn running_container(&self, pod: &str) -> Option<ContainerId>;

    fn oom_kill(&self, pod: &str);

    fn set_image_registry_down(&self, is_down: bool);

    /// Makes the backup store's volume fail all access. A simulated volume follows `BackupStoreFaults` by itself.
    fn set_store_volume_down(&self, _is_down: bool) {}

    /// Returns the key and value that [`Self::flip_database_bit`] corrupts, if they must be written first.
    fn bit_flip_target(&self, pod: &str) -> Option<(&'static str, &'static str)>;

    /// Flips a bit in the database of the pod's member, in data that no client reads. Returns whether it did.
    fn flip_database_bit(&self, pod: &str) -> bool;

    /// Whether the pod's member serves a database with a flipped bit. The member's volume may be gone by now.
    fn serves_flipped_bit(&self, pod: &str) -> bool;

    fn knows_corrupt_alarm(&self, pod: &str) -> bool;

    /// Returns the revision of the pod's running member, and its database as a snapshot file.
    fn copy_database(&self, _pod: &str) -> Option<(i64, Vec<u8>)> {
        None
    }
}

impl Containers for SimRuntime {
    fn volume(&self, name: &str) -> Option<Arc<dyn Volume>> {
        Some(Arc::new(self.persistent_volume_disk(name)?))
    }

    fn running_member(&self, pod_uid: &str) -> Option<RunningMember> {
        let (_, status) = self.member_status(pod_uid)?;
        let members = status.members.iter().map(|(id, _, is_learner)| (*id, *is_learner));
        Some(RunningMember::new(status.cluster, status.id, status.applied, members.collect()))
    }

    fn running_container(&self, pod: &str) -> Option<ContainerId> {
        self.running_main_container_id(NAMESPACE, pod)
    }

    fn oom_kill(&self, pod: &str) {
        self.oom_kill_if_running(NAMESPACE, pod);
    }

    fn set_image_registry_down(&self, is_down: bool) {
        self.set_registry_down(is_down);
    }

    fn bit_flip_target(&self, pod: &str) -> Option<(&'static str, &'static str)> {
        self.has_empty_database(NAMESPACE, pod).then_some(BIT_FLIP_TARGET)
    }

    fn flip_database_bit(&self, pod: &str) -> bool {
        !self.has_empty_database(NAMESPACE, pod) && self.corrupt_database(NAMESPACE, pod)
    }

    fn serves_flipped_bit(&self, pod: &str) -> bool {
        self.has_bit_flip(NAMESPACE, pod)
    }

    fn knows_corrupt_alarm(&self, pod: &str) -> bool {
        self.has_corrupt_alarm(NAMESPACE, pod)
    }

    fn copy_database(&self, pod: &str) -> Option<(i64, Vec<u8>)> {
        self.copy_database_of_pod(NAMESPACE, pod)
    }
}
