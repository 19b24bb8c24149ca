//! Models the size of the watch cache, which determines the oldest revision that a watch can start from.
//!
//! The cache holds at least the last 100 changes of each resource. It grows when changes arrive so fast that a briefly
//! disconnected client could not resume (`resizeCacheLocked` in apiserver's `watch_cache.go`). This module tracks only
//! the revision numbers; the changes themselves are in the store.

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};

/// The smallest capacity of the watch cache, as a number of changes.
const MIN_WATCH_CACHE_CAPACITY: usize = 100;
const MAX_WATCH_CACHE_CAPACITY: usize = 100 * 1024;

/// How much history a watch cache tries to hold. A full cache doubles in size if its oldest change is newer than this.
const WATCH_CACHE_RETENTION: SignedDuration = SignedDuration::from_secs(75);

#[derive(Clone, Debug)]
pub(crate) struct WatchCacheWindow {
    capacity: usize,
    changes: VecDeque<(u64, Timestamp)>,
    has_evicted: bool,
}

impl Default for WatchCacheWindow {
    fn default() -> Self {
        Self { capacity: MIN_WATCH_CACHE_CAPACITY, changes: VecDeque::new(), has_evicted: false }
    }
}

impl WatchCacheWindow {
    /// Records a change, and evicts the oldest ones if the cache is full.
    pub(crate) fn add(&mut self, revision: u64, changed_at: Timestamp) {
        if self.changes.len() == self.capacity {
            self.resize(changed_at);
        }
        while self.changes.len() >= self.capacity {
            self.changes.pop_front();
            self.has_evicted = true;
        }
        self.changes.push_back((revision, changed_at));
    }

    fn resize(&mut self, now: Timestamp) {
        let age = |index: usize| self.changes.get(index).map(|(_, at)| now.duration_since(*at));
        let newest_quarter = self.capacity - self.capacity / 4;
        if age(0).is_some_and(|age| age < WATCH_CACHE_RETENTION) {
            self.capacity = (self.capacity * 2).min(MAX_WATCH_CACHE_CAPACITY);
        } else if age(newest_quarter).is_some_and(|age| age > WATCH_CACHE_RETENTION) {
            self.capacity = (self.capacity / 2).max(MIN_WATCH_CACHE_CAPACITY);
        }
    }

    /// Returns the oldest revision from which a watch can start: all later changes are still cached.
    pub(crate) fn oldest_watchable_revision(&self) -> u64 {
        let oldest = self.changes.front().filter(|_| self.has_evicted);
        oldest.map_or(0, |(revision, _)| revision - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn oldest_revision_after(changes: u64, every: SignedDuration) -> u64 {
        let mut window = WatchCacheWindow::default();
        let mut now = Timestamp::UNIX_EPOCH;
        for revision in 1..=changes {
            window.add(revision, now);
            now += every;
        }
        window.oldest_watchable_revision()
    }

    #[test]
    fn cache_grows_beyond_100_changes_only_under_a_high_write_rate() {
        let second = SignedDuration::from_secs(1);
        assert_eq!(oldest_revision_after(100, second), 0);
        assert_eq!(oldest_revision_after(130, second), 30);
        assert_eq!(oldest_revision_after(130, SignedDuration::from_millis(100)), 0);
    }
}
