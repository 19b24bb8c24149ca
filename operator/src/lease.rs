//! Leader election with a `coordination.k8s.io/v1` Lease, following the rules of client-go.
//!
//! Invariants: the leader stops acting [`RENEW_TIMEOUT`] after it sent its last successful renewal, and a candidate
//! takes over only [`LEASE_DURATION`] after it last saw the Lease change. Each uses only its own clock, so two
//! operators never act at once despite clock skew. With a slow API server all timings are longer: see [`LeaseTimings`].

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
    lease_guard::LeaseGuard,
    metrics::{Metrics, Standing},
};

/// A Lease that has not changed for this long has expired. Short, so that failover after a crash takes at most 6 s.
pub const DURATION: Duration = Duration::from_secs(5);
/// Interval between renewals. These 30 writes a minute are an idle operator's only writes.
pub const RENEW_EVERY: Duration = Duration::from_secs(2);
/// The leader stops acting if it cannot renew for this long, one second before another operator may take over.
pub const RENEW_WITHIN: Duration = Duration::from_secs(4);
/// Timeout for one Lease request; short enough to allow a retry after a hung connection.
const REQUEST: Duration = Duration::from_secs(1);

/// Leader election timings. The leader writes `duration` into the Lease, and candidates use that value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Pace {
    duration: Duration,
    renew_every: Duration,
    renew_within: Duration,
    request: Duration,
}

/// Timings for a responsive API server.
const QUICK: Pace = Pace {
    duration: DURATION,
    renew_every: RENEW_EVERY,
    renew_within: RENEW_WITHIN,
    request: REQUEST,
};

/// Timings for a slow API server, on which the fast timings would never elect a leader. Close to client-go's defaults.
const PATIENT: Pace = Pace {
    duration: Duration::from_secs(20),
    renew_every: Duration::from_secs(5),
    renew_within: Duration::from_secs(17),
    request: Duration::from_secs(5),
};

/// A response this slow switches to [`SLOW_TIMINGS`]; one within a quarter of this switches back.
const SLOW: Duration = Duration::from_millis(400);
/// Interval between polls of a Lease held by another operator, and between retries after a failure.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Upper limit on the duration read from a Lease, in case it was manually set to an absurd value.
const LONGEST: Duration = Duration::from_secs(60);

/// Leader election settings: the Lease to use and this operator's identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub namespace: String,
    pub name: String,
    /// This operator's `holderIdentity`, unique among running operators. An operator restarted with the same identity
    /// resumes leadership immediately.
    pub identity: String,
}

/// The reason why this operator lost leadership.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Lost {
    /// The Lease could not be renewed in time.
    #[error("the lease could not be renewed for {within:?}: {why}")]
    NotRenewed {
        /// The renewal timeout that elapsed.
        within: Duration,
        /// The error of the last attempt.
        why: String,
    },
    /// Another operator holds the Lease.
    #[error("the lease was taken by {by}")]
    Taken {
        /// The new holder.
        by: String,
    },
}

/// Acquires, renews and releases the leader election Lease.
pub(crate) struct Lease {
    api: Api<Object>,
    wanted: Leadership,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    /// Whether recent responses of the API server were slow.
    is_slow: AtomicBool,
}

/// A Lease that this operator currently holds.
pub(crate) struct Held {
    object: Object,
    /// The timings in effect at the last successful write of the Lease.
    pace: Pace,
    until: watch::Sender<Instant>,
}

impl Held {
    pub(crate) fn guard(&self) -> LeaseGuard {
        LeaseGuard::until(self.until.subscribe())
    }
}

/// The `resourceVersion` of a Lease held by another operator, and when it was first observed.
struct Seen {
    version: String,
    since: Instant,
}

