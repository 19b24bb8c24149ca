//! Requires a complete backup before the original (external) members of a joined cluster are removed.
//!
//! Invariants: only a backup taken after the user approved the removal counts. To ensure this, the status first records
//! when the operator saw the approval. The backup is then created with that time in its name.

use super::external_removal;
use crate::{
    observe::Observed,
    plan::{BackupReason, ClusterWithKnownMembers, Task, Waiting},
    validate::Desired,
};

/// Whether a backup must be taken before the external members are removed.
fn needs_pre_removal_backup(desired: &Desired, observed: &Observed) -> bool {
    let is_joining = observed.status.guest && desired.size > 0;
    is_joining && observed.backups.is_some() && !observed.external_members.skips_backup
}

/// Whether the `remove-members` annotation names a current external member, and the operator must take a backup before
/// it removes that member.
pub(crate) fn is_pre_removal_backup_due(desired: &Desired, observed: &Observed) -> bool {
    let mut external = observed.external_members_in_status(&desired.identity);
    needs_pre_removal_backup(desired, observed)
        && external.any(|it| observed.external_members.is_removal_approved(it))
}

fn pre_removal_backup_name(desired: &Desired, observed: &Observed) -> Option<String> {
    let time = observed.status.join.removal_approved_at.as_ref()?.0;
    Some(format!("{}-joined-{}", desired.identity.name, time.strftime("%Y%m%d-%H%M%S")))
}

fn is_backup_complete_if_observed(observed: &Observed, name: &str) -> Option<bool> {
    observed.backups.as_ref()?.latest.as_ref()?.before_removal.get(name).copied()
}

pub(in crate::plan) fn pre_removal_backup_task(
    desired: &Desired,
    observed: &Observed,
) -> Option<Task> {
    let name = pre_removal_backup_name(desired, observed)
        .filter(|_| is_pre_removal_backup_due(desired, observed))?;
    let is_missing = is_backup_complete_if_observed(observed, &name).is_none();
    is_missing.then_some(Task::BackUp { name, why: BackupReason::Removal })
}

/// Returns a reason to wait if removing the external members requires a backup that is not complete yet.
pub(super) fn why_removal_must_wait_for_backup(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Waiting> {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let backup = pre_removal_backup_name(desired, observed);
    let is_complete =
        backup.as_ref().and_then(|name| is_backup_complete_if_observed(observed, name));
    if !needs_pre_removal_backup(desired, observed) || is_complete == Some(true) {
        return None;
    }
    let latest = observed.backups.as_ref().and_then(|it| it.latest.as_ref());
    Some(Waiting::BackupBeforeRemoval {
        backup,
        trouble: latest.and_then(|it| Some(it.failing.as_ref()?.1.clone())),
        command: external_removal::approval_to_remove_without_backup(cluster)
            .kubectl_command(&desired.identity),
    })
}
