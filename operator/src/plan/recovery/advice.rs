//! The advice for a cluster that has lost quorum: recover from a surviving voter, restore a learner's copy, or restore from
//! the backup store.
//!
//! The first command in the advice is the one that reaches the highest revision.

use jiff::{SignedDuration, Timestamp};

use super::{
    quorum_loss::{LearnerDataCopy, outage_start},
    stored_revisions::{
        etcd_revisions_in_backup_store, highest_revision_in_backup_store,
        is_newest_archived_revision_known, may_have_recovered_since,
    },
};
use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::RestorePhase,
    cluster::identity::{
        ClusterIdentity, DATA_MOUNT, RECOVER_QUORUM_ANNOTATION, RESTORE_ANNOTATION, data_dir,
    },
    etcd::MemberStatusResponse,
    observe::{OUTAGE_START_TIME_PREFIX, Observed, ParsedBeforeRestoreAnnotation, parse_member_id},
    plan::{
        Approval, QuorumLoss, Survivor,
        membership::{
            data_loss::{has_no_node_for_volume, is_volume_unmountable},
            deleted_claim, external_removal,
        },
        text::{capitalize, describe_external_members},
    },
    restorable::{HighestRevisionLocation, RestorableRevisions, RevisionsInBackupsAndVolumes},
    validate::Desired,
};

/// The manual step that the conditions ask for if a running external member blocks a quorum recovery.
pub const STOP_EXTERNAL_MEMBERS_ADVICE: &str = "stop the external members permanently";

const RECREATE_UNUSED_CLUSTER_HINT: &str = ". The operator has never seen this cluster serve \
    requests. If no client has ever written data, you can instead delete the EtcdCluster and its \
    PVCs and start over";

/// Advice for a member that cannot be restarted because its PVC was deleted.
pub(in crate::plan) const SAVE_DATA_FIRST_HINT: &str = "its PVC was deleted. The data lasts only \
    as long as the pod, so do not delete the pod yet. Save the data with `etcdctl snapshot save`. \
    If that fails or hangs, copy `member/snap/db` out of the pod";

const IF_MAJORITY_STAYS_DOWN: &str = "if you cannot bring back a majority of the voters,";
const UNLESS_VOLUME_RETURNS: &str = "Unless you can get a lost volume or node back,";

/// Advice for the user: a message with `kubectl` commands, and the approval annotations that those commands set.
#[derive(Default)]
pub(in crate::plan) struct RecoveryAdvice {
    pub(in crate::plan) message: String,
    pub(in crate::plan) approvals: Vec<Approval>,
}

/// Returns the advice for a cluster without quorum. `approval` is the annotation value with which the user can approve
/// a recovery, or `None` if no recovery may start yet.
pub(in crate::plan) fn quorum_loss_advice(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    approval: Option<String>,
    now: Timestamp,
) -> RecoveryAdvice {
    let learner = LearnerDataCopy::find_copy_with_highest_revision(desired, observed, now)
        .filter(|_| approval.is_some());
    let is_backup_last_resort = approval.is_some() && learner.is_none();
    if let Some((survivor, approval)) = loss.survivors.first().zip(approval) {
        let learner = learner
            .filter(|it| is_learner_ahead_of_survivor_and_backups(it, survivor, observed))
            .map(|it| advice_for_restore_from_learner(desired, observed, &it));
        let mut advice =
            advice_for_recovery_from_survivor(desired, observed, survivor, approval, learner, now);
        for warning in recovery_warnings(desired, observed).iter().rev() {
            advice.message = format!("{warning}. {}", capitalize(&advice.message));
        }
        return advice;
    }
    if let Some(message) = advice_if_external_member_responds(observed, loss) {
        return RecoveryAdvice { message, ..RecoveryAdvice::default() };
    }
    let identity = &desired.identity;
    let silent = advice_for_unresponsive_volumes(identity, observed, loss, is_backup_last_resort);
    let waiting = unresponsive_voter_advice(identity, observed, silent, learner.is_some());
    let Some(mut advice) = waiting else {
        return advice_when_no_voter_survives(desired, observed, learner.as_ref(), now);
    };
    // The cluster cannot be stopped until the user confirms the loss of the external members.
    if let Some(learner) = learner.filter(|_| advice.approvals.is_empty()) {
        let steps = advice_for_restore_from_learner(desired, observed, &learner);
        advice.message =
            format!("{}. {} {steps}", advice.message, capitalize(IF_MAJORITY_STAYS_DOWN));
    }
    advice
}

