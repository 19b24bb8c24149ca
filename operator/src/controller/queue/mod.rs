//! The work queue of the cluster controller: watches add clusters to it, and [`WorkQueue::run`] reconciles them.
//!
//! kube's `Controller` is not used for clusters. Once its slots are full it picks the next object from a hash set, so
//! the same objects keep winning, and it polls every running reconcile whenever one of them wakes up.

mod fair_queue;

use std::{
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{StreamExt, future::OptionFuture, stream::FuturesUnordered};
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use crate::{cluster::identity::ClusterKey, metrics::QueueGauges};
use fair_queue::FairQueue;
pub(super) use fair_queue::Priority;

/// When a cluster is reconciled again, unless a watch event comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requeue {
    After(Duration),
    OnChange,
}

/// A requeued cluster gets urgent priority if its last reconcile and its requeue delay were both shorter than this.
/// Clusters that hang, or have been waiting for a while, get background priority.
const URGENT_REQUEUE_THRESHOLD: Duration = Duration::from_secs(1);

impl Requeue {
    fn delay_and_priority(self, last_duration: Duration) -> Option<(Duration, Priority)> {
        let Self::After(delay) = self else { return None };
        let is_in_progress = delay.max(last_duration) < URGENT_REQUEUE_THRESHOLD;
        Some((delay, if is_in_progress { Priority::Urgent } else { Priority::Background }))
    }
}

/// A handle to the queue. Clones share it.
#[derive(Clone, Default)]
pub(super) struct WorkQueue {
    queue: Arc<Mutex<FairQueue>>,
    requested: Arc<Notify>,
}

impl WorkQueue {
    pub(super) fn request(&self, key: &ClusterKey, priority: Priority) {
        self.lock().request(key, priority, Instant::now());
        self.requested.notify_one();
    }

    /// The number of clusters that are being reconciled regularly.
    pub(super) fn cluster_count(&self) -> usize {
        self.lock().cluster_count()
    }

    /// Returns the cluster count that sets the idle interval in `namespace`. See [`FairQueue::effective_fleet_size`].
    pub(super) fn effective_fleet_size(&self, namespace: &str) -> usize {
        self.lock().effective_fleet_size(namespace)
    }

    /// Calls `reconcile` for each cluster that is due. After `shutdown`, only waits for the running calls. For
    /// `is_down`, see [`FairQueue::start_next`].
    pub(super) async fn run<F: Future<Output = Requeue>>(
        &self,
        gauges: &QueueGauges,
        reconcile: impl Fn(ClusterKey) -> F,
        is_down: impl Fn(&ClusterKey) -> bool,
        shutdown: impl Future<Output = ()>,
    ) {
        let (mut running, mut shutdown) = (FuturesUnordered::new(), pin!(shutdown));
        loop {
            while let Some(key) = self.start_next(&is_down) {
                let (began, work) = (Instant::now(), reconcile(key.clone()));
                running.push(async move { (key, work.await.delay_and_priority(began.elapsed())) });
            }
            let (depth, oldest) = self.lock().backlog();
            gauges.set_backlog(depth, oldest);
            let timer = OptionFuture::from(self.lock().next_timer().map(sleep_until));
            tokio::select! {
                biased;
                () = &mut shutdown => break,
                Some((key, next)) = running.next() => self.lock().finish(&key, next, Instant::now()),
                () = self.requested.notified() => {}
                Some(()) = timer => {}
            }
        }
        running.for_each(|_| async {}).await;
    }

    fn start_next(&self, is_down: impl Fn(&ClusterKey) -> bool) -> Option<ClusterKey> {
        self.lock().start_next(Instant::now(), is_down)
    }

    fn lock(&self) -> MutexGuard<'_, FairQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
