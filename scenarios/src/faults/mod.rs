//! What can go wrong.
//!
//! Owns: one [`Row`] for each kind of fault, with everything that there is to know of it: its sentence, what brings it
//! about in real clusters, how often campaigns draw it, and how it is done in a world. Parser, help, campaigns and
//! reports are made from the rows.
//! Always holds: what a world cannot do is refused by name, never skipped.
//! Deliberately does not know: which worlds there are. A row speaks to the abilities of a [`World`], and what a world
//! lacks it cannot do.
//!
//! | file | rows about |
//! |---|---|
//! | [`pods`] | pods and their processes: killed, deleted, evicted, data lost |
//! | [`members`] | members that live: paused, cut off, slow |
//! | [`nodes`] | machines: off, without kubelet, drained, closed, replaced |
//! | [`operator`] | the operator's process: killed at a chosen write, paused, two at once |
//! | [`api_server`] | Kubernetes' API: away, frozen, slow, refusing, lying about the past |
//! | [`around`] | what everybody shares: DNS, the image registry, elections |
//! | [`storage`] | stored data: a volume rolled back, a backup object that is missing or late |
//!
//! [`Injector`] begins and ends them; whom a fault hits and when is in `chaos::fault`.

mod api_server;
mod around;
mod election_storm;
mod injector;
mod members;
mod nodes;
mod older_crd;
mod operator;
mod other_build;
mod pods;
mod pruning;
mod storage;

use std::fmt;

use chaos::{
    Observation, Span,
    fault::{Call, Damage, Nth, Target, Trigger, Victim},
};
use futures::future::BoxFuture;
use simulator::determinism::Seed;

pub use self::injector::Injector;
pub(crate) use self::nodes::zones;
use crate::world::{Done, Strike, World};

/// A kind of fault.
#[derive(Debug)]
pub struct Row {
    /// Its sentence. `<member>` stands for whom it hits, `<duration>` for how long it lasts, `<nth> <call>` for the
    /// operator's call that it waits for, `<peer>` for the other end of a link, `<delay>` and `<factor>` for its strength.
    pub words: &'static str,
    /// What brings it about in real clusters.
    pub cause: &'static str,
    pub place: Place,
    /// How many seeds of a campaign have it. What changes a whole story by itself is seldom.
    pub odds: f64,
    /// Whether scripted scenarios and soak runs draw it. Unscripted scenarios draw every kind.
    pub is_drawn: bool,
    /// Whether data is gone for good, so that no healing brings it back. A machine takes only what is on its own disks.
    pub destroys_data: bool,
    /// Damage that checks have to allow for once the fault has fired.
    pub damage: Option<Damage>,
    /// Whether every second of it costs much CPU time to simulate, so that it is drawn short.
    pub is_expensive: bool,
    /// Whether it can hit this victim now. A fault without a target gets the default victim.
    pub can_hit: fn(&dyn World, &Observation, &Victim) -> bool,
    /// What else a campaign has to see it bring about, at this call of the operator, in the words of reports.
    pub meets: fn(Call) -> Option<String>,
    /// Begins it, once it is noted what ends it.
    pub begin: fn(&Strike) -> BoxFuture<'_, Done>,
}

/// Where something is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Member,
    /// The machine under a member.
    Node,
    Operator,
    ApiServer,
    /// What everybody shares.
    Around,
}

/// What most rows have.
const USUAL: Row = Row {
    words: "",
    cause: "",
    place: Place::Member,
    odds: 0.5,
    is_drawn: true,
    destroys_data: false,
    damage: None,
    is_expensive: false,
    can_hit: |_, _, _| true,
    meets: |_| None,
    begin: |_| at_once(Ok(())),
};

/// Every kind of fault.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    let all = [pods::ROWS, members::ROWS, nodes::ROWS, operator::ROWS, api_server::ROWS];
    all.into_iter().chain([around::ROWS, storage::ROWS]).flatten()
}

/// The answer of a row that needs no time.
fn at_once(done: Done) -> BoxFuture<'static, Done> {
    Box::pin(std::future::ready(done))
}

impl Row {
    /// What it is called in reports: its sentence without whom and how long.
    #[must_use]
    pub fn name(&self) -> String {
        let name = self.words.replace("its <nth> <call>", "a call");
        let name = name.split(" <").next().unwrap_or_default();
        name.trim_end_matches(" for").to_owned()
    }

    fn has(&self, slot: &str) -> bool {
        self.words.contains(slot)
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.words == other.words
    }
}

impl Eq for Row {}

/// One thing that goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    row: &'static Row,
    whom: Target,
    lasts: Span,
    call: (u32, Call),
    peer: Target,
    delay: Span,
    factor: u32,
}

/// A fault and when it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledFault {
    pub trigger: Trigger,
    pub fault: Fault,
}

