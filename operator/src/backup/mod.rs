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
pub(crate) use attempt::{
    BackupAttempt, BackupReconcilePlan, ObservedBackup, next_backup_step, step_for_blocked_backup,
};
pub(crate) use copied_backup::is_copy_from_earlier_cluster;
pub(crate) use drill::{DrillStep, plan_drill, status_for_finished_drill};
pub use freshness::{backed_up_condition, backup_status};
pub(crate) use schedule::SCHEDULED_BACKUP_ANNOTATION;
pub use schedule::Schedule;
pub(crate) use schedule::find_due_scheduled_backup;

pub use crate::observe::DrillCluster;