/// Numbers `options` if there are several. They must be sorted by how recent their data is, newest first.
fn describe_options(options: &[String]) -> String {
    if let [only] = options {
        return only.clone();
    }
    let numbered = options.iter().zip(1_u32..).map(|(it, number)| format!("Option {number}: {it}"));
    let numbered = numbered.collect::<Vec<_>>().join(". ");
    format!("read all options, and choose the one with the newest data. {numbered}")
}

pub(in crate::plan) fn advice_for_deleted_pvc(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    now: Timestamp,
) -> RecoveryAdvice {
    let member = desired.identity.member_name(ordinal);
    let revision = observed.revision_from_metrics(ordinal);
    let stored = highest_revision_in_backup_store(observed);
    let stored = stored.filter(|stored| revision.is_some_and(|it| it <= *stored));
    let Some((stored, restore)) = stored.zip(restore_request_for_latest_backup(observed, now))
    else {
        let message = format!(
            "member {member} cannot be restarted, because {}",
            advice_for_saving_member_data(desired, observed, ordinal)
        );
        return RecoveryAdvice { message, ..RecoveryAdvice::default() };
    };
    let RecoveryAdvice { message: steps, approvals } =
        restore_steps(&desired.identity, observed, restore);
    let warning = external_members_warning(&desired.identity, observed);
    let message = format!(
        "the data of {member} would not survive a restart, because its PVC was deleted. Restore \
         the latest backup (revision {stored}), which has all writes of {member}. To do so, \
         {warning}{steps}"
    );
    RecoveryAdvice { message, approvals }
}

