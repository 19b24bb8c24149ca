//! Plans the bootstrap of a cluster from a backup. A restore pod writes the data to the first member's volume.
//!
//! Invariants: no member starts before its volume holds all of the data. No member starts empty: it is configured like
//! a member that has already run, so it exits with an error if the data is missing.

pub(super) mod abort;
pub(super) mod in_place;
pub(super) mod lost_data;
pub(super) mod markers;
pub(super) mod preparation;
pub(crate) mod request;

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::{
    Action, EmptyClusterBootstrapStep, InitialCluster, Plan, Waiting, bootstrap,
    describe_first_pod_problem, recovery::recover::retain_volume,
    storage::outdated_volumes::is_unbound_despite_corrected_class,
};
use crate::{
    agent::protocol::{AgentOutcome, split_failure_text_and_restorable_revision},
    api::{RestorePhase, legacy_messages, restore_target::RESTORE_TARGET_PREFIX},
    cluster::desired::RestoreSource,
    k8s::quantity,
    observe::{AgentPod, AgentState, ClaimView, DroppedMemberDataRetention, Observed},
    resources::{member_config, stateful_set::BACKUP_NAME_OF_DISCARDED_RESTORE},
    validate::Desired,
};

/// A step in bootstrapping a cluster from existing data: a backup, or the volumes of an earlier cluster. The
/// fields `claim` and `pod` are UIDs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreStep {
    /// Adopt a PVC of an earlier cluster. `held_back_member` is the ID of a member that must not start from it.
    TakeOver { ordinal: u32, claim: String, held_back_member: Option<String> },
    /// Keep the `member` with this ID from starting from an adopted PVC. Without one, let the PVC's member start.
    HoldBack { ordinal: u32, claim: String, member: Option<String> },
    /// Delete a member pod of an earlier cluster that has no owner and is not running.
    DeleteLeftPod { ordinal: u32, pod: String },
    /// Create the restore pod, which writes the backup to the first member's volume.
    Fetch,
    /// Record on the PVC that the restore pod has succeeded.
    Accept { claim: String, backup: String },
    /// Delete a restore pod that has finished or is stuck.
    CleanUp { pod: String },
    /// Delete a pod whose node does not confirm its deletion, and whose PVC is gone.
    ForceDelete { name: String, pod: String },
}

/// How long a restore pod may take to start before the status reports a problem.
pub(super) const POD_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// A restore pod that has not started within this time is recreated, so that it picks up any spec changes.
const STUCK_POD_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// The disk space that a data directory needs besides its database: two 64 MB WAL files, one of them preallocated.
const WAL_DISK_SPACE_BYTES: i128 = 128 << 20;

/// The minimum delay between restore attempts. The delay is a quarter of the time that the restore has taken so far,
/// kept between this value and `MAX_RETRY_DELAY`.
const MIN_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(10);
const MAX_RETRY_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// Plans the next step of a restore: write the backup to the first member's volume, then record the cluster ID in the
/// status. After that, the member starts as in a normal bootstrap.
pub(super) fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let view = observed.restore.as_ref();
    let pod = view.and_then(|view| view.pod.as_ref());
    if let Some(record) = plan_to_record_restored_cluster_id(desired, observed) {
        return record;
    }
    if let Some(earlier) = bootstrap::wait_reason_for_leftover_pvcs(desired, observed) {
        return Plan::wait(earlier);
    }
    let Some(view) = view else { return Plan::default() };
    let refused = match &view.source {
        Ok(source) => why_backup_is_too_large(desired, observed, source),
        Err(why) => Some(why.clone()),
    };
    if refused.is_some() {
        return plan_for_restore_in_progress(None, refused, true);
    }
    let runs = observed.stateful_set_replicas();
    if runs > 0 || !observed.pods.is_empty() {
        // The StatefulSet was scaled by hand, and its pod holds the volume.
        return Plan { replicas: Some(0), ..plan_for_restore_in_progress(None, None, false) };
    }
    plan_to_replace_unusable_claim(desired, observed, now).unwrap_or_else(|| match pod {
        None => plan_waiting_for_next_attempt(Some(RestoreStep::Fetch), observed),
        Some(pod) => plan_from_restore_pod_state(pod, observed, now),
    })
}

