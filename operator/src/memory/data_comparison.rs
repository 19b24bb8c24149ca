//! Remembers the result of comparing the voters' data before a membership change, because etcd reads all keys for it.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// A comparison that found equal data counts for this many times its duration. A large database is therefore compared
/// only once for a whole scale-down or volume replacement.
const VALIDITY_FACTOR: u32 = 100;

/// A comparison without a result is repeated after this many times its duration.
const RETRY_FACTOR: u32 = 10;

/// Covers the drain that comes between the comparison and the removal.
const MIN_VALIDITY_PERIOD: Duration = Duration::from_secs(3);

/// How long a difference blocks changes before the operator compares again.
const MIN_DIFFERENCE_VALIDITY_PERIOD: Duration = Duration::from_secs(5 * 60);

pub(super) struct DataComparison {
    groups: Vec<BTreeSet<u64>>,
    valid_until: Instant,
}

impl ReconcileMemory {
    /// `groups` has the IDs of the voters, grouped by equal data. It is empty if the comparison had no result.
    pub(crate) fn record_data_comparison(
        &self,
        cluster: &EtcdCluster,
        groups: Vec<BTreeSet<u64>>,
        took: Duration,
    ) {
        let period = match groups.len() {
            0 => took * RETRY_FACTOR,
            1 => MIN_VALIDITY_PERIOD.max(took * VALIDITY_FACTOR),
            _ => MIN_DIFFERENCE_VALIDITY_PERIOD.max(took * VALIDITY_FACTOR),
        };
        self.with_cluster_memory(cluster, |state| {
            let valid_until = Instant::now() + period;
            state.data_comparison = Some(Box::new(DataComparison { groups, valid_until }));
        });
    }

    /// Returns the groups of the last comparison, unless it is outdated. A difference is outdated as soon as one of the
    /// compared members has left.
    pub(crate) fn voters_by_equal_data(
        &self,
        cluster: &EtcdCluster,
        is_member: impl Fn(&u64) -> bool,
    ) -> Option<Vec<BTreeSet<u64>>> {
        self.with_cluster_memory(cluster, |state| {
            let last = state.data_comparison.as_mut()?;
            if last.groups.len() > 1 && !last.groups.iter().flatten().all(&is_member) {
                last.valid_until = Instant::now();
            }
            (Instant::now() < last.valid_until).then(|| last.groups.clone())
        })
    }
}
