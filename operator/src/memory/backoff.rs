//! Requeue backoff for conditions that produce no Kubernetes event, such as a starting member, an election or a
//! rejected etcd call.
//!
//! The delay grows exponentially up to a limit while the cluster waits for the same thing, and resets when the reason
//! or the spec changes. A Kubernetes event triggers a reconcile regardless of the delay.

use std::time::Duration;

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

const MIN_REQUEUE_DELAY: Duration = Duration::from_millis(100);
/// While the operator waits for something, its requeue delay is the time waited so far, divided by this number. Each
/// delay is thus 5 % longer than the last, and the operator notices the end of a wait at most 5 % late.
const ELAPSED_TIME_TO_REQUEUE_DELAY_RATIO: u32 = 20;

pub(super) struct BackoffState {
    what: String,
    since: Instant,
}

impl ReconcileMemory {
    /// Returns the delay before the next reconcile of a waiting cluster. The delay grows with the time already waited,
    /// up to `max_delay`, and starts over when `wait_reason` or the cluster's spec changes.
    #[must_use]
    pub(crate) fn next_backoff_delay(
        &self,
        cluster: &EtcdCluster,
        wait_reason: String,
        max_delay: Duration,
    ) -> Duration {
        let what = format!("{wait_reason} {}", cluster.metadata.generation.unwrap_or_default());
        let now = Instant::now();
        let waited = self.with_cluster_memory(cluster, |state| {
            let known = state.wait.take().filter(|wait| wait.what == what);
            let wait = state.wait.insert(known.unwrap_or(BackoffState { what, since: now }));
            now.duration_since(wait.since)
        });
        let pause = (waited / ELAPSED_TIME_TO_REQUEUE_DELAY_RATIO).max(MIN_REQUEUE_DELAY);
        // Add jitter, so that clusters waiting on the same outage do not all retry at once.
        pause.mul_f64(0.9 + 0.2 * fastrand::f64()).min(max_delay)
    }

    /// Resets the cluster's backoff when it is no longer waiting.
    pub(crate) fn reset_backoff(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |state| state.wait = None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::tests::demo_memory;

    const MAX_DELAY: Duration = Duration::from_secs(8);

    #[tokio::test(start_paused = true)]
    async fn delay_grows_to_the_limit_and_resets_for_a_new_reason() {
        let (memory, demo) = demo_memory();
        let mut reconciles = 0;
        let start = Instant::now();
        let mut pause = Duration::ZERO;
        while start.elapsed() < Duration::from_secs(3600) {
            pause = memory.next_backoff_delay(&demo, "etcd".to_owned(), MAX_DELAY);
            tokio::time::sleep(pause).await;
            reconciles += 1;
        }
        assert!(pause > Duration::from_secs(7) && pause <= MAX_DELAY, "{pause:?}");
        assert!((400..700).contains(&reconciles), "{reconciles} reconciles in an hour");
        let delay = memory.next_backoff_delay(&demo, "a learner".to_owned(), MAX_DELAY);
        assert!(delay < MIN_REQUEUE_DELAY * 2, "{delay:?}");
        tokio::time::sleep(Duration::from_secs(60)).await;
        memory.reset_backoff(&demo);
        let delay = memory.next_backoff_delay(&demo, "a learner".to_owned(), MAX_DELAY);
        assert!(delay < MIN_REQUEUE_DELAY * 2, "{delay:?}");
    }
}
