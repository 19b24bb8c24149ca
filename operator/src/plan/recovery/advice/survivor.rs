//! The advice if a voter still runs with its data.

use jiff::Timestamp;

use super::{
    IF_MAJORITY_STAYS_DOWN,
    database_file::option_to_restore_from_learner,
    external_members::warning_to_stop_external_members,
    render::{Advice, RecoveryOption, Step},
    restore_request::{restore_request_for_latest_backup, restore_steps},
};
use crate::{
    cluster::identity::RECOVER_QUORUM_ANNOTATION,
    observe::Observed,
    plan::{
        Approval, Survivor,
        recovery::{
            quorum_loss::LearnerDataCopy,
            stored_revisions::{
                etcd_revisions_in_backup_store, highest_revision_in_backup_store,
                is_newest_archived_revision_known,
            },
        },
    },
    restorable::{HighestRevisionLocation, RestorableRevisions, RevisionsInBackupsAndVolumes},
    validate::Desired,
};

/// Offers a quorum recovery from `survivor`, after a learner's copy or the backup store if those have newer data.
pub(super) fn advice_for_survivor(
    desired: &Desired,
    observed: &Observed,
    survivor: &Survivor,
    approval_value: String,
    learner: Option<&LearnerDataCopy>,
    now: Timestamp,
) -> Advice {
    let (identity, member) = (&desired.identity, &survivor.member);
    let revision = observed.revision_from_metrics(survivor.ordinal);
    let newest = revision.max(highest_revision_in_backup_store(observed));
    let learner = learner.filter(|it| revision.is_some() && it.revision > newest);
    let mut options =
        Vec::from_iter(learner.map(|it| option_to_restore_from_learner(identity, observed, it)));
    let restorable = RestorableRevisions::from_backups_and_volumes(RevisionsInBackupsAndVolumes {
        volumes: revision.into_iter().collect(),
        ..etcd_revisions_in_backup_store(observed)
    });
    let consequence =
        if let (Some(revision), Some((stored, HighestRevisionLocation::Store)), Some(restore)) = (
            revision,
            restorable.highest_revision_and_source(),
            restore_request_for_latest_backup(observed, now),
        ) {
            options.push(RecoveryOption::new(
                format!("restore revision {stored} from the backup store"),
                "any later writes will be lost",
                restore_steps(identity, observed, restore),
            ));
            format!("all writes after revision {revision} will be lost")
        } else {
            let stored = restorable.highest_revision_in_store();
            let compared = compare_survivor_with_backup(observed, member, revision, stored);
            format!("writes that only other members had will be lost{compared}")
        };
    let recovery = Approval { annotation: RECOVER_QUORUM_ANNOTATION, value: approval_value };
    let goal = format!("recover from {member} alone");
    let option = RecoveryOption::new(goal, consequence, [Step::approve(identity, recovery)]);
    options.push(option.with_purpose("recover"));
    let mut problem = recovery_warnings(desired, observed);
    problem.extend(warning_to_stop_external_members(identity, observed));
    Advice { problem, only_if: IF_MAJORITY_STAYS_DOWN, options }
}

/// Returns sentences that say whether the backup store has newer data than `member`. Empty if there is no backup.
fn compare_survivor_with_backup(
    observed: &Observed,
    member: &str,
    revision: Option<i64>,
    stored: Option<i64>,
) -> String {
    match (revision, stored) {
        _ if !is_newest_archived_revision_known(observed) => {
            ". The continuous backup may have more recent data, but the backup pod does not \
             answer. Try to fix that pod before you recover"
                .to_owned()
        }
        (Some(revision), Some(stored)) if revision == stored => {
            format!(". The backup is no newer than {member} (both are at revision {stored})")
        }
        (Some(revision), Some(stored)) => {
            let age = if revision > stored { "older" } else { "newer" };
            format!(". The backup is {age} than {member} (revision {stored} versus {revision})")
        }
        (None, Some(stored)) => {
            format!(
                ". The revision of {member} is unknown, so first check whether the backup \
                 (revision {stored}) is newer. If it is, restore the backup instead"
            )
        }
        (_, None) => String::new(),
    }
}

fn recovery_warnings(desired: &Desired, observed: &Observed) -> Vec<String> {
    let mismatch = desired.recovery_token.as_ref();
    let mismatch = mismatch.map(|given| {
        format!(
            "the annotation value {given:?} of etcd.etcd.io/recover-quorum does not match this \
             outage and is ignored"
        )
    });
    let stop = observed.split_brain_member.map(|_| {
        let first = desired.identity.member_name(0);
        format!(
            "urgent: stop the clients now. After losing its data, {first} restarted as a separate, \
             empty cluster, and all writes to that cluster will be lost"
        )
    });
    let no_image = observed.lacks_agent_image.then(|| {
        "a recovery may also lose the survivor's last writes, unless you first start the operator \
         with --agent-image"
            .to_owned()
    });
    mismatch.into_iter().chain(stop).chain(no_image).collect()
}
