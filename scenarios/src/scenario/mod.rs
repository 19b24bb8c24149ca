//! What a scenario says: the cluster, the steps, what must hold.
//!
//! Owns: the model of a scenario file and its vocabulary, which is closed: every action is a row of [`actions`], and
//! every expectation a variant here.
//! Always holds: a parsed scenario makes sense as a story (nothing is scaled before it is created);
//! printing a scenario and parsing the text gives the same scenario.
//! Deliberately does not know: worlds, and how anything is carried out.
//!
//! Reading order: this file, [`words`] (a line as words), [`sentence`] (every sentence a file may
//! contain, in one table) with its [`slot`]s, [`actions`] and [`faults`], [`matching`], [`parse`](mod@parse), [`story`] (what
//! makes sense when), [`schedule`](mod@schedule), [`print`](mod@print), [`diagnostic`] and `mistake` (how a mistake is shown).

pub mod actions;
mod aim;
pub mod condition;
pub mod diagnostic;
mod environment;
pub mod faults;
pub mod matching;
mod mistake;
pub mod nearest;
mod oracle;
pub mod parse;
pub mod print;
pub mod run_as;
pub mod schedule;
pub mod sentence;
pub mod slot;
pub mod story;
pub mod surroundings;
pub mod version;
pub mod words;

pub use actions::Deed;
pub use chaos::Span;
pub use condition::Condition;
pub use diagnostic::{Diagnostic, Refused};
pub use environment::{Environment, Setting};
pub use oracle::Oracle;
pub use parse::parse;
pub use run_as::RunAs;
pub use schedule::schedule;
pub use simulator::etcd::Version as EtcdVersion;
pub use surroundings::Surroundings;
pub use version::version;

pub use crate::user::{
    Cluster, Volumes,
    objects::{self as own, Own},
};

use std::time::Duration;

use crate::faults::ScheduledFault;

/// Most members that a scenario may ask for; the same bound as the resource's schema.
pub const MAX_SIZE: u32 = 9;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The comment on top: what this is about, for people.
    pub story: Vec<String>,
    /// How it is run where nobody says.
    pub run_as: RunAs,
    /// The cluster it is about.
    pub cluster: Cluster,
    /// What clients do all the while.
    pub traffic: Option<Traffic>,
    /// What is particular about where it takes place.
    pub surroundings: Surroundings,
    /// Whether actions may overlap in any way. Impossible ones are then skipped, and the oracles check the run.
    pub unscripted: bool,
    /// What happens, in order.
    pub steps: Vec<Step>,
    /// What must hold when all is over.
    pub finally: Vec<Expectation>,
}

/// What clients do from the first moment that the cluster answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traffic {
    /// Writes per second, over all clients.
    pub puts: u32,
    /// Reads per second, over all clients.
    pub reads: u32,
    /// Number of keys that they touch.
    pub keys: u32,
}

/// A named part of the story.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its name, unique in the file.
    pub title: String,
    /// What is done and expected, in order.
    pub instructions: Vec<Instruction>,
}

/// One line of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Instruction {
    Do(Action),
    /// Something must come true, or hold.
    Expect(Expectation),
}

/// What is done in a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    User(Deed),
    /// Nobody does anything for a while.
    Wait(Span),
    /// Something goes wrong, now or later.
    Strike(ScheduledFault),
    /// Whatever is wrong ends, as far as it can.
    Heal,
}

/// What must come true, or hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The cluster gets to exactly this many voters, all healthy, agreed on by every one of them,
    /// and the status says so.
    Members { count: u32, within: Span },
    /// It has this many members and keeps them, without a single change, for a while.
    Stays { count: u32, lasting: Span },
    /// The second cluster gets to exactly this many members, in the same sense.
    Beside { count: u32, within: Span },
    /// The resource and everything that belonged to it is gone.
    NothingLeft { within: Span },
    /// The resource and everything that belonged to it is gone, except for its volumes.
    OnlyVolumesLeft { within: Span },
    /// The status says of a condition whether it holds.
    Condition { kind: Condition, holds: bool, within: Span },
    /// A condition's reason or message contains a text.
    StatusNames { text: String, within: Span },
    /// The backup that the user asked for last is complete.
    BackedUp { within: Span },
    /// What that backup says of itself contains a text.
    BackupNames { text: String, within: Span },
    /// That backup has taken the place of what the cluster had. Clients go on from here.
    Restored { within: Span },
    /// What the user has noted is in the store, as far as the status tells.
    MomentStored { within: Span },
    /// It can be read, unless clients have written other values since.
    MomentReadable,
    /// One more drill has passed.
    Drilled { within: Span },
    /// An application with keys of its own can use those alone, or nothing any more.
    Tenant {
        /// Whether it may still use them.
        admitted: bool,
        within: Span,
    },
    /// What clients had written when that backup was asked for can be read.
    BackupReadable,
    /// Since the step began, some write was acknowledged at least this often.
    NoStall {
        /// The longest time without.
        longest: Span,
    },
    /// Every write that was acknowledged so far can be read back.
    WritesReadable,
    /// Every member has the same keys, with the same history.
    SameData,
    /// The user's own objects are as the user made them.
    OwnUntouched,
    /// One of the checks that end an unscripted scenario.
    Oracle { oracle: Oracle, within: Span },
    /// No invariant was violated at any time so far.
    NoViolation,
}

impl Expectation {
    /// The longest that it may be waited for.
    #[must_use]
    pub fn longest(&self) -> Duration {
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
            Self::Stays { lasting, .. } => lasting.duration(),
            Self::NoStall { .. }
            | Self::BackupReadable
            | Self::MomentReadable
            | Self::WritesReadable
            | Self::SameData
            | Self::OwnUntouched
            | Self::NoViolation => Duration::ZERO,
        }
    }
}
