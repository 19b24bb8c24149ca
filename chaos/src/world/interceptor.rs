//! Intercepts the operator's calls to Kubernetes and etcd, to inject faults and to record forbidden requests.
//!
//! Invariant: the interceptor picks the calls to disturb by counting them, so its choices are deterministic.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use simulator::{
    trace::Trace,
    world::{
        CallDestination, InjectedError, InterceptDecision, OutgoingCall, OutgoingCallInterceptor,
    },
};
use tokio::{sync::watch, time::Instant};

use super::{
    ApiAndEtcdCallCounts,
    neighbours::{detect_cross_tenant_write, is_in_other_tenant_namespace},
    write_rate::WriteRateTracker,
};
use crate::{
    observation::ForbiddenBehavior,
    targeting::{OperatorCall, OperatorKillTiming},
};

/// Decides whether to disturb a call to the API server, and how. Returns `None` to leave the call alone. The `bool`
/// argument is true for every second call, for faults that affect only half of the calls.
type ApiCallFaultRule = Box<dyn Fn(&OutgoingCall, bool) -> Option<InterceptDecision> + Send>;

/// Intercepts the operator's calls to inject faults and record forbidden requests.
pub struct OperatorInterceptor {
    state: Mutex<InterceptorState>,
    silence: watch::Sender<bool>,
    began: Instant,
}

#[derive(Default)]
struct InterceptorState {
    rules: Vec<InstalledFaultRule>,
    last_id: u64,
    kills: Vec<ScheduledOperatorKill>,
    /// The stale API server to which the operator's watches and paginated lists are redirected, if any.
    stale_server: Option<String>,
    /// Counts the API server calls made while any [`ApiCallFaultRule`] is installed, so that a rule can hit every second call.
    /// Reads and writes count separately. Otherwise, a retry loop of even length would have all or none of its writes hit.
    checked_calls: [u64; 2],
    forbidden_acts: Vec<ForbiddenBehavior>,
    write_rates: WriteRateTracker,
    situations: BTreeMap<String, u64>,
    /// Counts the operator's requests in the namespace of another tenant, which shares the operator.
    neighbour_calls: ApiAndEtcdCallCounts,
}

struct InstalledFaultRule {
    number: u64,
    rule: ApiCallFaultRule,
    /// The trace in which to log calls that the fault rejects or leaves unanswered. No other log shows these calls.
    trace: Option<Trace>,
}

struct ScheduledOperatorKill {
    id: u64,
    timing: OperatorKillTiming,
    left: u32,
    call: OperatorCall,
}

impl Default for OperatorInterceptor {
    fn default() -> Self {
        Self { state: Mutex::default(), silence: watch::channel(false).0, began: Instant::now() }
    }
}

impl OperatorInterceptor {
    /// Returns the operator's forbidden requests so far. These are writes in a hot loop, deletions without a UID
    /// precondition, and writes to the tested cluster that mention another tenant's EtcdCluster.
    #[must_use]
    pub fn forbidden_requests(&self) -> Vec<ForbiddenBehavior> {
        self.state.lock().forbidden_acts.clone()
    }

    /// Subtracts from `calls` the requests that the operator made in another tenant's namespace.
    #[must_use]
    pub fn without_calls_for_other_tenant(
        &self,
        calls: &ApiAndEtcdCallCounts,
    ) -> ApiAndEtcdCallCounts {
        calls.increase_since(&self.state.lock().neighbour_calls)
    }

    /// Returns the fuzzing coverage counters by name: how often the operator got a stale read, was killed, and so on.
    #[must_use]
    pub fn fuzz_coverage_counts(&self) -> BTreeMap<String, u64> {
        self.state.lock().situations.clone()
    }

    /// Kills the operator just before or after its `nth` call of this kind, counted from now. Returns the kill's ID.
    pub(crate) fn schedule_operator_kill(
        &self,
        timing: OperatorKillTiming,
        nth: u32,
        call: OperatorCall,
    ) -> u64 {
        let mut state = self.state.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.kills.push(ScheduledOperatorKill { id, timing, left: nth, call });
        id
    }

    pub(crate) fn is_operator_kill_pending(&self, id: u64) -> bool {
        self.state.lock().kills.iter().any(|it| it.id == id)
    }

