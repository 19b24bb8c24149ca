//! Metrics for the controller's work queues and watch caches. Each watched namespace has its own queue and caches.
//!
//! Invariants: a queue or cache leaves the metrics when its handle is dropped, such as when the operator loses
//! leadership.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use tokio::time::Instant;

use crate::cluster::identity::ClusterKey;

#[derive(Debug, Default)]
pub(crate) struct QueueGauges {
    /// The number of clusters that are queued for a reconcile, and the time at which the oldest entry was queued.
    backlog: Mutex<(usize, Option<Instant>)>,
    unmanaged: Mutex<BTreeSet<ClusterKey>>,
}

impl QueueGauges {
    pub(crate) fn set_backlog(&self, depth: usize, oldest_queued_at: Option<Instant>) {
        *lock(&self.backlog) = (depth, oldest_queued_at);
    }

    /// Records whether `cluster` is waiting for an operator shard to manage it. Returns `true` if this is a change.
    pub(crate) fn set_awaiting_shard(&self, cluster: &ClusterKey, is_unmanaged: bool) -> bool {
        let mut unmanaged = lock(&self.unmanaged);
        if is_unmanaged { unmanaged.insert(cluster.clone()) } else { unmanaged.remove(cluster) }
    }
}

/// Whether a watch cache is still waiting for its list of objects.
#[derive(Debug)]
pub(crate) struct CacheSyncState {
    resource: String,
    is_pending: AtomicBool,
}

impl CacheSyncState {
    pub(crate) fn set_sync_pending(&self, is_pending: bool) {
        self.is_pending.store(is_pending, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
pub(super) struct QueueAndCacheMetricsCollector {
    queues: Mutex<Vec<Weak<QueueGauges>>>,
    caches: Mutex<Vec<Weak<CacheSyncState>>>,
}

impl QueueAndCacheMetricsCollector {
    pub(super) fn register_work_queue(&self) -> Arc<QueueGauges> {
        register_weak_handle(&self.queues, QueueGauges::default())
    }

    pub(super) fn register_watch_cache(&self, resource: String) -> Arc<CacheSyncState> {
        let state = CacheSyncState { resource, is_pending: AtomicBool::new(true) };
        register_weak_handle(&self.caches, state)
    }

    pub(super) fn unsynced_caches(&self) -> BTreeSet<String> {
        let caches = upgrade_weak_handles(&self.caches).into_iter();
        let pending = caches.filter(|it| it.is_pending.load(Ordering::Relaxed));
        pending.map(|it| it.resource.clone()).collect()
    }
}

impl Collector for QueueAndCacheMetricsCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let queues = upgrade_weak_handles(&self.queues);
        let backlogs: Vec<_> = queues.iter().map(|it| *lock(&it.backlog)).collect();
        let unmanaged: usize = queues.iter().map(|it| lock(&it.unmanaged).len()).sum();
        let depth: usize = backlogs.iter().map(|(depth, _)| depth).sum();
        let oldest = backlogs.iter().filter_map(|(_, oldest)| *oldest).min();
        let gauges = [
            (
                "queue_depth",
                "Number of clusters that are waiting in the queue to be reconciled",
                depth as f64,
            ),
            (
                "queue_oldest_wait_seconds",
                "Longest time that a cluster has been waiting in the queue to be reconciled",
                oldest.map_or(0.0, |since| since.elapsed().as_secs_f64()),
            ),
            (
                "unsynced_caches",
                "Number of resource kinds whose watch cache has not synced yet",
                self.unsynced_caches().len() as f64,
            ),
            (
                "unmanaged_clusters",
                "Number of clusters that no shard (operator instance) has claimed, or that another \
                 shard has yet to hand over to this one",
                unmanaged as f64,
            ),
        ];
        for (name, help, value) in gauges {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(value).encode(metric)?;
        }
        Ok(())
    }
}

fn register_weak_handle<T>(handles: &Mutex<Vec<Weak<T>>>, value: T) -> Arc<T> {
    let (value, mut handles) = (Arc::new(value), lock(handles));
    handles.retain(|it| it.strong_count() > 0);
    handles.push(Arc::downgrade(&value));
    value
}

fn upgrade_weak_handles<T>(handles: &Mutex<Vec<Weak<T>>>) -> Vec<Arc<T>> {
    lock(handles).iter().filter_map(Weak::upgrade).collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
