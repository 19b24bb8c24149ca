//! Infers whether an etcd compaction is still running.
//!
//! etcd does not report this, but the database's in-use size keeps falling during a compaction (about a minute for 2
//! GiB). A newly started operator assumes that a compaction is running until it has seen stable sizes.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::{api::EtcdCluster, etcd::DatabaseStatus};

/// A compaction is assumed to be finished once no member's database has shrunk for this long. This must exceed the
/// reconcile interval of an idle cluster, because the operator samples the sizes only once per reconcile.
const COMPACTION_QUIET_PERIOD: Duration = Duration::from_secs(10);

/// How often the operator may make a cluster's members commit their databases. Each sends it the start of a snapshot.
const SIZE_REFRESH_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(super) struct CompactionTracker {
    /// The number of bytes in use in each member's database at the last observation, by member ordinal.
    in_use: BTreeMap<u32, i64>,
    /// When the in-use size of any member's database last decreased. If none has decreased yet, when tracking began.
    stable_since: Option<Instant>,
    sizes_refreshed_at: Option<Instant>,
}

impl ReconcileMemory {
    /// Records each database's in-use size and returns whether any has shrunk recently.
    #[must_use]
    pub(crate) fn track_sizes_and_detect_compaction(
        &self,
        cluster: &EtcdCluster,
        databases: &BTreeMap<u32, DatabaseStatus>,
    ) -> bool {
        self.with_cluster_memory(cluster, |state| {
            let state = &mut state.compaction;
            let shrank = |(ordinal, database): (&u32, &DatabaseStatus)| {
                let before = state.in_use.insert(*ordinal, database.in_use);
                before.is_some_and(|before| database.in_use < before)
            };
            // Uses `fold` instead of `any`, so that every size is recorded.
            let has_shrunk = databases.iter().map(shrank).fold(false, |any, it| any | it);
            let now = Instant::now();
            let stable_since = state.stable_since.filter(|_| !has_shrunk).unwrap_or(now);
            state.stable_since = Some(stable_since);
            now.duration_since(stable_since) < COMPACTION_QUIET_PERIOD
        })
    }

    /// Whether the members may be made to update their in-use sizes now. If so, starts the next interval.
    pub(crate) fn start_size_refresh_if_due(&self, cluster: &EtcdCluster) -> bool {
        self.with_cluster_memory(cluster, |state| {
            let last = &mut state.compaction.sizes_refreshed_at;
            let is_due = last.is_none_or(|it| it.elapsed() >= SIZE_REFRESH_INTERVAL);
            if is_due {
                *last = Some(Instant::now());
            }
            is_due
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::tests::demo_memory;

    #[tokio::test(start_paused = true)]
    async fn sizes_are_refreshed_once_per_interval() {
        let (memory, demo) = demo_memory();
        for is_due in [true, false, true] {
            assert_eq!(memory.start_size_refresh_if_due(&demo), is_due);
            tokio::time::advance(SIZE_REFRESH_INTERVAL / 2).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn compaction_ends_once_no_database_shrinks() {
        let (memory, demo) = demo_memory();
        let is_compacting = |sizes: [i64; 2]| {
            let database = |in_use| DatabaseStatus { in_use, ..DatabaseStatus::default() };
            memory
                .track_sizes_and_detect_compaction(&demo, &(0..).zip(sizes.map(database)).collect())
        };
        assert!(is_compacting([900, 900]), "a compaction is assumed at first");
        tokio::time::advance(COMPACTION_QUIET_PERIOD).await;
        assert!(!is_compacting([900, 950]));
        assert!(is_compacting([950, 500]));
        tokio::time::advance(COMPACTION_QUIET_PERIOD / 2).await;
        assert!(is_compacting([300, 500]));
        tokio::time::advance(COMPACTION_QUIET_PERIOD).await;
        assert!(!is_compacting([300, 500]));
    }
}