    pub(crate) fn cancel_operator_kill(&self, id: u64) {
        self.state.lock().kills.retain(|it| it.id != id);
    }

    /// Adds a `rule` that decides whether to disturb each call to the API server. Its `bool` argument is true for every
    /// second call. Returns the rule's ID for [`OperatorInterceptor::remove_fault_rule`].
    pub(crate) fn add_fault_rule(
        &self,
        rule: impl Fn(&OutgoingCall, bool) -> Option<InterceptDecision> + Send + 'static,
        trace: Option<Trace>,
    ) -> u64 {
        let mut state = self.state.lock();
        state.last_id += 1;
        let number = state.last_id;
        state.rules.push(InstalledFaultRule { number, rule: Box::new(rule), trace });
        number
    }

    pub(crate) fn remove_fault_rule(&self, rule_id: u64) {
        self.state.lock().rules.retain(|it| it.number != rule_id);
    }

    /// Pauses (`true`) or resumes (`false`) the operator's watches. Events held during a pause arrive on resume.
    pub(crate) fn set_watches_paused(&self, paused: bool) {
        self.silence.send_replace(paused);
    }

    /// Redirects the operator's watches and paginated lists to the API server `server`. `None` ends the redirection.
    pub(crate) fn redirect_watches_and_paged_lists(&self, server: Option<String>) {
        self.state.lock().stale_server = server;
    }
}

impl OutgoingCallInterceptor for OperatorInterceptor {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        let mut state = self.state.lock();
        state.track_write_rate(call, self.began.elapsed());
        if is_in_other_tenant_namespace(call) {
            // A scheduled kill waits for a call that concerns the scenario's cluster.
            *state.neighbour_calls.kubernetes.entry(call.name.clone()).or_default() += 1;
        } else if let Some(timing) = state.count_down_kills(call) {
            return match timing {
                OperatorKillTiming::Before => InterceptDecision::DieBefore,
                OperatorKillTiming::After => InterceptDecision::DieAfter,
            };
        }
        if call.to == CallDestination::Kubernetes && !call.watches {
            return state.apply_fault_rules(call);
        }
        InterceptDecision::Pass
    }

    /// Returns the stale API server to redirect `call` to, if a fault has set one up. Only watches and paginated lists
    /// are redirected.
    ///
    /// Redirecting lists is deliberately harsher than production. There, this operator's lists are never stale, because
    /// they are quorum reads. Only clients that accept any `resourceVersion`, such as Go informers, get stale lists
    /// (see "Kubernetes API concepts" in the Kubernetes documentation).
    fn detour(&self, call: &OutgoingCall) -> Option<String> {
        let fills_cache = call.watches || call.path.contains("limit=");
        if call.to != CallDestination::Kubernetes || call.writes || !fills_cache {
            return None;
        }
        let mut state = self.state.lock();
        let server = state.stale_server.clone()?;
        state.increment_coverage_counter(STALE_READ_COUNTER_NAME.to_owned());
        Some(server)
    }

    fn request(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        if is_deletion(call) && !has_uid_precondition(body) {
            let path = call.path.trim_end_matches('?');
            let act = format!("the operator deleted {path} without a UID precondition");
            self.state.lock().forbidden_acts.push(ForbiddenBehavior::BlindDeletion(act));
        }
        self.state.lock().forbidden_acts.extend(detect_cross_tenant_write(call, body));
        None
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        Some(self.silence.subscribe())
    }
}

pub(crate) const STALE_READ_COUNTER_NAME: &str = "the operator read what was true no more";

/// Returns the key under which fuzzing reports count this kind of operator kill, for example "the operator died before
/// a write".
#[must_use]
pub fn coverage_key_for_operator_kill(timing: OperatorKillTiming, call: OperatorCall) -> String {
    let timing = match timing {
        OperatorKillTiming::Before => "before",
        OperatorKillTiming::After => "after",
    };
    format!("the operator died {timing} a {call}")
}

impl InterceptorState {
    fn increment_coverage_counter(&mut self, key: String) {
        *self.situations.entry(key).or_default() += 1;
    }

