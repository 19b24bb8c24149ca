//! Injects faults into the API requests and watches of the controller under test.
//!
//! Invariants: [`Fault::fired`] increases only when a fault visibly affects a client.

use std::time::Duration;

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::{ApiRequest, Cluster, Verb};
use crate::api::ApiError;

/// Stands for every resource in the faults of watches.
pub(super) const ALL_RESOURCES: &str = "*";

/// Selects the API requests that a fault affects. By default, the fault affects only the next request that matches.
#[derive(Clone, Debug)]
#[must_use]
pub struct Requests {
    /// The verb and resource to match, or `None` to match every write.
    target: Option<(Verb, String)>,
    name: Option<String>,
    skip: usize,
    times: usize,
}

impl Requests {
    /// Selects requests by verb and resource. As in a Role, `resource` is a plural name such as `deployments`. That
    /// name does not match subresources: to select status requests, pass `deployments/status`.
    pub fn new(verb: Verb, resource: &str) -> Self {
        Self { target: Some((verb, resource.to_owned())), ..Self::writes() }
    }

    /// Selects creates, updates, patches and deletes of any resource.
    pub fn writes() -> Self {
        Self { target: None, name: None, skip: 0, times: 1 }
    }

    /// Selects only requests for an object with this name.
    pub fn named(self, name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..self }
    }

    /// Lets the first `count` matching requests pass.
    pub fn skip(self, count: usize) -> Self {
        Self { skip: count, ..self }
    }

    /// Affects `count` matching requests. With `usize::MAX`, the fault lasts until [`Fault::heal`].
    pub fn times(self, count: usize) -> Self {
        Self { times: count, ..self }
    }

    fn matches(&self, call: &ApiRequest) -> bool {
        let is_target = match &self.target {
            Some((verb, resource)) => {
                *verb == call.verb && (*resource == call.resource || resource == ALL_RESOURCES)
            }
            None => call.verb.is_write(),
        };
        is_target && (self.name.is_none() || self.name == call.name)
    }
}

/// An injected fault. Dropping this handle does not heal the fault.
#[derive(Clone, Debug)]
#[must_use = "assert that `fired()` is above 0. Otherwise, the test can pass although the fault \
     never occurred"]
pub struct Fault {
    table: InjectedFaults,
    index: usize,
}

impl Fault {
    /// Returns how many times the fault has taken effect. Each affected request, stalled watch event or expired watch
    /// counts once.
    #[must_use]
    pub fn fired(&self) -> usize {
        self.table.0.borrow()[self.index].fired
    }

    /// Ends the fault. A stalled watch then delivers the events that it held back.
    pub fn heal(&self) {
        self.table.0.send_modify(|rules| rules[self.index].is_healed = true);
    }
}

/// Fault injection. Faults affect [`Cluster::controller_client`] and [`Cluster::service_account_client`], but not
/// [`Cluster::client`].
///
/// Name resources by their lowercase plural, such as `deployments`. These methods panic on `Deployment` or `deploy`.
impl Cluster {
    /// Answers requests with a `Status` of this HTTP code, such as 409, 429 or 500. The API server never sees them.
    ///
    /// # Panics
    /// If `code` is not between 400 and 599.
    pub fn fail(&self, requests: Requests, code: u16) -> Fault {
        assert!((400..600).contains(&code), "{code} is not an HTTP error code. Use 400 to 599");
        self.inject_request_fault(requests, FaultEffect::Fail(code))
    }

    /// Delays requests on their way to the API server. They arrive even if the caller has stopped waiting.
    pub fn delay(&self, requests: Requests, delay: Duration) -> Fault {
        self.inject_request_fault(requests, FaultEffect::Delay(delay))
    }

    /// Drops the replies to successful requests: the API server applies each request, but the client sees a connection
    /// reset. A rejected request gets its normal reply and does not use up the fault.
    pub fn lose_reply(&self, requests: Requests) -> Fault {
        self.inject_request_fault(requests, FaultEffect::LoseReply)
    }

    /// Holds back the events of all watches of `resource` until [`Fault::heal`], so that the controller's cache goes
    /// stale. Gets and lists stay current.
    pub fn stall_watches(&self, resource: &str) -> Fault {
        self.inject_request_fault(match_all_watches_of(resource), FaultEffect::Stall)
    }

