//! Planted bugs: mutation testing that measures how well the harness finds known operator bugs.
//!
//! The operator's code is not modified. A planted bug alters the operator's API calls in an interceptor, or makes extra
//! calls with the operator's clients.
//!
//! [`table`] and [`backups`] list the bugs, and [`card`] reports which were detected.

mod agents;
mod archiver;
mod backups;
pub mod card;
mod disguise;
pub mod extra_action;
mod extra_action_rules;
mod grpc;
mod store;
pub(crate) mod table;

use std::sync::{Arc, LazyLock};

use crate::world::Ability;
use bytes::Bytes;
pub use extra_action::{ClusterAndNamespaceObjects, HarmfulAction};
use parking_lot::Mutex;
use serde_json::Value;
use simulator::world::{
    CallDestination, InterceptDecision, OutgoingCall, OutgoingCallInterceptor, WatchRewriter,
};
use tokio::sync::watch;
const NO_INTERCEPTED_CALLS: &[&str] = &[];

pub static PLANTED_BUGS: LazyLock<Vec<PlantedBug>> =
    LazyLock::new(|| [table::CLUSTER_MANAGEMENT_BUGS, backups::BACKUP_BUGS].concat());

#[derive(Clone, Copy, Debug)]
pub struct PlantedBug {
    /// The name accepted by `--planted`.
    pub name: &'static str,
    /// Description of the bug, with the project or issue in which it was seen.
    pub story: &'static str,
    /// The API calls that the bug affects, such as `PATCH statefulsets` or `MemberAdd`.
    pub calls: &'static [&'static str],
    pub how: PlantedBugMechanism,
}

/// The way in which a planted bug changes the operator's behaviour.
#[derive(Clone, Copy, Debug)]
pub enum PlantedBugMechanism {
    /// Edits the JSON body of a Kubernetes request. The function can use its `u64` argument to remember a value between
    /// requests, such as the highest replica count so far.
    Object(fn(&mut Value, &mut u64)),
    /// Replaces the first string with the second in the body of a Kubernetes request.
    Text(&'static str, &'static str),
    /// Edits the encoded gRPC message of an etcd request.
    Message(fn(Vec<u8>) -> Vec<u8>),
    /// Replaces the first string with the second in every EtcdCluster that the operator reads.
    Misreads(&'static str, &'static str),
    /// Fakes the success of the calls that the bug targets. The first N such calls are sent normally. Later ones are
    /// not sent, but the operator still gets a success response.
    PretendAfter(u64),
    /// Makes the operator take an extra, harmful action, such as deleting a PVC. Holds a function that inspects the
    /// cluster and returns the action to take, if any.
    Besides(fn(&ClusterAndNamespaceObjects) -> Option<HarmfulAction>),
    /// Injects the bug into the backup agent instead of the operator. Holds the constructor of an interceptor that
    /// alters the agent's calls.
    Agents(fn() -> Arc<dyn OutgoingCallInterceptor>),
    /// Makes the operator's Kubernetes client retry requests that the API server rejects, whatever the reason.
    AsksAgain,
}

/// Interceptor that applies one planted bug and delegates to an inner interceptor.
pub struct PlantedBugInterceptor {
    inner: Arc<dyn OutgoingCallInterceptor>,
    bug: &'static PlantedBug,
    memory: Mutex<u64>,
    disguise: Arc<Mutex<disguise::Disguise>>,
}

/// Returns the resource of a call such as `PATCH configmaps`.
fn resource_of(call: &OutgoingCall) -> &str {
    call.name.split_once(' ').map_or("", |(_, resource)| resource)
}

fn replace_text((from, to): (&str, &str), text: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(text).ok()?;
    text.contains(from).then(|| text.replace(from, to).into_bytes())
}

impl PlantedBug {
    /// Returns what the environment must be able to do to plant this bug.
    #[must_use]
    pub fn needs(&self) -> &'static [Ability] {
        match self.how {
            PlantedBugMechanism::Agents(_) => &[Ability::InterceptBackupPods],
            _ => &[Ability::ControlKubernetes, Ability::OwnOperator],
        }
    }

    #[must_use]
    pub(crate) fn find_by_name(name: &str) -> Option<&'static Self> {
        PLANTED_BUGS.iter().find(|bug| bug.name == name)
    }

    /// Parses a bug name from the command line.
    ///
    /// # Errors
    /// If the name is unknown. The message says how to list the valid names.
    pub fn parse(name: &str) -> Result<&'static Self, String> {
        Self::find_by_name(name).ok_or_else(|| {
            format!(
                "unknown planted bug `{name}`. To list the bugs that a test can inject into the \
                 operator, run `scenarios planted`"
            )
        })
    }
}

