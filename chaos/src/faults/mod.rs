//! The catalog of faults that scenarios can inject.
//!
//! Each kind of fault has one [`FaultDefinition`]: its scenario sentence, its real-world cause, how often fuzzing
//! selects it, and how to inject it into a [`World`]. The parser, help, campaigns and reports are all derived from
//! these definitions.
//!
//! Invariants:
//! - A fault that a world does not support is rejected by name, never skipped.
//! - The end of one fault never undoes another. An on/off effect is held with [`ActiveFault::hold`]. An effect with an
//!   amount is derived from all active faults, and the strongest wins.
//! - A fault that does less than its line says reports that in its [`FaultState`](crate::world::FaultState).
//!
//! | module | faults of |
//! |---|---|
//! | [`pods`] | pods and their processes: kills, deletions, evictions, data loss |
//! | [`members`] | running members: pauses, network partitions, slow or full disks |
//! | [`peer_status`] | the leader's record of which peers are connected |
//! | [`nodes`] | nodes and zones: power loss, kubelet failure, drain, cordon, replacement |
//! | [`operator`] | the operator process: kills at a chosen write, pauses, duplicate instances |
//! | [`api_server`] | the API server: outages, latency, rejected writes, stale reads |
//! | [`infrastructure`] | shared services and load: DNS, the image registry, the backup store, elections |
//! | [`storage`] | stored data: volume rollback, missing or delayed backup objects |
//!
//! [`FaultInjector`] starts and ends faults. Targets and triggers are in [`crate::targeting`].

mod api_server;
mod bit_flip;
mod election_storm;
mod infrastructure;
mod injector;
mod members;
mod nodes;
mod older_crd;
mod operator;
mod other_build;
mod peer_status;
mod pods;
mod pruning;
mod repeat;
mod storage;

use std::fmt;

use futures::future::BoxFuture;
use simulator::determinism::Seed;

pub use self::{injector::FaultInjector, nodes::node_zones, operator::RUN_OTHER_OPERATOR_VERSION};
use crate::{
    Observation, Span,
    targeting::{
        FaultDamageKind, FaultTarget, FaultTrigger, FaultVictim, NthOperatorCall, OperatorCall,
    },
    world::{Ability, ActiveFault, World, WorldResult},
};

/// Defines one kind of fault: its syntax, its properties, and how to inject it.
#[derive(Debug)]
pub struct FaultDefinition {
    /// Identifies the fault in reports and options. Its random seed derives from the name, so a saved scenario replays
    /// differently if the name changes.
    pub name: &'static str,
    /// The fault's syntax in scenario files. It may contain the placeholders `<member>` (the member to hit),
    /// `<duration>`, `<nth> <call>` (the operator call that triggers the fault), `<peer>` (the member at the other end
    /// of a network link), and `<delay>`, `<percent>` and `<factor>` (how strong the fault is).
    pub syntax: &'static str,
    /// The fault's help text, which says what the fault does and which real-world event it simulates.
    pub cause: &'static str,
    pub place: FaultLocation,
    /// The abilities that the environment needs to inject the fault.
    pub needs: &'static [Ability],
    /// The probability that a generated scenario enables this kind of fault. Use a low value for a fault that hides the
    /// effects of other faults.
    pub probability: f64,
    /// Whether this fault may be picked at random in soak runs and in `scripted` fuzzing, which adds faults to a
    /// built-in sequence of user actions. Fully random (`unscripted`) fuzzing ignores this flag.
    pub is_drawn: bool,
    /// Whether the fault can destroy data permanently, even if only in some setups. For example, this is `true` for
    /// removing a node, because the data may be on the node's local disks.
    pub destroys_data: bool,
    /// The kind of data damage that the fault causes, if any. Invariants that this damage can break are turned off.
    pub damage: Option<FaultDamageKind>,
    /// Whether simulating the fault takes much CPU time. Scenario generators give such a fault a short duration.
    pub is_expensive: bool,
    /// Checks whether the fault can be injected right now. The last argument is the targeted member, or
    /// `FaultVictim::default()` if the fault does not target a member.
    pub can_hit: fn(&dyn World, &Observation, &FaultVictim) -> bool,
    /// Returns the name of the fuzzing coverage target that this fault should hit, such as a stale read, if it has one.
    /// The argument is the operator call that triggers the fault.
    pub coverage_target: fn(OperatorCall) -> Option<String>,
    /// Injects the fault. The function must register its undo steps before it breaks anything.
    pub inject: fn(&ActiveFault) -> BoxFuture<'_, WorldResult>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultLocation {
    Member,
    /// The Kubernetes node that a member runs on.
    Node,
    Operator,
    ApiServer,
    /// Shared infrastructure, such as DNS, the image registry or the backup store.
    Around,
}

