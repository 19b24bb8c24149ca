//! Recovers from permanent quorum loss by restarting one survivor with `force-new-cluster`, on the user's approval.
//!
//! Invariants: nothing happens without a valid approval (see `approval.rs`). `force-new-cluster` is applied exactly once,
//! because a later start with it would remove healthy members. While it runs with the flag, the survivor has a special
//! recovery name, and no member is added as long as etcd's member list shows that name, unless the survivor itself has
//! to be replaced. The other members' volumes are retained first: they may hold writes that the survivor lacks.
//!
//! Each stage is derived from the observed state:
//! 1. No quorum, a survivor and a valid approval: the configuration lists only the survivor, with `force-new-cluster`.
//! 2. That configuration exists and the survivor is not the leader: its pod is restarted, and an init container applies
//!    the flag to its log (`wal_commit.rs`).
//! 3. The survivor is the only member, under its recovery name: the status counts the recovery, then the flag is
//!    removed and the pod is restarted.
//! 4. The survivor is the only member, under its normal name: the cluster scales up as usual.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{
    advice::{
        RecoveryAdvice, advice_for_deleted_pvc, external_login_failure_advice, quorum_loss_advice,
    },
    approval::{
        has_surviving_member_lost_its_data, is_approval_unspent, is_force_new_cluster_set,
        is_outage_long_enough_for_recovery, is_recovery_approval_expired,
        ordinal_and_id_forcing_new_cluster, recovery_approval_value_to_offer,
    },
    wal_commit,
};
use crate::{
    observe::{ClaimView, Observed, parse_member_id},
    plan::{
        Action, ClusterWithKnownMembers, Plan, QuorumLoss, RemovalReason, RestartReason, Survivor,
        Task, Waiting,
        bootstrap::KUBELET_CONFIG_MAP_REFRESH_PERIOD,
        describe_first_pod_problem,
        membership::{
            data_loss::is_running_from_current_pvc,
            deleted_claim::{is_deleted_without_retaining_volume, would_pod_deletion_lose_data},
            external_members,
        },
        names,
        outcome::PlannerRuleOutcome,
        pods::{
            displacing_pod::restart_pod_on_node_of_voter, fence, restart::action_to_restart_pod,
            template,
        },
        quorum_size,
    },
    resources::member_config::{self, WalCommitStage},
    validate::Desired,
};

/// How long a quorum recovery waits for the surviving member to become leader. A member started with
/// `force-new-cluster` needs at most two seconds. If the member has no leader after this timeout, the operator
/// concludes that it started without the flag.
const SURVIVOR_ELECTION_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// How long a quorum recovery waits for the surviving member to serve requests. After that, the operator assumes that
/// the member started without `force-new-cluster`, and restarts it.
const SURVIVOR_SERVING_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// How long a quorum recovery gives the restarted surviving member to become leader and publish its member name.
const SURVIVOR_STARTUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(5);

