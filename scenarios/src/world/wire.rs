//! Intercepts the operator's calls to Kubernetes and etcd, to inject faults and to record forbidden requests.
//!
//! Invariants: decisions depend only on call counts, so they are deterministic.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use chaos::{
    fault::{Call, Moment},
    invariants::no_write_storm::Lately,
    observation::ForbiddenAct,
};
use parking_lot::Mutex;
use serde_json::Value;
use simulator::{
    trace::Trace,
    world::{Outgoing, Refusal, Ruling, Side, Wire},
};
use tokio::{sync::watch, time::Instant};

/// Decides how a fault treats a call to the API server. The flag is true for every second call, for faults that let
/// some calls through.
type Rule = Box<dyn Fn(&Outgoing, bool) -> Option<Ruling> + Send>;

/// Intercepts the operator's calls to inject faults and record forbidden requests.
pub struct OperatorWire {
    state: Mutex<State>,
    silence: watch::Sender<bool>,
    began: Instant,
}

#[derive(Default)]
struct State {
    /// The active fault rules.
    rules: Vec<Imposed>,
    /// The number of rules added so far, used to assign rule IDs.
    ruled: u64,
    kills: Vec<Kill>,
    /// The stale API server that cache reads are redirected to, if any.
    reads: Option<String>,
    /// Calls that a fault could have hit.
    candidates: u64,
    /// Requests that no operator may send.
    forbidden_acts: Vec<ForbiddenAct>,
    lately: Lately,
    met: BTreeMap<String, u64>,
}

struct Imposed {
    number: u64,
    rule: Rule,
    /// The trace in which to record rejected or unanswered calls, which nothing else would log.
    trace: Option<Trace>,
}

struct Kill {
    moment: Moment,
    left: u32,
    call: Call,
}

impl Default for OperatorWire {
    fn default() -> Self {
        Self { state: Mutex::default(), silence: watch::channel(false).0, began: Instant::now() }
    }
}

impl OperatorWire {
    /// Returns the requests seen so far that no operator may send.
    #[must_use]
    pub fn forbidden_acts(&self) -> Vec<ForbiddenAct> {
        self.state.lock().forbidden_acts.clone()
    }

    /// Returns how often each coverage situation occurred.
    #[must_use]
    pub fn situations(&self) -> BTreeMap<String, u64> {
        self.state.lock().met.clone()
    }

    /// Kills the operator just before or after its `nth` call of this kind, counted from now.
    pub fn kill_at(&self, moment: Moment, nth: u32, call: Call) {
        let left = nth;
        self.state.lock().kills.push(Kill { moment, left, call });
    }

    /// Cancels all pending kills.
    pub fn forget_kills(&self) {
        self.state.lock().kills.clear();
    }

    /// Adds a rule for calls to the API server. Returns its ID for [`OperatorInterceptor::remove_rule`].
    pub fn impose(
        &self,
        rule: impl Fn(&Outgoing, bool) -> Option<Ruling> + Send + 'static,
        trace: Option<Trace>,
    ) -> u64 {
        let mut state = self.state.lock();
        state.ruled += 1;
        let number = state.ruled;
        state.rules.push(Imposed { number, rule: Box::new(rule), trace });
        number
    }

    pub fn lift(&self, number: u64) {
        self.state.lock().rules.retain(|it| it.number != number);
    }

    /// Holds back watch events while `silent`, and delivers the backlog afterwards.
    pub fn set_silent(&self, silent: bool) {
        self.silence.send_replace(silent);
    }

    /// Redirects cache reads to another API server, or back to the usual one if `server` is `None`.
    pub fn read_from(&self, server: Option<String>) {
        self.state.lock().reads = server;
    }
}

impl Wire for OperatorWire {
    fn rule(&self, call: &Outgoing) -> Ruling {
        let mut state = self.state.lock();
        state.overhear(call, self.began.elapsed());
        if let Some(moment) = state.kill(call) {
            return match moment {
                Moment::Before => Ruling::DieBefore,
                Moment::After => Ruling::DieAfter,
            };
        }
        if call.to == Side::Kubernetes && !call.watches {
            return state.hit(call);
        }
        Ruling::Pass
    }

