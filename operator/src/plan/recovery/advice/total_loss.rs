//! The advice if no voter has its data any more.

use jiff::Timestamp;

use super::{
    database_file::{
        option_to_restore_from_external_member, option_to_restore_from_former_member,
        option_to_restore_from_learner,
    },
    external_members::warning_to_stop_external_members,
    render::{Advice, RecoveryOption, Step},
    restore_request::{restore_request_for_current_outage, restore_request_for_latest_backup},
};
use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::{Need, RestorePhase, StepAction, StepLoss},
    cluster::identity::ClusterIdentity,
    observe::{Observed, ParsedBeforeRestoreAnnotation},
    plan::{
        Approval,
        recovery::{
            quorum_loss::LearnerDataCopy,
            stored_revisions::{
                highest_revision_in_backup_store, is_newest_archived_revision_known,
                may_have_recovered_since,
            },
        },
    },
    validate::Desired,
};

pub(super) fn advice_for_total_loss(
    desired: &Desired,
    observed: &Observed,
    learner: Option<&LearnerDataCopy>,
    now: Timestamp,
) -> Advice {
    let identity = &desired.identity;
    let role = if learner.is_some() { "voter" } else { "member" };
    let mut problem = vec![format!("no reachable {role} has the data")];
    let only_if = Some("unless you can get a lost volume or node back");
    problem.extend(warning_to_stop_external_members(identity, observed));
    let (goal, request) = best_restore_after_total_loss(observed, now);
    let has_backup = request.is_some();
    let restore = match request {
        Some(request) => {
            RecoveryOption::new(goal, LOSES_LATER_WRITES, [Step::approve(identity, request)])
        }
        None => option_to_restore_any_backup(identity, observed, goal, now),
    };
    let Some(learner) = learner else {
        let is_unused = has_no_member_ever_responded(observed);
        let former = option_to_restore_from_former_member(desired, observed)
            .or_else(|| option_to_restore_from_external_member(desired, observed));
        let has_restore_failed =
            observed.status.restore.as_ref().is_some_and(|it| it.phase != RestorePhase::Completed);
        let has_no_source = former.is_none() && (!has_backup || has_restore_failed);
        let start_over = option_to_start_over(identity, observed, is_unused)
            .shown_in_message_if(is_unused || has_no_source);
        let other = former.filter(|_| !is_unused).into_iter().chain([start_over]);
        if !observed.status.kept_volumes.is_empty() {
            problem.push(KEPT_VOLUMES_HINT.to_owned());
        }
        return Advice { problem, only_if, options: [restore].into_iter().chain(other).collect() };
    };
    let copy = option_to_restore_from_learner(identity, observed, learner);
    let stored = highest_revision_in_backup_store(observed)
        .filter(|_| is_newest_archived_revision_known(observed));
    let mut options = match (learner.revision, stored) {
        _ if !has_backup => vec![copy],
        (Some(copied), Some(stored)) if copied <= stored => vec![restore, copy],
        (Some(_), Some(_)) => vec![copy, restore],
        _ => {
            problem.push("a revision is unknown, so copy both sources before you act".to_owned());
            vec![copy, restore]
        }
    };
    // The learner's copy may prove damaged.
    options.push(option_to_start_over(identity, observed, false).shown_in_message_if(false));
    Advice { problem, only_if, options }
}

const KEPT_VOLUMES_HINT: &str = "the PersistentVolumes in status.keptVolumes may hold newer data \
    than any backup, so check them first";

const LOSES_LATER_WRITES: &str = "any later writes will be lost";

fn option_to_restore_any_backup(
    identity: &ClusterIdentity,
    observed: &Observed,
    goal: String,
    now: Timestamp,
) -> RecoveryOption {
    let request = restore_request_for_current_outage("BACKUP", observed, now);
    let command = request.kubectl_command(identity);
    let step =
        format!("run this command with only BACKUP replaced by the backup's name: {command}");
    RecoveryOption::new(goal, LOSES_LATER_WRITES, [Step::Manual(step)])
        .with_actions([Need::BackupName.action(), request.action()])
}

