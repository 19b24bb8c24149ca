//! Decides each EtcdBackup's next step, when backups and restore tests (drills) are due, and what `BackedUp` reports.
//!
//! Invariants: everything here is a pure function of the observed state and the time. State that must persist is kept
//! in the status. If several scheduled times were missed, only one backup or drill runs to catch up.

mod attempt;
mod continuous;
mod copied_backup;
mod drill;
mod freshness;
mod schedule;

pub(crate) use attempt::is_obsolete_upgrade_backup;
pub use attempt::{
    BackupAttempt, BackupStep, ObservedBackup, blocked_backup_step, next_backup_step,
};
pub(crate) use copied_backup::is_copy_from_earlier_cluster;
pub use drill::{DrillStep, finished_drill_status, plan_drill};
pub use freshness::{backed_up_condition, backup_status};
pub(crate) use schedule::SCHEDULED_ANNOTATION;
pub use schedule::{DueBackup, Schedule, due_backup};

pub use crate::compat::backup::*;
pub use crate::observe::DrillCluster;
