//! Leader election with a `coordination.k8s.io/v1` Lease, following the rules of client-go.
//!
//! Invariants: two operators never act at once. The leader stops acting [`RENEW_TIMEOUT`] after it sent its last
//! successful renewal. A candidate waits longer: it takes over [`LEASE_DURATION`] after it last saw the Lease change.
//! Each operator measures these times on its own clock, so clock skew does not matter. With a slow API server all
//! timings are longer: see [`LeaseTimings`].

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease as Object, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{Api, ResourceExt, api::PostParams, core::ObjectMeta};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{debug, info, warn};

use crate::{
    backend::{Backend, Clock},
    error::error_chain_to_string,
    k8s::{lease_guard::LeaderLeaseGuard, time::format_duration},
    metrics::{Metrics, OperatorReadinessState},
};

/// The leader election Lease expires if it is not renewed for this long. The duration is short so that a standby
/// operator takes over within 6 s of a crash.
pub(crate) const LEASE_DURATION: Duration = Duration::from_secs(5);
/// How often the leader renews its Lease. An idle operator makes no writes other than these 30 per minute.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// Time without a successful renewal after which the leader stops acting: one second less than [`LEASE_DURATION`].
pub(crate) const RENEW_TIMEOUT: Duration = Duration::from_secs(4);
/// Timeout for one Lease request; short enough to allow a retry after a hung connection.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Leader election timings. The leader writes its `duration` into the Lease. Candidates use the Lease's value, not
/// their own, to decide when the Lease has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LeaseTimings {
    duration: Duration,
    renew_every: Duration,
    renew_within: Duration,
    request: Duration,
}

const DEFAULT_LEASE_TIMINGS: LeaseTimings = LeaseTimings {
    duration: LEASE_DURATION,
    renew_every: RENEW_INTERVAL,
    renew_within: RENEW_TIMEOUT,
    request: REQUEST_TIMEOUT,
};

/// Lease timings for a slow API server, where the default timings would never elect a leader. Similar to client-go's.
const LEASE_TIMINGS_FOR_SLOW_API_SERVER: LeaseTimings = LeaseTimings {
    duration: Duration::from_secs(20),
    renew_every: Duration::from_secs(5),
    renew_within: Duration::from_secs(17),
    request: Duration::from_secs(5),
};