    /// Forces the controller to list `resource` again. Open watches end with `410 Expired`, and any stalled events are
    /// lost. A new watch that resumes from an earlier `resourceVersion` gets the same error.
    pub fn expire_watches(&self, resource: &str) -> Fault {
        let revision = self.server.api.lock().revision();
        self.inject_request_fault(match_all_watches_of(resource), FaultEffect::Expire { revision })
    }

    fn inject_request_fault(&self, requests: Requests, effect: FaultEffect) -> Fault {
        if let Some((_, resource)) = &requests.target {
            let name = resource.split('/').next().unwrap_or_default();
            // An unknown name may belong to a CRD that is installed later.
            let served = self.server.api.lock().resources();
            let is_alias = served.iter().all(|it| it.plural != name)
                && served.iter().any(|it| {
                    it.singular == name || it.short_names.iter().any(|short| short == name)
                });
            let is_plural = !is_alias
                && !name.is_empty()
                && name.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-'));
            assert!(
                is_plural,
                "cannot inject a fault for resource {resource:?}. Use the plural resource name, \
                 such as \"deployments\""
            );
        }
        self.server.faults.add(requests, effect)
    }
}

fn match_all_watches_of(resource: &str) -> Requests {
    Requests::new(Verb::Watch, resource).times(usize::MAX)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultEffect {
    Fail(u16),
    Delay(Duration),
    LoseReply,
    Stall,
    Expire { revision: u64 },
}

#[derive(Debug)]
struct FaultRule {
    requests: Requests,
    effect: FaultEffect,
    skipped: usize,
    fired: usize,
    is_healed: bool,
}

impl FaultRule {
    fn applies_to(&self, call: &ApiRequest) -> bool {
        !self.is_healed && self.fired < self.requests.times && self.requests.matches(call)
    }
}

/// All faults injected into a cluster, oldest first. Open watches are notified when a fault is added or healed.
#[derive(Clone, Debug, Default)]
pub(super) struct InjectedFaults(watch::Sender<Vec<FaultRule>>);

impl InjectedFaults {
    fn add(&self, requests: Requests, effect: FaultEffect) -> Fault {
        let mut index = 0;
        self.0.send_modify(|rules| {
            index = rules.len();
            rules.push(FaultRule { requests, effect, skipped: 0, fired: 0, is_healed: false });
        });
        Fault { table: self.clone(), index }
    }

    pub(super) fn stall_watches(&self, resource: &str) -> Fault {
        self.add(match_all_watches_of(resource), FaultEffect::Stall)
    }

    pub(super) fn expire_watches(&self, resource: &str, revision: u64) -> Fault {
        self.add(match_all_watches_of(resource), FaultEffect::Expire { revision })
    }

    /// Finds the oldest fault that applies to `call` and for which `select` returns `Some`. Increments that fault's
    /// `fired` count, and returns the value from `select`.
    ///
    /// `select` receives each fault's index and effect.
    fn trigger_matching_fault<T>(
        &self,
        call: &ApiRequest,
        select: impl Fn(usize, FaultEffect) -> Option<T>,
    ) -> Option<T> {
        let mut chosen = None;
        // Counters do not concern the watches, so this reports no change.
        self.0.send_if_modified(|rules| {
            for (index, rule) in rules.iter_mut().enumerate().filter(|it| it.1.applies_to(call)) {
                let Some(selected) = select(index, rule.effect) else { continue };
                if rule.skipped < rule.requests.skip {
                    rule.skipped += 1;
                } else if chosen.is_none() {
                    rule.fired += 1;
                    chosen = Some(selected);
                }
            }
            false
        });
        chosen
    }

    pub(super) fn trigger_delay_fault(&self, call: &ApiRequest) -> Option<Duration> {
        self.trigger_matching_fault(call, |_, effect| match effect {
            FaultEffect::Delay(delay) => Some(delay),
            _ => None,
        })
    }

    pub(super) fn trigger_error_fault(&self, call: &ApiRequest) -> Option<ApiError> {
        self.trigger_matching_fault(call, |_, effect| match effect {
            FaultEffect::Fail(code) => Some(injected_error(call, code)),
            _ => None,
        })
    }

    pub(super) fn trigger_lost_reply_fault(&self, call: &ApiRequest) -> bool {
        self.trigger_fault_with_effect(call, FaultEffect::LoseReply)
    }

    fn trigger_fault_with_effect(&self, call: &ApiRequest, wanted: FaultEffect) -> bool {
        self.trigger_matching_fault(call, |_, effect| (effect == wanted).then_some(())).is_some()
    }

    /// Wraps the watch stream `events` so that current and future faults can stall or expire the watch.
    /// `start_revision` is the `resourceVersion` at which the watch starts, or `None` if it uses `sendInitialEvents`.
    pub(super) fn wrap_watch_with_faults(
        &self,
        call: &ApiRequest,
        start_revision: Option<u64>,
        events: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Bytes> {
        let older_faults = self.0.borrow().len();
        let (table, call) = (self.clone(), call.clone());
        let watch = FaultyWatch { table, call, from: start_revision, older_faults, events };
        let lines = stream::unfold(Some(watch), |watch| async {
            let mut watch = watch?;
            Some(match watch.next_lines().await? {
                Ok(lines) => (lines, Some(watch)),
                Err(error) => {
                    let event = json!({"type": "ERROR", "object": error.to_status()});
                    (format!("{event}\n").into(), None)
                }
            })
        });
        lines.boxed()
    }
}

struct FaultyWatch {
    table: InjectedFaults,
    call: ApiRequest,
    from: Option<u64>,
    /// The number of faults injected before the watch was opened. A fault with this index or a higher one was injected
    /// while the watch was open.
    older_faults: usize,
    events: BoxStream<'static, Bytes>,
}

impl FaultyWatch {
    /// Waits for the next watch events, or for an injected error. Returns `None` once the API server ends the watch.
    async fn next_lines(&mut self) -> Option<Result<Bytes, ApiError>> {
        let mut faults = self.table.0.subscribe();
        let mut held = Vec::new();
        loop {
            if let Some(error) = self.trigger_watch_expiry_fault() {
                return Some(Err(error));
            }
            if !held.is_empty() && !self.is_stalled() {
                return Some(Ok(held.into()));
            }
            tokio::select! {
                biased;
                _ = faults.changed() => {}
                lines = self.events.next() => {
                    let lines = lines?;
                    self.record_fault_hits_for_stalled_events(&lines);
                    held.extend_from_slice(&lines);
                }
            }
        }
    }

    fn trigger_watch_expiry_fault(&self) -> Option<ApiError> {
        self.table.trigger_matching_fault(&self.call, |index, effect| {
            let FaultEffect::Expire { revision } = effect else { return None };
            let was_open = index >= self.older_faults;
            (was_open || self.from.is_some_and(|from| from < revision))
                .then(|| ApiError::expired(format!("too old resource version ({revision})")))
        })
    }

    fn is_stalled(&self) -> bool {
        let rules = self.table.0.borrow();
        rules.iter().any(|rule| rule.effect == FaultEffect::Stall && rule.applies_to(&self.call))
    }

    fn record_fault_hits_for_stalled_events(&self, lines: &[u8]) {
        if !self.is_stalled() {
            return;
        }
        let events = serde_json::Deserializer::from_slice(lines).into_iter::<Value>();
        for _ in events.flatten().filter(|event| event["type"] != "BOOKMARK") {
            self.table.trigger_fault_with_effect(&self.call, FaultEffect::Stall);
        }
    }
}

pub(super) fn injected_error(call: &ApiRequest, code: u16) -> ApiError {
    ApiError::new(code, status_reason(call.verb, code), format!("injected fault: {call}"))
}

/// Returns the `reason` that kube-apiserver usually sends with an HTTP status code.
fn status_reason(verb: Verb, code: u16) -> &'static str {
    match code {
        400 => "BadRequest",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "NotFound",
        409 if verb == Verb::Create => "AlreadyExists",
        409 => "Conflict",
        410 => "Expired",
        422 => "Invalid",
        429 => "TooManyRequests",
        500 => "InternalError",
        503 => "ServiceUnavailable",
        504 => "Timeout",
        _ => "",
    }
}
