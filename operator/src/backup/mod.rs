//! Backup decisions: attempts of an EtcdBackup, backup and drill schedules, and the `BackedUp` condition.
//!
//! Invariants: everything here is a pure function of the observed state and the time; persistent state lives in the
//! status. One run makes up for any number of missed schedule times.

mod attempt;
mod before;
mod continuous;
mod drill;
mod freshness;
mod schedule;

pub use attempt::{Attempt, Seen, Step, held_up, next};
pub(crate) use attempt::{SCHEDULED, is_superseded};
pub(crate) use before::is_of_before;
pub use drill::{DrillStep, drill, drilled};
pub use freshness::{condition, status};
pub use schedule::{Due, Schedule, due};

pub use crate::observe::DrillCluster;
