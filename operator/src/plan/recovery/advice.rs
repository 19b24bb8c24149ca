//! The advice for a cluster that has lost quorum: recover from a surviving voter, restore a learner's copy, or restore from
//! the backup store.
//!
//! The first command in the advice is the one that reaches the highest revision.

use jiff::Timestamp;

use super::quorum_loss::{LearnerDataCopy, outage_start};
use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::RestorePhase,
    cluster::identity::{
        ClusterIdentity, DATA_MOUNT, RECOVER_QUORUM_ANNOTATION, RESTORE_ANNOTATION, data_dir,
    },
    etcd::MemberStatusResponse,
    observe::{BeforeRestoreAnnotation, OUTAGE_TIME_PREFIX, Observed, parse_member_id},
    plan::{
        Approval, QuorumLoss, Survivor,
        membership::{deleted_claim, external_removal},
        waiting::capitalize,
    },
    restorable::{BackupAndVolumeRevisions, RecoverySource, RestorableRevisions},
    validate::Desired,
};

/// The manual step that the conditions ask for if a running external member blocks a quorum recovery.
pub const STOP_EXTERNAL_MEMBERS_STEP: &str = "stop the external members permanently";

const RECREATE_UNUSED_CLUSTER_HINT: &str = ". The operator has never seen this cluster serve requests. If no \
     client has used the cluster, you can instead delete the EtcdCluster and its PVCs, and create \
     the EtcdCluster again";

/// Advice for a member that cannot be restarted because its PVC was deleted.
pub(in crate::plan) const SAVE_DATA_FIRST_HINT: &str = "its PVC was deleted, and the data lasts \
    only as long as the pod, so do not delete the pod yet. First save the data with `etcdctl \
    snapshot save`. If that command gets no answer, copy `member/snap/db` out of the data \
    directory";

/// Advice for the user: a message with `kubectl` commands, and the approval annotations that those commands set.
#[derive(Default)]
pub(in crate::plan) struct Advice {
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
) -> Advice {
    let learner = LearnerDataCopy::with_highest_revision(desired, observed, now)
        .filter(|_| approval.is_some());
    if let Some((survivor, approval)) = loss.survivors.first().zip(approval) {
        let mut advice = advice_with_survivor(desired, observed, survivor, approval, now);
        if let Some(learner) = learner.filter(|it| is_learner_data_newest(it, survivor, observed)) {
            let steps = learner_restore_advice(desired, observed, &learner);
            advice.message = format!(
                "{steps}. There is a second option, which loses more data. {}",
                capitalize(&advice.message)
            );
        }
        return advice;
    }
    if let Some(message) = responding_external_member_advice(observed, loss) {
        return Advice { message, ..Advice::default() };
    }
    let waiting = unresponsive_voter_advice(&desired.identity, observed, loss, learner.is_some());
    let Some(mut advice) = waiting else {
        return advice_without_survivor(desired, observed, learner.as_ref(), now);
    };
    // The cluster cannot be stopped until the user confirms the loss of the external members.
    if let Some(learner) = learner.filter(|_| advice.approvals.is_empty()) {
        let steps = learner_restore_advice(desired, observed, &learner);
        advice.message = format!("{}. {}", advice.message, capitalize(&steps));
    }
    advice
}

pub(in crate::plan) fn deleted_claim_advice(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    now: Timestamp,
) -> Advice {
    let member = desired.identity.member_name(ordinal);
    let revision = observed.revision_from_metrics(ordinal);
    let stored = backed_up_revision(observed);
    let stored = stored.filter(|stored| revision.is_some_and(|it| it <= *stored));
    let Some((stored, restore)) = stored.zip(restore_request_for_latest_backup(observed, now))
    else {
        let steps = capitalize(&save_data_advice(desired, observed, ordinal));
        let message = format!("the operator cannot restart {member}. {steps}");
        return Advice { message, ..Advice::default() };
    };
    let message = format!(
        "member {member} cannot be restarted, because its PVC was deleted. The backup store has \
         all of the member's writes, so restore revision {stored} with {}{}",
        restore.kubectl_command(&desired.identity),
        external_members_warning(&desired.identity, observed)
    );
    let advice = Advice { message, approvals: vec![restore] };
    prepend_external_removal_step(&desired.identity, observed, advice)
}

