//! Decides which cluster is reconciled next.
//!
//! The namespace with the fewest running reconciles goes first. Ties, and the clusters within a namespace, are served
//! in order of arrival.
//!
//! Each running reconcile occupies one of a fixed number of slots. Three limits keep slots free for a healthy cluster,
//! even while thousands of other clusters hang:
//! - No namespace can take all slots.
//! - Background work, which includes clusters that are down, can take only half of the slots.
//! - An eighth of the slots is reserved for clusters whose EtcdCluster was edited.
//!
//! Invariants: a cluster is in the queue at most once, and is never reconciled twice at the same time. A request that
//! arrives during a reconcile causes another one.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

use crate::cluster::identity::ClusterKey;

/// The maximum number of running reconciles. It bounds connections and memory: a reconcile that waits for three
/// unreachable members holds about 300 KiB.
const MAX_RUNNING_RECONCILES: usize = 256;
const MAX_RUNNING_RECONCILES_PER_NAMESPACE: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::controller) enum ReconcilePriority {
    /// The lowest priority. Used for periodic checks, and for a cluster's first reconcile after the operator starts.
    /// Also used for a requeue that has a long delay or follows a slow reconcile.
    Background,
    /// The middle priority. Used when one of the cluster's objects changes, and for the next step of work in progress.
    Urgent,
    /// The highest priority. Used when the EtcdCluster itself changes.
    Edit,
}

const PRIORITIES: [ReconcilePriority; 3] =
    [ReconcilePriority::Background, ReconcilePriority::Urgent, ReconcilePriority::Edit];

type ArrivalNumber = u64;

#[derive(Clone, Copy)]
enum QueueEntryState {
    Scheduled {
        at: Instant,
        priority: ReconcilePriority,
    },
    Waiting {
        ticket: ArrivalNumber,
        priority: ReconcilePriority,
    },
    /// The cluster is being reconciled. If another reconcile has been requested meanwhile, `again` holds its priority.
    Running {
        priority: ReconcilePriority,
        again: Option<ReconcilePriority>,
    },
}

#[derive(Default)]
struct RunningReconcileCounts {
    all: usize,
    background: usize,
}

impl RunningReconcileCounts {
    fn can_start_reconcile(&self, priority: ReconcilePriority, limit: usize) -> bool {
        let unreserved = limit - limit / 8;
        match priority {
            ReconcilePriority::Background => self.all < unreserved && self.background < limit / 2,
            ReconcilePriority::Urgent => self.all < unreserved,
            ReconcilePriority::Edit => self.all < limit,
        }
    }

    fn add(&mut self, priority: ReconcilePriority) {
        self.all += 1;
        self.background += usize::from(priority == ReconcilePriority::Background);
    }

    fn remove(&mut self, priority: ReconcilePriority) {
        self.all -= 1;
        self.background -= usize::from(priority == ReconcilePriority::Background);
    }
}

#[derive(Default)]
struct NamespaceQueue {
    /// For each priority, the names of the waiting clusters.
    waiting: [BTreeMap<ArrivalNumber, String>; PRIORITIES.len()],
    running: RunningReconcileCounts,
}

impl NamespaceQueue {
    /// Returns the key that decides which namespace goes next: its number of running reconciles, then the arrival of
    /// its oldest request. Returns `None` if the namespace cannot start a reconcile at this priority.
    fn fairness_sort_key(&self, priority: ReconcilePriority) -> Option<(usize, ArrivalNumber)> {
        let (ticket, _) = self.waiting[priority as usize].first_key_value()?;
        let has_room =
            self.running.can_start_reconcile(priority, MAX_RUNNING_RECONCILES_PER_NAMESPACE);
        has_room.then_some((self.running.all, *ticket))
    }
}

