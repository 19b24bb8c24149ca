//! Replaces members that have lost their data. The operator derives each step from the observed state alone:
//!
//! 1. Remove the member from etcd, if enough healthy voters remain for quorum.
//! 2. Delete its PVC (see `shrink`).
//! 3. Add a learner with the same ordinal (see `grow`).
//! 4. Restart the pod if it still mounts the old volume.

use jiff::{SignedDuration, Timestamp};

use super::{corruption, data_loss, steps};
use crate::{
    etcd::exit_cause::ExitCause,
    observe::{ClaimView, DroppedMemberDataRetention, Observed, PodView, VolumeReachability},
    plan::{
        Action, ClusterWithKnownMembers, DataLossEvidence, RemovalReason, RestartReason,
        outcome::PlannerRuleOutcome,
        pods::{fence, restart},
    },
    validate::Desired,
};

/// The time that a new pod gets to receive its configuration file and volume before it counts as stuck.
const POD_STARTUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(5);

/// Plans the removal of a member that has lost its data. All such members are removed before any is added, because etcd
/// rejects new members while a voter is unreachable.
pub(in crate::plan) fn remove_member_with_lost_data(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let answers = |id| cluster.observed.status_response_by_member_id(id).is_some();
    let lost = cluster.members.iter().filter_map(|(ordinal, member)| {
        let loss = data_loss::detect_data_loss(cluster.observed, *ordinal, member.id, now)?;
        let had_data = member.has_started()
            || cluster.is_voter_with_volume_in_status(member)
            || (!member.learner && answers(member.id))
            || loss.proves_member_had_data();
        let needs_new_pvc = loss == DataLossEvidence::VolumeUnreachable
            && !is_lost_pvc_kept(cluster.observed, *ordinal);
        (had_data || needs_new_pvc).then_some((*ordinal, *member, loss))
    });
    let mut waiting = None;
    for (ordinal, member, loss) in lost {
        if let Err(refusal) = steps::check_can_remove(cluster, member.id) {
            let name = cluster.desired.identity.member_name(ordinal);
            let step = format!("replace {name} ({loss})");
            waiting = waiting.or(Some(fence::quorum_at_risk(cluster, step, refusal)));
            continue;
        }
        if let Some(retain) = corruption::retain_next_diverged_member_volume(cluster) {
            return PlannerRuleOutcome::Act(retain);
        }
        if cluster.observed.leader() == Some(member.id)
            && let Some(handover) = steps::leadership_transfer_action(cluster, ordinal, member.id)
        {
            return PlannerRuleOutcome::Act(handover);
        }
        let why = RemovalReason::DataLost(loss);
        return PlannerRuleOutcome::Act(Action::RemoveMember { ordinal, id: member.id, why });
    }
    waiting.map_or(PlannerRuleOutcome::Settled, PlannerRuleOutcome::Wait)
}

/// Whether the operator keeps this PVC although its volume is gone, so that a replacement member would inherit it.
fn is_lost_pvc_kept(observed: &Observed, ordinal: u32) -> bool {
    observed.claims.get(&ordinal).is_some_and(|claim| {
        claim.kept == Some(DroppedMemberDataRetention::Claim)
            && claim.home == VolumeReachability::Gone
    })
}

/// Restarts a pod in which etcd can never start. There are three cases: the PVC was deleted before the pod ran; a new
/// member's pod still mounts the previous member's volume; or a new member's pod has no configuration file.
pub(in crate::plan) fn restart_pod_that_cannot_start_etcd(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let unusable = cluster.members.iter().find_map(|(ordinal, member)| {
        let observed = cluster.observed;
        if will_never_get_volume(observed, *ordinal, now) {
            return restart::action_to_restart_pod(observed, *ordinal, RestartReason::VolumeGone);
        }
        let pod = observed.pods.get(ordinal).filter(|pod| !pod.terminating)?;
        if member.has_started() {
            return None;
        }
        let claim = observed.claims.get(ordinal);
        let holds_old_volume = member.learner && claim.is_some_and(|claim| claim.terminating);
        let lacks_file = is_pod_stuck_starting(pod, now)
            && data_loss::last_exit_cause(pod) == Some(ExitCause::NoConfiguration)
            && observed.status_response_by_member_id(member.id).is_none();
        let unusable = holds_old_volume || lacks_file;
        unusable.then(|| {
            restart::action_to_restart_pod(observed, *ordinal, RestartReason::EarlierMember)
        })?
    });
    unusable.map_or(PlannerRuleOutcome::Settled, PlannerRuleOutcome::Act)
}

/// Restarts a pod that will never get its volume. Safe even without quorum, because etcd cannot be running in that pod.
pub(in crate::plan) fn plan_restart_of_pod_with_lost_volume(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    let mut pods = observed.pods.keys().filter(|_| desired.size > 0);
    let ordinal = pods.find(|ordinal| will_never_get_volume(observed, **ordinal, now))?;
    restart::action_to_restart_pod(observed, *ordinal, RestartReason::VolumeGone)
}

/// Whether a stuck pod will never get a volume, because its PVC is missing or was recreated after the pod was
/// scheduled. The StatefulSet controller does not repair this while the pod exists.
fn will_never_get_volume(observed: &Observed, ordinal: u32, now: Timestamp) -> bool {
    let pod = observed.pods.get(&ordinal).filter(|pod| is_pod_stuck_starting(pod, now));
    let claim = observed.claims.get(&ordinal);
    let has_no_volume =
        |pod| claim.is_none_or(|claim| is_claim_recreated_after_pod_scheduled(claim, pod));
    // A member that responds is running, even if the kubelet has not reported that yet.
    observed.status_response_by_ordinal(ordinal).is_none() && pod.is_some_and(has_no_volume)
}

/// Whether the PVC was recreated after its pod was scheduled. With `WaitForFirstConsumer`, such a PVC never gets a
/// volume: only the scheduler triggers provisioning, and the scheduler ignores pods that are already scheduled.
fn is_claim_recreated_after_pod_scheduled(claim: &ClaimView, pod: &PodView) -> bool {
    let is_pending = !claim.has_persistent_volume() && !claim.terminating;
    is_pending && claim.created >= pod.created && pod.node.is_some() && !pod.has_run()
}

fn is_pod_stuck_starting(pod: &PodView, now: Timestamp) -> bool {
    let age = pod.created.map(|created| now.duration_since(created));
    !pod.terminating && !pod.running && age.is_some_and(|age| age > POD_STARTUP_GRACE_PERIOD)
}
