//! A timer queue that holds the next sync time of each pod.
//!
//! Invariants: scheduling a later time never postpones an earlier one.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

/// Identifies a pod by its node and UID.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PodLocation {
    pub(super) node: String,
    pub(super) pod_uid: String,
}

/// Pods waiting for a kubelet sync, ordered by due time.
#[derive(Debug, Default)]
pub(super) struct PodSyncQueue {
    by_time: BTreeSet<(Timestamp, PodLocation)>,
    by_pod: BTreeMap<PodLocation, Timestamp>,
}

impl PodSyncQueue {
    /// Returns the earliest scheduled sync time.
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes and returns a pod whose sync is due.
    pub(super) fn pop_due(&mut self, now: Timestamp) -> Option<PodLocation> {
        if self.next_deadline()? > now {
            return None;
        }
        let (_, location) = self.by_time.pop_first()?;
        self.by_pod.remove(&location);
        Some(location)
    }

    /// Schedules a sync of a pod, unless an earlier one is already scheduled.
    pub(super) fn schedule(&mut self, location: PodLocation, at: Timestamp) {
        let known = self.by_pod.get(&location).copied();
        if known.is_some_and(|known| known <= at) {
            return;
        }
        self.cancel(&location);
        self.by_time.insert((at, location.clone()));
        self.by_pod.insert(location, at);
    }

    /// Cancels the scheduled sync of a pod.
    pub(super) fn cancel(&mut self, location: &PodLocation) {
        if let Some(at) = self.by_pod.remove(location) {
            self.by_time.remove(&(at, location.clone()));
        }
    }
}
