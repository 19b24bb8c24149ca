//! Derives the state of each simulated disk from the active disk faults.
//!
//! Invariants: the strongest fault on a disk wins. A fault also covers each volume that its member mounts later.

use std::{collections::BTreeMap, time::Duration};

use simulator::etcd::Disk;

/// The fsync latency of a slow disk. Longer than etcd's election timeout of one second.
const SLOW_FSYNC_DELAY: Duration = Duration::from_millis(1200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFault {
    Slow,
    SlowBy(Duration),
    Full,
}

#[derive(Default)]
pub(super) struct DiskFaults {
    last_id: u64,
    active: BTreeMap<u64, ImpairedMember>,
}

struct ImpairedMember {
    pod: String,
    effect: DiskFault,
    /// The disks that the fault has covered so far, by the name of their PersistentVolume.
    disks: BTreeMap<String, Disk>,
}

impl DiskFaults {
    /// Starts a fault that covers no disk until [`Self::cover`] is called, and returns its ID.
    pub(super) fn add(&mut self, pod: &str, effect: DiskFault) -> u64 {
        self.last_id += 1;
        let member = ImpairedMember { pod: pod.to_owned(), effect, disks: BTreeMap::new() };
        self.active.insert(self.last_id, member);
        self.last_id
    }

    /// Extends the faults on `pod` to one of its volumes.
    pub(super) fn cover(&mut self, pod: &str, volume: &str, disk: &Disk) {
        for member in self.active.values_mut().filter(|it| it.pod == pod) {
            member.disks.insert(volume.to_owned(), disk.clone());
        }
        self.apply(volume, disk);
    }

    pub(super) fn covers_a_disk(&self, id: u64) -> bool {
        self.active.get(&id).is_some_and(|it| !it.disks.is_empty())
    }

    pub(super) fn remove(&mut self, id: u64) {
        for (volume, disk) in self.active.remove(&id).into_iter().flat_map(|it| it.disks) {
            self.apply(&volume, &disk);
        }
    }

    fn apply(&self, volume: &str, disk: &Disk) {
        let on_disk = self.active.values().filter(|it| it.disks.contains_key(volume));
        let (mut is_full, mut is_slow, mut extra) = (false, false, Duration::ZERO);
        for member in on_disk {
            match member.effect {
                DiskFault::Full => is_full = true,
                DiskFault::Slow => is_slow = true,
                DiskFault::SlowBy(delay) => extra = extra.max(delay),
            }
        }
        disk.set_full(is_full);
        if is_slow && extra < SLOW_FSYNC_DELAY {
            disk.set_fsync_latency(SLOW_FSYNC_DELAY);
        } else {
            disk.set_extra_fsync_latency(extra);
        }
    }
}