impl Fault {
    /// A fault of this kind. Whom it hits and how long it lasts is only an example.
    #[must_use]
    pub fn of(row: &'static Row) -> Self {
        Self {
            row,
            whom: Target::Leader,
            lasts: Span::SECOND,
            call: (1, Call::Write),
            peer: Target::Follower,
            delay: Span::SECOND,
            factor: 2,
        }
    }

    /// One fault of every kind.
    #[must_use]
    pub fn kinds() -> Vec<Self> {
        rows().map(Self::of).collect()
    }

    /// A fault of the kind with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        rows().find(|row| row.name() == name).map(Self::of)
    }

    #[must_use]
    pub fn row(&self) -> &'static Row {
        self.row
    }

    /// What kind of fault it is, in the words of reports.
    #[must_use]
    pub fn kind(&self) -> String {
        self.row.name()
    }

    /// Whom it hits, when it hits a member.
    #[must_use]
    pub fn target(&self) -> Option<Target> {
        self.row.has("<member>").then_some(self.whom)
    }

    /// How long it lasts; `None` when there is nothing to heal.
    #[must_use]
    pub fn lasts(&self) -> Option<Span> {
        self.row.has("<duration>").then_some(self.lasts)
    }

    /// The operator's call that it waits for, counted from 1.
    #[must_use]
    pub fn call(&self) -> Option<(u32, Call)> {
        self.row.has("<call>").then_some(self.call)
    }

    /// The other end, when it hits the link between two members.
    #[must_use]
    pub fn peer(&self) -> Option<Target> {
        self.row.has("<peer>").then_some(self.peer)
    }

    /// By how much it multiplies what clients do, if it does.
    #[must_use]
    pub fn factor(&self) -> Option<u32> {
        self.row.has("<factor>").then_some(self.factor)
    }

    /// By how much it delays something, if its sentence says so.
    pub(crate) fn delay(&self) -> Option<Span> {
        self.row.has("<delay>").then_some(self.delay)
    }

    /// Whether it is of the same kind, and as strong.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        (self.row, self.delay, self.factor) == (other.row, other.delay, other.factor)
    }

    pub(crate) fn with_peer(self, peer: Target) -> Self {
        Self { peer, ..self }
    }

    pub(crate) fn with_delay(self, delay: Span) -> Self {
        Self { delay, ..self }
    }

    pub(crate) fn with_factor(self, factor: u32) -> Self {
        Self { factor, ..self }
    }

    /// The same fault for somebody else; unchanged when it hits no member.
    #[must_use]
    pub fn hitting(self, whom: Target) -> Self {
        Self { whom: self.target().map_or(self.whom, |_| whom), ..self }
    }

    /// The same fault for another length of time; unchanged when it does not last.
    #[must_use]
    pub fn lasting(self, span: Span) -> Self {
        Self { lasts: self.lasts().map_or(self.lasts, |_| span), ..self }
    }

    /// The same fault at another call of the operator; unchanged when it waits for none.
    #[must_use]
    pub fn at(self, nth: u32, call: Call) -> Self {
        Self { call: self.call().map_or(self.call, |_| (nth, call)), ..self }
    }

    /// Whether it chooses what it hits when it fires. If there is nothing yet, an announced fault
    /// of this kind waits, and an immediate one is reported as untested; neither fails the run.
    #[must_use]
    pub fn chooses_its_victim(&self) -> bool {
        self.target().is_some_and(Target::accepts_any)
            || self.row.damage == Some(Damage::StoreObject)
    }

    /// The seed for the choices of the `nth` fault of this kind in a run. It depends neither on the
    /// time nor on other kinds, so most steps of shrinking leave the choices as they were.
    pub(crate) fn seed(&self, run: Seed, nth: u64) -> Seed {
        run.derive("faults").derive(&self.kind()).derive(&nth.to_string())
    }

    /// Whether the operator cannot work as it should for as long as it lasts.
    #[must_use]
    pub fn hinders_the_operator(&self) -> bool {
        self.lasts().is_some() && matches!(self.row.place, Place::Operator | Place::ApiServer)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (nth, call) = self.call;
        let text = self.row.words.replace("<member>", &self.whom.to_string());
        let text = text.replace("<duration>", &self.lasts.to_string());
        let text = text.replace("<peer>", &self.peer.to_string());
        let text = text.replace("<delay>", &self.delay.to_string());
        let text = text.replace("<factor>", &self.factor.to_string());
        let text = text.replace("<nth>", &Nth(nth).to_string());
        f.write_str(&text.replace("<call>", &call.to_string()))
    }
}

impl fmt::Display for ScheduledFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.trigger {
            Trigger::Now => self.fault.fmt(f),
            trigger => write!(f, "{trigger}: {}", self.fault),
        }
    }
}
