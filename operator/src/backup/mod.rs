//! When a cluster is backed up, and whether its latest backup is young enough.
//!
//! Owns: the way of one backup from one pod to the next, the schedules of backups and drills, and the condition
//! `BackedUp`.
//! Always holds: everything here is a function of what is seen and the time; what has to be remembered stands in
//! the status. Times that were missed are made up for once.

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
