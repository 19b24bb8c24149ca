//! The work queue of the cluster controller: watches add clusters to it, and [`WorkQueue::run`] reconciles them.
//!
//! This queue replaces kube's `Controller`, which has two problems with many clusters:
//! - At its concurrency limit, it picks the next object in hash order, so some objects can starve.
//! - It polls every running reconcile whenever one of them wakes up.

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
pub(super) use fair_queue::ReconcilePriority;

/// When a cluster is reconciled again, unless a watch event comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requeue {
    After(Duration),
    OnChange,
}

/// A requeue is urgent only if both its delay and the duration of the last reconcile are below this threshold. A
/// cluster whose reconciles hang, or that is only waiting, therefore gets background priority.
const MAX_URGENT_REQUEUE_DELAY: Duration = Duration::from_secs(1);

impl Requeue {
    fn delay_and_priority(self, last_duration: Duration) -> Option<(Duration, ReconcilePriority)> {
        use ReconcilePriority::{Background, Urgent};
        let Self::After(delay) = self else { return None };
        let is_in_progress = delay.max(last_duration) < MAX_URGENT_REQUEUE_DELAY;
        Some((delay, if is_in_progress { Urgent } else { Background }))
    }
}

#[derive(Clone, Default)]
pub(super) struct WorkQueue {
    queue: Arc<Mutex<FairQueue>>,
    requested: Arc<Notify>,
}

impl WorkQueue {
    pub(super) fn request_reconcile(&self, key: &ClusterKey, priority: ReconcilePriority) {
        self.lock().request(key, priority, Instant::now());
        self.requested.notify_one();
    }

    /// The number of clusters whose reconcile is running, waiting to start, or scheduled for later.
    pub(super) fn cluster_count(&self) -> usize {
        self.lock().cluster_count()
    }

    /// Returns the cluster count from which the polling interval of idle clusters in `namespace` is computed. A higher
    /// count gives a longer interval. See [`FairQueue::effective_cluster_count_for_polling`].
    pub(super) fn cluster_count_for_poll_interval(&self, namespace: &str) -> usize {
        self.lock().effective_cluster_count_for_polling(namespace)
    }

    /// Calls `reconcile` for each cluster that becomes due, until `shutdown` completes. Then waits for the running
    /// reconciles to finish. `is_down` identifies the clusters that get a lower priority: see
    /// [`FairQueue::start_next_reconcile`].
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
            let (depth, oldest) = self.lock().backlog_len_and_oldest_queued_at();
            gauges.set_backlog(depth, oldest);
            let timer =
                OptionFuture::from(self.lock().next_scheduled_reconcile_time().map(sleep_until));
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
        self.lock().start_next_reconcile(Instant::now(), is_down)
    }

    fn lock(&self) -> MutexGuard<'_, FairQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
