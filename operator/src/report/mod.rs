//! Computes the status and conditions of an EtcdCluster.
//!
//! Invariants: the status shows what the current reconcile observed, even when etcd is unreachable. A voter counts
//! toward `readyReplicas` only if it just responded as healthy and its container is running.

mod client_service;
mod conditions;
mod connections;
mod external_members;
mod members;
mod mismatch;
mod next_steps;
mod nospace;
mod progress;
mod restore;
mod stopped;
mod transitions;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::{
    api::{
        BackupStatus, EtcdClusterStatus, MemberStatus, Phase, RetentionPolicy, legacy_messages,
        version::EtcdVersion,
    },
    backup,
    cluster::identity::{ClusterIdentity, RECOVER_QUORUM_ANNOTATION},
    etcd::Member,
    execute::ActionOutcome,
    k8s::time::truncate_to_seconds,
    observe::{DroppedMemberDataRetention, Membership, Observed, PodView},
    plan::{
        EmptyClusterBootstrapStep, Plan, QuorumSafetyChecker, Waiting, highest_commit_index,
        is_recovery_approval_expired, is_rendered_by_newer_operator,
        next_steps::step_to_correct_spec, pending_approvals, recorded_split_brain_condition,
        refused_volume_size, reported_volume_size, unrecorded_cluster_id_after_restore,
    },
    validate::{Desired, InvalidSpec},
};

pub use crate::api::{AVAILABLE, DEGRADED, PROGRESSING, READY};
pub(crate) use client_service::client_service_problem;
pub(crate) use conditions::{new_condition, set_transition_times};
pub(crate) use connections::current_peer_tls_mode;
use mismatch::SpecMismatch;
pub(crate) use stopped::{QuorumLossEvidence, has_ready_voter};

pub use transitions::{Transition, transitions};

/// Computes the cluster's status at the end of a reconcile.
#[must_use]
pub fn compute_status(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    now: Timestamp,
) -> EtcdClusterStatus {
    let mut status = status_without_next_steps(desired, observed, plan, outcome, now);
    status.membership_change = progress::membership_change(desired, observed, plan);
    status.planned_restart = progress::planned_restart(desired, observed, outcome, now);
    status.next_steps =
        next_steps::find_steps(desired, observed, plan, outcome, &status.conditions, now);
    next_steps::with_deadline(status, now)
}

fn status_without_next_steps(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    now: Timestamp,
) -> EtcdClusterStatus {
    let previous = &observed.status;
    let members = observed.membership.members().unwrap_or_default();
    let gate = QuorumSafetyChecker::new(observed, members);
    let settled = is_cluster_settled(desired, observed, plan, outcome, &gate);
    let seeded = match &plan.seeding {
        Some(EmptyClusterBootstrapStep::Record { cluster, volumes }) => Some((cluster, volumes)),
        _ => None,
    };
    let phase = match plan.waiting {
        Some(Waiting::Restoring { .. }) if !desired.deleting => Phase::Creating,
        _ if seeded.is_some() => Phase::Creating,
        _ => compute_phase(desired, observed, &gate, settled),
    };
    let joined = external_members::cluster_being_joined(observed, plan);
    let cluster_id = unrecorded_cluster_id_after_restore(desired, observed)
        .or_else(|| joined.map(|it| it.id))
        .or_else(|| seeded.map(|(cluster, _)| cluster.cluster_id(&desired.identity)))
        .map(|id| format!("{id:x}"))
        .or_else(|| cluster_id(observed));
    EtcdClusterStatus {
        phase,
        ready_replicas: ready_replicas(desired, observed, &gate),
        replicas: match observed.membership.members() {
            Some(members) => external_members::managed_member_count(desired, members),
            None => previous.replicas,
        },
        observed_generation: desired.generation,
        restore: restore::compute_restore_status(desired, observed, plan, cluster_id.as_ref(), now),
        cluster_id,
        version: highest_member_version(observed)
            .or_else(|| external_members::join_target_version(joined?))
            .or_else(|| seeded.and_then(|_| restore::version_of_restored_data(desired, observed))),
        volume_size: reported_volume_size(desired, observed),
        refused_volume_size: refused_volume_size(desired, observed),
        failure_tolerance: conditions::placement::failure_tolerance(desired, observed),
        retention_policy: effective_retention_policy(desired, observed),
        leader_id: observed.leader().map(|id| format!("{id:x}")),
        endpoints: connections::client_endpoints(desired, observed),
        tls: connections::tls_status(desired, observed),
        selector: Some(pod_selector(&desired.identity)),
        members: match (joined, seeded) {
            (Some(host), _) => external_members::member_statuses_of_join_target(desired, host),
            (None, Some((cluster, volumes))) => {
                members::initial_member_statuses(&desired.identity, cluster, volumes)
            }
            (None, None) => members::compute_member_statuses(desired, observed, &gate, now),
        },
        guest: external_members::has_joined_external_cluster(desired, observed, plan),
        join: external_members::compute_join_status(desired, observed, joined, now),
        pending_approvals: pending_approvals(plan),
        kept_volumes: retained_volume_names(observed),
        shard_lease: previous.shard_lease.clone(),
        backup: backup_status(observed),
        conditions: conditions::compute_conditions(
            desired, observed, plan, outcome, &gate, phase, now,
        ),
        ..status_with_only_recovery_fields(desired, observed, now)
    }
}