/// Deletes the restore pod and then its PVC, if the pod can never mount that PVC. Either it is unbound and the user has
/// corrected the StorageClass, or its volume is not where the backup is. That volume is retained, and the scheduler
/// binds the next one beside the backup.
fn plan_to_replace_unusable_claim(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Plan> {
    let claim = observed.claims.get(&0)?;
    let delete = || Action::DeleteClaim { ordinal: 0, uid: claim.uid.clone() };
    // With immediate binding, the next volume may be no nearer, and the user must still be able to cancel.
    let may_replace = claim.selected_node.is_some() || observed.status.members.len() >= 3;
    let action = Some(match claim.kept {
        _ if is_unbound_despite_corrected_class(desired, claim) => delete(),
        _ if !observed.is_backup_volume_elsewhere || !may_replace => return None,
        None => retain_volume(0, claim),
        Some(DroppedMemberDataRetention::Volume) => delete(),
        Some(DroppedMemberDataRetention::Claim) => return None,
    });
    let deletion = Plan { action, ..plan_for_restore_in_progress(None, None, false) };
    let pod = observed.restore.as_ref()?.pod.as_ref();
    Some(pod.map_or(deletion, |pod| delete_restore_pod(pod, observed, now)))
}

/// Records the ID of a cluster created from a backup, after the data is restored and before any member starts. Once the
/// ID is recorded, the operator does not repeat the restore, even if the volume is lost. A second restore would
/// silently drop the writes acknowledged since the first.
fn plan_to_record_restored_cluster_id(desired: &Desired, observed: &Observed) -> Option<Plan> {
    let backup = bootstrap::bootstrap_backup_name(observed)
        .filter(|it| *it != BACKUP_NAME_OF_DISCARDED_RESTORE)?;
    let claim = observed.claims.get(&0)?;
    // Only the restore pod shows that the data directory fits the current peer URL. An earlier release deleted it first.
    let has_succeeded = |pod: &AgentPod| matches!(pod.state, AgentState::Succeeded { .. });
    let is_done = observed.restore.as_ref().is_none_or(|it| it.pod.iter().any(has_succeeded));
    // A ConfigMap, even an emptied one, shows that an earlier release may have started the member.
    let is_confirmed = observed.config.is_some() || !claim.terminating && is_done;
    let cluster = InitialCluster::for_restore_from_backup(&desired.identity, backup);
    is_confirmed.then(|| Plan {
        seeding: Some(EmptyClusterBootstrapStep::Record {
            cluster,
            volumes: [(0, claim.uid.clone())].into(),
        }),
        ..Plan::wait(Waiting::FirstMembers { answering: 0, wanted: 1, trouble: None })
    })
}

/// Returns a plan that waits for the next restore attempt and keeps reporting the previous attempt's error.
pub(super) fn plan_waiting_for_next_attempt(
    step: Option<RestoreStep>,
    observed: &Observed,
) -> Plan {
    let problem = match &observed.status.restore {
        Some(restore) => {
            restore.message.clone().filter(|_| restore.phase == RestorePhase::Restoring)
        }
        None => legacy_messages::restore_failure_message_from_conditions(&observed.status),
    };
    let lasts = problem.is_some();
    plan_for_restore_in_progress(step, problem, lasts)
}

/// Returns an error message if the backup exceeds the database quota or does not fit on the first member's volume.
pub(super) fn why_backup_is_too_large(
    desired: &Desired,
    observed: &Observed,
    source: &RestoreSource,
) -> Option<String> {
    let claim = observed.claims.get(&0);
    let has = claim.and_then(|claim| claim.capacity.as_ref().or(claim.requested.as_ref()));
    let has = has.unwrap_or(&desired.storage_size);
    let quota = desired.options.effective_quota_bytes();
    if let Some(size) = source.size.filter(|size| *size >= quota) {
        return Some(format!(
            "the backup needs {} MiB but the database quota is {} MiB. To continue, {}",
            size >> 20,
            quota >> 20,
            desired.defaults.advice_for_raising_quota()
        ));
    }
    // An in-place restore keeps the replaced data on the volume, along with the data from an earlier in-place restore
    // that had no backup. Leftover data that was backed up is deleted first.
    let earlier = observed.status.largest_database_bytes().filter(|_| source.replaces.is_some());
    // Replaying the change log can grow a small backup to the size of the current database. A mere estimate must not
    // block the repair of a cluster that is down.
    let replays_log = source.backup.starts_with(RESTORE_TARGET_PREFIX);
    let replayed = earlier.filter(|_| replays_log && observed.membership.is_quorum_confirmed());
    let made_room = claim.and_then(|it| it.replaces.as_ref());
    let is_left = made_room.is_some() && made_room != source.replaces.as_ref();
    let copies = 1 + i128::from(is_left && source.backed_up.is_none());
    let earlier = i128::from(earlier.unwrap_or_default()) * copies;
    let needed = i128::from(source.size.max(replayed)?) + earlier + WAL_DISK_SPACE_BYTES;
    (quantity::parse_as_whole_units(has)? < needed).then(|| {
        let mebibytes = (needed + (1 << 20) - 1) >> 20;
        format!(
            "the restore needs {mebibytes}Mi for the backup, the WAL and any existing data, but \
             the first member's volume has only {}. To make room, set spec.storage.size to \
             {mebibytes}Mi or more",
            has.0
        )
    })
}

pub(super) fn plan_from_restore_pod_state(
    pod: &AgentPod,
    observed: &Observed,
    now: Timestamp,
) -> Plan {
    if pod.terminating {
        return plan_for_stuck_terminating_pod(pod, observed, now)
            .unwrap_or_else(|| plan_waiting_for_next_attempt(None, observed));
    }
    match &pod.state {
        AgentState::Running { trouble } => {
            let age = pod.created.map(|created| now.duration_since(created));
            let is_old = age.is_some_and(|age| age >= POD_START_TIMEOUT);
            // Only a new attempt creates the PVC again, and only the scheduler has a new PVC provisioned.
            let lacks_claim = match pod.node {
                None => !observed.claims.contains_key(&0),
                Some(_) => !has_first_volume(observed) && is_old,
            };
            if trouble.is_none() && !is_old {
                return plan_waiting_for_next_attempt(None, observed);
            }
            let lasts = trouble.is_some() && is_old;
            let is_stuck = lacks_claim || lasts && age.is_some_and(|age| age >= STUCK_POD_TIMEOUT);
            let step = is_stuck.then(|| RestoreStep::CleanUp { pod: pod.uid.clone() });
            plan_for_restore_in_progress(step, trouble.clone(), lasts)
        }
        AgentState::Succeeded { message } => {
            let done = serde_json::from_str::<AgentOutcome>(message);
            let backup = done.map_or_else(|_| "unnamed".to_owned(), |it| it.backup.name);
            let claim = observed.claims.get(&0).filter(|it| !it.terminating);
            let source = observed.restore.as_ref().and_then(|it| it.source.as_ref().ok());
            let replaces = source.and_then(|source| source.replaces.as_ref());
            let unrecorded =
                claim.filter(|claim| !is_backup_restored_onto_claim(claim, &backup, replaces));
            let Some(claim) = unrecorded else { return delete_restore_pod(pod, observed, now) };
            let step = RestoreStep::Accept { claim: claim.uid.clone(), backup };
            plan_for_restore_in_progress(Some(step), None, false)
        }
        AgentState::Failed { message, finished } => {
            let pause = delay_before_restore_retry(observed, *finished);
            let is_over = finished.is_none_or(|it| now.duration_since(it) >= pause);
            let step = is_over.then(|| RestoreStep::CleanUp { pod: pod.uid.clone() });
            let (text, _) = split_failure_text_and_restorable_revision(message);
            plan_for_restore_in_progress(step, Some(text.to_owned()), true)
        }
    }
}

/// Whether the PVC `claim` records a restore of `backup` that replaced the etcd cluster `replaced_cluster_id`. Pass
/// `None` as that ID unless the restore is in place.
pub(super) fn is_backup_restored_onto_claim(
    claim: &ClaimView,
    backup: &String,
    replaced_cluster_id: Option<&String>,
) -> bool {
    claim.restored.as_ref() == Some(backup) && claim.replaces.as_ref() == replaced_cluster_id
}

fn delay_before_restore_retry(
    observed: &Observed,
    attempt_finished_at: Option<Timestamp>,
) -> SignedDuration {
    let began = observed.claims.get(&0).and_then(|claim| claim.created);
    let took = attempt_finished_at.zip(began).map(|(end, began)| end.duration_since(began));
    (took.unwrap_or_default() / 4).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY)
}