#[derive(Default)]
pub(super) struct FairQueue {
    clusters: BTreeMap<ClusterKey, QueueEntryState>,
    /// The number of entries in `clusters`, by namespace.
    counts: BTreeMap<String, usize>,
    timers: BTreeSet<(Instant, ClusterKey)>,
    namespaces: BTreeMap<String, NamespaceQueue>,
    /// For each priority, the namespaces that may start a reconcile, in the order in which they will be served.
    startable: [BTreeMap<(usize, ArrivalNumber), String>; PRIORITIES.len()],
    waiting_since: BTreeMap<ArrivalNumber, Instant>,
    running: RunningReconcileCounts,
    next_ticket: ArrivalNumber,
}

impl FairQueue {
    /// Requests a reconcile as soon as possible. A cluster that is already waiting keeps its place.
    pub(super) fn request(&mut self, key: &ClusterKey, priority: ReconcilePriority, now: Instant) {
        let (ticket, priority) = match self.clusters.get_mut(key) {
            Some(QueueEntryState::Running { again, .. }) => {
                *again = (*again).max(Some(priority));
                return;
            }
            Some(&mut QueueEntryState::Waiting { ticket, priority: earlier }) => {
                self.update_namespace(&key.0, |it| it.waiting[earlier as usize].remove(&ticket));
                (ticket, priority.max(earlier))
            }
            Some(&mut QueueEntryState::Scheduled { at, priority: planned }) => {
                self.timers.remove(&(at, key.clone()));
                (self.record_request_arrival(now), priority.max(planned))
            }
            None => {
                *self.counts.entry(key.0.clone()).or_default() += 1;
                (self.record_request_arrival(now), priority)
            }
        };
        self.enqueue(key, ticket, priority);
    }

    /// Returns the next cluster to reconcile, and counts it as running until [`Self::finish`].
    ///
    /// If `is_down` returns true for a cluster, its urgent request is demoted to background priority. Otherwise a large
    /// outage would fill the slots with reconciles that each wait seconds for members that do not answer.
    pub(super) fn start_next_reconcile(
        &mut self,
        now: Instant,
        is_down: impl Fn(&ClusterKey) -> bool,
    ) -> Option<ClusterKey> {
        while let Some((at, key)) = self.timers.first().filter(|(at, _)| *at <= now).cloned() {
            self.request(&key, ReconcilePriority::Background, at);
        }
        loop {
            let (key, ticket, priority) = self.pop_next_startable_cluster()?;
            if priority == ReconcilePriority::Urgent && is_down(&key) {
                self.enqueue(&key, ticket, ReconcilePriority::Background);
                continue;
            }
            self.update_namespace(&key.0, |queue| queue.running.add(priority));
            self.running.add(priority);
            self.waiting_since.remove(&ticket);
            self.clusters.insert(key.clone(), QueueEntryState::Running { priority, again: None });
            return Some(key);
        }
    }

    fn enqueue(&mut self, key: &ClusterKey, ticket: ArrivalNumber, priority: ReconcilePriority) {
        self.clusters.insert(key.clone(), QueueEntryState::Waiting { ticket, priority });
        self.update_namespace(&key.0, |it| {
            it.waiting[priority as usize].insert(ticket, key.1.clone())
        });
    }

    fn pop_next_startable_cluster(
        &mut self,
    ) -> Option<(ClusterKey, ArrivalNumber, ReconcilePriority)> {
        let allowed = PRIORITIES
            .into_iter()
            .filter(|it| self.running.can_start_reconcile(*it, MAX_RUNNING_RECONCILES));
        let firsts =
            allowed.filter_map(|it| Some((self.startable[it as usize].first_key_value()?, it)));
        let ((&(_, ticket), namespace), priority) = firsts.min()?;
        let namespace = namespace.clone();
        let name =
            self.update_namespace(&namespace, |it| it.waiting[priority as usize].remove(&ticket))?;
        Some(((namespace, name), ticket, priority))
    }