/// Returns advice on how to save the data of a member whose PVC was deleted. If another volume, an external voter or a
/// backup also has the cluster's data, the advice offers an alternative: deleting the member's pod without saving.
pub(in crate::plan) fn advice_for_saving_member_data(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> String {
    let ClusterIdentity { namespace, .. } = &desired.identity;
    let has_lasting_copy = |it: &u32| {
        let has_data = observed.status_response_by_ordinal(*it).is_some()
            || observed.unserved.contains_key(it);
        has_data && !deleted_claim::would_pod_deletion_lose_data(desired, observed, *it)
    };
    let has_backup = observed.latest_backup().is_some_and(|it| it.name.is_some());
    // A response alone is not enough: the external member may have left the cluster.
    let members = observed.membership.members().unwrap_or_default();
    let is_voter = |id: u64| members.iter().any(|it| it.id == id && !it.learner);
    let has_external_copy = observed.others.reports().any(|it| is_voter(it.member_id));
    let restore = "restore the saved file into an EtcdCluster with another name \
        (spec.bootstrap.restore.file)";
    if !has_backup && !has_external_copy && !observed.pods.keys().any(has_lasting_copy) {
        return format!("{SAVE_DATA_FIRST_HINT}. Then {restore}");
    }
    let member = desired.identity.member_name(ordinal);
    format!(
        "{SAVE_DATA_FIRST_HINT}. Then choose one option. Option 1: {restore}. Option 2: run \
         `kubectl delete pod {member} -n {namespace}`, which loses the writes that only {member} \
         has"
    )
}

/// Returns the steps that start `restore`. They first remove any external voters, because a restore does not start
/// while those exist. The caller must put [`external_members_warning`] before them.
fn restore_steps(
    identity: &ClusterIdentity,
    observed: &Observed,
    restore: Approval,
) -> RecoveryAdvice {
    let mut message = String::new();
    let mut approvals = Vec::new();
    if let Some((names, removal)) =
        external_removal::unapproved_voter_names_and_approval(identity, observed)
    {
        let command = removal.kubectl_command(identity);
        message = format!("declare {names} lost with {command}, and then ");
        approvals.push(removal);
    }
    let message = format!("{message}run this command as is: {}", restore.kubectl_command(identity));
    approvals.push(restore);
    RecoveryAdvice { message, approvals }
}

/// Returns advice for the user if an external voter is running but the operator cannot log in to check its data. The
/// advice is to stop that voter first, because a quorum recovery while it runs could cause a split brain.
pub(super) fn external_login_failure_advice(observed: &Observed) -> Option<RecoveryAdvice> {
    let mut voters = observed.status.members.iter().filter(|it| !it.learner);
    let voter =
        voters.find(|it| it.endpoints.iter().any(|url| observed.others.locked.contains(url)))?;
    let message = format!(
        "the operator cannot log in to the external member {name}, which may have the newest data. \
         If you cannot bring back a majority of the voters: (1) Save the data directory of {name}. \
         (2) To avoid a split brain, {STOP_EXTERNAL_MEMBERS_ADVICE}. (3) If you pointed their \
         Service at this EtcdCluster, delete that Service. Recovery options appear here once their \
         client URLs stop answering",
        name = voter.name
    );
    Some(RecoveryAdvice { message, ..RecoveryAdvice::default() })
}

/// Returns advice for the user if quorum is lost but an external member still responds. That member must be stopped
/// before a quorum recovery, because otherwise the recovery could cause a split brain.
fn advice_if_external_member_responds(observed: &Observed, loss: &QuorumLoss) -> Option<String> {
    let is_ours =
        |report: &&MemberStatusResponse| observed.is_recorded_cluster_id(report.cluster_id);
    observed.others.reports().find(is_ours)?;
    let is_our_voter = |report: &&MemberStatusResponse| !report.learner && is_ours(report);
    let answers = observed.others.answers.iter();
    let voters =
        answers.filter_map(|(url, it)| Some((url, it.as_ref().ok().filter(is_our_voter)?)));
    let newest = voters.max_by_key(|(_, report)| report.raft_index);
    // An external learner also blocks the recovery, but is not a recovery source.
    let newest_index = newest.map_or(0, |(_, report)| report.raft_index);
    let up_to_date = loss.survivors.first().filter(|it| it.index >= newest_index);
    if let Some(Survivor { member, .. }) = up_to_date {
        return Some(format!(
            "{IF_MAJORITY_STAYS_DOWN} you can recover from {member} alone. To avoid a split brain, \
             first {STOP_EXTERNAL_MEMBERS_ADVICE} (those that this operator does not run). The \
             next step then appears here"
        ));
    }
    let (url, _) = newest?;
    // The external member chooses this URL, and the user pastes the command into a shell.
    let is_plain = url.chars().all(|it| it.is_ascii_alphanumeric() || ":/.-_[]".contains(it));
    let url = format!("'{}'", if is_plain { url } else { "MEMBER_CLIENT_URL" });
    let stored = highest_revision_in_backup_store(observed).map(|it| format!(" (revision {it})"));
    let stored = stored.unwrap_or_default();
    Some(format!(
        "an external member has the newest data. If you cannot bring back a majority of the \
         voters, first save that data: `etcdctl snapshot save --endpoints={url} etcd.db`. Then \
         choose one option. Option 1: restore etcd.db into an EtcdCluster with another name \
         (spec.bootstrap.restore.file). Option 2: {STOP_EXTERNAL_MEMBERS_ADVICE}. The steps to \
         recover from a backup{stored} or another copy then appear here"
    ))
}

/// Advises the user to bring back an unresponsive voter that may still have the data. Returns `None` if there is no
/// such voter. External voters that the user has listed in the `remove-members` annotation are left out.
fn unresponsive_voter_advice(
    identity: &ClusterIdentity,
    observed: &Observed,
    silent: Option<String>,
    has_learner: bool,
) -> Option<RecoveryAdvice> {
    let (mut steps, mut approvals) = (Vec::from_iter(silent.clone()), Vec::new());
    // Giving up on external members helps only if that leaves a backup or a learner to continue with.
    let external = external_removal::unapproved_voter_names_and_approval(identity, observed);
    if let Some((names, removal)) = external.filter(|_| silent.is_none() || has_learner) {
        let command = removal.kubectl_command(identity);
        let (members, those) = describe_external_members(&names);
        steps.push(format!(
            "Bring back {members}. If {those} will never start again, run this command as is to \
             give up on that data and get recovery options: {command}"
        ));
        approvals.push(removal);
    }
    let role = if has_learner { "voter" } else { "member" };
    let message = format!("no reachable {role} has the data. {}", steps.join(". "));
    (!steps.is_empty()).then_some(RecoveryAdvice { message, approvals })
}

/// Advises the user to start the pod of an unresponsive voter. Deleting PVCs is offered only if nothing else leads to a
/// restore: no such voter can start on the existing nodes, no learner has a copy, and the volumes will never count as lost.
fn advice_for_unresponsive_volumes(
    identity: &ClusterIdentity,
    observed: &Observed,
    loss: &QuorumLoss,
    is_backup_last_resort: bool,
) -> Option<String> {
    let needs_new_node = |ordinal: &u32| {
        observed.pods.get(ordinal).is_some_and(|pod| {
            has_no_node_for_volume(pod) && !is_volume_unmountable(pod, observed.claims.get(ordinal))
        })
    };
    let ordinals: Vec<u32> =
        loss.silent.iter().filter_map(|(member, _)| identity.ordinal_of_name(member)).collect();
    let ordinal = ordinals.iter().copied().min_by_key(needs_new_node)?;
    let start = format!("However, {} still has its volume, so", identity.member_name(ordinal));
    if !needs_new_node(&ordinal) {
        return Some(format!("{start} get its pod running"));
    }
    let add_node = format!("{start} add a node that can mount it");
    let has_backup = observed.latest_backup().is_some_and(|it| it.name.is_some());
    if !has_backup || !is_backup_last_resort || ordinals.len() < loss.silent.len() {
        return Some(add_node);
    }
    let namespace = &identity.namespace;
    let deletion = |it| format!("`kubectl delete pvc {} -n {namespace}`", identity.pvc_name(it));
    let deletions: Vec<String> = ordinals.into_iter().map(deletion).collect();
    Some(format!(
        "{add_node}. If you cannot, you can give up the writes that no backup has. First check that \
         a backup is stored outside that zone, and set the reclaim policy of each member's \
         PersistentVolume to Retain. Then delete the data once, while this message is shown: {}. \
         The command that restores a backup then appears here",
        deletions.join(" and ")
    ))
}

fn is_learner_ahead_of_survivor_and_backups(
    learner: &LearnerDataCopy,
    survivor: &Survivor,
    observed: &Observed,
) -> bool {
    let revision = observed.revision_from_metrics(survivor.ordinal);
    let stored = highest_revision_in_backup_store(observed);
    revision.is_some() && learner.revision > revision.max(stored)
}

/// Returns advice on how to restore the cluster from a learner's database file. The steps work even if the learner does
/// not serve clients.
fn advice_for_restore_from_learner(
    desired: &Desired,
    observed: &Observed,
    learner: &LearnerDataCopy,
) -> String {
    let identity = &desired.identity;
    let revision = learner.revision.map_or("unknown".to_owned(), |it| it.to_string());
    let member = identity.member_name(learner.ordinal);
    let copy = format!("use the copy of the data on learner {member} (revision {revision})");
    if observed.claims.get(&learner.ordinal).is_some_and(|claim| claim.terminating) {
        return format!("{copy}. {}", capitalize(SAVE_DATA_FIRST_HINT));
    }
    let steps = describe_database_restore_steps(identity, learner.ordinal, learner.id);
    format!("{copy}. To do so, {steps}")
}

/// Returns instructions that tell the user how to restore a cluster from the database file of member `id`. The file is
/// on the PVC with ordinal `ordinal`.
fn describe_database_restore_steps(identity: &ClusterIdentity, ordinal: u32, id: u64) -> String {
    let ClusterIdentity { name, namespace, .. } = identity;
    let (claim, directory) = (identity.pvc_name(ordinal), data_dir(id));
    let directory = directory.trim_start_matches(DATA_MOUNT).trim_start_matches('/');
    format!(
        "stop this cluster with `kubectl scale etcdcluster {name} -n {namespace} --replicas 0`, \
         which keeps the data. Then create an EtcdCluster with another name, and copy this into \
         its spec as is: `bootstrap: {{restore: {{store: {{volume: {{claimName: {claim}}}}}, file: \
         {directory}/member/snap/db}}}}`"
    )
}

/// Returns a hint for the user that a former member's volume may hold the last copy of the data. For example, a quorum
/// recovery leaves such volumes behind. The hint has two parts, which go before and after the restore advice.
fn hint_about_former_member_data(
    identity: &ClusterIdentity,
    observed: &Observed,
) -> Option<(String, String)> {
    const MAY_BE_NEWER: &str = "may hold newer data than any backup";
    let on_claim = observed.claims.iter().find_map(|(ordinal, claim)| {
        let data = claim.data_of.as_ref().filter(|_| !claim.terminating)?;
        let id = parse_member_id(&data.member)?;
        let is_former = observed.status.cluster_id.as_ref() == Some(&data.cluster)
            && observed.member_status_by_id(id).is_none();
        is_former.then(|| {
            let member = identity.member_name(*ordinal);
            let steps = describe_database_restore_steps(identity, *ordinal, id);
            (
                format!(
                    "The PVC of the former member {member} {MAY_BE_NEWER}, so read both options \
                     before you act. {UNLESS_VOLUME_RETURNS} choose one. Option 1:"
                ),
                format!(". Option 2: use the PVC of {member}. To do so, {steps}"),
            )
        })
    });
    let retained = format!(
        "The PersistentVolumes in status.keptVolumes {MAY_BE_NEWER}, so check them first. \
         {UNLESS_VOLUME_RETURNS}"
    );
    let has_retained = !observed.status.kept_volumes.is_empty();
    on_claim.or_else(|| has_retained.then(|| (retained, String::new())))
}

fn advice_when_no_voter_survives(
    desired: &Desired,
    observed: &Observed,
    learner: Option<&LearnerDataCopy>,
    now: Timestamp,
) -> RecoveryAdvice {
    let (what, restore) = best_restore_after_total_loss(observed, now);
    let any = restore_request_for_current_outage("BACKUP", observed, now);
    let revision = highest_revision_in_backup_store(observed)
        .filter(|_| is_newest_archived_revision_known(observed));
    let command = restore.as_ref().unwrap_or(&any).kubectl_command(&desired.identity);
    let fence = external_members_warning(&desired.identity, observed);
    let how =
        if restore.is_some() { "as is" } else { "with only BACKUP replaced by the backup's name" };
    let run = format!("To do so, {fence}run this command {how}: {command}");
    let learner =
        learner.map(|it| (it.revision, advice_for_restore_from_learner(desired, observed, it)));
    let message = match learner {
        None => {
            let (before, after) = match has_no_member_ever_responded(observed) {
                true => (UNLESS_VOLUME_RETURNS.to_owned(), RECREATE_UNUSED_CLUSTER_HINT.to_owned()),
                false => hint_about_former_member_data(&desired.identity, observed)
                    .unwrap_or_else(|| (UNLESS_VOLUME_RETURNS.to_owned(), String::new())),
            };
            format!("no reachable member has the data. {before} {what}. {run}{after}")
        }
        Some((_, steps)) if restore.is_none() => {
            format!("no reachable voter has the data. {UNLESS_VOLUME_RETURNS} {steps}")
        }
        Some((Some(copied), steps)) if Some(copied) <= revision => format!(
            "no reachable voter has the data. {UNLESS_VOLUME_RETURNS} {what}. {run}. If that \
             restore fails, {steps}"
        ),
        Some((_, steps)) => format!(
            "no reachable voter has the data. {UNLESS_VOLUME_RETURNS} choose the option with the \
             higher revision. If a revision is unknown, copy both sources before you act. Option \
             1: {steps}. Option 2: {what}. {run}"
        ),
    };
    RecoveryAdvice { message, approvals: restore.into_iter().collect() }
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
        return ("restore an EtcdBackup".to_owned(), None);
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

/// Returns the advice if a voter still has its data. `learner_option` is set if a learner has newer data.
fn advice_for_recovery_from_survivor(
    desired: &Desired,
    observed: &Observed,
    survivor: &Survivor,
    approval_value: String,
    learner_option: Option<String>,
    now: Timestamp,
) -> RecoveryAdvice {
    let (identity, member) = (&desired.identity, &survivor.member);
    let recovery = Approval { annotation: RECOVER_QUORUM_ANNOTATION, value: approval_value };
    let warning = external_members_warning(identity, observed);
    let recover = format!("run this command as is: {}", recovery.kubectl_command(identity));
    let (mut options, mut approvals) = (Vec::from_iter(learner_option), Vec::new());
    let revision = observed.revision_from_metrics(survivor.ordinal);
    let restorable = RestorableRevisions::from_backups_and_volumes(RevisionsInBackupsAndVolumes {
        volumes: revision.into_iter().collect(),
        ..etcd_revisions_in_backup_store(observed)
    });
    if let (Some(revision), Some((stored, HighestRevisionLocation::Store)), Some(restore)) = (
        revision,
        restorable.highest_revision_and_source(),
        restore_request_for_latest_backup(observed, now),
    ) {
        let steps = restore_steps(identity, observed, restore);
        approvals.extend(steps.approvals);
        options.push(format!(
            "restore revision {stored} from the backup store. To do so, {}",
            steps.message
        ));
        options.push(format!(
            "recover from {member} alone, which loses all writes after revision {revision}. To \
             accept that loss, {recover}"
        ));
    } else {
        let stored = restorable.highest_revision_in_store();
        let compared = compare_survivor_with_backup(observed, member, revision, stored);
        options.push(format!(
            "recover from {member} alone. Writes that only other members had will be \
             lost{compared}. To recover, {recover}"
        ));
    }
    approvals.push(recovery);
    let message = format!("{IF_MAJORITY_STAYS_DOWN} {warning}{}", describe_options(&options));
    RecoveryAdvice { message, approvals }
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

fn restore_request_for_latest_backup(observed: &Observed, now: Timestamp) -> Option<Approval> {
    let latest = observed.latest_backup()?;
    let name = latest.name.as_deref()?;
    // `@latest` searches only the store that the spec names now.
    let Some(store) = observed.backups.as_ref().map(|it| &it.options.store) else {
        return Some(restore_request_for_current_outage(name, observed, now));
    };
    let has_moved = latest.store_url.as_ref().is_some_and(|it| *it != store.url(store.prefix()));
    let is_elsewhere =
        (latest.has_own_store || has_moved) && latest.revision > observed.logged_revision;
    let target = if is_elsewhere { name } else { LATEST_RESTORE_TARGET };
    Some(restore_request_for_current_outage(target, observed, now))
}

/// Returns a `restore` annotation for `backup` that is valid only during the current outage. If the user applies it
/// after the cluster has recovered, it rolls nothing back.
fn restore_request_for_current_outage(
    backup: &str,
    observed: &Observed,
    now: Timestamp,
) -> Approval {
    let start = outage_start(observed).unwrap_or(now);
    let request = build_restore_approval_for_outage(backup, observed, start);
    let rejected = observed.status.restore.as_ref().filter(|it| it.phase == RestorePhase::Rejected);
    if rejected.is_none_or(|it| it.request.as_ref() != Some(&request.value)) {
        return request;
    }
    // A rejected value never runs, so name a later moment of the same outage.
    let later = start.checked_add(SignedDuration::from_secs(1)).unwrap_or(start);
    build_restore_approval_for_outage(backup, observed, later)
}

/// Builds a `restore` annotation that requests a restore from `backup`. The request is valid only during the outage
/// that includes `outage_time`.
pub(in crate::plan) fn build_restore_approval_for_outage(
    backup: &str,
    observed: &Observed,
    outage_time: Timestamp,
) -> Approval {
    let cluster = observed.status.cluster_id.as_deref().unwrap_or("ID");
    let outage_time = outage_time.strftime("%Y%m%dT%H%M%SZ");
    let value = format!("{cluster}/{backup}/anyway/{OUTAGE_START_TIME_PREFIX}{outage_time}");
    Approval { annotation: RESTORE_ANNOTATION, value }
}

fn recovery_warnings(desired: &Desired, observed: &Observed) -> Vec<String> {
    let mismatch = desired.recovery_token.as_ref();
    let mismatch = mismatch.map(|given| {
        format!(
            "the annotation value {given:?} of etcd.etcd.io/recover-quorum does not match this \
             outage and is ignored"
        )
    });
    let stop = observed.second_cluster.map(|_| {
        let first = desired.identity.member_name(0);
        format!(
            "urgent: stop the clients now. After losing its data, {first} restarted as a separate, \
             empty cluster, and all writes to that cluster will be lost"
        )
    });
    mismatch.into_iter().chain(stop).collect()
}

/// Returns a warning that the user must stop the external members before a recovery. Otherwise they could form their
/// own majority and run beside the recovered cluster. The next step follows in the same sentence. Empty
/// if there are no external members.
fn external_members_warning(identity: &ClusterIdentity, observed: &Observed) -> String {
    let names: Vec<&str> =
        observed.external_members_in_status(identity).map(|it| it.name.as_str()).collect();
    if names.is_empty() {
        return String::new();
    }
    let (members, _) = describe_external_members(&names.join(", "));
    format!("first make sure that {members} can never start again, to avoid a split brain. Then ")
}
