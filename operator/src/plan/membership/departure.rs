//! Removes one member: checks that the cluster can spare it, retains what must outlive it, and transfers leadership.
//!
//! Invariants: every removal passes the quorum safety gate. A member is removed before its pod is.

use super::{
    corruption, external_members, steps,
    target::{Departure, Leaver},
};
use crate::plan::{
    Action, ClusterWithKnownMembers, DataLossEvidence, RemovalReason, Waiting, drain,
    outcome::PlannerRuleOutcome, pods::fence, recovery::recover,
};

pub(super) fn plan_departure(
    cluster: &ClusterWithKnownMembers<'_>,
    leaver: Leaver<'_>,
) -> PlannerRuleOutcome {
    let (Leaver { ordinal, .. }, id) = (leaver, leaver.member.id);
    if let Some(waiting) = why_member_must_stay(cluster, leaver) {
        return PlannerRuleOutcome::Wait(waiting);
    }
    if let Some(retain) = volume_to_retain(cluster, leaver) {
        return PlannerRuleOutcome::Act(retain);
    }
    let why = match leaver.why {
        Departure::DataLost(loss) => RemovalReason::DataLost(loss),
        Departure::PvcDeleted => RemovalReason::DataLost(DataLossEvidence::VolumeGoing),
        Departure::Down => RemovalReason::Down,
        Departure::VolumeOutdated => RemovalReason::VolumeOutdated,
        Departure::Misplaced | Departure::CannotRestart => RemovalReason::Misplaced,
        Departure::Surplus => RemovalReason::ScaleDown,
    };
    if cluster.observed.leader() == Some(id) {
        if let Some(transfer) = steps::leadership_transfer_action(cluster, ordinal, id) {
            return PlannerRuleOutcome::Act(transfer);
        }
        // A repair is worth an election.
        if why.is_planned() {
            return PlannerRuleOutcome::Wait(wait_for_next_leader(cluster, id));
        }
    }
    PlannerRuleOutcome::Act(Action::RemoveMember { ordinal, id, why })
}

fn why_member_must_stay(
    cluster: &ClusterWithKnownMembers<'_>,
    leaver: Leaver<'_>,
) -> Option<Waiting> {
    let (id, name) = (leaver.member.id, cluster.member_name(leaver.member.id));
    let step = match leaver.why {
        Departure::Surplus => {
            let refusal = cluster.gate.check_removal(id).err();
            let step = format!("remove {name}");
            return fence::why_fence_delays_scaling(cluster)
                .or_else(|| external_members::why_external_voters_block_scale_to_zero(cluster))
                .or(refusal.map(|refusal| Waiting::QuorumAtRisk { step, refusal }))
                .or_else(|| wait_for_another_ready_pod(cluster, leaver.ordinal));
        }
        Departure::DataLost(loss) => format!("replace {name} ({loss})"),
        Departure::PvcDeleted => format!("replace {name} ({})", DataLossEvidence::VolumeGoing),
        _ => format!("replace {name}"),
    };
    Some(fence::quorum_at_risk(cluster, step, steps::check_can_remove(cluster, id).err()?))
}

fn volume_to_retain(cluster: &ClusterWithKnownMembers<'_>, leaver: Leaver<'_>) -> Option<Action> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    match leaver.why {
        // Nothing shows that the data on these volumes is lost.
        Departure::Down | Departure::DataLost(DataLossEvidence::HeldBack) => {
            let claim = observed.claims.get(&leaver.ordinal);
            let claim = claim.filter(|it| it.bound && it.kept.is_none())?;
            Some(recover::retain_volume(leaver.ordinal, claim))
        }
        Departure::DataLost(_) => corruption::retain_next_diverged_member_volume(cluster),
        // Volumes outlive a move to external members, even if their PVCs were deleted.
        Departure::Surplus if !cluster.external_members.is_empty() => {
            recover::retain_volume_of_deleted_pvc(desired, observed, None)
        }
        _ => None,
    }
}

fn wait_for_next_leader(cluster: &ClusterWithKnownMembers<'_>, leader: u64) -> Waiting {
    let name = cluster.member_name(leader);
    let successor = cluster.voters().map(|it| it.1.id).find(|id| *id != leader);
    let reason = successor.map_or_else(
        || "it cannot transfer leadership".to_owned(),
        |id| cluster.why_member_is_unhealthy(id),
    );
    let why = format!(
        "{reason}. The operator must remove the leader {name}, so it waits until another voter is \
         healthy and can take over leadership"
    );
    Waiting::VoterUnhealthy { member: successor.map_or(name, |id| cluster.member_name(id)), why }
}

/// Returns a reason to delay removing the member with ordinal `leaving`, if it is the client Service's only endpoint
/// and a healthy voter that stays is not ready yet. That happens just after a learner is promoted, because its pod
/// becomes ready only at the next readiness probe.
fn wait_for_another_ready_pod(
    cluster: &ClusterWithKnownMembers<'_>,
    leaving: u32,
) -> Option<Waiting> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    if !drain::is_only_serving_pod(observed, leaving) {
        return None;
    }
    let (ordinal, _) = cluster.voters().find(|(ordinal, member)| {
        *ordinal < desired.size
            && cluster.gate.is_healthy(member.id)
            && observed.pods.get(ordinal).is_some_and(|pod| !pod.ready)
    })?;
    let name = |ordinal| desired.identity.member_name(ordinal);
    Some(Waiting::OnlyEndpoint { member: name(leaving), unready: name(ordinal) })
}
