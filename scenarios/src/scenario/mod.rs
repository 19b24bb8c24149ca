//! The scenario language: the data model of a scenario file, its parser and its printer.
//!
//! A scenario can use only the user actions in [`actions`] and the checks in [`Expectation`]. Start reading at
//! [`parse`](mod@parse), which uses [`matching`] to find the pattern that each line matches.
//!
//! Invariants: a parsed scenario has its actions in a valid order (for example, no scaling before creation). Printing a
//! scenario and parsing the text yields the same scenario.

pub mod actions;
pub(crate) mod aliases;
pub mod condition;
pub mod diagnostic;
mod environment;
mod fault_target;
pub(crate) mod faults;
mod invariant;
pub mod kubernetes_setup;
pub mod lexer;
pub mod library;
pub mod matching;
pub(crate) mod nearest;
mod needs;
mod oracle;
pub mod parse;
pub(crate) mod print;
pub(crate) mod reference;
pub mod run_options;
pub(crate) mod schedule;
pub mod sentence;
pub mod slot;
pub(crate) mod source_lines;
pub mod state;
mod suggestions;
mod syntax_error;
pub mod version;

use std::time::Duration;

pub use actions::UserAction;
use chaos::Observation;
pub use chaos::Span;
use chaos::{
    faults::ScheduledFault,
    history::latency::{Percentile, RequestKind},
    targeting::FaultDamageKind,
};
pub use condition::Condition;
pub use diagnostic::{Diagnostic, InvalidScenario};
pub use environment::{EnvironmentSetting, ScenarioInfrastructure};
pub use invariant::ScenarioInvariant;
pub use kubernetes_setup::KubernetesSetup;
pub use oracle::Oracle;
pub use parse::parse;
pub use run_options::ScenarioOptions;
pub(crate) use schedule::cron_schedule;
pub use simulator::etcd::Version as EtcdVersion;
pub use version::parse_version;

pub use crate::client::{
    Cluster, VolumeRetention,
    objects::{UserObjectKind, UserOwnedObject},
};

/// Maximum cluster size in a scenario. Matches the limit in the EtcdCluster schema.
pub(crate) const MAX_CLUSTER_SIZE: u32 = 9;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The description in the file's leading comment, one entry per line.
    pub story: Vec<String>,
    /// Run options set in the file, used unless the command line overrides them.
    pub run_as: ScenarioOptions,
    pub cluster: Cluster,
    pub traffic: Option<Traffic>,
    /// The Kubernetes environment: topology, installed add-ons and existing objects.
    pub surroundings: KubernetesSetup,
    /// Whether the file has the line `unscripted`, which randomly generated scenarios use.
    ///
    /// In such a scenario, actions may overlap, and an action that cannot run is skipped. The exact outcome is
    /// unpredictable, so [`Oracle`] checks test general properties, such as that the cluster recovers.
    pub unscripted: bool,
    /// The scenario's own invariants, which are checked in addition to the built-in ones.
    pub invariants: Vec<ScenarioInvariant>,
    pub steps: Vec<Step>,
    /// Expectations that are checked after the last step.
    pub finally: Vec<Expectation>,
}

impl Scenario {
    pub(crate) fn instructions(&self) -> impl Iterator<Item = &Instruction> {
        self.steps.iter().flat_map(|step| &step.instructions)
    }

    pub(crate) fn sets_resource_limits(&self) -> bool {
        let has_limits = |spec: &serde_json::Value| spec["resources"]["limits"].is_object();
        let mut actions = self.instructions().filter_map(Instruction::user_action);
        self.cluster.spec.iter().any(|it| has_limits(it.value()))
            || actions.any(|it| {
                let yaml = it.yaml_argument().value();
                it.matches_definition(&actions::cluster::LIMIT_MEMORY)
                    || has_limits(yaml)
                    || has_limits(&yaml["spec"])
            })
    }

    pub(crate) fn has_fault_with_damage(&self, damage: FaultDamageKind) -> bool {
        let mut faults = self.instructions().filter_map(Instruction::scheduled_fault);
        faults.any(|it| it.fault.definition().damage == Some(damage))
    }

    /// Whether the scenario needs a larger etcd backend quota than the usual 1 GiB. It does if its `fill the database`
    /// lines write more than 512 MiB in total.
    pub(crate) fn needs_large_backend_quota(&self) -> bool {
        let fills =
            self.instructions().filter_map(|it| it.action_of(&actions::data::FILL_DATABASE));
        fills.map(|it| u64::from(it.number_arg())).sum::<u64>() > 512
    }
}

/// Client load, applied as soon as the cluster responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traffic {
    /// Writes per second, over all clients.
    pub puts: u32,
    /// Reads per second, over all clients.
    pub reads: u32,
    /// Number of distinct keys that the clients use.
    pub keys: u32,
}

/// A named sequence of actions and expectations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The title, unique within the scenario.
    pub title: String,
    pub instructions: Vec<Instruction>,
}

impl Step {
    /// Whether the step ends in the checks of an unscripted scenario, and so must run like one.
    pub(crate) fn is_unscripted(&self) -> bool {
        let is_oracle =
            |it: &Instruction| matches!(it, Instruction::Expect(Expectation::Oracle { .. }));
        self.instructions.iter().any(is_oracle)
    }
}

/// One line of a scenario step: an action to perform, or an expectation to check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Instruction {
    Do(Action),
    Expect(Expectation),
}

impl Instruction {
    pub(crate) fn user_action(&self) -> Option<&UserAction> {
        if let Self::Do(Action::User(action)) = self { Some(action) } else { None }
    }

