//! A timer queue that holds the next sync time of each pod.
//!
//! Invariants: scheduling a later time never postpones an earlier one.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

/// Identifies a pod by its node and UID.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    pub(super) node: String,
    pub(super) pod_uid: String,
}

/// Pods waiting for a kubelet sync, ordered by due time.
#[derive(Debug, Default)]
pub(super) struct Agenda {
    by_time: BTreeSet<(Timestamp, Location)>,
    by_pod: BTreeMap<Location, Timestamp>,
}

impl Agenda {
    /// Returns the earliest scheduled sync time.
    pub(super) fn next(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes and returns a pod whose sync is due.
    pub(super) fn due(&mut self, now: Timestamp) -> Option<Location> {
        if self.next()? > now {
            return None;
        }
        let (_, location) = self.by_time.pop_first()?;
        self.by_pod.remove(&location);
        Some(location)
    }

    /// Schedules a sync of a pod, unless an earlier one is already scheduled.
    pub(super) fn plan(&mut self, location: Location, at: Timestamp) {
        let known = self.by_pod.get(&location).copied();
        if known.is_some_and(|known| known <= at) {
            return;
        }
        self.forget(&location);
        self.by_time.insert((at, location.clone()));
        self.by_pod.insert(location, at);
    }

    /// Cancels the scheduled sync of a pod.
    pub(super) fn forget(&mut self, location: &Location) {
        if let Some(at) = self.by_pod.remove(location) {
            self.by_time.remove(&(at, location.clone()));
        }
    }
}
