//! A record of writes that shows exactly which of them a cluster has lost.
//!
//! One client writes 0, 1, 2, ... to one key, each time by compare-and-swap on the last value that it saw. So every
//! write has a known parent. Following the parents back from the key's current value gives the writes that survived.
//! Revisions and cluster IDs cannot show this: they are unreliable after a restore, quorum recovery or recreation.

use std::{collections::BTreeSet, time::Duration};

/// The sequence number of a write, which is also the value that it writes.
pub(crate) type WriteId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcknowledgedWrite {
    pub(crate) revision: i64,
    pub(crate) sent: Duration,
}

#[derive(Debug)]
struct SentCompareAndSwap {
    parent: Option<WriteId>,
    sent: Duration,
    /// The etcd revision of the write; `None` while its outcome is unknown.
    revision: Option<i64>,
}

/// One detected loss of acknowledged writes: the cluster went back to an earlier state that lacks them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcknowledgedWriteLoss {
    /// When the client detected the loss.
    pub(crate) at: Duration,
    pub(crate) count: usize,
    pub(crate) oldest: AcknowledgedWrite,
    pub(crate) newest: AcknowledgedWrite,
}

#[derive(Debug, Default)]
pub(crate) struct ClientWriteLedger {
    writes: Vec<SentCompareAndSwap>,
    /// The write whose value the client last saw in the key.
    head: Option<WriteId>,
    last_acknowledged: Option<AcknowledgedWrite>,
    /// The ID of the etcd cluster that acknowledged `last_acknowledged`.
    last_cluster_id: u64,
    losses: Vec<AcknowledgedWriteLoss>,
    /// Every acknowledged write that was ever found missing.
    lost: BTreeSet<WriteId>,
}

impl ClientWriteLedger {
    /// Records a compare-and-swap that is about to be sent. Returns `(expected value, new value)`.
    pub(crate) fn record_next_compare_and_swap(
        &mut self,
        now: Duration,
    ) -> (Option<WriteId>, WriteId) {
        self.writes.push(SentCompareAndSwap { parent: self.head, sent: now, revision: None });
        (self.head, self.writes.len() - 1)
    }

    pub(crate) fn acknowledge(&mut self, id: WriteId, revision: i64, cluster_id: u64) {
        self.writes[id].revision = Some(revision);
        self.head = Some(id);
        self.last_acknowledged = self.acknowledged_write(id);
        self.last_cluster_id = cluster_id;
    }

    /// Records a compare-and-swap that failed because the key held the value of `stored_write`, not the expected value.
    ///
    /// Each write replaces the value of one predecessor, so writes form chains. The chain that leads to `stored_write`
    /// has survived. Acknowledged writes that are only in the chain of the expected value are recorded as lost.
    pub(crate) fn record_failed_compare_and_swap(
        &mut self,
        stored_write: Option<WriteId>,
        now: Duration,
    ) {
        let stored_write = stored_write.filter(|id| *id < self.writes.len());
        let kept: BTreeSet<WriteId> = self.ancestry_of_write(stored_write).collect();
        let lost = self.ancestry_of_write(self.head).take_while(|id| !kept.contains(id));
        let (ids, lost): (Vec<WriteId>, Vec<AcknowledgedWrite>) =
            lost.filter_map(|id| Some((id, self.acknowledged_write(id)?))).unzip();
        self.lost.extend(ids);
        if let (Some(&newest), Some(&oldest)) = (lost.first(), lost.last()) {
            self.losses.push(AcknowledgedWriteLoss { at: now, count: lost.len(), oldest, newest });
        }
        self.head = stored_write;
    }

    pub(crate) fn last_acknowledged(&self) -> Option<AcknowledgedWrite> {
        self.last_acknowledged
    }

    /// Returns the last acknowledged write, but only if the etcd cluster `cluster_id` (in hex) acknowledged it. After a
    /// cluster is deleted and recreated, its old pods can still acknowledge writes while they terminate.
    pub(crate) fn last_write_acked_by_cluster(
        &self,
        cluster_id: &str,
    ) -> Option<AcknowledgedWrite> {
        let is_same_cluster = u64::from_str_radix(cluster_id, 16) == Ok(self.last_cluster_id);
        self.last_acknowledged.filter(|_| is_same_cluster)
    }