/// The label selector of the members' pods, for the scale subresource.
fn pod_selector(identity: &ClusterIdentity) -> String {
    let labels = identity.labels().into_iter().map(|(key, value)| format!("{key}={value}"));
    labels.collect::<Vec<_>>().join(",")
}

fn status_with_only_recovery_fields(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> EtcdClusterStatus {
    let previous = &observed.status;
    let recoveries =
        quorum_recovery_count(desired, previous, observed.membership.members().unwrap_or_default());
    let has_recovered = recoveries > previous.recoveries;
    let is_approval_expired = is_recovery_approval_expired(desired, observed, now);
    EtcdClusterStatus {
        recoveries,
        // Earlier builds did not record the time, so only backups from now on are known to be newer.
        recovered_at: (has_recovered || recoveries > 0 && previous.recovered_at.is_none())
            .then(|| Time(truncate_to_seconds(now)))
            .or(previous.recovered_at.clone()),
        settled_recoveries: if has_recovered { recoveries } else { previous.settled_recoveries },
        unused_approvals: previous.unused_approvals + u32::from(is_approval_expired),
        lost_at_index: commit_index_at_quorum_loss(observed, is_approval_expired),
        // A recovery or restore starts a new history of revisions.
        logged_revision: observed.logged_revision.filter(|_| {
            !has_recovered && unrecorded_cluster_id_after_restore(desired, observed).is_none()
        }),
        ..EtcdClusterStatus::default()
    }
}

/// Returns `status.backup`. For the temporary cluster of a restore test (a "drill"), it holds just the result of
/// comparing the restored keys with the backup.
fn backup_status(observed: &Observed) -> Option<BackupStatus> {
    if let Some(backups) = &observed.backups {
        return Some(backup::backup_status(backups));
    }
    if let Some(drill) = observed.compared.clone() {
        return Some(BackupStatus { drill: Some(drill), ..BackupStatus::default() });
    }
    // No archiver runs without `spec.backup`, or at size 0.
    let mut previous = observed.status.backup.clone()?;
    previous.continuous.iter_mut().for_each(|it| it.following = false);
    Some(previous)
}

/// Counts the voters that just responded as healthy. If etcd refuses to answer without a login, counts the ready pods
/// instead. Readiness is a good substitute, because its probe does a linearizable read and needs no credentials.
fn ready_replicas(desired: &Desired, observed: &Observed, gate: &QuorumSafetyChecker) -> u32 {
    let ready = match observed.membership {
        Membership::Withheld => {
            observed.pods.values().filter(|it| it.ready && it.is_running_and_not_deleted()).count()
        }
        _ => external_members::count_all_and_healthy_managed_voters(desired, observed, gate).1,
    };
    u32::try_from(ready).unwrap_or(u32::MAX).min(max_ready_replicas(&observed.pods))
}

/// Counts the pods in which etcd may be running, which is the limit for `status.readyReplicas`.
///
/// A new member can respond before the kubelet reports that its container has started. It then counts as ready, while
/// `status.members` does not yet list it as healthy.
fn max_ready_replicas(pods: &BTreeMap<u32, PodView>) -> u32 {
    let may_have_started = |pod: &PodView| pod.ip.is_some() && !pod.has_run();
    let pods = pods.values().filter(|it| !it.terminating && (it.running || may_have_started(it)));
    u32::try_from(pods.count()).unwrap_or(u32::MAX)
}

#[must_use]
pub fn member_statuses(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Vec<MemberStatus> {
    let members = observed.membership.members().unwrap_or_default();
    members::compute_member_statuses(
        desired,
        observed,
        &QuorumSafetyChecker::new(observed, members),
        now,
    )
}

/// Returns the etcd cluster ID in hexadecimal: the ID recorded in the status, or else the one that the members report.
/// The recorded ID comes first, because members that report another ID belong to a different cluster. Only a restore
/// that the user requested changes the recorded ID (see [`compute_status`]).
#[must_use]
pub fn cluster_id(observed: &Observed) -> Option<String> {
    let known = || match &observed.membership {
        Membership::Known { cluster_id, .. } => Some(format!("{cluster_id:x}")),
        Membership::Unknown { .. } | Membership::NotAsked | Membership::Withheld => None,
    };
    observed.status.cluster_id.clone().or_else(known)
}

/// Computes the status for the first moments without quorum, when the cause may be only a leader election. Keeps the
/// previous conditions, and marks the members that no longer respond as unhealthy.
#[must_use]
pub fn status_during_possible_election(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> EtcdClusterStatus {
    let previous = &observed.status;
    let members = previous.members.iter().map(|member| {
        let seen = members::member_status_without_quorum(&desired.identity, observed, member, now);
        MemberStatus {
            healthy: member.healthy && is_member_responding(observed, &member.id),
            message: seen.message.filter(|_| seen.last_seen.is_some()),
            ..seen
        }
    });
    status_with_members(previous, members.collect())
}

/// Whether the status lists a member as healthy, or counts it as ready, although its pod is no longer running.
#[must_use]
pub fn has_unreported_stopped_member(
    cluster: &impl AsRef<ClusterIdentity>,
    status: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
) -> bool {
    status.ready_replicas > max_ready_replicas(pods)
        || status.members.iter().any(|member| has_member_stopped(cluster.as_ref(), member, pods))
}

/// Returns the previous status, with members whose pods have stopped marked as unhealthy.
#[must_use]
pub fn mark_stopped_members(
    cluster: &impl AsRef<ClusterIdentity>,
    previous: &EtcdClusterStatus,
    pods: &BTreeMap<u32, PodView>,
    now: Timestamp,
) -> EtcdClusterStatus {
    let observed = Observed { pods: pods.clone(), ..Observed::default() };
    let members = previous.members.iter().map(|member| {
        if has_member_stopped(cluster.as_ref(), member, pods) {
            members::member_status_without_quorum(cluster.as_ref(), &observed, member, now)
        } else {
            member.clone()
        }
    });
    let status = status_with_members(previous, members.collect());
    let leads = |id: &String| status.members.iter().any(|it| it.healthy && it.id == *id);
    EtcdClusterStatus {
        leader_id: previous.leader_id.clone().filter(leads),
        ready_replicas: status.ready_replicas.min(max_ready_replicas(pods)),
        ..status
    }
}

fn has_member_stopped(
    identity: &ClusterIdentity,
    member: &MemberStatus,
    pods: &BTreeMap<u32, PodView>,
) -> bool {
    let ordinal = identity.ordinal_of_name(&member.name);
    let pod = ordinal.and_then(|ordinal| pods.get(&ordinal));
    ordinal.is_some() && member.healthy && !pod.is_some_and(PodView::is_running_and_not_deleted)
}

/// Returns `previous` with the given members, a matching `readyReplicas`, and no leader.
fn status_with_members(
    previous: &EtcdClusterStatus,
    members: Vec<MemberStatus>,
) -> EtcdClusterStatus {
    let ready = members.iter().filter(|it| it.healthy && !it.learner && it.endpoints.is_empty());
    EtcdClusterStatus {
        ready_replicas: u32::try_from(ready.count()).unwrap_or(u32::MAX),
        leader_id: None,
        members,
        ..previous.clone()
    }
}

/// Whether the member with this hexadecimal ID responds, and is not in a terminating pod.
fn is_member_responding(observed: &Observed, id: &str) -> bool {
    observed.pods.iter().any(|(ordinal, pod)| {
        let answer = observed.status_response_by_ordinal(*ordinal);
        !pod.terminating && answer.is_some_and(|it| format!("{:x}", it.member_id) == id)
    }) || observed.external_members.reports().any(|it| format!("{:x}", it.member_id) == id)
}

/// Whether the status says that etcd serves requests. Also true if only the client Service lacks an endpoint.
#[must_use]
pub(crate) fn is_available(status: &EtcdClusterStatus) -> bool {
    status.reports_quorum()
}

/// Whether two statuses are equal, apart from the reason and message of the `Progressing` condition.
///
/// Those two fields are informational, so the operator may skip the status write if it is about to act again. Other
/// changes, such as to the member list, must be written, because later reconciles read them.
#[must_use]
pub fn is_equal_ignoring_progressing_text(
    one: &EtcdClusterStatus,
    other: &EtcdClusterStatus,
) -> bool {
    statuses_equal_ignoring(one, other, |status| {
        for condition in status.conditions.iter_mut().filter(|it| it.type_ == PROGRESSING) {
            condition.reason.clear();
            condition.message.clear();
        }
    })
}

#[must_use]
pub(crate) fn differ_only_in_messages(one: &EtcdClusterStatus, other: &EtcdClusterStatus) -> bool {
    let leave_out = |status: &mut EtcdClusterStatus| {
        status.members.iter_mut().for_each(|it| it.message = None);
        status.restore.iter_mut().for_each(|it| it.message = None);
        status.conditions.iter_mut().for_each(|it| it.message.clear());
        status.next_steps.iter_mut().for_each(|it| it.goal.clear());
    };
    one != other && statuses_equal_ignoring(one, other, leave_out)
}

fn statuses_equal_ignoring(
    one: &EtcdClusterStatus,
    other: &EtcdClusterStatus,
    leave_out: fn(&mut EtcdClusterStatus),
) -> bool {
    let rest = |status: &EtcdClusterStatus| {
        let mut status = status.clone();
        leave_out(&mut status);
        status
    };
    rest(one) == rest(other)
}

pub(crate) const BOOTSTRAP_FIELD_PRUNED_REASON: &str = "BootstrapPruned";

/// Computes the status for an invalid spec: the previous status, with conditions that tell the user what to fix.
#[must_use]
pub fn status_for_invalid_spec(
    previous: &EtcdClusterStatus,
    invalid: &InvalidSpec,
    now: Timestamp,
) -> EtcdClusterStatus {
    let (reason, needs_attention) = match invalid {
        InvalidSpec::CertificateAwaited(_) => ("CertificateAwaited", false),
        InvalidSpec::PausedWithoutCertificates(_) => {
            (conditions::REASON_CERTIFICATES_MISSING, true)
        }
        InvalidSpec::BootstrapPruned => (BOOTSTRAP_FIELD_PRUNED_REASON, true),
        _ => ("InvalidSpec", true),
    };
    let degraded = new_condition(DEGRADED, needs_attention, reason, invalid.to_string());
    let ready = new_condition(READY, false, reason, invalid.to_string());
    let mut all = vec![degraded, ready];
    all.extend(recorded_split_brain_condition(previous).cloned());
    let conditions = set_transition_times(&previous.conditions, all, None, now);
    let step = needs_attention.then(|| step_to_correct_spec().for_reason(reason));
    let next_steps = Vec::from_iter(step);
    next_steps::with_deadline(EtcdClusterStatus { conditions, next_steps, ..previous.clone() }, now)
}

/// Returns how many quorum recoveries the cluster has had (`status.recoveries`). A recovery puts its sequence number
/// into the surviving member's name, so a new recovery is detected from the names of `members`.
fn quorum_recovery_count(
    desired: &Desired,
    previous: &EtcdClusterStatus,
    members: &[Member],
) -> u32 {
    let under_way = members
        .iter()
        .filter_map(|member| desired.identity.parse_recovery_number_from_name(&member.name));
    under_way.max().unwrap_or(0).max(previous.recoveries)
}

/// Returns the highest commit index that the members report while quorum is lost (`status.lostAtIndex`).
///
/// At first the value follows the members' reports, because failing members may still commit an entry. It is frozen
/// once the status asks the user to approve a quorum recovery, and is updated again only if that approval expires.
fn commit_index_at_quorum_loss(observed: &Observed, is_approval_expired: bool) -> Option<u64> {
    let silent = !observed.membership.is_quorum_confirmed() && observed.status.cluster_id.is_some();
    let known = observed.status.lost_at_index;
    let is_offered = match observed.status.pending_approvals.as_slice() {
        [] => legacy_messages::mentions_recover_quorum_annotation(&observed.status),
        approvals => approvals.iter().any(|it| it.annotation == RECOVER_QUORUM_ANNOTATION),
    };
    let known = known.filter(|_| is_offered && !is_approval_expired);
    known.or_else(|| highest_commit_index(observed)).filter(|_| silent)
}

/// Returns the retention policy that is in effect: `Delete` if the EtcdCluster owns any of its PVCs, or else `Retain`.
/// If there are no PVCs, falls back to the policy in the status, then to the one in the spec.
fn effective_retention_policy(desired: &Desired, observed: &Observed) -> Option<RetentionPolicy> {
    let claims = observed.claims.values();
    let owned: Vec<bool> = claims.filter(|it| !it.terminating).map(|it| it.owned).collect();
    match owned.as_slice() {
        // While joining an existing cluster, the status has a cluster ID before any PVC exists. It needs a policy too:
        // the operator takes an ID without a policy as a sign that an outdated CRD has dropped fields.
        [] => observed.status.retention_policy.or(Some(desired.retention)),
        owned if owned.contains(&true) => Some(RetentionPolicy::Delete),
        _ => Some(RetentionPolicy::Retain),
    }
}

/// Returns the names of the retained volumes, including those whose PVC is gone.
fn retained_volume_names(observed: &Observed) -> Vec<String> {
    let claims = observed.claims.values();
    let kept = claims.filter(|claim| claim.kept == Some(DroppedMemberDataRetention::Volume));
    let kept = kept.filter_map(|claim| claim.volume.clone());
    let all: BTreeSet<String> = observed.status.kept_volumes.iter().cloned().chain(kept).collect();
    all.into_iter().collect()
}

/// Whether the operator is not currently changing the cluster. A pending change is ignored if the operator rejected it,
/// or if it is waiting for a maintenance window.
fn is_cluster_settled(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    gate: &QuorumSafetyChecker,
) -> bool {
    let size = usize::try_from(desired.size).unwrap_or(usize::MAX);
    // A planned action without an outcome means that Kubernetes rejected it.
    let is_scheduled = plan.waiting.as_ref().is_some_and(Waiting::awaits_maintenance_window);
    matches!(outcome, ActionOutcome::Nothing)
        && plan.action.is_none()
        && plan.on_hold.is_none()
        && (desired.downgrade.is_none() || is_scheduled)
        && plan.waiting.as_ref().is_none_or(|it| is_scheduled || it.is_spec_rejected())
        && external_members::count_all_and_healthy_managed_voters(desired, observed, gate).0 == size
}

/// Returns the highest etcd version among the members. For unresponsive members, uses the version in the status.
fn highest_member_version(observed: &Observed) -> Option<String> {
    let members = observed.membership.members().unwrap_or_default();
    let reports =
        members.iter().filter_map(|member| observed.status_response_by_member_id(member.id));
    let reported: Vec<&String> = reports.map(|report| &report.version).collect();
    let all_answer = !members.is_empty() && reported.len() == members.len();
    let recorded = if all_answer { Vec::new() } else { etcd_versions_in_status(observed) };
    let versions =
        recorded.into_iter().chain(reported).filter_map(|text| text.parse::<EtcdVersion>().ok());
    versions.max().map(|version| version.to_string())
}

/// Returns the etcd versions recorded in the status, normally just `status.version`.
///
/// Right after an external member leaves, `status.version` may still be that member's version. In that case, returns
/// the versions of the remaining members in `status.members`.
fn etcd_versions_in_status(observed: &Observed) -> Vec<&String> {
    let is_listed = |recorded: &&MemberStatus| {
        let members = observed.membership.members();
        members.is_none_or(|all| all.iter().any(|it| format!("{:x}", it.id) == recorded.id))
    };
    let (remaining, left): (Vec<_>, Vec<_>) = observed.status.members.iter().partition(is_listed);
    if left.iter().all(|it| it.endpoints.is_empty()) {
        return observed.status.version.iter().collect();
    }
    remaining.into_iter().filter_map(|it| it.version.as_ref()).collect()
}

fn compute_phase(
    desired: &Desired,
    observed: &Observed,
    gate: &QuorumSafetyChecker,
    settled: bool,
) -> Phase {
    let previous = observed.status.phase;
    let size = usize::try_from(desired.size).unwrap_or(usize::MAX);
    let (voters, healthy) =
        external_members::count_all_and_healthy_managed_voters(desired, observed, gate);
    let is_complete = voters == size;
    let keeps_members = is_complete
        && gate.has_quorum()
        && !SpecMismatch::find(desired, observed)
            .is_some_and(SpecMismatch::needs_membership_change);
    let has_joined = observed.status.guest && healthy > 0;
    if desired.deleting {
        Phase::Deleting
    } else if desired.size == 0 {
        if observed.pods.is_empty() { Phase::Stopped } else { Phase::Scaling }
    } else if settled {
        Phase::Running
    } else if previous == Phase::Creating && !has_joined {
        Phase::Creating
    } else if observed.membership == Membership::Withheld {
        let are_all_ready = ready_replicas(desired, observed, gate) == desired.size;
        if are_all_ready { Phase::Running } else { Phase::Scaling }
    } else if observed.membership.members().is_none() {
        Phase::Failed
    } else if is_complete && (desired.downgrade.is_some() || has_outdated_pods(desired, observed)) {
        Phase::Upgrading
    } else if keeps_members && previous == Phase::Upgrading {
        // The last restarted member is still rejoining.
        Phase::Upgrading
    } else if keeps_members && previous == Phase::Running {
        // A briefly unavailable member does not change the phase; `Degraded` reports it.
        Phase::Running
    } else if gate.has_quorum() {
        Phase::Scaling
    } else {
        Phase::Failed
    }
}

fn has_outdated_pods(desired: &Desired, observed: &Observed) -> bool {
    let mut pods = observed.pods.values().filter(|_| !is_rendered_by_newer_operator(observed));
    pods.any(|pod| pod.template.as_deref() != Some(desired.template_hash.as_str()))
}