    /// Tracks how often the operator writes each Kubernetes object, to detect hot loops.
    fn track_write_rate(&mut self, call: &OutgoingCall, call_time: Duration) {
        // Skip creations, whose path names no object, and Leases, which are renewed constantly.
        let changes = call.to == CallDestination::Kubernetes
            && call.writes
            && !call.name.starts_with("POST ");
        if changes && !call.name.ends_with(" leases") {
            let object = call.path.split('?').next().unwrap_or_default();
            self.forbidden_acts
                .extend(self.write_rates.record_write_and_detect_storm(object, call_time));
        }
    }

    /// Counts down each scheduled operator kill that waits for this kind of call. If a countdown reaches zero, returns
    /// whether to kill the operator before or after `call`.
    fn count_down_kills(&mut self, call: &OutgoingCall) -> Option<OperatorKillTiming> {
        let mut due = None;
        for kill in self.kills.iter_mut().filter(|kill| is_call_of_kind(kill.call, call)) {
            kill.left -= 1;
            if kill.left == 0 {
                due = Some(kill.timing);
            }
        }
        self.kills.retain(|kill| kill.left > 0);
        let timing = due?;
        for (_, kind) in OperatorCall::ALL.iter().filter(|(_, kind)| is_call_of_kind(*kind, call)) {
            self.increment_coverage_counter(coverage_key_for_operator_kill(timing, *kind));
        }
        due
    }

    fn apply_fault_rules(&mut self, call: &OutgoingCall) -> InterceptDecision {
        if self.rules.is_empty() {
            return InterceptDecision::Pass;
        }
        let count = &mut self.checked_calls[usize::from(call.writes)];
        *count += 1;
        let odd = *count % 2 == 1;
        let decided = self.rules.iter().filter_map(|it| Some((it, (it.rule)(call, odd)?)));
        // The most severe decision wins: a delay must not override a rejection.
        let decided = decided.max_by_key(|(_, decision)| match decision {
            InterceptDecision::Late(by) => (0, *by),
            InterceptDecision::LoseAnswer => (1, Duration::ZERO),
            _ => (2, Duration::ZERO),
        });
        let Some((imposed, decision)) = decided else { return InterceptDecision::Pass };
        let what = match &decision {
            InterceptDecision::Refuse(error) => {
                format!("refused with HTTP {} (injected fault)", error.code)
            }
            InterceptDecision::LoseAnswer => "gets no answer (injected fault)".to_owned(),
            _ => return decision,
        };
        if let Some(trace) = &imposed.trace {
            trace.record("operator", format!("{} {} {what}", call.name, call.path));
        }
        decision
    }
}

#[must_use]
pub fn reject_call(code: u16, reason: &'static str, message: &str) -> InterceptDecision {
    InterceptDecision::Refuse(InjectedError { code, reason, message: message.to_owned() })
}

fn has_uid_precondition(options: &Bytes) -> bool {
    let options: Value = serde_json::from_slice(options).unwrap_or_default();
    let options = options.get("deleteOptions").unwrap_or(&options);
    options.pointer("/preconditions/uid").is_some_and(Value::is_string)
}

fn is_deletion(call: &OutgoingCall) -> bool {
    call.name.starts_with("DELETE ") || call.name == "POST pods/eviction"
}

fn is_call_of_kind(kind: OperatorCall, call: &OutgoingCall) -> bool {
    use OperatorCall::*;
    let kubernetes = |resource: &str| {
        let (verb, of) = call.name.split_once(' ').unwrap_or_default();
        call.to == CallDestination::Kubernetes && call.writes && verb != "DELETE" && of == resource
    };
    match kind {
        Write => call.writes,
        MemberAdd | MemberPromote | MemberRemove | MoveLeader => {
            call.to == CallDestination::Etcd && call.name == kind.to_string()
        }
        ConfigWrite => kubernetes("configmaps"),
        StatefulSetWrite => kubernetes("statefulsets") || kubernetes("statefulsets/scale"),
        StatusWrite => kubernetes("etcdclusters/status"),
        Deletion => call.to == CallDestination::Kubernetes && is_deletion(call),
    }
}

#[cfg(test)]
mod tests {
    use simulator::world::{
        CallDestination::{Etcd, Kubernetes},
        InterceptDecision::{DieAfter, Pass, Refuse},
    };

    use super::*;
    use crate::world::write_rate::MAX_WRITES_TO_OBJECT_PER_WINDOW;