const DEFAULT_FAULT_DEFINITION: FaultDefinition = FaultDefinition {
    name: "",
    syntax: "",
    cause: "",
    place: FaultLocation::Member,
    needs: &[],
    probability: 0.5,
    is_drawn: true,
    destroys_data: false,
    damage: None,
    is_expensive: false,
    can_hit: |_, _, _| true,
    coverage_target: |_| None,
    inject: |_| ready_future(Ok(())),
};

pub fn all_fault_definitions() -> impl Iterator<Item = &'static FaultDefinition> {
    let all = [pods::FAULTS, members::FAULTS, nodes::FAULTS, operator::FAULTS, api_server::FAULTS];
    all.into_iter().chain([infrastructure::FAULTS, storage::FAULTS, peer_status::FAULTS]).flatten()
}

fn ready_future(result: WorldResult) -> BoxFuture<'static, WorldResult> {
    Box::pin(std::future::ready(result))
}

impl FaultDefinition {
    fn has_placeholder(&self, placeholder: &str) -> bool {
        self.syntax.contains(placeholder)
    }
}

impl PartialEq for FaultDefinition {
    fn eq(&self, other: &Self) -> bool {
        self.syntax == other.syntax
    }
}

impl Eq for FaultDefinition {}

/// A kind of fault together with its parameters, such as the target and the duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    definition: &'static FaultDefinition,
    target: FaultTarget,
    lasts: Span,
    call: (u32, OperatorCall),
    peer: FaultTarget,
    delay: Span,
    factor: u32,
    percent: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledFault {
    pub trigger: FaultTrigger,
    pub fault: Fault,
}

impl Fault {
    /// Creates a fault of the given kind with placeholder values for its target, duration and other parameters.
    #[must_use]
    pub fn from_definition(definition: &'static FaultDefinition) -> Self {
        Self {
            definition,
            target: FaultTarget::Leader,
            lasts: Span::SECOND,
            call: (1, OperatorCall::Write),
            peer: FaultTarget::Follower,
            delay: Span::SECOND,
            factor: 2,
            percent: 20,
        }
    }

    /// Returns one fault of every kind, with placeholder parameters.
    #[must_use]
    pub fn one_of_each_kind() -> Vec<Self> {
        all_fault_definitions().map(Self::from_definition).collect()
    }