impl PlantedBugInterceptor {
    #[must_use]
    pub fn new(inner: Arc<dyn OutgoingCallInterceptor>, bug: &'static PlantedBug) -> Self {
        Self { inner, bug, memory: Mutex::new(0), disguise: Arc::default() }
    }

    /// Returns how the bug changes the responses and watch events of `call`, if it does.
    fn response_rewriter(&self, call: &OutgoingCall) -> Option<WatchRewriter> {
        let resource = resource_of(call).to_owned();
        // The operator corrects only the objects that it applies with PATCH.
        let is_altered = |it: &&str| it.strip_prefix("PATCH ") == Some(&resource);
        match self.bug.how {
            PlantedBugMechanism::Misreads(has, reads)
                if !call.writes && resource == "etcdclusters" =>
            {
                Some(Box::new(move |body| replace_text((has, reads), body)))
            }
            PlantedBugMechanism::Object(_) | PlantedBugMechanism::Text(..)
                if self.bug.calls.iter().any(is_altered) =>
            {
                let disguise = Arc::clone(&self.disguise);
                Some(Box::new(move |body| disguise.lock().apply(&resource, body)))
            }
            _ => None,
        }
    }

    fn record_alteration(&self, call: &OutgoingCall, written: &[u8], stored: &[u8]) -> Option<()> {
        let written = serde_json::from_slice(written).ok()?;
        let stored = serde_json::from_slice(stored).ok()?;
        self.disguise.lock().record(resource_of(call), &written, &stored);
        Some(())
    }

    fn affects_call(&self, call: &OutgoingCall) -> bool {
        self.bug.calls.contains(&call.name.as_str())
    }

    /// Whether to answer `call` with a fake success instead of sending it. Also counts the call, because
    /// `PretendAfter(n)` lets the first `n` affected calls through and fakes the rest.
    fn should_fake_success(&self, call: &OutgoingCall) -> bool {
        let PlantedBugMechanism::PretendAfter(count) = self.bug.how else { return false };
        if !self.affects_call(call) {
            return false;
        }
        let mut seen = self.memory.lock();
        *seen += 1;
        *seen > count
    }

    fn mutated_request_body(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        use CallDestination::{Etcd, Kubernetes};
        if !self.affects_call(call) {
            return None;
        }
        match (self.bug.how, call.to) {
            (PlantedBugMechanism::Object(change), Kubernetes) => {
                let mut object: Value = serde_json::from_slice(body).ok()?;
                change(&mut object, &mut self.memory.lock());
                Some(object.to_string().into())
            }
            (PlantedBugMechanism::Text(from, to), Kubernetes) => {
                let text = std::str::from_utf8(body).ok()?;
                Some(text.replace(from, to).into())
            }
            (PlantedBugMechanism::Message(change), Etcd) => grpc::rewrite_message(body, change),
            _ => None,
        }
    }
}

impl OutgoingCallInterceptor for PlantedBugInterceptor {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        match self.inner.rule(call) {
            last @ (InterceptDecision::DieBefore | InterceptDecision::DieAfter) => last,
            _ if self.should_fake_success(call) => InterceptDecision::Pretend,
            decision => decision,
        }
    }

    fn detour(&self, call: &OutgoingCall) -> Option<String> {
        self.inner.detour(call)
    }

    fn request(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let other = self.mutated_request_body(call, body);
        other.as_ref().and_then(|stored| self.record_alteration(call, body, stored));
        self.inner.request(call, other.as_ref().unwrap_or(body)).or(other)
    }

    fn answer(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let other = self.inner.answer(call, body);
        let mutate = self.response_rewriter(call);
        let mutated = mutate.and_then(|mutate| mutate(other.as_ref().unwrap_or(body)));
        mutated.map(Bytes::from).or(other)
    }

    fn retell(&self, call: &OutgoingCall) -> Option<WatchRewriter> {
        let rewriter = self.inner.retell(call);
        let Some(mutate) = self.response_rewriter(call) else {
            return rewriter;
        };
        Some(Box::new(move |line| {
            let other = rewriter.as_ref().and_then(|rewrite| rewrite(line));
            mutate(other.as_deref().unwrap_or(line)).or(other)
        }))
    }

    fn asks_again(&self) -> Option<bool> {
        matches!(self.bug.how, PlantedBugMechanism::AsksAgain).then_some(true)
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        self.inner.silence()
    }
}