    /// Marks the running reconcile of cluster `key` as finished. `requeue` is the delay and priority of the cluster's
    /// next reconcile, or `None` to schedule none.
    pub(super) fn finish(
        &mut self,
        key: &ClusterKey,
        requeue: Option<(Duration, ReconcilePriority)>,
        now: Instant,
    ) {
        let Some(QueueEntryState::Running { priority, again }) = self.clusters.remove(key) else {
            return;
        };
        self.running.remove(priority);
        self.update_namespace(&key.0, |queue| queue.running.remove(priority));
        if let Some((delay, priority)) = requeue {
            self.clusters
                .insert(key.clone(), QueueEntryState::Scheduled { at: now + delay, priority });
            self.timers.insert((now + delay, key.clone()));
        } else if let Some(count) = self.counts.remove(&key.0).filter(|count| *count > 1) {
            self.counts.insert(key.0.clone(), count - 1);
        }
        if let Some(priority) = again {
            self.request(key, priority, now);
        }
    }

    pub(super) fn next_scheduled_reconcile_time(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// The number of clusters that are running, waiting or scheduled.
    pub(super) fn cluster_count(&self) -> usize {
        self.clusters.len()
    }

    /// Returns the cluster count from which the polling interval of idle clusters in `namespace` is computed. A higher
    /// count gives a longer interval.
    ///
    /// The count is the number of clusters in `namespace` times the number of namespaces, capped at the total number of
    /// clusters. Using the total alone would let large namespaces slow down polling in a small one.
    pub(super) fn effective_cluster_count_for_polling(&self, namespace: &str) -> usize {
        let own = self.counts.get(namespace).copied().unwrap_or_default();
        self.clusters.len().min(own * self.counts.len())
    }

    /// Returns how many clusters are waiting for a reconcile slot, and when the longest wait began.
    pub(super) fn backlog_len_and_oldest_queued_at(&self) -> (usize, Option<Instant>) {
        (self.waiting_since.len(), self.waiting_since.values().next().copied())
    }

    fn record_request_arrival(&mut self, now: Instant) -> ArrivalNumber {
        self.next_ticket += 1;
        self.waiting_since.insert(self.next_ticket, now);
        self.next_ticket
    }

    /// Applies `change` to a namespace's queue, and updates the namespace's place in the serving order.
    fn update_namespace<T>(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut NamespaceQueue) -> T,
    ) -> T {
        let queue = self.namespaces.entry(name.to_owned()).or_default();
        let before = PRIORITIES.map(|priority| queue.fairness_sort_key(priority));
        let result = change(queue);
        for (priority, before) in PRIORITIES.into_iter().zip(before) {
            let startable = &mut self.startable[priority as usize];
            before.and_then(|rank| startable.remove(&rank));
            startable.extend(queue.fairness_sort_key(priority).map(|rank| (rank, name.to_owned())));
        }
        if queue.running.all == 0 && queue.waiting.iter().all(BTreeMap::is_empty) {
            self.namespaces.remove(name);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::{
        ReconcilePriority::{Background, Edit, Urgent},
        *,
    };

    fn key(namespace: impl ToString, name: impl ToString) -> ClusterKey {
        (namespace.to_string(), name.to_string())
    }

    fn start_all(queue: &mut FairQueue, now: Instant) -> Vec<ClusterKey> {
        from_fn(|| queue.start_next_reconcile(now, |_| false)).collect()
    }

    #[test]
    fn clusters_start_in_the_order_of_their_first_request() {
        let (mut queue, now) = (FairQueue::default(), Instant::now());
        for name in ["c", "a", "b", "c"] {
            queue.request(&key("n", name), Urgent, now);
        }
        assert_eq!(queue.backlog_len_and_oldest_queued_at(), (3, Some(now)));
        assert_eq!(start_all(&mut queue, now), ["c", "a", "b"].map(|name| key("n", name)));
        assert_eq!(queue.backlog_len_and_oldest_queued_at(), (0, None));
    }

    #[test]
    fn a_namespace_gets_the_next_free_slot_ahead_of_the_backlog_of_busy_ones() {
        let (mut queue, now) = (FairQueue::default(), Instant::now());
        (0..600).for_each(|name| queue.request(&key(0, name), Edit, now));
        assert_eq!(start_all(&mut queue, now).len(), MAX_RUNNING_RECONCILES_PER_NAMESPACE);
        (0..6000).for_each(|name| queue.request(&key(name % 10, name), Edit, now));
        let remaining = MAX_RUNNING_RECONCILES - MAX_RUNNING_RECONCILES_PER_NAMESPACE;
        assert_eq!(start_all(&mut queue, now).len(), remaining);
        queue.request(&key("quiet", "demo"), Edit, now);
        assert_eq!(queue.start_next_reconcile(now, |_| false), None);
        assert_eq!(queue.effective_cluster_count_for_polling("quiet"), 11);
        assert_eq!(queue.effective_cluster_count_for_polling("0"), queue.cluster_count());
        queue.finish(&key(0, 0), None, now);
        assert_eq!(start_all(&mut queue, now), [key("quiet", "demo")]);
    }

    #[test]
    fn background_work_leaves_slots_for_changes() {
        let (mut queue, now) = (FairQueue::default(), Instant::now());
        (0..1000).for_each(|namespace| queue.request(&key(namespace, "a"), Background, now));
        assert_eq!(start_all(&mut queue, now).len(), MAX_RUNNING_RECONCILES / 2);
        queue.request(&key(999, "a"), Urgent, now);
        assert_eq!(start_all(&mut queue, now), [key(999, "a")]);
    }

    #[test]
    fn a_request_during_a_reconcile_replaces_the_timer() {
        let (mut queue, now, demo) = (FairQueue::default(), Instant::now(), key("n", "demo"));
        let delay = Duration::from_secs(8);
        queue.request(&demo, Urgent, now);
        assert!(queue.start_next_reconcile(now, |_| false).is_some());
        queue.request(&demo, Urgent, now);
        assert_eq!(queue.start_next_reconcile(now, |_| false), None, "it is still running");
        queue.finish(&demo, Some((delay, Background)), now);
        assert!(queue.next_scheduled_reconcile_time().is_none());
        assert!(queue.start_next_reconcile(now, |_| false).is_some());
        queue.finish(&demo, Some((delay, Background)), now);
        assert!(queue.start_next_reconcile(now, |_| false).is_none());
        assert!(queue.start_next_reconcile(now + delay, |_| false).is_some());
        queue.finish(&demo, None, now);
        assert_eq!(queue.cluster_count(), 0);
        assert!(queue.namespaces.is_empty() && queue.counts.is_empty());
    }

    #[test]
    fn an_edit_starts_while_slow_reactions_to_pod_changes_fill_the_queue() {
        for namespaces in [1, 1000] {
            let (mut queue, now) = (FairQueue::default(), Instant::now());
            (0..1000).for_each(|name| queue.request(&key(name % namespaces, name), Urgent, now));
            start_all(&mut queue, now);
            queue.request(&key(0, "edited"), Edit, now);
            assert_eq!(start_all(&mut queue, now), [key(0, "edited")]);
        }
    }

    #[test]
    fn clusters_that_are_down_leave_slots_for_the_repair_of_another() {
        let (mut queue, now) = (FairQueue::default(), Instant::now());
        (0..1000).for_each(|namespace| queue.request(&key(namespace, "down"), Urgent, now));
        queue.request(&key(0, "degraded"), Urgent, now);
        let started: Vec<_> =
            from_fn(|| queue.start_next_reconcile(now, |it| it.1 == "down")).collect();
        assert_eq!(started.len(), MAX_RUNNING_RECONCILES / 2 + 1);
        assert!(started.contains(&key(0, "degraded")));
        assert_eq!(queue.backlog_len_and_oldest_queued_at().0, 1000 - MAX_RUNNING_RECONCILES / 2);
    }
}