    /// Redirects watches and paginated lists to the stale API server.
    ///
    /// A lagging server serves stale watches, and stale lists to clients that accept any version, as Go informers do.
    /// Requests for the latest version are quorum reads (Kubernetes documentation, "Kubernetes API concepts", semantics
    /// of `resourceVersion`). The operator's caches request the latest version, but are tested against the harder case.
    fn detour(&self, call: &Outgoing) -> Option<String> {
        if call.to != Side::Kubernetes || call.writes || !fills_a_cache(call) {
            return None;
        }
        let mut state = self.state.lock();
        let server = state.reads.clone()?;
        state.meet(READ_THE_PAST.to_owned());
        Some(server)
    }

    fn request(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        if deletes(call) && !names_a_uid(body) {
            let act = format!("the operator deleted {} without a UID precondition", call.path);
            self.state.lock().forbidden_acts.push(ForbiddenAct::BlindDeletion(act));
        }
        None
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        Some(self.silence.subscribe())
    }
}

/// The name of the coverage situation in which a stale API server served a read.
pub const READ_THE_PAST: &str = "the operator read what was true no more";

/// Returns the name of the coverage situation in which the operator was killed before or after `call`.
#[must_use]
pub fn died(moment: Moment, call: Call) -> String {
    let moment = match moment {
        Moment::Before => "before",
        Moment::After => "after",
    };
    format!("the operator died {moment} a {call}")
}

/// Whether a read fills a cache: a watch, or the paginated list that precedes it.
fn fills_a_cache(call: &Outgoing) -> bool {
    call.watches || call.path.contains("limit=")
}

impl State {
    fn meet(&mut self, what: String) {
        *self.met.entry(what).or_default() += 1;
    }

    /// Records a write to detect write storms. Skips Leases, which are renewed constantly, and creations, which have no
    /// object path yet.
    fn overhear(&mut self, call: &Outgoing, at: Duration) {
        let changes = call.to == Side::Kubernetes && call.writes && !call.name.starts_with("POST ");
        if changes && !call.name.ends_with(" leases") {
            let object = call.path.split('?').next().unwrap_or_default();
            self.forbidden_acts.extend(self.lately.written(object, at));
        }
    }

    /// Advances the pending kills, and returns whether to kill the operator before or after this call, if at all.
    fn kill(&mut self, call: &Outgoing) -> Option<Moment> {
        let mut due = None;
        for kill in self.kills.iter_mut().filter(|kill| is_a(kill.call, call)) {
            kill.left -= 1;
            if kill.left == 0 {
                due = Some(kill.moment);
            }
        }
        self.kills.retain(|kill| kill.left > 0);
        for (_, kind) in Call::ALL.iter().filter(|(_, kind)| is_a(*kind, call)) {
            if let Some(moment) = due {
                self.meet(died(moment, *kind));
            }
        }
        due
    }

    fn hit(&mut self, call: &Outgoing) -> Ruling {
        if self.rules.is_empty() {
            return Ruling::Pass;
        }
        self.candidates += 1;
        let odd = self.candidates % 2 == 1;
        let ruled = self.rules.iter().filter_map(|it| Some((it, (it.rule)(call, odd)?)));
        // The most severe decision wins: a delay must not override a rejection.
        let ruled = ruled.max_by_key(|(_, ruling)| match ruling {
            Ruling::Late(by) => (0, *by),
            Ruling::LoseAnswer => (1, Duration::ZERO),
            _ => (2, Duration::ZERO),
        });
        let Some((imposed, ruling)) = ruled else { return Ruling::Pass };
        let what = match &ruling {
            Ruling::Refuse(refusal) => format!("refused with {}", refusal.code),
            Ruling::LoseAnswer => "gets no answer".to_owned(),
            _ => return ruling,
        };
        if let Some(trace) = &imposed.trace {
            trace.record("operator", format!("{} {} {what}", call.name, call.path));
        }
        ruling
    }
}

/// Returns a decision that rejects the call with an API server error.
#[must_use]
pub fn refuse(code: u16, reason: &'static str, message: &str) -> Ruling {
    Ruling::Refuse(Refusal { code, reason, message: message.to_owned() })
}

/// Whether the delete options have a UID precondition.
fn names_a_uid(options: &Bytes) -> bool {
    let options: Value = serde_json::from_slice(options).unwrap_or_default();
    let options = options.get("deleteOptions").unwrap_or(&options);
    options.pointer("/preconditions/uid").is_some_and(Value::is_string)
}

/// Whether the call is a deletion or a pod eviction.
fn deletes(call: &Outgoing) -> bool {
    call.name.starts_with("DELETE ") || call.name == "POST pods/eviction"
}