/// How long a pod may keep terminating after its grace period before its node counts as unreachable.
const POD_TERMINATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

fn is_deletion_overdue(gone_by: Option<Timestamp>, now: Timestamp) -> bool {
    gone_by.is_some_and(|it| now.duration_since(it) >= POD_TERMINATION_TIMEOUT)
}

/// Whether the first member's PVC has a volume. If not, no existing pod can write to the volume that the restore will use.
fn has_first_volume(observed: &Observed) -> bool {
    observed.claims.get(&0).is_some_and(ClaimView::has_persistent_volume)
}

fn force_delete_pod(name: String, uid: &str) -> Plan {
    let step = RestoreStep::ForceDelete { name, pod: uid.to_owned() };
    plan_for_restore_in_progress(Some(step), None, false)
}

/// Returns the plan for a restore pod that is stuck terminating on an unreachable node, or `None` if it is not stuck.
fn plan_for_stuck_terminating_pod(
    pod: &AgentPod,
    observed: &Observed,
    now: Timestamp,
) -> Option<Plan> {
    let node = pod.node.as_ref().filter(|_| is_deletion_overdue(pod.gone_by, now))?;
    if !has_first_volume(observed) {
        return Some(force_delete_pod(pod.name.clone(), &pod.uid));
    }
    let problem = format!(
        "pod {} is stuck terminating on unreachable node {node}. Bring the node back, or \
         delete the Node object if the node is permanently shut down",
        pod.name
    );
    Some(plan_for_restore_in_progress(None, Some(problem), true))
}

