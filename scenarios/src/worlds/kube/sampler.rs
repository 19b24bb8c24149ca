//! Checks that `status.readyReplicas` stays accurate. A background task reads the EtcdCluster and its pods five times a
//! second, and applies [`ReadyCountIsAccurate`] to each sample.
//!
//! The check times how long the count stays wrong. A failed read resets that timer, so API outages do not count.

use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use chaos::{
    Observation, Violation, adapter::Adapter, faults::FaultInjector, inspect,
    world::WorldOperationError,
};
use kube::Client;
use parking_lot::Mutex;
use simulator::clock::Clock;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::checks::invariants::{Invariant, ready_count_is_accurate::ReadyCountIsAccurate};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// Timeout for one sample, which reads both the EtcdCluster status and the pods. The status is compared with the pods,
/// so the two reads must be close together in time.
const STATUS_AND_PODS_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Polls and checks the status of one cluster until it is dropped.
pub(crate) struct ClusterStatusSampler {
    results: Arc<Mutex<StatusSamplingResults>>,
    /// Tells when a fault keeps the operator from updating the status.
    faults: Arc<OnceLock<Weak<FaultInjector>>>,
    task: tokio::task::JoinHandle<()>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct StatusSamplingResults {
    pub(crate) samples: u64,
    /// The number of samples that failed or timed out.
    pub(crate) unanswered: u64,
    /// The longest time for which `status.readyReplicas` exceeded the number of running pods.
    pub(crate) max_overcount: Duration,
    pub(crate) violations: Vec<Violation>,
}

impl Drop for ClusterStatusSampler {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ClusterStatusSampler {
    pub(crate) fn start(
        kube: Client,
        namespace: &str,
        cluster: &str,
        clock: Clock,
        adapter: Option<Arc<Adapter>>,
    ) -> Self {
        let (results, faults) = (Arc::default(), Arc::default());
        let target = (kube, namespace.to_owned(), cluster.to_owned());
        let sampling =
            run_sampling_loop(target, clock, adapter, Arc::clone(&results), Arc::clone(&faults));
        Self { results, faults, task: tokio::spawn(sampling) }
    }

    pub(crate) fn allow_for_faults(&self, faults: &Arc<FaultInjector>) {
        self.faults.get_or_init(|| Arc::downgrade(faults));
    }

    pub(crate) fn results(&self) -> StatusSamplingResults {
        self.results.lock().clone()
    }
}

async fn run_sampling_loop(
    (kube, namespace, cluster): (Client, String, String),
    clock: Clock,
    adapter: Option<Arc<Adapter>>,
    results: Arc<Mutex<StatusSamplingResults>>,
    faults: Arc<OnceLock<Weak<FaultInjector>>>,
) {
    let mut checker = ReadyCountChecker::default();
    let mut ticks = interval(SAMPLE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let read = read_sample(&kube, &namespace, &cluster, adapter.as_deref());
        let sample = timeout(STATUS_AND_PODS_READ_TIMEOUT, read).await.ok().and_then(Result::ok);
        let hindered =
            faults.get().and_then(Weak::upgrade).is_some_and(|it| it.is_operator_impaired());
        let sample = sample.map(|sample| Observation {
            at: clock.elapsed(),
            is_status_unreliable: hindered,
            ..sample
        });
        checker.check_sample(sample.as_ref(), &mut results.lock());
    }
}

async fn read_sample(
    kube: &Client,
    namespace: &str,
    cluster: &str,
    adapter: Option<&Adapter>,
) -> Result<Observation, WorldOperationError> {
    let resource = inspect::status::get_cluster(kube.clone(), namespace, cluster, adapter).await?;
    let pods = inspect::pods::list_member_pods(kube.clone(), namespace, cluster, adapter).await?;
    let resource = resource.map(|(resource, _)| resource);
    let pods = pods.into_iter().map(|(pod, _)| pod).collect();
    Ok(Observation { resource, pods, ..Observation::default() })
}

#[derive(Default)]
struct ReadyCountChecker {
    rule: ReadyCountIsAccurate,
    violated: bool,
}

impl ReadyCountChecker {
    fn check_sample(&mut self, sample: Option<&Observation>, results: &mut StatusSamplingResults) {
        let Some(sample) = sample else {
            results.unanswered += 1;
            *self = Self::default();
            return;
        };
        results.samples += 1;
        let evidence = self.rule.judge(sample);
        results.max_overcount =
            results.max_overcount.max(self.rule.longest_ready_overcount_duration());
        // Report a continuous violation only once.
        if let Some(evidence) = evidence.clone().filter(|_| !self.violated) {
            let (invariant, at) = (self.rule.name(), sample.at);
            results.violations.push(Violation { invariant, at, evidence });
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

    fn check_samples(samples: &[Option<Observation>]) -> StatusSamplingResults {
        let (mut checker, mut results) =
            (ReadyCountChecker::default(), StatusSamplingResults::default());
        for sample in samples {
            checker.check_sample(sample.as_ref(), &mut results);
        }
        results
    }

    #[test]
    fn a_persistently_wrong_status_is_one_violation_with_its_duration() {
        let samples: Vec<_> = (0..30).map(|i| Some(observation(i * 200, 3, 2))).collect();
        let results = check_samples(&samples);
        assert_eq!(results.violations.len(), 1);
        assert_eq!(results.max_overcount, Duration::from_millis(29 * 200));
    }

    #[test]
    fn a_failed_sample_resets_the_timer() {
        let results =
            check_samples(&[Some(observation(0, 3, 2)), None, Some(observation(9000, 3, 2))]);
        assert!(results.violations.is_empty());
        assert_eq!((results.samples, results.unanswered), (2, 1));
        assert_eq!(results.max_overcount, Duration::ZERO);
    }
}