/// Returns the plan for a bootstrapped cluster that has no quorum: start a quorum recovery if the user has approved
/// one, or else wait and give advice. `why` is the reason why the member list is unknown.
pub(in crate::plan) fn plan_response_to_quorum_loss(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    why: &str,
) -> Plan {
    if let Some(plan) = continue_recovery(desired, observed, now) {
        return plan;
    }
    let loss = QuorumLoss::from_observed(desired, observed, now);
    let led = loss.led >= quorum_size(loss.voters);
    let elsewhere = running_external_members_advice(desired, observed);
    let needs_recovery =
        !led && (loss.is_permanent() || is_outage_long_enough_for_recovery(observed, now));
    let may_act = needs_recovery
        && elsewhere.is_none()
        && observed.external_members.reports().next().is_none();
    let is_expired = is_recovery_approval_expired(desired, observed, now);
    let expected = recovery_approval_value_to_offer(&observed.status, is_expired);
    let is_given = desired.recovery_token == expected && !is_expired;
    if let (true, Some(survivor)) = (may_act && is_given, loss.survivors.first()) {
        let commit = wal_commit::next_progress(desired, observed, survivor.ordinal, now);
        return plan_force_new_cluster(
            desired,
            observed,
            (survivor.ordinal, survivor.id),
            commit,
            now,
        );
    }
    let survivor = loss.survivors.first().filter(|_| may_act);
    let is_doomed = |it: &Survivor| would_pod_deletion_lose_data(desired, observed, it.ordinal);
    // If an external member blocks the recovery, the status asks the user to stop that member.
    let has_advice = needs_recovery || elsewhere.is_some();
    let advice = match survivor.filter(|it| is_doomed(it)) {
        Some(survivor) => advice_for_deleted_pvc(desired, observed, survivor.ordinal, now),
        None => elsewhere.unwrap_or_else(|| {
            quorum_loss_advice(desired, observed, &loss, expected.filter(|_| may_act), now)
        }),
    };
    let RecoveryAdvice { message: advice, approvals, options } =
        if has_advice || loss.is_permanent() { advice } else { RecoveryAdvice::default() };
    let voters = voter_config_files_from_status(desired, observed);
    let is_voter = |it| voters.contains_key(&member_config::file_name(&desired.identity, it));
    Plan {
        action: restart_pod_on_node_of_voter(observed, is_voter, now),
        approvals,
        options,
        waiting: Some(if loss.is_permanent() {
            Waiting::QuorumLost { loss, advice }
        } else {
            Waiting::MembershipUnknown {
                why: why.to_owned(),
                trouble: describe_first_pod_problem(desired, observed),
                advice: has_advice.then_some(advice),
            }
        }),
        ..plan_objects_for_last_known_members(desired, observed)
    }
}

/// Returns a plan without an action that applies the spec to the members that the operator last knew.
pub(in crate::plan) fn plan_objects_for_last_known_members(
    desired: &Desired,
    observed: &Observed,
) -> Plan {
    let config = config_files_during_outage(desired, observed);
    let from_files =
        config.keys().filter_map(|file| member_config::ordinal_of_file(&desired.identity, file));
    let pods = from_files.max().map_or(0, |highest| highest + 1);
    Plan {
        protected_voters: u32::try_from(config.len()).unwrap_or(u32::MAX),
        // After size 0 or a deleted StatefulSet, start a pod for every configuration file.
        replicas: Some(observed.stateful_set_replicas().max(pods)),
        config: (!config.is_empty()).then_some(config),
        ..Plan::default()
    }
}

/// Returns advice if unresponsive external members may still be running, which makes a quorum recovery unsafe.
fn running_external_members_advice(
    desired: &Desired,
    observed: &Observed,
) -> Option<RecoveryAdvice> {
    let partition =
        external_members::advice_on_possible_network_partition(&desired.identity, observed);
    partition.or_else(|| external_login_failure_advice(observed))
}