/// The Lease request latency at which the operator switches to [`LEASE_TIMINGS_FOR_SLOW_API_SERVER`]. It switches back once the latency
/// drops to a quarter of this value.
const SLOW_RESPONSE_THRESHOLD: Duration = Duration::from_millis(400);
/// Interval between polls of a Lease held by another operator, and between retries after a failure.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Upper limit on the duration read from a Lease, in case it was manually set to an absurd value.
const MAX_LEASE_DURATION: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderElectionConfig {
    pub namespace: String,
    pub name: String,
    /// This operator's `holderIdentity`, unique among running operators. An operator restarted with the same identity
    /// resumes leadership immediately.
    pub identity: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LeadershipLost {
    /// The Lease could not be renewed in time. `why` is the error of the last attempt.
    #[error("the lease could not be renewed within {}: {why}", format_duration(*.within))]
    NotRenewed { within: Duration, why: String },
    #[error("the lease was taken by {by}")]
    Taken { by: String },
}

pub(crate) struct LeaderElector {
    api: Api<Object>,
    config: LeaderElectionConfig,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    is_slow: AtomicBool,
}

pub(crate) struct HeldLease {
    object: Object,
    /// The timings in effect at the last successful write of the Lease.
    timings: LeaseTimings,
    until: watch::Sender<Instant>,
}

impl HeldLease {
    pub(crate) fn leadership_guard(&self) -> LeaderLeaseGuard {
        LeaderLeaseGuard::from_deadline(self.until.subscribe())
    }
}

/// The `resourceVersion` of a Lease held by another operator, and when it was first observed.
struct ObservedLease {
    version: String,
    since: Instant,
}

#[derive(Debug, thiserror::Error)]
enum LeaseRequestError {
    #[error("timed out after {}", format_duration(*.0))]
    NoAnswer(Duration),
    #[error(transparent)]
    Kubernetes(#[from] kube::Error),
}

impl LeaseRequestError {
    fn is_conflict(&self) -> bool {
        matches!(self, Self::Kubernetes(kube::Error::Api(answer)) if answer.code == 409)
    }
}

impl LeaderElector {
    pub(crate) fn new(backend: &Backend, config: LeaderElectionConfig, metrics: Metrics) -> Self {
        Self {
            api: Api::namespaced(backend.kube.clone(), &config.namespace),
            config,
            clock: Arc::clone(&backend.clock),
            metrics,
            is_slow: AtomicBool::new(false),
        }
    }

    fn current_timings(&self) -> LeaseTimings {
        if self.is_slow.load(Ordering::Relaxed) {
            LEASE_TIMINGS_FOR_SLOW_API_SERVER
        } else {
            DEFAULT_LEASE_TIMINGS
        }
    }

    pub(crate) async fn acquire(&self) -> HeldLease {
        let mut seen = None;
        let mut last_failure = String::new();
        loop {
            let (sent, timings) = (Instant::now(), self.current_timings());
            match self.try_acquire(&mut seen, timings).await {
                Ok(Some(object)) => {
                    let (until, _) = watch::channel(sent + timings.renew_within);
                    self.metrics.set_operator_state(OperatorReadinessState::Leading);
                    return HeldLease { object, timings, until };
                }
                Ok(None) => {
                    last_failure.clear();
                    self.metrics.set_operator_state(OperatorReadinessState::StandingBy);
                }
                Err(failed) => {
                    let error = error_chain_to_string(&failed);
                    self.metrics.set_operator_state(OperatorReadinessState::Unable(error.clone()));
                    if error != last_failure {
                        let lease = &self.config.name;
                        warn!(lease, error, "failed to acquire the leader election lease");
                        last_failure = error;
                    }
                }
            }
            sleep(LEASE_POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn renew_until_lost(&self, held: &mut HeldLease) -> LeadershipLost {
        loop {
            let until = *held.until.borrow();
            sleep_until(until - held.timings.renew_within + held.timings.renew_every).await;
            if let Err(lost) = self.renew(held).await {
                return lost;
            }
        }
    }

    /// Releases the Lease, so that the next operator need not wait for it to expire.
    pub(crate) async fn release(&self, held: HeldLease) {
        let mut object = held.object;
        if let Some(spec) = &mut object.spec {
            spec.holder_identity = None;
            spec.renew_time = Some(self.now());
        }
        match self.replace_lease(&object, held.timings.request).await {
            Ok(_) => info!(lease = self.config.name, "released the leader election lease"),
            Err(failed) => warn!(
                lease = self.config.name,
                error = error_chain_to_string(&failed),
                "failed to release the leader election lease, which will expire in {}",
                format_duration(held.timings.duration)
            ),
        }
    }

    /// Makes one attempt to acquire the Lease. Returns `None` if another operator holds it.
    async fn try_acquire(
        &self,
        seen: &mut Option<ObservedLease>,
        timings: LeaseTimings,
    ) -> Result<Option<Object>, LeaseRequestError> {
        let request = self.api.get_opt(&self.config.name);
        let found = self.run_request_with_timeout(timings.request, request).await?;
        let Some(mut object) = found else {
            return conflict_to_none(self.create_lease(timings).await);
        };
        let spec = object.spec.get_or_insert_default();
        let holder = spec.holder_identity.clone().filter(|it| !it.is_empty());
        let ours = holder.as_ref() == Some(&self.config.identity);
        if let Some(holder) = holder.filter(|_| !ours) {
            let duration = capped_lease_duration(spec.lease_duration_seconds);
            let version = object.resource_version().unwrap_or_default();
            let known = seen.take().filter(|seen| seen.version == version);
            if known.is_none() {
                let lease = &self.config.name;
                debug!(lease, holder, "standing by: another operator holds the lease");
            }
            let now = Instant::now();
            let known = seen.insert(known.unwrap_or(ObservedLease { version, since: now }));
            if now.duration_since(known.since) < duration {
                return Ok(None);
            }
            info!(lease = self.config.name, holder, "the previous leader's lease has expired");
        }
        self.set_self_as_lease_holder(object.spec.get_or_insert_default(), timings, !ours);
        conflict_to_none(self.replace_lease(&object, timings.request).await)
    }

    /// Renews the Lease, retrying until the deadline `held.until`.
    async fn renew(&self, held: &mut HeldLease) -> Result<(), LeadershipLost> {
        let mut why = "the operator process was suspended".to_owned();
        let within = held.timings.renew_within;
        while Instant::now() < *held.until.borrow() {
            let (sent, timings) = (Instant::now(), self.current_timings());
            // This renewal may shorten the Lease's duration, and the API server may apply it even if the response is
            // lost. So move the deadline earlier before sending the request.
            let shorter = sent + timings.renew_within;
            held.until.send_modify(|until| *until = shorter.min(*until));
            let until = *held.until.borrow();
            let mut object = held.object.clone();
            self.set_self_as_lease_holder(object.spec.get_or_insert_default(), timings, false);
            let left = timings.request.min(until - sent);
            match self.replace_lease(&object, left).await {
                Ok(object) => {
                    held.object = object;
                    held.timings = timings;
                    held.until.send_replace(sent + timings.renew_within);
                    return Ok(());
                }
                Err(failed) if failed.is_conflict() => {
                    self.refresh_after_conflict(held, left).await?;
                    // Without a newer version, an immediate retry would only conflict again.
                    if held.object.resource_version() != object.resource_version() {
                        continue;
                    }
                }
                Err(failed) => {
                    why = error_chain_to_string(&failed);
                    debug!(lease = self.config.name, error = why, "failed to renew the lease");
                }
            }
            sleep(LEASE_POLL_INTERVAL.min(until.saturating_duration_since(Instant::now()))).await;
        }
        Err(LeadershipLost::NotRenewed { within, why })
    }

    /// Rereads the Lease after a renewal failed with a conflict, and fails if this operator is no longer the holder. A
    /// conflict alone does not prove that the Lease is lost. It can also come from a manual edit, or from an earlier
    /// renewal that timed out but was applied.
    async fn refresh_after_conflict(
        &self,
        held: &mut HeldLease,
        time_limit: Duration,
    ) -> Result<(), LeadershipLost> {
        let found = self.run_request_with_timeout(time_limit, self.api.get_opt(&self.config.name));
        let Ok(Some(object)) = found.await else { return Ok(()) };
        let holder = object.spec.as_ref().and_then(|it| it.holder_identity.clone());
        if holder.as_ref() != Some(&self.config.identity) {
            let unknown = || "an unknown holder (holderIdentity was cleared)".to_owned();
            let by = holder.filter(|it| !it.is_empty()).unwrap_or_else(unknown);
            return Err(LeadershipLost::Taken { by });
        }
        held.object = object;
        Ok(())
    }

    async fn create_lease(&self, timings: LeaseTimings) -> Result<Object, LeaseRequestError> {
        let mut spec = LeaseSpec::default();
        self.set_self_as_lease_holder(&mut spec, timings, true);
        let object = Object {
            metadata: ObjectMeta { name: Some(self.config.name.clone()), ..ObjectMeta::default() },
            spec: Some(spec),
        };
        let params = PostParams::default();
        self.run_request_with_timeout(timings.request, self.api.create(&params, &object)).await
    }

    async fn replace_lease(
        &self,
        object: &Object,
        time_limit: Duration,
    ) -> Result<Object, LeaseRequestError> {
        let params = PostParams::default();
        let request = self.api.replace(&self.config.name, &params, object);
        self.run_request_with_timeout(time_limit, request).await
    }

    /// Runs a request with a timeout, and records whether the API server is slow.
    async fn run_request_with_timeout<T>(
        &self,
        time_limit: Duration,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, LeaseRequestError> {
        let sent = Instant::now();
        let answer = timeout(time_limit, request).await;
        let took = sent.elapsed();
        if took >= SLOW_RESPONSE_THRESHOLD || took <= SLOW_RESPONSE_THRESHOLD / 4 {
            self.is_slow.store(took >= SLOW_RESPONSE_THRESHOLD, Ordering::Relaxed);
        }
        Ok(answer.map_err(|_| LeaseRequestError::NoAnswer(time_limit))??)
    }

    /// Writes this operator into `spec` as the holder. The timestamps are informational; no decision depends on them.
    fn set_self_as_lease_holder(
        &self,
        spec: &mut LeaseSpec,
        timings: LeaseTimings,
        is_new_holder: bool,
    ) {
        let now = self.now();
        spec.holder_identity = Some(self.config.identity.clone());
        spec.lease_duration_seconds = i32::try_from(timings.duration.as_secs()).ok();
        spec.renew_time = Some(now.clone());
        if is_new_holder {
            spec.acquire_time = Some(now);
            spec.lease_transitions = Some(spec.lease_transitions.map_or(0, |count| count + 1));
        }
    }

    fn now(&self) -> MicroTime {
        // Leases carry microseconds.
        let now = self.clock.now();
        MicroTime(Timestamp::from_microsecond(now.as_microsecond()).unwrap_or(now))
    }
}

/// Maps a conflict to `None`: another candidate acquired the Lease first.
fn conflict_to_none(
    result: Result<Object, LeaseRequestError>,
) -> Result<Option<Object>, LeaseRequestError> {
    match result {
        Ok(object) => Ok(Some(object)),
        Err(failed) if failed.is_conflict() => Ok(None),
        Err(failed) => Err(failed),
    }
}

fn capped_lease_duration(seconds: Option<i32>) -> Duration {
    let written = seconds.and_then(|seconds| u64::try_from(seconds).ok());
    written.map_or(LEASE_DURATION, Duration::from_secs).min(MAX_LEASE_DURATION)
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, sync::atomic::AtomicUsize};

    use http::{Request, Response};
    use kube::{Client, client::Body};

    use super::*;
    use crate::backend::{SystemClock, TcpDial};

    #[tokio::test(start_paused = true)]
    async fn a_conflict_is_retried_with_a_delay_if_the_lease_cannot_be_reread() {
        static REQUESTS: AtomicUsize = AtomicUsize::new(0);
        let server = tower::service_fn(|_: Request<Body>| async {
            REQUESTS.fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_millis(10)).await;
            let body = Body::from(br#"{"status": "Failure", "code": 409}"#.to_vec());
            Ok::<_, Infallible>(Response::builder().status(409).body(body).expect("a response"))
        });
        let kube = Client::new(server, "n");
        let backend = Backend { kube, etcd: Arc::new(TcpDial), clock: Arc::new(SystemClock) };
        let [namespace, name, identity] = ["n", "lease", "a"].map(str::to_owned);
        let config = LeaderElectionConfig { namespace, name, identity };
        let elector = LeaderElector::new(&backend, config, Metrics::default());
        let (until, _) = watch::channel(Instant::now() + RENEW_TIMEOUT);
        let mut held =
            HeldLease { object: Object::default(), timings: DEFAULT_LEASE_TIMINGS, until };
        assert!(matches!(elector.renew(&mut held).await, Err(LeadershipLost::NotRenewed { .. })));
        assert!((2..=20).contains(&REQUESTS.load(Ordering::Relaxed)), "{REQUESTS:?}");
    }

    #[test]
    fn a_timeout_is_reported_in_whole_milliseconds() {
        let error = LeaseRequestError::NoAnswer(Duration::from_nanos(499_873_214));
        assert_eq!(error.to_string(), "timed out after 499ms");
    }
}
