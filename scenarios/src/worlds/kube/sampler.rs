//! Polls the EtcdCluster and its pods five times a second in a background task, and checks each sample against
//! [`ReadyCountIsAccurate`].
//!
//! Invariant: time in which the status could not be read does not count as time in which it was wrong.

use std::{sync::Arc, time::Duration};

use chaos::{
    Observation, Violation,
    adapter::Adapter,
    inspect,
    invariants::{Invariant, ready_count_is_accurate::ReadyCountIsAccurate},
    world::WorldOperationError,
};
use kube::Client;
use parking_lot::Mutex;
use simulator::clock::Clock;
use tokio::time::{MissedTickBehavior, interval, timeout};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// The timeout for one sample. With slower responses, the status and the pods would describe different points in time.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Polls and checks the status of one cluster until it is dropped.
pub(crate) struct StatusSampler {
    found: Arc<Mutex<SamplingResults>>,
    task: tokio::task::JoinHandle<()>,
}

/// The accumulated results of status sampling.
#[derive(Clone, Debug, Default)]
pub(crate) struct SamplingResults {
    /// The number of samples that were checked.
    pub(crate) samples: u64,
    /// The number of samples that failed or timed out.
    pub(crate) unanswered: u64,
    /// The longest time for which `status.readyReplicas` exceeded the number of running pods.
    pub(crate) longest_false: Duration,
    pub(crate) violations: Vec<Violation>,
}

impl Drop for StatusSampler {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl StatusSampler {
    pub(crate) fn start(
        kube: Client,
        namespace: &str,
        cluster: &str,
        clock: Clock,
        adapter: Option<Arc<Adapter>>,
    ) -> Self {
        let found = Arc::default();
        let sampling = run_sampling_loop(
            (kube, namespace.to_owned(), cluster.to_owned()),
            clock,
            adapter,
            Arc::clone(&found),
        );
        Self { found, task: tokio::spawn(sampling) }
    }

    /// Returns the results so far.
    pub(crate) fn results(&self) -> SamplingResults {
        self.found.lock().clone()
    }
}

async fn run_sampling_loop(
    (kube, namespace, cluster): (Client, String, String),
    clock: Clock,
    adapter: Option<Arc<Adapter>>,
    found: Arc<Mutex<SamplingResults>>,
) {
    let mut judge = SampleChecker::default();
    let mut ticks = interval(SAMPLE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let read =
            timeout(SAMPLE_TIMEOUT, read_sample(&kube, &namespace, &cluster, adapter.as_deref()))
                .await;
        let look =
            read.ok().and_then(Result::ok).map(|look| Observation { at: clock.elapsed(), ..look });
        let mut found = found.lock();
        judge.check_sample(look.as_ref(), &mut found);
    }
}

async fn read_sample(
    kube: &Client,
    namespace: &str,
    cluster: &str,
    adapter: Option<&Adapter>,
) -> Result<Observation, WorldOperationError> {
    let resource = inspect::status::get_cluster(kube.clone(), namespace, cluster, adapter).await?;
    let pods = inspect::pods::list_members(kube.clone(), namespace, cluster, adapter).await?;
    Ok(Observation {
        at: Duration::ZERO,
        resource: resource.map(|(resource, _)| resource),
        pods: pods.into_iter().map(|(pod, _)| pod).collect(),
        ..Observation::default()
    })
}

#[derive(Default)]
struct SampleChecker {
    rule: ReadyCountIsAccurate,
    violated: bool,
}

impl SampleChecker {
    fn check_sample(&mut self, look: Option<&Observation>, found: &mut SamplingResults) {
        let Some(look) = look else {
            found.unanswered += 1;
            *self = Self::default();
            return;
        };
        found.samples += 1;
        let evidence = self.rule.judge(look);
        found.longest_false = found.longest_false.max(self.rule.longest_overcount());
        // Report a continuous violation only once.
        if let Some(evidence) = evidence.clone().filter(|_| !self.violated) {
            found.violations.push(Violation { invariant: self.rule.name(), at: look.at, evidence });
        }
        self.violated = evidence.is_some();
    }
}

#[cfg(test)]
mod tests {
    use chaos::observation::{ObservedCluster, ObservedPod};

    use super::*;

    fn observation(at_ms: u64, ready: u32, running: usize) -> Observation {
        Observation {
            at: Duration::from_millis(at_ms),
            resource: Some(ObservedCluster { ready, ..ObservedCluster::default() }),
            pods: vec![ObservedPod { running: true, ..ObservedPod::default() }; running],
            ..Observation::default()
        }
    }

    fn check_samples(looks: &[Option<Observation>]) -> SamplingResults {
        let (mut judge, mut found) = (SampleChecker::default(), SamplingResults::default());
        for look in looks {
            judge.check_sample(look.as_ref(), &mut found);
        }
        found
    }

    #[test]
    fn a_persistently_wrong_status_is_one_violation_with_its_duration() {
        let looks: Vec<_> = (0..30).map(|i| Some(observation(i * 200, 3, 2))).collect();
        let found = check_samples(&looks);
        assert_eq!(found.violations.len(), 1);
        assert_eq!(found.longest_false, Duration::from_millis(29 * 200));
    }

    #[test]
    fn a_failed_sample_resets_the_timer() {
        let found =
            check_samples(&[Some(observation(0, 3, 2)), None, Some(observation(9000, 3, 2))]);
        assert!(found.violations.is_empty());
        assert_eq!((found.samples, found.unanswered), (2, 1));
        assert_eq!(found.longest_false, Duration::ZERO);
    }
}