/// Whether the outgoing call is of this kind.
fn is_a(kind: Call, call: &Outgoing) -> bool {
    let kubernetes = |resource: &str| {
        let (verb, of) = call.name.split_once(' ').unwrap_or_default();
        call.to == Side::Kubernetes && call.writes && verb != "DELETE" && of == resource
    };
    match kind {
        Call::Write => call.writes,
        Call::MemberAdd | Call::MemberPromote | Call::MemberRemove | Call::MoveLeader => {
            call.to == Side::Etcd && call.name == kind.to_string()
        }
        Call::ConfigWrite => kubernetes("configmaps"),
        Call::StatefulSetWrite => kubernetes("statefulsets") || kubernetes("statefulsets/scale"),
        Call::StatusWrite => kubernetes("etcdclusters/status"),
        Call::Deletion => call.to == Side::Kubernetes && deletes(call),
    }
}

#[cfg(test)]
mod tests {
    use chaos::invariants::no_write_storm::MOST;

    use super::*;

    fn call(to: Side, name: &str) -> Outgoing {
        Outgoing {
            to,
            name: name.to_owned(),
            path: "/".to_owned(),
            writes: !name.starts_with("GET ") && name != "MemberList",
            watches: false,
        }
    }

    #[test]
    fn the_operator_dies_at_the_chosen_call_and_only_once() {
        let wire = OperatorWire::default();
        wire.kill_at(Moment::After, 2, Call::MemberAdd);
        let add = call(Side::Etcd, "MemberAdd");
        let rulings = [
            wire.rule(&call(Side::Etcd, "MemberList")),
            wire.rule(&add),
            wire.rule(&call(Side::Kubernetes, "PATCH configmaps")),
            wire.rule(&add),
            wire.rule(&add),
        ];
        let expected = [Ruling::Pass, Ruling::Pass, Ruling::Pass, Ruling::DieAfter, Ruling::Pass];
        assert_eq!(rulings, expected);
    }

    #[test]
    fn a_rule_may_spare_every_other_write_and_reads() {
        let wire = OperatorWire::default();
        let conflict = |call: &Outgoing, odd| {
            (odd && call.writes).then(|| refuse(409, "Conflict", "the object has been modified"))
        };
        let number = wire.impose(conflict, None);
        let patch = call(Side::Kubernetes, "PATCH statefulsets");
        assert!(matches!(wire.rule(&patch), Ruling::Refuse(it) if it.code == 409));
        assert_eq!(wire.rule(&patch), Ruling::Pass);
        assert_eq!(wire.rule(&call(Side::Kubernetes, "GET pods")), Ruling::Pass);
        wire.lift(number);
        assert_eq!(wire.rule(&patch), Ruling::Pass);
    }

    #[test]
    fn a_deletion_by_name_alone_is_a_misdeed() {
        let wire = OperatorWire::default();
        let delete = call(Side::Kubernetes, "DELETE pods");
        let guarded = Bytes::from_static(br#"{"preconditions": {"uid": "u"}}"#);
        assert_eq!(wire.request(&delete, &guarded), None);
        assert!(wire.forbidden_acts().is_empty());
        wire.request(&delete, &Bytes::from_static(b"{}"));
        assert_eq!(wire.forbidden_acts().len(), 1);
    }

    #[test]
    fn a_write_that_is_repeated_without_end_is_a_misdeed() {
        let wire = OperatorWire::default();
        let patch = call(Side::Kubernetes, "PATCH pods");
        (0..=MOST).for_each(|_| drop(wire.rule(&patch)));
        assert_eq!(wire.forbidden_acts().len(), 1);
    }

    #[test]
    fn only_caches_travel_in_time() {
        let wire = OperatorWire::default();
        wire.read_from(Some("stale:6443".to_owned()));
        let read = |query: &str| Outgoing {
            path: format!("/api/v1/pods?{query}"),
            ..call(Side::Kubernetes, "GET pods")
        };
        let watch = Outgoing { watches: true, ..read("watch=true") };
        assert!(wire.detour(&watch).is_some());
        assert!(wire.detour(&read("limit=500")).is_some());
        assert!(wire.detour(&read("labelSelector=a%3Db")).is_none());
        assert!(wire.detour(&call(Side::Kubernetes, "PATCH pods")).is_none());
        assert!(wire.detour(&call(Side::Etcd, "MemberList")).is_none());
    }
}