fn option_to_start_over(
    identity: &ClusterIdentity,
    observed: &Observed,
    is_unused: bool,
) -> RecoveryOption {
    let (goal, consequence) = match is_unused {
        true => (
            "start over, if no client has ever written data",
            "the operator has never seen this cluster serve requests, but any data will be lost",
        ),
        false => ("start over, if no copy of the data is left", "the new cluster will be empty"),
    };
    let claims = observed.claims.keys().map(|it| StepAction::delete("pvc", identity.pvc_name(*it)));
    let deletions = [StepAction::delete("etcdcluster", &identity.name)].into_iter().chain(claims);
    let step = Step::Manual("delete the EtcdCluster and its PVCs, and create it again".to_owned());
    RecoveryOption::new(goal, consequence, [step])
        .losing(StepLoss::AllData)
        .with_actions(deletions.chain([Need::NewCluster.action()]))
}

/// Describes the restore that loses the fewest writes, and returns its request if a backup is known.
fn best_restore_after_total_loss(
    observed: &Observed,
    now: Timestamp,
) -> (String, Option<Approval>) {
    const RESTORE_LATEST: &str = "restore the latest state in the backup store";
    let request = |target| Some(restore_request_for_current_outage(target, observed, now));
    if let Some(target) = restore_target_to_repeat(observed) {
        let what = format!(
            "restore {target} again. The cluster was last restored from it and has had no backup \
             since"
        );
        return (what, request(target));
    }
    let Some(latest) = restore_request_for_latest_backup(observed, now) else {
        return match observed.backups.as_ref().and_then(|it| it.predecessor.as_ref()) {
            Some(_) => (RESTORE_LATEST.to_owned(), request(LATEST_RESTORE_TARGET)),
            None => ("restore an EtcdBackup".to_owned(), None),
        };
    };
    if is_newest_archived_revision_known(observed) {
        let revision = highest_revision_in_backup_store(observed);
        let what =
            revision.map(|it| format!("restore revision {it}, the latest in the backup store"));
        return (what.unwrap_or(RESTORE_LATEST.to_owned()), Some(latest));
    }
    let one_off = observed.latest_backup().filter(|it| it.has_own_store);
    let Some((name, revision)) = one_off.and_then(|it| it.name.as_ref().zip(it.revision)) else {
        return (RESTORE_LATEST.to_owned(), Some(latest));
    };
    if may_store_lack_current_history(observed) {
        let what = format!(
            "restore EtcdBackup {name} (revision {revision}). If the continuous backup has newer \
             data, replace that name with {LATEST_RESTORE_TARGET}"
        );
        return (what, Some(latest));
    }
    let what = format!(
        "{RESTORE_LATEST} (the fallback is EtcdBackup {name}, if that restore fails or ends below \
         revision {revision})"
    );
    (what, request(LATEST_RESTORE_TARGET))
}

/// Whether a restore or a quorum recovery may have started a history that has no backup in the cluster's own store.
fn may_store_lack_current_history(observed: &Observed) -> bool {
    let restore = observed.status.restore.as_ref().filter(|it| it.phase == RestorePhase::Completed);
    let restored = restore.and_then(|it| it.requested_at.as_ref());
    let stored = observed.latest_backup().and_then(|it| it.last_in_cluster_store);
    restored.is_some_and(|it| stored <= Some(it.0)) || may_have_recovered_since(observed, stored)
}

/// Returns the target of the last restore if the user should repeat that restore instead of restoring the latest
/// backup. That is the case if the latest backup was taken before the restore, and so holds the discarded data.
fn restore_target_to_repeat(observed: &Observed) -> Option<&str> {
    let latest = observed.latest_backup()?;
    let restore =
        observed.status.restore.as_ref().filter(|it| it.phase == RestorePhase::Completed)?;
    let mut request = restore.request.as_ref()?.split('/').map(str::trim);
    let (cluster, target) = (request.next()?, request.next()?);
    let annotation =
        latest.before_restore.as_ref().and_then(|it| ParsedBeforeRestoreAnnotation::parse(it));
    let is_safety_backup = annotation.is_some_and(|it| it.cluster_id == cluster);
    let times = latest.completed.max(latest.time).zip(restore.requested_at.as_ref());
    let is_earlier = times.is_some_and(|(completed, requested)| completed < requested.0);
    let has_newer_log = observed.logged_revision > latest.revision;
    ((is_safety_backup || is_earlier) && !has_newer_log).then_some(target)
}

/// Whether no member has ever responded: the status has neither a version nor a `lastSeen` time for any of them.
fn has_no_member_ever_responded(observed: &Observed) -> bool {
    observed.status.members.iter().all(|it| it.version.is_none() && it.last_seen.is_none())
}