/// Error from a single Lease request.
#[derive(Debug, thiserror::Error)]
enum Failed {
    #[error("timed out after {0:?}")]
    NoAnswer(Duration),
    #[error(transparent)]
    Kubernetes(#[from] kube::Error),
}

impl Failed {
    fn is_conflict(&self) -> bool {
        matches!(self, Self::Kubernetes(kube::Error::Api(answer)) if answer.code == 409)
    }
}

impl Lease {
    pub(crate) fn new(backend: &Backend, wanted: Leadership, metrics: Metrics) -> Self {
        Self {
            api: Api::namespaced(backend.kube.clone(), &wanted.namespace),
            wanted,
            clock: Arc::clone(&backend.clock),
            metrics,
            is_slow: AtomicBool::new(false),
        }
    }

    fn pace(&self) -> Pace {
        if self.is_slow.load(Ordering::Relaxed) { PATIENT } else { QUICK }
    }

    /// Waits until this operator has acquired the Lease.
    pub(crate) async fn acquire(&self) -> Held {
        let mut seen = None;
        let mut last_failure = String::new();
        loop {
            let (sent, pace) = (Instant::now(), self.pace());
            match self.take(&mut seen, pace).await {
                Ok(Some(object)) => {
                    let (until, _) = watch::channel(sent + pace.renew_within);
                    self.metrics.stands(Standing::Leading);
                    return Held { object, pace, until };
                }
                Ok(None) => {
                    last_failure.clear();
                    self.metrics.stands(Standing::StandingBy);
                }
                Err(failed) => {
                    let failure = crate::causes::chain(&failed);
                    self.metrics.stands(Standing::Unable(failure.clone()));
                    if failure != last_failure {
                        warn!(
                            lease = self.wanted.name,
                            error = failure,
                            "failed to acquire the leader election lease"
                        );
                        last_failure = failure;
                    }
                }
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Renews the Lease until leadership is lost, and returns the reason.
    pub(crate) async fn keep(&self, held: &mut Held) -> Lost {
        loop {
            let until = *held.until.borrow();
            sleep_until(until - held.pace.renew_within + held.pace.renew_every).await;
            if let Err(lost) = self.renew(held).await {
                return lost;
            }
        }
    }

    /// Releases the Lease, so that the next operator need not wait for it to expire.
    pub(crate) async fn release(&self, held: Held) {
        let mut object = held.object;
        if let Some(spec) = &mut object.spec {
            spec.holder_identity = None;
            spec.renew_time = Some(self.now());
        }
        match self.replace(&object, held.pace.request).await {
            Ok(_) => info!(lease = self.wanted.name, "released the leader election lease"),
            Err(failed) => warn!(
                lease = self.wanted.name,
                error = crate::causes::chain(&failed),
                "failed to release the leader election lease; it expires in {:?}",
                held.pace.duration
            ),
        }
    }

    /// Makes one attempt to acquire the Lease. Returns `None` if another operator holds it.
    async fn take(&self, seen: &mut Option<Seen>, pace: Pace) -> Result<Option<Object>, Failed> {
        let found = self.ask(pace.request, self.api.get_opt(&self.wanted.name)).await?;
        let Some(mut object) = found else {
            return not_lost_to_another(self.create(pace).await);
        };
        let spec = object.spec.get_or_insert_default();
        let holder = spec.holder_identity.clone().filter(|it| !it.is_empty());
        let ours = holder.as_ref() == Some(&self.wanted.identity);
        if let Some(holder) = holder.filter(|_| !ours) {
            let duration = believed(spec.lease_duration_seconds);
            let version = object.resource_version().unwrap_or_default();
            let known = seen.take().filter(|seen| seen.version == version);
            if known.is_none() {
                debug!(
                    lease = self.wanted.name,
                    holder, "standing by: another operator holds the lease"
                );
            }
            let now = Instant::now();
            let known = seen.insert(known.unwrap_or(Seen { version, since: now }));
            if now.duration_since(known.since) < duration {
                return Ok(None);
            }
            info!(lease = self.wanted.name, holder, "the previous leader's lease has expired");
        }
        self.sign(object.spec.get_or_insert_default(), pace, !ours);
        not_lost_to_another(self.replace(&object, pace.request).await)
    }

    /// Renews the Lease, retrying until the deadline. A request that times out may still have been applied, so the
    /// local deadline is shortened before sending a renewal with a shorter duration.
    async fn renew(&self, held: &mut Held) -> Result<(), Lost> {
        let mut why = "the process was suspended".to_owned();
        let within = held.pace.renew_within;
        while Instant::now() < *held.until.borrow() {
            let (sent, pace) = (Instant::now(), self.pace());
            let shorter = sent + pace.renew_within;
            held.until.send_modify(|until| *until = shorter.min(*until));
            let until = *held.until.borrow();
            let mut object = held.object.clone();
            self.sign(object.spec.get_or_insert_default(), pace, false);
            let left = pace.request.min(until - sent);
            match self.replace(&object, left).await {
                Ok(object) => {
                    held.object = object;
                    held.pace = pace;
                    held.until.send_replace(sent + pace.renew_within);
                    return Ok(());
                }
                Err(failed) if failed.is_conflict() => self.read_again(held, left).await?,
                Err(failed) => {
                    why = crate::causes::chain(&failed);
                    debug!(lease = self.wanted.name, error = why, "failed to renew the lease");
                    sleep(LOOK_EVERY.min(until.saturating_duration_since(Instant::now()))).await;
                }
            }
        }
        Err(Lost::NotRenewed { within, why })
    }

    /// Rereads the Lease after a conflict, caused by a manual edit or by a timed-out renewal that was applied.
    /// Leadership is kept if the holder is unchanged.
    async fn read_again(&self, held: &mut Held, within: Duration) -> Result<(), Lost> {
        let found = self.ask(within, self.api.get_opt(&self.wanted.name));
        let Ok(Some(object)) = found.await else {
            return Ok(());
        };
        let holder = object.spec.as_ref().and_then(|it| it.holder_identity.clone());
        if holder.as_ref() != Some(&self.wanted.identity) {
            let by = holder.filter(|it| !it.is_empty());
            return Err(Lost::Taken {
                by: by
                    .unwrap_or_else(|| "an unknown holder (holderIdentity was cleared)".to_owned()),
            });
        }
        held.object = object;
        Ok(())
    }

    async fn create(&self, pace: Pace) -> Result<Object, Failed> {
        let mut spec = LeaseSpec::default();
        self.sign(&mut spec, pace, true);
        let object = Object {
            metadata: ObjectMeta { name: Some(self.wanted.name.clone()), ..ObjectMeta::default() },
            spec: Some(spec),
        };
        let params = PostParams::default();
        self.ask(pace.request, self.api.create(&params, &object)).await
    }

    async fn replace(&self, object: &Object, within: Duration) -> Result<Object, Failed> {
        let params = PostParams::default();
        let request = self.api.replace(&self.wanted.name, &params, object);
        self.ask(within, request).await
    }

    /// Runs a request with a timeout, and records whether the API server is slow.
    async fn ask<T>(
        &self,
        within: Duration,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Failed> {
        let sent = Instant::now();
        let answer = timeout(within, request).await;
        let took = sent.elapsed();
        if took >= SLOW || took <= SLOW / 4 {
            self.is_slow.store(took >= SLOW, Ordering::Relaxed);
        }
        match answer {
            Ok(answer) => Ok(answer?),
            Err(_) => Err(Failed::NoAnswer(within)),
        }
    }

    /// Writes this operator into `spec` as the holder. The timestamps are informational; no decision depends on them.
    fn sign(&self, spec: &mut LeaseSpec, pace: Pace, anew: bool) {
        let now = self.now();
        spec.holder_identity = Some(self.wanted.identity.clone());
        spec.lease_duration_seconds = i32::try_from(pace.duration.as_secs()).ok();
        spec.renew_time = Some(now.clone());
        if anew {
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
fn not_lost_to_another(taken: Result<Object, Failed>) -> Result<Option<Object>, Failed> {
    match taken {
        Ok(object) => Ok(Some(object)),
        Err(failed) if failed.is_conflict() => Ok(None),
        Err(failed) => Err(failed),
    }
}

fn believed(seconds: Option<i32>) -> Duration {
    let written = seconds.and_then(|seconds| u64::try_from(seconds).ok());
    written.map_or(DURATION, Duration::from_secs).min(LONGEST)
}
