//! Planted bugs: mutation testing that measures how well the harness finds known operator bugs.
//!
//! The operator's code is not modified. A planted bug alters the operator's API calls in an interceptor, or makes extra
//! calls with the operator's clients.
//!
//! [`table`] and [`backups`] list the bugs, and [`card`] reports which were detected.

mod agents;
mod backups;
pub mod card;
mod grpc;
pub mod habit;
mod habits;
mod log;
mod store;
pub mod table;

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use simulator::world::{Outgoing, Retell, Ruling, Side, Wire};
use tokio::sync::watch;

pub use habit::{Seen, Slip};
/// All planted bugs.
pub static PLANTS: LazyLock<Vec<Plant>> =
    LazyLock::new(|| [table::PLANTS, backups::PLANTS].concat());

#[derive(Clone, Copy, Debug)]
pub struct Plant {
    /// The name accepted by `--planted`.
    pub name: &'static str,
    /// Description of the bug, with the project or issue in which it was seen.
    pub story: &'static str,
    /// The API calls that the bug affects, such as `PATCH statefulsets` or `MemberAdd`.
    pub calls: &'static [&'static str],
    /// The change to the operator's behaviour.
    pub how: How,
}

/// The way in which a planted bug changes the operator's behaviour.
#[derive(Clone, Copy, Debug)]
pub enum How {
    /// Edits the JSON body of a Kubernetes request. The `u64` is state that persists across calls.
    Object(fn(&mut Value, &mut u64)),
    /// Replaces the first string with the second in the body of a Kubernetes request.
    Text(&'static str, &'static str),
    /// Edits the encoded gRPC message of an etcd request.
    Message(fn(Vec<u8>) -> Vec<u8>),
    /// Replaces the first string with the second in every EtcdCluster that the operator reads.
    Misreads(&'static str, &'static str),
    /// Lets this many calls through, then reports success for later ones without sending them.
    PretendAfter(u64),
    /// Performs the extra action that this function returns for the current cluster state.
    Besides(fn(&Seen) -> Option<Slip>),
    /// Runs the backup agent pods behind this interceptor.
    Agents(fn() -> Arc<dyn Wire>),
    /// Makes the Kubernetes client retry rejected requests, regardless of the reason.
    AsksAgain,
}

/// Interceptor that applies one planted bug and delegates to an inner interceptor.
pub struct Planted {
    wire: Arc<dyn Wire>,
    plant: &'static Plant,
    memory: Mutex<u64>,
}

fn in_other_words((has, reads): (&str, &str), text: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(text).ok()?;
    text.contains(has).then(|| text.replace(has, reads).into_bytes())
}

impl Plant {
    /// Looks up a planted bug by name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        PLANTS.iter().find(|plant| plant.name == name)
    }

    /// Parses a bug name from the command line.
    ///
    /// # Errors
    ///
    /// If the name is unknown. The message lists the valid names.
    pub fn parse(name: &str) -> Result<&'static Self, String> {
        Self::named(name).ok_or_else(|| {
            let known: Vec<&str> = PLANTS.iter().map(|plant| plant.name).collect();
            format!("unknown planted bug `{name}`; valid names: {}", known.join(", "))
        })
    }
}

impl Planted {
    /// Wraps `wire` so that the bug applies to every call that passes through it.
    #[must_use]
    pub fn on(wire: Arc<dyn Wire>, plant: &'static Plant) -> Self {
        Self { wire, plant, memory: Mutex::new(0) }
    }

    /// Returns the `(from, to)` replacement to apply to the response of `call`, if any.
    fn misread(&self, call: &Outgoing) -> Option<(&'static str, &'static str)> {
        let is_read = !call.writes && call.name.ends_with(" etcdclusters");
        match self.plant.how {
            How::Misreads(has, reads) if is_read => Some((has, reads)),
            _ => None,
        }
    }

    fn blinded(&self, call: &Outgoing, body: &[u8]) -> Option<Vec<u8>> {
        in_other_words(self.misread(call)?, body)
    }

    fn concerns(&self, call: &Outgoing) -> bool {
        self.plant.calls.contains(&call.name.as_str())
    }

    /// Counts `call` if the bug affects it, and returns whether to fake its success instead of sending it.
    fn pretends(&self, call: &Outgoing) -> bool {
        let How::PretendAfter(count) = self.plant.how else {
            return false;
        };
        if !self.concerns(call) {
            return false;
        }
        let mut seen = self.memory.lock();
        *seen += 1;
        *seen > count
    }

    /// Returns the mutated request body, or `None` if the bug does not affect `call`.
    fn other(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        if !self.concerns(call) {
            return None;
        }
        match (self.plant.how, call.to) {
            (How::Object(change), Side::Kubernetes) => {
                let mut object: Value = serde_json::from_slice(body).ok()?;
                let mut memory = self.memory.lock();
                change(&mut object, &mut memory);
                Some(object.to_string().into())
            }
            (How::Text(from, to), Side::Kubernetes) => {
                let text = std::str::from_utf8(body).ok()?;
                Some(text.replace(from, to).into())
            }
            (How::Message(change), Side::Etcd) => grpc::change(body, change),
            _ => None,
        }
    }
}

impl Wire for Planted {
    fn rule(&self, call: &Outgoing) -> Ruling {
        match self.wire.rule(call) {
            last @ (Ruling::DieBefore | Ruling::DieAfter) => last,
            _ if self.pretends(call) => Ruling::Pretend,
            ruling => ruling,
        }
    }

    fn detour(&self, call: &Outgoing) -> Option<String> {
        self.wire.detour(call)
    }

    fn request(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        let other = self.other(call, body);
        self.wire.request(call, other.as_ref().unwrap_or(body)).or(other)
    }

    fn answer(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        let other = self.wire.answer(call, body);
        let blinded = self.blinded(call, other.as_ref().unwrap_or(body));
        blinded.map(Bytes::from).or(other)
    }

    fn retell(&self, call: &Outgoing) -> Option<Retell> {
        let words = self.misread(call);
        match (self.wire.retell(call), words) {
            (told, None) => told,
            (told, Some(words)) => Some(Box::new(move |line| {
                let other = told.as_ref().and_then(|told| told(line));
                in_other_words(words, other.as_deref().unwrap_or(line)).or(other)
            })),
        }
    }

    fn asks_again(&self) -> Option<bool> {
        matches!(self.plant.how, How::AsksAgain).then_some(true)
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        self.wire.silence()
    }
}
