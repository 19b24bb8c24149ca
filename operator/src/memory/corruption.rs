//! Caches the result of comparing the members' data after a CORRUPT alarm.
//!
//! The comparison makes etcd read all keys, so the result is kept for five minutes or until the alarm clears. The
//! result cannot become outdated meanwhile, because etcd accepts no writes during the alarm.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

const CORRUPTION_VERDICT_TTL: Duration = Duration::from_secs(300);

/// The result of comparing the members' data hashes after a CORRUPT alarm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum CorruptionVerdict {
    /// There is no alarm, or the hashes have not been compared yet.
    #[default]
    NotAsked,
    /// Inconclusive, because too few hashes could be compared.
    Unclear,
    /// All voters have the same hash: the corrupt member was removed, or the alarm was false.
    Nobody,
    /// The IDs of the members whose data differs from the majority's.
    Of(BTreeSet<u64>),
    /// The data of the members with these IDs is not all the same, and no trustworthy majority shows which is correct.
    Disputed(BTreeSet<u64>),
}

impl CorruptionVerdict {
    #[must_use]
    pub fn is_member_corrupt(&self, id: u64) -> bool {
        matches!(self, Self::Of(members) if members.contains(&id))
    }
}

pub(super) struct CachedCorruptionVerdict {
    corruption: CorruptionVerdict,
    since: Instant,
    /// The number of members at the time. Fewer members may make an inconclusive comparison conclusive.
    members: usize,
}

fn member_count(cluster: &EtcdCluster) -> usize {
    cluster.status.as_ref().map_or(0, |it| it.members.len())
}

impl ReconcileMemory {
    /// Returns the cached comparison result, or `NotAsked` if there is none or it has expired.
    #[must_use]
    pub(crate) fn cached_corruption_verdict(&self, cluster: &EtcdCluster) -> CorruptionVerdict {
        self.with_cluster_memory(cluster, |state| {
            state.corruption.take_if(|it| {
                it.since.elapsed() >= CORRUPTION_VERDICT_TTL
                    || it.corruption == CorruptionVerdict::Unclear
                        && member_count(cluster) < it.members
            });
            let cached = state.corruption.as_ref();
            cached.map_or(CorruptionVerdict::NotAsked, |it| it.corruption.clone())
        })
    }

    /// Caches the result of comparing the members' data. If no comparison was made (`NotAsked`) or no member is corrupt
    /// (`Nobody`), clears the cache instead, so that the next CORRUPT alarm leads to a new comparison.
    pub(crate) fn store_corruption_verdict(
        &self,
        cluster: &EtcdCluster,
        corruption: &CorruptionVerdict,
    ) {
        self.with_cluster_memory(cluster, |state| match corruption {
            CorruptionVerdict::NotAsked | CorruptionVerdict::Nobody => state.corruption = None,
            _ => {
                let cached = state.corruption.take();
                let cached = cached.filter(|it| it.corruption == *corruption);
                state.corruption = cached.or_else(|| {
                    let (corruption, since) = (corruption.clone(), Instant::now());
                    Some(Box::new(CachedCorruptionVerdict {
                        corruption,
                        since,
                        members: member_count(cluster),
                    }))
                });
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::tests::demo_memory;

    #[tokio::test(start_paused = true)]
    async fn an_unchanged_verdict_expires_and_is_cached_again() {
        let (memory, demo) = demo_memory();
        for _comparison in 0..2 {
            for _reconcile in 0..2 {
                memory.store_corruption_verdict(&demo, &CorruptionVerdict::Unclear);
                assert_eq!(memory.cached_corruption_verdict(&demo), CorruptionVerdict::Unclear);
                tokio::time::advance(CORRUPTION_VERDICT_TTL / 2).await;
            }
            assert_eq!(memory.cached_corruption_verdict(&demo), CorruptionVerdict::NotAsked);
        }
    }

    #[tokio::test]
    async fn an_inconclusive_comparison_is_repeated_after_a_member_has_left() {
        let (memory, mut demo) = demo_memory();
        demo.status.get_or_insert_default().members.resize(3, Default::default());
        memory.store_corruption_verdict(&demo, &CorruptionVerdict::Unclear);
        assert_eq!(memory.cached_corruption_verdict(&demo), CorruptionVerdict::Unclear);
        demo.status.get_or_insert_default().members.pop();
        assert_eq!(memory.cached_corruption_verdict(&demo), CorruptionVerdict::NotAsked);
    }
}
