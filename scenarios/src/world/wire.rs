//! The way between the operator and whom it calls.
//!
//! Owns: which call is the operator's last, what is ruled about the others, and what none of them may be.
//! Always holds: the count of calls is all that decides, so the same run gives the same hits.
//! Deliberately does not know: the operator, what its calls are for, and which faults there are.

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

/// What becomes of a call to the API server; true for every other one, for faults that some calls escape.
type Rule = Box<dyn Fn(&Outgoing, bool) -> Option<Ruling> + Send>;

/// The wire under the operator's clients.
pub struct OperatorWire {
    state: Mutex<State>,
    silence: watch::Sender<bool>,
    began: Instant,
}

#[derive(Default)]
struct State {
    /// What is ruled about calls for now.
    rules: Vec<Imposed>,
    /// Rules so far.
    ruled: u64,
    kills: Vec<Kill>,
    /// Where reads go instead.
    reads: Option<String>,
    /// Calls that a fault could have hit.
    candidates: u64,
    /// What was sent that no operator may send.
    forbidden_acts: Vec<ForbiddenAct>,
    lately: Lately,
    met: BTreeMap<String, u64>,
}

struct Imposed {
    number: u64,
    rule: Rule,
    /// Where it is recorded what never arrived: nobody else sees it.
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
    /// What was sent so far that no operator may send.
    #[must_use]
    pub fn forbidden_acts(&self) -> Vec<ForbiddenAct> {
        self.state.lock().forbidden_acts.clone()
    }

    /// Situations that were met here, with their count.
    #[must_use]
    pub fn situations(&self) -> BTreeMap<String, u64> {
        self.state.lock().met.clone()
    }

    /// Kills the operator around its `nth` call of this kind from now on.
    pub fn kill_at(&self, moment: Moment, nth: u32, call: Call) {
        let left = nth;
        self.state.lock().kills.push(Kill { moment, left, call });
    }

    /// Forgets the kills that have not come yet.
    pub fn forget_kills(&self) {
        self.state.lock().kills.clear();
    }

    /// Rules so about calls to the API server until [`OperatorWire::lift`] is given the number.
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

    /// Lets watches tell nothing, or all that they have not told.
    pub fn set_silent(&self, silent: bool) {
        self.silence.send_replace(silent);
    }

    /// Sends reads to another API server, or back to the usual one.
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

    /// A server that is behind has old watches, and old lists for those who take any version, as
    /// caches in Go do. Who asks for the latest is answered from a majority of Kubernetes' own etcd
    /// (Kubernetes documentation, "Kubernetes API concepts", semantics of `resourceVersion`). The
    /// operator's caches ask for the latest too, and are held to the harder case.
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
            let act =
                format!("the operator deleted {} without the UID of what it meant", call.path);
            self.state.lock().forbidden_acts.push(ForbiddenAct::BlindDeletion(act));
        }
        None
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        Some(self.silence.subscribe())
    }
}

/// The words of a read that was answered by an API server which knows only what was.
pub const READ_THE_PAST: &str = "the operator read what was true no more";

/// The words of a death around a call.
#[must_use]
pub fn died(moment: Moment, call: Call) -> String {
    let moment = match moment {
        Moment::Before => "before",
        Moment::After => "after",
    };
    format!("the operator died {moment} a {call}")
}

/// Whether a read is one of a cache: it watches, or lists page by page before it does.
fn fills_a_cache(call: &Outgoing) -> bool {
    call.watches || call.path.contains("limit=")
}

impl State {
    fn meet(&mut self, what: String) {
        *self.met.entry(what).or_default() += 1;
    }

    /// Leases are written all the time by design, and new objects have no path of their own yet.
    fn overhear(&mut self, call: &Outgoing, at: Duration) {
        let changes = call.to == Side::Kubernetes && call.writes && !call.name.starts_with("POST ");
        if changes && !call.name.ends_with(" leases") {
            let object = call.path.split('?').next().unwrap_or_default();
            self.forbidden_acts.extend(self.lately.written(object, at));
        }
    }

    /// Whether this call is the operator's last.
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
        // The worst counts: a server that is slow as well takes no more writes for that.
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

/// A refusal as the API server words it.
#[must_use]
pub fn refuse(code: u16, reason: &'static str, message: &str) -> Ruling {
    Ruling::Refuse(Refusal { code, reason, message: message.to_owned() })
}

/// Whether the options of a deletion say which object is meant, and not only its name.
fn names_a_uid(options: &Bytes) -> bool {
    let options: Value = serde_json::from_slice(options).unwrap_or_default();
    let options = options.get("deleteOptions").unwrap_or(&options);
    options.pointer("/preconditions/uid").is_some_and(Value::is_string)
}

/// An eviction is a deletion that asks the budget first.
fn deletes(call: &Outgoing) -> bool {
    call.name.starts_with("DELETE ") || call.name == "POST pods/eviction"
}

/// Whether the call that leaves is one of this kind.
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