    fn call(to: CallDestination, name: &str) -> OutgoingCall {
        let writes = !name.starts_with("GET ") && name != "MemberList";
        OutgoingCall { to, name: name.to_owned(), path: "/".to_owned(), writes, watches: false }
    }

    #[test]
    fn the_operator_dies_at_the_chosen_call_and_only_once() {
        let interceptor = OperatorInterceptor::default();
        interceptor.schedule_operator_kill(OperatorKillTiming::After, 2, OperatorCall::MemberAdd);
        let add = call(Etcd, "MemberAdd");
        let (list, patch) = (call(Etcd, "MemberList"), call(Kubernetes, "PATCH configmaps"));
        let decisions = [&list, &add, &patch, &add, &add].map(|it| interceptor.rule(it));
        assert_eq!(decisions, [Pass, Pass, Pass, DieAfter, Pass]);
    }

    #[test]
    fn a_rule_may_spare_every_other_write_and_reads() {
        let interceptor = OperatorInterceptor::default();
        let conflict = |call: &OutgoingCall, odd| {
            (odd && call.writes)
                .then(|| reject_call(409, "Conflict", "the object has been modified"))
        };
        let number = interceptor.add_fault_rule(conflict, None);
        let patch = call(Kubernetes, "PATCH statefulsets");
        assert!(matches!(interceptor.rule(&patch), Refuse(it) if it.code == 409));
        assert_eq!(interceptor.rule(&call(Kubernetes, "GET pods")), Pass);
        assert_eq!(interceptor.rule(&patch), Pass);
        interceptor.remove_fault_rule(number);
        assert_eq!(interceptor.rule(&patch), Pass);
    }

    #[test]
    fn deletion_without_uid_is_forbidden() {
        let interceptor = OperatorInterceptor::default();
        let delete = call(Kubernetes, "DELETE pods");
        let guarded = Bytes::from_static(br#"{"preconditions": {"uid": "u"}}"#);
        assert_eq!(interceptor.request(&delete, &guarded), None);
        assert!(interceptor.forbidden_requests().is_empty());
        interceptor.request(&delete, &Bytes::from_static(b"{}"));
        assert_eq!(interceptor.forbidden_requests().len(), 1);
    }

    #[test]
    fn calls_for_neighbours_are_not_counted_and_kill_no_operator() {
        let interceptor = OperatorInterceptor::default();
        interceptor.schedule_operator_kill(OperatorKillTiming::After, 1, OperatorCall::Write);
        let own = call(Kubernetes, "PATCH pods");
        let path = "/api/v1/namespaces/noisy-neighbours/pods/a".to_owned();
        assert_eq!(interceptor.rule(&OutgoingCall { path, ..own.clone() }), Pass);
        assert_eq!(interceptor.rule(&own), DieAfter);
        let all = ApiAndEtcdCallCounts { kubernetes: [(own.name, 2)].into(), etcd: [].into() };
        assert_eq!(interceptor.without_calls_for_other_tenant(&all).total_write_count(), 1);
    }

    #[test]
    fn write_storm_is_forbidden() {
        let interceptor = OperatorInterceptor::default();
        let patch = call(Kubernetes, "PATCH pods");
        (0..=MAX_WRITES_TO_OBJECT_PER_WINDOW).for_each(|_| drop(interceptor.rule(&patch)));
        assert_eq!(interceptor.forbidden_requests().len(), 1);
    }

    #[test]
    fn only_cache_reads_are_redirected() {
        let interceptor = OperatorInterceptor::default();
        interceptor.redirect_watches_and_paged_lists(Some("stale:6443".to_owned()));
        let read = |query: &str| OutgoingCall {
            path: format!("/api/v1/pods?{query}"),
            ..call(Kubernetes, "GET pods")
        };
        let watch = OutgoingCall { watches: true, ..read("watch=true") };
        assert!(interceptor.detour(&watch).is_some());
        assert!(interceptor.detour(&read("limit=500")).is_some());
        assert!(interceptor.detour(&read("labelSelector=a%3Db")).is_none());
        assert!(interceptor.detour(&call(Kubernetes, "PATCH pods")).is_none());
        assert!(interceptor.detour(&call(Etcd, "MemberList")).is_none());
    }
}