    /// Returns a fault of the kind called `name`, with placeholder parameters.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        all_fault_definitions().find(|it| it.name == name).map(Self::from_definition)
    }

    #[must_use]
    pub fn definition(&self) -> &'static FaultDefinition {
        self.definition
    }

    #[must_use]
    pub fn kind_name(&self) -> String {
        self.definition.name.to_owned()
    }

    #[must_use]
    pub fn target(&self) -> Option<FaultTarget> {
        self.definition.has_placeholder("<member>").then_some(self.target)
    }

    /// Returns how long the fault lasts, or `None` for a one-off fault.
    #[must_use]
    pub fn duration(&self) -> Option<Span> {
        self.definition.has_placeholder("<duration>").then_some(self.lasts)
    }

    /// Returns `(n, call)` if the fault fires on the operator's `n`th `call`, counting from 1. Otherwise `None`.
    #[must_use]
    pub fn triggering_call_number_and_kind(&self) -> Option<(u32, OperatorCall)> {
        self.definition.has_placeholder("<call>").then_some(self.call)
    }

    /// Returns the other member, for a fault on the link between two members.
    #[must_use]
    pub fn peer(&self) -> Option<FaultTarget> {
        self.definition.has_placeholder("<peer>").then_some(self.peer)
    }

    #[must_use]
    pub fn client_traffic_multiplier(&self) -> Option<u32> {
        self.definition.has_placeholder("<factor>").then_some(self.factor)
    }

    /// Returns the latency that the fault adds, or `None` if the fault has no `<delay>` parameter.
    pub fn delay(&self) -> Option<Span> {
        self.definition.has_placeholder("<delay>").then_some(self.delay)
    }

    /// Returns the percentage of packets that the fault drops, if it has such a parameter.
    #[must_use]
    pub fn packet_loss_percent(&self) -> Option<u32> {
        self.definition.has_placeholder("<percent>").then_some(self.percent)
    }

    /// Whether the fault hits every node in the zone of its target.
    #[must_use]
    pub fn hits_zone(&self) -> bool {
        self.definition.has_placeholder("the zone of <member>")
    }

    /// Whether `other` is the same kind of fault, with the same added latency, packet loss and traffic multiplier.
    #[must_use]
    pub fn has_same_kind_and_strength(&self, other: &Self) -> bool {
        let strength = |it: &Self| (it.definition, it.delay, it.factor, it.percent);
        strength(self) == strength(other)
    }

    #[must_use]
    pub fn with_packet_loss(self, percent: u32) -> Self {
        Self { percent, ..self }
    }

    pub fn with_other_end_of_link(self, peer: FaultTarget) -> Self {
        Self { peer, ..self }
    }

    pub fn with_delay(self, delay: Span) -> Self {
        Self { delay, ..self }
    }

    pub fn with_traffic_multiplier(self, factor: u32) -> Self {
        Self { factor, ..self }
    }

    /// Returns this fault with a different target. Has no effect if it targets no member.
    #[must_use]
    pub fn with_target(self, target: FaultTarget) -> Self {
        Self { target: self.target().map_or(self.target, |_| target), ..self }
    }

    /// Returns this fault with a different duration. Has no effect on a one-off fault.
    #[must_use]
    pub fn with_duration(self, span: Span) -> Self {
        Self { lasts: self.duration().map_or(self.lasts, |_| span), ..self }
    }

    /// Sets the operator call that triggers the fault, such as the third write. Has no effect if the fault's syntax has
    /// no `<call>` parameter.
    #[must_use]
    pub fn with_trigger_call(self, nth: u32, call: OperatorCall) -> Self {
        let call = self.triggering_call_number_and_kind().map_or(self.call, |_| (nth, call));
        Self { call, ..self }
    }

    /// Whether the scenario leaves it to the harness to choose which member or backup object the fault hits.
    ///
    /// If the harness finds no target for such a fault, the run does not fail. If the fault was scheduled for later,
    /// the harness waits for a target to appear. Otherwise it reports the fault as untested.
    #[must_use]
    pub fn has_random_target(&self) -> bool {
        self.target().is_some_and(|it| it.accepts_any_member() || it == FaultTarget::Expendable)
            || self.definition.damage == Some(FaultDamageKind::StoreObject)
    }

    /// Derives the random seed for the `nth` injection of this kind of fault.
    ///
    /// The seed depends only on `run_seed`, the kind and `nth`. So removing other steps from a failing scenario, to
    /// minimize it, usually leaves this fault's random choices unchanged.
    pub fn derive_seed(&self, run_seed: Seed, nth: u64) -> Seed {
        run_seed.derive("faults").derive(&self.kind_name()).derive(&nth.to_string())
    }

    #[must_use]
    pub(crate) fn impairs_operator(&self) -> bool {
        self.duration().is_some()
            && matches!(self.definition.place, FaultLocation::Operator | FaultLocation::ApiServer)
    }

    fn fill_placeholders(&self, syntax: &str) -> String {
        let (nth, call) = self.call;
        syntax
            .replace("<member>", &self.target.to_string())
            .replace("<duration>", &self.lasts.to_string())
            .replace("<peer>", &self.peer.to_string())
            .replace("<delay>", &self.delay.to_string())
            .replace("<factor>", &self.factor.to_string())
            .replace("<percent>", &format!("{}%", self.percent))
            .replace("<nth>", &NthOperatorCall(nth).to_string())
            .replace("<call>", &call.to_string())
    }
}

/// Formats the fault as a line of a scenario file.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fill_placeholders(self.definition.syntax))
    }
}

impl fmt::Display for ScheduledFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.trigger {
            FaultTrigger::Now => self.fault.fmt(f),
            trigger => write!(f, "{trigger}: {}", self.fault),
        }
    }
}