/// Plans the next step of the quorum recovery in progress, or returns `None` if there is none.
///
/// Abandons the recovery if the surviving member loses its data. In that case, returns a plan that waits until the
/// status records the user's approval as used, so that the approval cannot start a recovery from another member.
fn continue_recovery(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Plan> {
    let (ordinal, id) = ordinal_and_id_forcing_new_cluster(desired, observed)?;
    if has_surviving_member_lost_its_data(desired, observed, now) {
        // The status uses up the approval first. It was for this survivor, and must not start a recovery from another.
        return is_approval_unspent(desired, observed).then(|| {
            let member = desired.identity.member_name(ordinal);
            let trouble = Some(observed.unresponsive_reason(ordinal));
            Plan::wait(Waiting::Recovering { member, trouble })
        });
    }
    let replicas = observed.stateful_set_replicas();
    let commit = wal_commit::next_progress(desired, observed, ordinal, now);
    let mut plan = plan_force_new_cluster(desired, observed, (ordinal, id), commit, now);
    plan.replicas = Some(replicas.max(ordinal + 1));
    plan.action = retain_non_survivor_volumes(desired, observed, ordinal)
        .or_else(|| restart_with_force_new_cluster(observed, (ordinal, id), commit.stage, now))
        .or_else(|| restart_pod_of_dropped_member(observed, ordinal))
        .or_else(|| restart_pod_on_node_of_voter(observed, |it| it == ordinal, now));
    Some(plan)
}

/// Starts a recovery: plans a configuration that lists only the survivor, with `force-new-cluster`.
fn plan_force_new_cluster(
    desired: &Desired,
    observed: &Observed,
    (ordinal, id): (u32, u64),
    commit: member_config::WalCommit,
    now: Timestamp,
) -> Plan {
    let recovery = observed.status.recoveries + 1;
    let member = desired.identity.member_name(ordinal);
    let file = member_config::config_file_with_force_new_cluster(desired, ordinal, id, recovery);
    let config = member_config::with_wal_commit(file, commit);
    let advice = wal_commit::advice_for_obstacle(desired, observed, (ordinal, id), commit, now);
    let trouble = advice.as_ref().map(|it| it.message.clone());
    let trouble = trouble.or_else(|| observed.pods.get(&ordinal)?.not_running_reason.clone());
    let RecoveryAdvice { approvals, options, .. } = advice.unwrap_or_default();
    let plan = Plan::wait(Waiting::Recovering { member, trouble });
    Plan { config: Some(config), protected_voters: 1, approvals, options, ..plan }
}

fn restart_with_force_new_cluster(
    observed: &Observed,
    (ordinal, id): (u32, u64),
    stage: WalCommitStage,
    now: Timestamp,
) -> Option<Action> {
    let pod = observed.pods.get(&ordinal).filter(|pod| !pod.terminating)?;
    let ran = pod.started.map(|started| now.duration_since(started));
    let is_old = match (observed.status_response_by_member_id(id), ran) {
        _ if wal_commit::needs_new_pod(observed, pod, stage) => true,
        _ if stage == WalCommitStage::OnHold => false,
        (Some(report), Some(ran)) => report.leader.is_none() && ran >= SURVIVOR_ELECTION_TIMEOUT,
        // It would serve if it had read the new file. Replaying a large log may take a while.
        (None, Some(ran)) => pod.joined && ran >= SURVIVOR_SERVING_TIMEOUT,
        // The configuration may need something that only the current pod template has, such as a mount.
        (None, None) => template::differs_from_stateful_set_template(observed, pod),
        (Some(_), None) => false,
    };
    action_to_restart_pod(observed, ordinal, RestartReason::ForceNewCluster).filter(|_| is_old)
}

/// During a quorum recovery, restarts a pod that still runs a member other than `survivor`. Those dropped members could
/// otherwise regain a majority and accept writes that would later be lost. The restart keeps the member stopped,
/// because the new pod has no etcd configuration file until the member is added again.
fn restart_pod_of_dropped_member(observed: &Observed, survivor: u32) -> Option<Action> {
    let mut pods = observed.pods.iter();
    let (ordinal, _) = pods.find(|(ordinal, pod)| {
        **ordinal != survivor && pod.joined && !pod.terminating && observed.is_pvc_intact(**ordinal)
    })?;
    action_to_restart_pod(observed, *ordinal, RestartReason::EarlierMember)
}

/// Returns the plan for a cluster with quorum whose status does not count the quorum recovery in progress. The
/// configuration must stay as it is.
///
/// If the survivor has the quorum, the plan waits until `status.recoveries` has risen, which uses up the approval.
pub(in crate::plan) fn plan_for_unrecorded_recovery(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Plan> {
    let Some((ordinal, _, recovery)) = find_force_new_cluster_member(cluster) else {
        return Some(remove_survivor_of_overtaken_recovery(cluster)?.with_rule(names::RECOVER));
    };
    let member = cluster.desired.identity.member_name(ordinal);
    let is_counted = cluster.observed.status.recoveries >= recovery;
    (!is_counted).then(|| Plan::wait(Waiting::Recovering { member, trouble: None }))
}

/// If the other members regain quorum once the init container may have run, the survivor's log may have committed entries
/// that are not in theirs. It must not start as one of them. Its volume is retained, as theirs are.
fn remove_survivor_of_overtaken_recovery(cluster: &ClusterWithKnownMembers<'_>) -> Option<Plan> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    wal_commit::recorded_progress(observed).filter(|it| it.stage == WalCommitStage::Released)?;
    let (ordinal, id) = ordinal_and_id_forcing_new_cluster(desired, observed)?;
    cluster.gate.unhealthy_voters().find(|it| *it == id)?;
    if let Err(refusal) = cluster.gate.check_removal(id) {
        let member = desired.identity.member_name(ordinal);
        // The recovery has already deleted the other pods, so their quorum will not last.
        if cluster.voters().all(|(it, _)| it == ordinal || cluster.is_pod_terminating(it)) {
            let trouble = Some(observed.unresponsive_reason(ordinal));
            return Some(Plan::wait(Waiting::Recovering { member, trouble }));
        }
        let step = format!("remove {member}");
        return Some(Plan::wait(Waiting::QuorumAtRisk { step, refusal }));
    }
    let claim = observed.claims.get(&ordinal).filter(|it| it.bound && it.kept.is_none());
    let removal = Action::RemoveMember { ordinal, id, why: RemovalReason::RecoveryOvertaken };
    let action = Some(claim.map_or(removal, |it| retain_volume(ordinal, it)));
    Some(Plan { action, ..Plan::default() })
}

/// Finds the member that was started with `force-new-cluster`. Returns `(ordinal, ID, sequence number of recovery)`.
fn find_force_new_cluster_member(cluster: &ClusterWithKnownMembers<'_>) -> Option<(u32, u64, u32)> {
    cluster.members.iter().find_map(|(ordinal, member)| {
        let recovery = cluster.desired.identity.parse_recovery_number_from_name(&member.name)?;
        Some((*ordinal, member.id, recovery))
    })
}

/// Whether the survivor has yet to restart without `force-new-cluster`. One on a deleted PVC is replaced instead.
pub(in crate::plan) fn must_survivor_restart(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    find_force_new_cluster_member(cluster).is_some_and(|(ordinal, id, _)| {
        !would_pod_deletion_lose_data(cluster.desired, cluster.observed, ordinal)
            && cluster.observed.status_response_by_member_id(id).is_some()
    })
}

/// Ends a recovery by restarting the survivor without `force-new-cluster`.
pub(in crate::plan) fn finish_recovery(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let Some((ordinal, id, _)) = find_force_new_cluster_member(cluster) else {
        return PlannerRuleOutcome::from(delete_pod_of_removed_survivor(cluster));
    };
    let member = cluster.desired.identity.member_name(ordinal);
    if would_pod_deletion_lose_data(cluster.desired, cluster.observed, ordinal) {
        // A restart would delete the only copy of the data. Once its file has lost the flag, the member is replaced instead.
        let recovered = cluster.observed.status.recovered_at.as_ref();
        let is_refreshed = cluster.observed.pods.get(&ordinal).is_some_and(|pod| pod.refreshed)
            || recovered
                .is_some_and(|it| now.duration_since(it.0) > KUBELET_CONFIG_MAP_REFRESH_PERIOD);
        return if is_refreshed {
            PlannerRuleOutcome::Settled
        } else {
            PlannerRuleOutcome::Wait(Waiting::Recovering { member, trouble: None })
        };
    }
    if let Some(action) = remove_learner_of_old_cluster(cluster) {
        return PlannerRuleOutcome::Act(action);
    }
    // The survivor is the only member, unless members were added manually or because its PVC was deleted.
    if let Err(refusal) = cluster.gate.check_restart(id) {
        let step = format!("finish the quorum recovery by restarting {member}");
        return PlannerRuleOutcome::Wait(Waiting::QuorumAtRisk { step, refusal });
    }
    let pod = cluster.observed.pods.get(&ordinal).filter(|pod| !pod.terminating);
    let started = pod.and_then(|pod| pod.started);
    let is_named =
        started.is_some_and(|it| now.duration_since(it) >= SURVIVOR_STARTUP_GRACE_PERIOD);
    let restart = action_to_restart_pod(cluster.observed, ordinal, RestartReason::RecoveryOver);
    if let Some(action) = restart.filter(|_| is_named) {
        return PlannerRuleOutcome::Act(action);
    }
    // The survivor may never start again, for example after its PVC was deleted. The other rules must be able to
    // replace it.
    if cluster.observed.status_response_by_member_id(id).is_none() && cluster.gate.has_quorum() {
        return PlannerRuleOutcome::Settled;
    }
    PlannerRuleOutcome::Wait(Waiting::Recovering { member, trouble: cluster.pod_problem(ordinal) })
}

/// Deletes the pod of a survivor that was replaced instead of restarted. A removed member exits, and the kubelet restarts
/// its container at once. The kubelet cannot refresh the files of a pod whose PVC is gone, so after a recovery
/// without the init container, etcd would apply `force-new-cluster` again and accept writes as a second cluster.
fn delete_pod_of_removed_survivor(cluster: &ClusterWithKnownMembers<'_>) -> Option<Action> {
    let observed = cluster.observed;
    let (ordinal, _) = observed.pods.iter().find(|(ordinal, pod)| {
        let is_former = pod.refreshed && !pod.terminating && !cluster.members.contains_key(ordinal);
        is_former && !would_pod_deletion_lose_data(cluster.desired, observed, **ordinal)
    })?;
    action_to_restart_pod(observed, *ordinal, RestartReason::SurvivorRemoved)
        .filter(|_| observed.status.recoveries > 0)
}

/// Some etcd releases keep a learner across `force-new-cluster`. Its log can differ from the survivor's at the same term.
fn remove_learner_of_old_cluster(cluster: &ClusterWithKnownMembers<'_>) -> Option<Action> {
    let (ordinal, learner) = cluster.members.iter().find(|(_, it)| it.learner)?;
    let why = RemovalReason::LeftByRecovery;
    (cluster.voter_count() == 1).then_some(Action::RemoveMember {
        ordinal: *ordinal,
        id: learner.id,
        why,
    })
}

/// After a quorum recovery, makes the kubelet refresh the surviving member's mounted configuration file. This is needed
/// if the pod cannot be restarted without losing data. The stale file still has `force-new-cluster`, so after a
/// container crash, etcd would apply that flag again and remove the members that have joined since the recovery.
pub(in crate::plan) fn task_to_refresh_survivor_config(
    desired: &Desired,
    observed: &Observed,
) -> Option<Task> {
    let cluster = ClusterWithKnownMembers::from_membership(
        desired,
        observed,
        observed.membership.members()?,
    )?;
    let (ordinal, ..) = find_force_new_cluster_member(&cluster)?;
    let pod = observed.pods.get(&ordinal).filter(|pod| !pod.refreshed && !pod.terminating)?;
    let is_pinned = would_pod_deletion_lose_data(desired, observed, ordinal);
    let (pod, uid) = (desired.identity.member_name(ordinal), pod.uid.clone());
    (is_pinned && !is_force_new_cluster_set(observed)).then_some(Task::RefreshConfig { pod, uid })
}

/// Returns an action that protects the next unprotected volume from deletion during a quorum recovery. Every member's
/// volume except that of `survivor` is protected in turn, because it may hold writes that the survivor lacks.
pub(in crate::plan) fn retain_non_survivor_volumes(
    desired: &Desired,
    observed: &Observed,
    survivor: u32,
) -> Option<Action> {
    // After a stale cache, the status may record no PVC for the member, or another one. A PVC without a member in the
    // status has the data of a removed member.
    let holds_data = |ordinal: u32, claim: &ClaimView| {
        let name = desired.identity.member_name(ordinal);
        let mut members = observed.status.members.iter();
        members.all(|it| it.name != name || it.volume.as_ref().is_none_or(|it| *it == claim.uid))
            || is_running_from_current_pvc(observed, ordinal)
    };
    let claims = observed.claims.iter().filter(|(it, _)| **it != survivor);
    // An unbound PVC holds no data.
    let mut undecided = claims.filter(|(_, it)| it.kept.is_none() && !it.terminating && it.bound);
    let found = undecided.find(|(ordinal, claim)| holds_data(**ordinal, claim));
    let found = found.map(|(ordinal, claim)| retain_volume(*ordinal, claim));
    found.or_else(|| retain_volume_of_deleted_pvc(desired, observed, Some(survivor)))
}

/// Returns an action that retains the volume of a terminating PVC. Kubernetes would otherwise delete the volume, and
/// the member's data, when the pod stops. Skips the member with ordinal `except`.
pub(in crate::plan) fn retain_volume_of_deleted_pvc(
    desired: &Desired,
    observed: &Observed,
    except: Option<u32>,
) -> Option<Action> {
    let (ordinal, claim) = observed.claims.iter().find(|(ordinal, claim)| {
        is_deleted_without_retaining_volume(claim)
            && except != Some(**ordinal)
            && would_pod_deletion_lose_data(desired, observed, **ordinal)
    })?;
    Some(retain_volume(*ordinal, claim))
}

/// Returns an action that retains the volume of a member that a quorum recovery removed. Skips terminating PVCs.
///
/// This is a fallback for recoveries started by the operator's first release. Later releases retain the volumes before
/// the recovery starts.
pub(in crate::plan) fn action_to_retain_leftover_volume(
    cluster: &ClusterWithKnownMembers<'_>,
    is_of_new_member: impl Fn(u32) -> bool,
) -> Option<Action> {
    let status = &cluster.observed.status;
    if status.recoveries <= status.settled_recoveries || cluster.members.len() != 1 {
        return None;
    }
    let mut claims = cluster.observed.claims.iter();
    let (ordinal, claim) = claims.find(|(ordinal, claim)| {
        let is_left = !cluster.members.contains_key(ordinal) && claim.bound;
        let is_new = claim.created.is_some() && is_of_new_member(**ordinal);
        is_left && claim.kept.is_none() && !claim.terminating && !is_new
    })?;
    Some(retain_volume(*ordinal, claim))
}

pub(in crate::plan) fn retain_volume(ordinal: u32, claim: &ClaimView) -> Action {
    let volume = claim.volume.clone().unwrap_or_default();
    Action::KeepVolume { ordinal, uid: claim.uid.clone(), volume }
}

/// Returns the members' etcd config files during an outage, for use by any pod that is recreated.
///
/// - A valid existing file is updated to the desired settings and to `initial-cluster-state: existing`.
/// - A file that is missing, is invalid or sets `force-new-cluster` is rebuilt from the status.
fn config_files_during_outage(desired: &Desired, observed: &Observed) -> BTreeMap<String, String> {
    let mut files = observed.config.clone().unwrap_or_default();
    files.retain(|name, file| {
        let ours = member_config::ordinal_of_file(&desired.identity, name).is_some();
        let sound = member_config::member_id(file).is_some();
        ours && sound && !member_config::forces_new_cluster(file)
    });
    for (name, file) in &mut files {
        let ordinal = member_config::ordinal_of_file(&desired.identity, name);
        let joining = member_config::with_existing_as_cluster_state(file);
        let updated = ordinal.and_then(|it| {
            let updated = member_config::config_with_desired_settings(desired, it, &joining)?;
            Some(fence::config_with_fence_preserved(desired, it, &joining, updated))
        });
        *file = updated.unwrap_or(joining);
    }
    for (name, file) in voter_config_files_from_status(desired, observed) {
        files.entry(name).or_insert(file);
    }
    files
}

/// Builds configuration files for the voters in the status, so that they restart with their recorded IDs.
pub(in crate::plan) fn voter_config_files_from_status(
    desired: &Desired,
    observed: &Observed,
) -> BTreeMap<String, String> {
    let voters = observed.status.members.iter().filter(|m| !m.learner);
    let files = voters.filter_map(|member| {
        let ordinal = desired.identity.ordinal_of_name(&member.name)?;
        let name = member_config::file_name(&desired.identity, ordinal);
        let id = parse_member_id(&member.id)?;
        Some((name, member_config::config_for_started_member(desired, ordinal, id)))
    });
    files.collect()
}