pub(super) fn delete_restore_pod(pod: &AgentPod, observed: &Observed, now: Timestamp) -> Plan {
    let step = (!pod.terminating).then(|| RestoreStep::CleanUp { pod: pod.uid.clone() });
    plan_for_stuck_terminating_pod(pod, observed, now)
        .unwrap_or_else(|| plan_for_restore_in_progress(step, None, false))
}

pub(super) fn restored_cluster_and_member_ids(
    desired: &Desired,
    observed: &Observed,
) -> Option<(u64, u64)> {
    let claim = observed.claims.get(&0).filter(|it| !it.terminating)?;
    let (backup, replaces) = (claim.restored.as_ref()?, claim.replaces.as_ref());
    Some(desired.identity.cluster_and_member_id_after_restore(backup, replaces))
}

pub(super) fn plan_first_member_start(desired: &Desired, observed: &Observed) -> Plan {
    let first = desired.identity.bootstrap_member_id(0);
    let id = restored_cluster_and_member_ids(desired, observed).map_or(first, |(_, member)| member);
    let answering = observed.reports.values().filter(|it| it.is_ok()).count();
    let trouble = describe_first_pod_problem(desired, observed);
    Plan {
        config: Some(member_config::config_files_for_existing_cluster(
            desired,
            &[(0, id)].into(),
            &BTreeSet::from([0]),
        )),
        replicas: Some(1),
        protected_voters: 1,
        ..Plan::wait(Waiting::FirstMembers { answering, wanted: 1, trouble })
    }
}

pub(super) fn plan_for_restore_in_progress(
    step: Option<RestoreStep>,
    problem: Option<String>,
    is_fault: bool,
) -> Plan {
    let restore_failure = problem.clone().filter(|_| is_fault);
    Plan {
        restoring: step,
        restore_failure,
        ..Plan::wait(Waiting::Restoring { trouble: problem, fault: is_fault, is_cancelled: false })
    }
}
