//! Remembers the result of comparing the voters' data before a planned removal, because etcd reads all keys for it.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// A comparison that found equal data counts for this many times its duration. A large database is therefore compared
/// only once for a whole scale-down or volume replacement.
const VALIDITY_FACTOR: u32 = 100;

/// Covers the drain that comes between the comparison and the removal.
const MIN_VALIDITY_PERIOD: Duration = Duration::from_secs(3);

/// How long a difference blocks changes before the operator compares again.
const MIN_DIFFERENCE_VALIDITY_PERIOD: Duration = Duration::from_secs(5 * 60);

pub(super) struct DataComparison {
    groups: Vec<BTreeSet<u64>>,
    valid_until: Instant,
}

impl ReconcileMemory {
    /// `groups` has the IDs of the voters, grouped by equal data.
    pub(crate) fn record_data_comparison(
        &self,
        cluster: &EtcdCluster,
        groups: Vec<BTreeSet<u64>>,
        took: Duration,
    ) {
        let least =
            if groups.len() > 1 { MIN_DIFFERENCE_VALIDITY_PERIOD } else { MIN_VALIDITY_PERIOD };
        let valid_until = Instant::now() + least.max(took * VALIDITY_FACTOR);
        let comparison = Box::new(DataComparison { groups, valid_until });
        self.with_cluster_memory(cluster, |state| state.data_comparison = Some(comparison));
    }

    /// Returns the groups of the last comparison, or none if it is outdated. A difference is outdated as soon as one of
    /// the compared members has left.
    pub(crate) fn voters_by_equal_data(
        &self,
        cluster: &EtcdCluster,
        is_member: impl Fn(&u64) -> bool,
    ) -> Vec<BTreeSet<u64>> {
        self.with_cluster_memory(cluster, |state| {
            state.data_comparison.take_if(|it| {
                Instant::now() >= it.valid_until
                    || it.groups.len() > 1 && !it.groups.iter().flatten().all(&is_member)
            });
            state.data_comparison.as_ref().map(|it| it.groups.clone()).unwrap_or_default()
        })
    }
}