    /// Returns the user action of this line, if it is of the kind that `definition` defines.
    pub(crate) fn action_of(&self, definition: &actions::ActionDefinition) -> Option<&UserAction> {
        self.user_action().filter(|action| action.matches_definition(definition))
    }

    pub(crate) fn scheduled_fault(&self) -> Option<&ScheduledFault> {
        if let Self::Do(Action::InjectFault(scheduled)) = self { Some(scheduled) } else { None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    User(UserAction),
    Wait(Span),
    /// Injects a fault, immediately or when its trigger fires.
    InjectFault(ScheduledFault),
    /// Ends all active faults and cancels the scheduled ones.
    Heal,
}

/// A condition that a scenario checks or waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The cluster reaches exactly `count` healthy voters, and all members and the status agree on that.
    Members { count: u32, within: Span },
    /// The cluster keeps `count` members for the given duration, without any pod or membership change.
    Stays { count: u32, lasting: Span },
    /// The EtcdCluster from the `create a second cluster` line reaches exactly `count` healthy voters.
    Beside { count: u32, within: Span },
    /// The EtcdCluster and all its objects are deleted.
    NothingLeft { within: Span },
    /// The EtcdCluster and all its objects except its volumes are deleted.
    OnlyVolumesLeft { within: Span },
    /// The status condition of type `kind` is `True` if `holds` is true, and `False` otherwise.
    Condition { kind: Condition, holds: bool, within: Span },
    /// The status condition of type `kind` has the value `holds` throughout the given duration.
    ConditionStays { kind: Condition, holds: bool, lasting: Span },
    /// The requests of the current step, or after `finally` those of the whole run, are faster than `below` at this
    /// percentile.
    Latency { percentile: Percentile, kind: RequestKind, below: Span },
    /// A condition's reason or message contains `text`.
    StatusNames { text: String, within: Span },
    /// The most recently requested backup completes.
    BackedUp { within: Span },
    /// The status of the most recently requested EtcdBackup contains `text`.
    BackupNames { text: String, within: Span },
    /// The in-place restore completes. Client traffic then resumes.
    Restored { within: Span },
    /// The status shows that continuous backup has stored all writes made before the `record a restore target` line.
    MomentStored { within: Span },
    /// Every key that existed at the `record a restore target` line still exists. Its value is unchanged, or is one
    /// that a client wrote later.
    MomentReadable,
    /// The status reports one more successful drill (a scheduled test restore of the latest backup).
    Drilled { within: Span },
    /// If `admitted` is true, the scenario's EtcdUser can access its own keys and no others. If false, that user can
    /// access no keys.
    Tenant { admitted: bool, within: Span },
    /// The marker key that was written just before the latest backup still has the same value.
    BackupReadable,
    /// Since the step began, no gap between acknowledged writes has exceeded `longest`.
    NoStall { longest: Span },
    /// Every write that was acknowledged so far can be read back.
    WritesReadable,
    /// All members have the same keys and revision history.
    SameData,
    /// The objects that the user created are unmodified.
    OwnUntouched,
    /// No invariant was violated at any time so far.
    NoViolation,
    /// A check at the end of an unscripted (randomly generated) scenario. It must pass whatever actions came before.
    Oracle { oracle: Oracle, within: Span },
    /// At most this many client requests failed in the current step.
    FailedRequests { most: u32 },
}

impl Expectation {
    /// Whether this can hold only if an earlier action or fault caused it, as with `Ready=False`.
    pub(crate) fn is_about_trouble(&self) -> bool {
        match self {
            Self::StatusNames { .. } | Self::BackupNames { .. } => true,
            Self::Condition { kind, holds, .. } | Self::ConditionStays { kind, holds, .. } => {
                *holds != matches!(kind, Condition::Available | Condition::Ready)
            }
            _ => false,
        }
    }

    /// Whether this expects a problem that explains why the spec in `observed` is not in effect.
    pub(crate) fn names_problem_of_spec(&self, observed: &Observation) -> bool {
        let ready = observed.resource.as_ref().and_then(|it| it.condition_status("Ready"));
        match self {
            Self::Condition { kind: Condition::Progressing, .. }
            | Self::ConditionStays { kind: Condition::Progressing, .. }
            | Self::BackupNames { .. } => false,
            _ => self.is_about_trouble() && ready == Some(false),
        }
    }

    /// Returns the maximum time that checking this expectation may take.
    #[must_use]
    pub(crate) fn max_check_duration(&self) -> Duration {
        match self {
            Self::Members { within, .. }
            | Self::Beside { within, .. }
            | Self::NothingLeft { within }
            | Self::OnlyVolumesLeft { within }
            | Self::Condition { within, .. }
            | Self::BackedUp { within }
            | Self::BackupNames { within, .. }
            | Self::Restored { within }
            | Self::MomentStored { within }
            | Self::Drilled { within }
            | Self::Tenant { within, .. }
            | Self::Oracle { within, .. }
            | Self::StatusNames { within, .. } => within.duration(),
            Self::Stays { lasting, .. } | Self::ConditionStays { lasting, .. } => {
                lasting.duration()
            }
            Self::NoStall { .. }
            | Self::Latency { .. }
            | Self::FailedRequests { .. }
            | Self::BackupReadable
            | Self::MomentReadable
            | Self::WritesReadable
            | Self::SameData
            | Self::OwnUntouched
            | Self::NoViolation => Duration::ZERO,
        }
    }
}
