//! Remembers what the latest reconcile observed about a cluster's quorum.
//!
//! A spec edit or a failed write starts a new reconcile, which must not restart the wait for a leader election.

use std::time::Duration;

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// After a longer gap between two observations, the cluster may have regained quorum and started another election.
const MAX_OBSERVATION_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Default)]
pub(super) enum LastObservedQuorum {
    #[default]
    Unknown,
    Confirmed {
        has_ready_voter: bool,
    },
    Missing {
        since: Instant,
        last_observed: Instant,
        /// Only one gap restarts the wait. Otherwise, an overloaded operator would never report the outage.
        has_had_gap: bool,
    },
}

impl ReconcileMemory {
    pub(crate) fn record_quorum(&self, cluster: &EtcdCluster, has_ready_voter: bool) {
        let quorum = LastObservedQuorum::Confirmed { has_ready_voter };
        self.with_cluster_memory(cluster, |state| state.quorum = quorum);
    }

    /// Records an observation that started at `began` and found no quorum. Returns when the current series of such
    /// observations started, or `None` if this is the first.
    pub(crate) fn record_no_quorum(
        &self,
        cluster: &EtcdCluster,
        began: Instant,
    ) -> Option<Instant> {
        self.with_cluster_memory(cluster, |state| {
            let (first, has_had_gap) = match state.quorum {
                LastObservedQuorum::Missing { last_observed, has_had_gap: false, .. }
                    if began > last_observed + MAX_OBSERVATION_INTERVAL =>
                {
                    (None, true)
                }
                LastObservedQuorum::Missing { since, has_had_gap, .. } => {
                    (Some(since), has_had_gap)
                }
                LastObservedQuorum::Unknown | LastObservedQuorum::Confirmed { .. } => (None, false),
            };
            let (since, last_observed) = (first.unwrap_or(began), Instant::now());
            state.quorum = LastObservedQuorum::Missing { since, last_observed, has_had_gap };
            first
        })
    }

    pub(crate) fn record_ready_voter(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |state| {
            if let LastObservedQuorum::Confirmed { has_ready_voter } = &mut state.quorum {
                *has_ready_voter = true;
            }
        });
    }

    /// Whether the cluster had quorum although every voter failed its readiness probe, as during a `CORRUPT` alarm.
    pub(crate) fn had_quorum_without_ready_voter(&self, cluster: &EtcdCluster) -> bool {
        self.with_cluster_memory(cluster, |state| {
            matches!(state.quorum, LastObservedQuorum::Confirmed { has_ready_voter: false })
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::memory::tests::demo_memory;

    #[tokio::test(start_paused = true)]
    async fn only_the_first_gap_between_observations_restarts_the_wait() {
        let (memory, demo) = demo_memory();
        let first = Instant::now();
        advance(MAX_OBSERVATION_INTERVAL * 2).await;
        assert_eq!(memory.record_no_quorum(&demo, first), None);
        assert_eq!(memory.record_no_quorum(&demo, Instant::now()), Some(first));
        advance(MAX_OBSERVATION_INTERVAL * 2).await;
        let second = Instant::now();
        assert_eq!(memory.record_no_quorum(&demo, second), None);
        advance(MAX_OBSERVATION_INTERVAL * 2).await;
        assert_eq!(memory.record_no_quorum(&demo, Instant::now()), Some(second));
    }
}