    /// Returns the period in which the lost writes were sent, and whether the very first write is among them. Each
    /// stands for the time until the next write, but for no longer than `max_interval`.
    pub(crate) fn lost_period(&self, max_interval: Duration) -> (Duration, bool) {
        let acknowledged = (0..self.writes.len()).filter(|id| self.writes[*id].revision.is_some());
        let is_lost = |id: &WriteId| self.lost.contains(id);
        let interval = |id: WriteId| match self.writes.get(id + 1) {
            Some(next) => (next.sent - self.writes[id].sent).min(max_interval),
            None => max_interval,
        };
        let is_first_lost = acknowledged.clone().next().as_ref().is_some_and(is_lost);
        (acknowledged.filter(is_lost).map(interval).sum(), is_first_lost)
    }

    pub(crate) fn take_write_losses(&mut self) -> Vec<AcknowledgedWriteLoss> {
        std::mem::take(&mut self.losses)
    }

    /// Returns a write and the chain of earlier writes that it was based on, newest first.
    fn ancestry_of_write(&self, newest_write: Option<WriteId>) -> impl Iterator<Item = WriteId> {
        std::iter::successors(newest_write, |id| self.writes[*id].parent)
    }

    fn acknowledged_write(&self, id: WriteId) -> Option<AcknowledgedWrite> {
        let SentCompareAndSwap { sent, revision, .. } = self.writes[id];
        Some(AcknowledgedWrite { revision: revision?, sent })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ledger with writes 0, 1 and 2, acknowledged at revisions 10, 11 and 12.
    fn three_writes() -> ClientWriteLedger {
        let mut ledger = ClientWriteLedger::default();
        for revision in 10..13 {
            let (_, id) = ledger.record_next_compare_and_swap(Duration::ZERO);
            ledger.acknowledge(id, revision, 0x1f);
        }
        ledger
    }

    fn losses_after(
        ledger: &mut ClientWriteLedger,
        found: Option<WriteId>,
    ) -> Vec<(usize, i64, i64)> {
        ledger.record_failed_compare_and_swap(found, Duration::ZERO);
        let losses = ledger.take_write_losses().into_iter();
        losses.map(|it| (it.count, it.oldest.revision, it.newest.revision)).collect()
    }

    #[test]
    fn an_older_value_or_a_missing_key_is_a_loss() {
        assert_eq!(losses_after(&mut three_writes(), Some(0)), [(2, 11, 12)]);
        assert_eq!(losses_after(&mut three_writes(), None), [(3, 10, 12)]);
    }

    #[test]
    fn the_lost_period_ends_with_the_last_lost_write() {
        let (mut ledger, second) = (ClientWriteLedger::default(), Duration::from_secs(1));
        for at in 0..5 {
            let (_, id) = ledger.record_next_compare_and_swap(second * at);
            ledger.acknowledge(id, 1, 0x1f);
        }
        ledger.record_next_compare_and_swap(second * 99);
        assert_eq!(ledger.lost_period(second), (Duration::ZERO, false));
        ledger.record_failed_compare_and_swap(Some(1), second * 99);
        assert_eq!(ledger.lost_period(second), (second * 3, false));
        ledger.record_failed_compare_and_swap(None, second * 99);
        assert_eq!(ledger.lost_period(second), (second * 5, true));
    }

    #[test]
    fn a_write_counts_only_for_the_cluster_that_acknowledged_it() {
        let ledger = three_writes();
        assert_eq!(ledger.last_write_acked_by_cluster("1f").map(|it| it.revision), Some(12));
        assert_eq!(ledger.last_write_acked_by_cluster("2e"), None);
    }

    #[test]
    fn a_write_of_unknown_outcome_may_appear_and_disappear() {
        let mut ledger = three_writes();
        let (_, unknown) = ledger.record_next_compare_and_swap(Duration::ZERO);
        assert_eq!(losses_after(&mut ledger, Some(unknown)), []);
        assert_eq!(losses_after(&mut ledger, Some(2)), []);
    }

    #[test]
    fn a_return_to_an_abandoned_branch_loses_the_current_one() {
        let mut ledger = three_writes();
        losses_after(&mut ledger, Some(0));
        let (expected, id) = ledger.record_next_compare_and_swap(Duration::ZERO);
        assert_eq!(expected, Some(0));
        ledger.acknowledge(id, 50, 0x1f);
        assert_eq!(losses_after(&mut ledger, Some(2)), [(1, 50, 50)]);
    }
}