/// Returns advice on how to save the data of a member whose PVC was deleted. If another volume, an external voter or a
/// backup also has the cluster's data, the advice adds a command to skip saving and delete the member's pod.
pub(in crate::plan) fn save_data_advice(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> String {
    let ClusterIdentity { namespace, .. } = &desired.identity;
    let has_lasting_copy = |it: &u32| {
        let has_data =
            observed.report_by_ordinal(*it).is_some() || observed.unserved.contains_key(it);
        has_data && !deleted_claim::would_pod_deletion_lose_data(desired, observed, *it)
    };
    let latest = observed.backups.as_ref().and_then(|it| it.latest.as_ref());
    let has_backup = latest.is_some_and(|it| it.name.is_some());
    // A response alone is not enough: the external member may have left the cluster.
    let members = observed.membership.members().unwrap_or_default();
    let is_voter = |id: u64| members.iter().any(|it| it.id == id && !it.learner);
    let has_external_copy = observed.others.reports().any(|it| is_voter(it.member_id));
    if !has_backup && !has_external_copy && !observed.pods.keys().any(has_lasting_copy) {
        return SAVE_DATA_FIRST_HINT.to_owned();
    }
    let member = desired.identity.member_name(ordinal);
    format!(
        "{SAVE_DATA_FIRST_HINT}. To skip saving, which loses any writes that only \
         {member} has: `kubectl delete pod {member} -n {namespace}`"
    )
}

/// Prepends the step that removes the external voters, because a restore does not start while they exist.
fn prepend_external_removal_step(
    identity: &ClusterIdentity,
    observed: &Observed,
    mut advice: Advice,
) -> Advice {
    if let Some((names, removal)) = external_removal::voter_removal_approval(identity, observed) {
        let command = removal.kubectl_command(identity);
        advice.message = format!(
            "before a restore can start, you must confirm the permanent loss of the external \
             members ({names}) with {command}. {}",
            capitalize(&advice.message)
        );
        advice.approvals.insert(0, removal);
    }
    advice
}

/// Returns advice if an external voter is running but the operator cannot log in to check its data. A quorum recovery
/// while that voter runs could cause a split brain.
pub(super) fn external_login_failure_advice(observed: &Observed) -> Option<Advice> {
    let mut voters = observed.status.members.iter().filter(|it| !it.learner);
    let voter =
        voters.find(|it| it.endpoints.iter().any(|url| observed.others.locked.contains(url)))?;
    let message = format!(
        "the external member {} still runs and may have the newest data, but the operator cannot \
         log in to it. If the other voters cannot be brought back: (1) save that member's data \
         directory, (2) {STOP_EXTERNAL_MEMBERS_STEP}, (3) delete any Service that routes \
         their client URLs to this cluster. Then check the status for the next command",
        voter.name
    );
    Some(Advice { message, ..Advice::default() })
}

/// Returns advice for the user if quorum is lost but an external member still responds. That member must be stopped
/// before a quorum recovery, because otherwise the recovery could cause a split brain.
fn responding_external_member_advice(observed: &Observed, loss: &QuorumLoss) -> Option<String> {
    let is_ours = |report: &&MemberStatusResponse| {
        observed.status.cluster_id == Some(format!("{:x}", report.cluster_id))
    };
    observed.others.reports().find(is_ours)?;
    let is_our_voter = |report: &&MemberStatusResponse| !report.learner && is_ours(report);
    let answers = observed.others.answers.iter();
    let voters =
        answers.filter_map(|(url, it)| Some((url, it.as_ref().ok().filter(is_our_voter)?)));
    let newest = voters.max_by_key(|(_, report)| report.raft_index);
    let stop = format!("{STOP_EXTERNAL_MEMBERS_STEP}. Then check the status for the next command");
    // An external learner also blocks the recovery, but is not a recovery source.
    let newest_index = newest.map_or(0, |(_, report)| report.raft_index);
    let up_to_date = loss.survivors.first().filter(|it| it.index >= newest_index);
    if let Some(Survivor { member, .. }) = up_to_date {
        return Some(format!(
            "if the other voters cannot be brought back, recover from {member}, which has the \
             newest data of the responding voters. To avoid a split brain, first {stop}"
        ));
    }
    let (url, _) = newest?;
    // The external member chooses this URL, and the user pastes the command into a shell.
    let is_plain = url.chars().all(|it| it.is_ascii_alphanumeric() || ":/.-_[]".contains(it));
    let url = format!("'{}'", if is_plain { url } else { "MEMBER_CLIENT_URL" });
    let stored =
        backed_up_revision(observed).map(|it| format!(" The backup store has revision {it}."));
    let stored = stored.unwrap_or_default();
    Some(format!(
        "an external member has the newest data, and the operator cannot restart it. If the other \
         voters cannot be brought back, run `etcdctl snapshot save --endpoints={url} etcd.db`. \
         Then create an EtcdCluster with another name from that file \
         (spec.bootstrap.restore.file).{stored} To use this cluster's volumes or backups instead, \
         {stop}"
    ))
}

/// Advises the user to bring back an unresponsive voter that may still have the data. Returns `None` if there is no
/// such voter. External voters that the user has listed in the `remove-members` annotation are left out.
fn unresponsive_voter_advice(
    identity: &ClusterIdentity,
    observed: &Observed,
    loss: &QuorumLoss,
    has_learner: bool,
) -> Option<Advice> {
    let silent = loss.silent.iter().find(|(member, _)| identity.ordinal_of_name(member).is_some());
    let (mut steps, mut approvals) = (Vec::new(), Vec::new());
    if let Some((member, _)) = silent {
        steps.push(format!("{member} still has its volume, so bring back its node"));
    }
    // Giving up on external members helps only if that leaves a backup or a learner to continue with.
    let external = external_removal::voter_removal_approval(identity, observed);
    if let Some((names, removal)) = external.filter(|_| silent.is_none() || has_learner) {
        let command = removal.kubectl_command(identity);
        steps.push(format!(
            "Bring back the external members ({names}). If you cannot, confirm that they will \
             never start again: {command}"
        ));
        approvals.push(removal);
    }
    let role = if has_learner { "voter" } else { "member" };
    let message = format!("no {role} with data answers yet. {}", steps.join(". "));
    (!steps.is_empty()).then_some(Advice { message, approvals })
}

fn is_learner_data_newest(
    learner: &LearnerDataCopy,
    survivor: &Survivor,
    observed: &Observed,
) -> bool {
    let revision = observed.revision_from_metrics(survivor.ordinal);
    let stored = backed_up_revision(observed);
    revision.is_some() && learner.revision > revision.max(stored)
}

/// Returns advice on how to restore the cluster from a learner's database file. The steps work even if the learner does
/// not serve clients.
fn learner_restore_advice(
    desired: &Desired,
    observed: &Observed,
    learner: &LearnerDataCopy,
) -> String {
    let identity = &desired.identity;
    let revision = learner.revision.map_or("unknown".to_owned(), |it| it.to_string());
    let member = identity.member_name(learner.ordinal);
    let copy = format!("the learner {member} has a copy of the data (revision {revision})");
    if observed.claims.get(&learner.ordinal).is_some_and(|claim| claim.terminating) {
        return format!("{copy}, but {SAVE_DATA_FIRST_HINT}");
    }
    let steps = database_restore_steps(identity, learner.ordinal, learner.id);
    format!(
        "{copy}, but etcd cannot restart a cluster from a learner. If the voters cannot be brought back, {steps}"
    )
}

/// Returns the steps that restore the database file of member `id` from the PVC with this ordinal.
fn database_restore_steps(identity: &ClusterIdentity, ordinal: u32, id: u64) -> String {
    let ClusterIdentity { name, namespace, .. } = identity;
    let (claim, directory) = (identity.pvc_name(ordinal), data_dir(id));
    let directory = directory.trim_start_matches(DATA_MOUNT).trim_start_matches('/');
    format!(
        "run `kubectl scale etcdcluster {name} -n {namespace} --replicas 0`. Then restore the copy \
         into an EtcdCluster with another name, using `bootstrap: {{restore: {{store: {{volume: \
         {{claimName: {claim}}}}}, file: {directory}/member/snap/db}}}}`"
    )
}

/// Returns a hint for the user that a former member's volume may hold the last copy of the data. For example, a quorum
/// recovery leaves such volumes behind.
fn former_member_hint(identity: &ClusterIdentity, observed: &Observed) -> Option<String> {
    let on_claim = observed.claims.iter().find_map(|(ordinal, claim)| {
        let data = claim.data_of.as_ref().filter(|_| !claim.terminating)?;
        let id = parse_member_id(&data.member)?;
        let is_former = observed.status.cluster_id.as_ref() == Some(&data.cluster)
            && observed.member_status_by_id(id).is_none();
        is_former.then(|| {
            format!(
                ". The PVC of the former member {} may hold a copy of the data that is newer than \
                 any backup. To use that copy instead, {}",
                identity.member_name(*ordinal),
                database_restore_steps(identity, *ordinal, id)
            )
        })
    });
    let retained = ". The PersistentVolumes in status.keptVolumes may also hold copies of the data";
    on_claim.or_else(|| (!observed.status.kept_volumes.is_empty()).then(|| retained.to_owned()))
}

fn advice_without_survivor(
    desired: &Desired,
    observed: &Observed,
    learner: Option<&LearnerDataCopy>,
    now: Timestamp,
) -> Advice {
    let repeated = restore_target_to_repeat(observed);
    let restore = repeated.map(|it| restore_request_for_current_outage(it, observed, now));
    let restore = restore.or_else(|| restore_request_for_latest_backup(observed, now));
    let any = restore_request_for_current_outage("BACKUP", observed, now);
    let revision =
        backed_up_revision(observed).filter(|_| is_continuous_backup_revision_known(observed));
    let what = match (&restore, revision) {
        _ if repeated.is_some() => "repeat the last restore, as no later backup exists".to_owned(),
        (Some(_), Some(revision)) => format!("restore revision {revision} from the backup store"),
        (Some(_), None) => "restore the latest state in the backup store".to_owned(),
        (None, _) => "restore an EtcdBackup".to_owned(),
    };
    let command = restore.as_ref().unwrap_or(&any).kubectl_command(&desired.identity);
    let fence = external_members_warning(&desired.identity, observed);
    let from_store = format!("{what} (the volumes are kept): {command}{fence}");
    let learner = learner.map(|it| (it.revision, learner_restore_advice(desired, observed, it)));
    let message = match learner {
        None => format!(
            "no member with data answers. Bring back a member's node or volume. If you cannot, \
             {from_store}{}",
            match has_never_served(observed) {
                true => RECREATE_UNUSED_CLUSTER_HINT.to_owned(),
                false => former_member_hint(&desired.identity, observed).unwrap_or_default(),
            }
        ),
        Some((_, steps)) if restore.is_none() => {
            format!("no voter with data answers. {}", capitalize(&steps))
        }
        Some((Some(copied), steps)) if Some(copied) <= revision => {
            format!(
                "no voter with data answers. Bring one back. If you cannot, {from_store}. A \
                 second option is to use a learner's data, although the backup is at least as \
                 recent. {}",
                capitalize(&steps)
            )
        }
        Some((_, steps)) => format!(
            "no voter with data answers. {}. Alternatively, {from_store}",
            capitalize(&steps)
        ),
    };
    Advice { message, approvals: restore.into_iter().collect() }
}

/// Returns the target of the last restore if the latest backup holds the data that this restore discarded.
fn restore_target_to_repeat(observed: &Observed) -> Option<&str> {
    let latest = observed.backups.as_ref()?.latest.as_ref()?;
    let replaced = BeforeRestoreAnnotation::parse(latest.before_restore.as_ref()?)?.cluster_id;
    let restore = observed.status.restore.as_ref()?;
    let mut request = restore.request.as_ref()?.split('/').map(str::trim);
    let (cluster, target) = (request.next()?, request.next()?);
    let has_newer_log = observed.logged_revision > latest.revision;
    (restore.phase == RestorePhase::Completed && cluster == replaced && !has_newer_log)
        .then_some(target)
}

/// Whether no member has ever responded: the status has neither a version nor a `lastSeen` time for any of them.
fn has_never_served(observed: &Observed) -> bool {
    observed.status.members.iter().all(|it| it.version.is_none() && it.last_seen.is_none())
}

fn advice_with_survivor(
    desired: &Desired,
    observed: &Observed,
    survivor: &Survivor,
    approval_value: String,
    now: Timestamp,
) -> Advice {
    let (identity, member) = (&desired.identity, &survivor.member);
    let recovery = Approval { annotation: RECOVER_QUORUM_ANNOTATION, value: approval_value };
    let warning = external_members_warning(identity, observed);
    let recover = format!("{}{warning}", recovery.kubectl_command(identity));
    let revision = observed.revision_from_metrics(survivor.ordinal);
    let restorable = RestorableRevisions::from_backups_and_volumes(BackupAndVolumeRevisions {
        volumes: revision.into_iter().collect(),
        ..backup_store_revisions(observed)
    });
    let mut start = "if the other members cannot be brought back".to_owned();
    for warning in recovery_warnings(desired, observed).iter().rev() {
        start = format!("{warning}. {}", capitalize(&start));
    }
    if let (Some(revision), Some((stored, RecoverySource::Store)), Some(restore)) =
        (revision, restorable.highest_revision(), restore_request_for_latest_backup(observed, now))
    {
        let message = format!(
            "{start}, restore revision {stored} from the backup store: {}. The surviving member \
             {member} has only revision {revision}. To recover from {member} alone and lose all \
             later writes: {recover}",
            restore.kubectl_command(identity)
        );
        let advice = Advice { message, approvals: vec![restore, recovery] };
        return prepend_external_removal_step(identity, observed, advice);
    }
    let compared = match (revision, restorable.highest_revision_in_store()) {
        _ if !is_continuous_backup_revision_known(observed) => {
            ". The continuous backup may have more recent data, but its pod does not answer"
                .to_owned()
        }
        (Some(revision), Some(stored)) if revision == stored => {
            format!(". That member has the same revision as the backup store, {stored}")
        }
        (Some(revision), Some(stored)) => {
            let age = if revision > stored { "newer" } else { "older" };
            format!(". Its revision {revision} is {age} than revision {stored} in the backup store")
        }
        (None, Some(stored)) => {
            format!(". Its revision is unknown, and the backup store has revision {stored}")
        }
        (_, None) => String::new(),
    };
    let message = format!(
        "{start}, recover from {member} alone{compared}. Writes that only the other members had \
         will be lost. To recover, run {recover}"
    );
    Advice { message, approvals: vec![recovery] }
}

fn backed_up_revision(observed: &Observed) -> Option<i64> {
    RestorableRevisions::from_backups_and_volumes(backup_store_revisions(observed))
        .highest_revision_in_store()
}

/// Returns the revisions known to be in the backup store, ignoring backups from before the last quorum recovery.
fn backup_store_revisions(observed: &Observed) -> BackupAndVolumeRevisions {
    let (status, latest) =
        (&observed.status, observed.backups.as_ref().and_then(|it| it.latest.as_ref()));
    // A backup from before the last recovery may have a higher revision, but lacks every write since.
    let is_current =
        |time| status.recoveries == 0 || status.recovered_at.as_ref().is_some_and(|it| it.0 < time);
    let snapshot = latest.filter(|it| it.time.is_some_and(is_current)).and_then(|it| it.revision);
    // The agent reports how far it can restore from the store, so that revision counts like a snapshot.
    BackupAndVolumeRevisions {
        snapshots: snapshot.into_iter().chain(observed.logged_revision).collect(),
        ..BackupAndVolumeRevisions::default()
    }
}

/// Whether the operator knows the newest revision in the continuous backup. Also true if continuous backup is off.
fn is_continuous_backup_revision_known(observed: &Observed) -> bool {
    observed.logged_revision.is_some()
        || observed.backups.as_ref().is_none_or(|it| it.options.continuous.is_none())
}

fn restore_request_for_latest_backup(observed: &Observed, now: Timestamp) -> Option<Approval> {
    let latest = observed.backups.as_ref()?.latest.as_ref()?;
    let name = latest.name.as_deref()?;
    // `@latest` searches only the store that the spec names now.
    let store = &observed.backups.as_ref()?.options.store;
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
    restore_request_for_outage(backup, observed, outage_start(observed).unwrap_or(now))
}

/// Builds a `restore` annotation for `backup` that is valid during only one outage. `outage_time` identifies that
/// outage, and can be any time within it.
pub(in crate::plan) fn restore_request_for_outage(
    backup: &str,
    observed: &Observed,
    outage_time: Timestamp,
) -> Approval {
    let cluster = observed.status.cluster_id.as_deref().unwrap_or("ID");
    let outage_time = outage_time.strftime("%Y%m%dT%H%M%SZ");
    let value = format!("{cluster}/{backup}/anyway/{OUTAGE_TIME_PREFIX}{outage_time}");
    Approval { annotation: RESTORE_ANNOTATION, value }
}

fn recovery_warnings(desired: &Desired, observed: &Observed) -> Vec<String> {
    let mismatch = desired.recovery_token.as_ref();
    let mismatch = mismatch.map(|given| {
        format!(
            "the annotation value {given:?} of etcd.etcd.io/recover-quorum is ignored, because it \
             does not match this quorum loss"
        )
    });
    let stop = observed.second_cluster.map(|_| {
        let first = desired.identity.member_name(0);
        format!("stop the clients, because {first} accepts writes that will be lost")
    });
    mismatch.into_iter().chain(stop).collect()
}

/// Returns a warning that the user must stop the external members before a recovery. Otherwise they could form their
/// own majority and run beside the recovered cluster. Empty if there are no external members.
fn external_members_warning(identity: &ClusterIdentity, observed: &Observed) -> String {
    let names: Vec<&str> =
        observed.recorded_external_members(identity).map(|it| it.name.as_str()).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(
        ". Before you run that command, make sure that the external members ({}) never start \
         again",
        names.join(", ")
    )
}
