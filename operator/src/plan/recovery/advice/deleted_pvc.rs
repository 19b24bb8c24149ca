//! The advice for a member that cannot be restarted, because its PVC was deleted.

use jiff::Timestamp;

use super::{
    external_members::warning_to_stop_external_members,
    render::{Advice, RecoveryAdvice, RecoveryOption, Step},
    restore_request::{restore_request_for_latest_backup, restore_steps},
};
use crate::{
    api::{Need, StepAction},
    observe::Observed,
    plan::{
        membership::deleted_claim, recovery::stored_revisions::highest_revision_in_backup_store,
    },
    validate::Desired,
};

/// Advice for a member that cannot be restarted because its PVC was deleted.
pub(in crate::plan) const SAVE_DATA_FIRST_HINT: &str = "its PVC was deleted. The data lasts only \
    as long as the pod, so do not delete the pod yet. Save the data with `etcdctl snapshot save`. \
    If that fails or hangs, copy `member/snap/db` out of the pod";

pub(in crate::plan) fn advice_for_deleted_pvc(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    now: Timestamp,
) -> RecoveryAdvice {
    let identity = &desired.identity;
    let member = identity.member_name(ordinal);
    let revision = observed.revision_from_metrics(ordinal);
    let stored = highest_revision_in_backup_store(observed);
    let stored = stored.filter(|stored| revision.is_some_and(|it| it <= *stored));
    let Some((stored, restore)) = stored.zip(restore_request_for_latest_backup(observed, now))
    else {
        let problem =
            format!("member {member} cannot be restarted, because {SAVE_DATA_FIRST_HINT}");
        let options = options_after_saving_data(desired, observed, ordinal);
        return Advice { problem: vec![problem], only_if: None, options }.render();
    };
    let mut problem = vec![format!(
        "the data of {member} would not survive a restart, because its PVC was deleted"
    )];
    problem.extend(warning_to_stop_external_members(identity, observed));
    let option = RecoveryOption::new(
        format!("restore the latest backup (revision {stored})"),
        format!("it has all writes of {member}"),
        restore_steps(identity, observed, restore),
    );
    Advice { problem, only_if: None, options: vec![option] }.render()
}

/// Returns advice on how to save the data of a member whose PVC was deleted. The text continues a sentence.
pub(in crate::plan) fn advice_for_saving_member_data(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> RecoveryAdvice {
    let options = options_after_saving_data(desired, observed, ordinal);
    Advice { problem: vec![SAVE_DATA_FIRST_HINT.to_owned()], only_if: None, options }.render()
}

/// Offers to delete the member's pod only if another volume, an external voter or a backup also has the cluster's data.
fn options_after_saving_data(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> Vec<RecoveryOption> {
    let has_lasting_copy = |it: &u32| {
        let has_data = observed.status_response_by_ordinal(*it).is_some()
            || observed.applied_index_of_starting_members.contains_key(it);
        has_data && !deleted_claim::would_pod_deletion_lose_data(desired, observed, *it)
    };
    let has_backup = observed.latest_backup().is_some_and(|it| it.name.is_some());
    // A response alone is not enough: the external member may have left the cluster.
    let members = observed.membership.members().unwrap_or_default();
    let is_voter = |id: u64| members.iter().any(|it| it.id == id && !it.learner);
    let has_external_copy = observed.external_members.reports().any(|it| is_voter(it.member_id));
    let (identity, member) = (&desired.identity, desired.identity.member_name(ordinal));
    let mut options = vec![option_to_restore_saved_file(&member)];
    if has_backup || has_external_copy || observed.pods.keys().any(has_lasting_copy) {
        let deletion = StepAction::delete("pod", &member);
        let command = deletion.render(&identity.name, &identity.namespace);
        let option = RecoveryOption::new(
            format!("give up the data of {member}"),
            format!("this loses the writes that only {member} has"),
            [Step::Manual(format!("run {command}"))],
        );
        options.push(option.with_actions([deletion]));
    }
    options
}

pub(super) fn option_to_restore_saved_file(member: &str) -> RecoveryOption {
    RecoveryOption::new(
        "restore the saved file into an EtcdCluster with another name (spec.bootstrap.restore.file)",
        "clients must then move to the new cluster",
        [],
    )
    .with_actions([Need::RestoredCopy.action_for(member)])
}
