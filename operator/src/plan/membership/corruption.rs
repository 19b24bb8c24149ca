//! Protects the intact copies of the data during a `CORRUPT` alarm, and disarms the alarm afterwards.
//!
//! A new member copies the leader's data, even if that is corrupt. A majority of equal hashes can therefore be wrong.

use std::collections::BTreeSet;

use crate::{
    api::{NextStep, StepAction, StepLoss},
    etcd::MemberStatusResponse,
    observe::CorruptionVerdict,
    plan::{
        Action, ClusterWithKnownMembers, DataLossEvidence, RemovalReason, Waiting,
        outcome::PlannerRuleOutcome, recovery::recover,
    },
};

/// While the voters' data may differ, blocks a membership change (`action`) that could alter which data the majority
/// has. Adding a voter could give the corrupt data a majority, and a planned removal could delete the only intact copy.
pub(in crate::plan) fn block_scaling_while_data_differs(
    cluster: &ClusterWithKnownMembers<'_>,
    action: Action,
) -> Result<Action, Waiting> {
    let ClusterWithKnownMembers { desired, observed, .. } = cluster;
    let has_alarm = observed.all_reports().any(MemberStatusResponse::has_any_corrupt_alarm);
    let differs = !observed.diverged_voters.is_empty();
    if !(has_alarm || differs) || !could_change_voter_majority(cluster, &action) {
        return Ok(action);
    }
    // A member whose PVC was deleted cannot be replaced now, and an eviction would destroy its copy.
    let retain = recover::retain_volume_of_deleted_pvc(desired, observed, None);
    // The status tells the user how to replace the outvoted member, whose copy may be the intact one.
    let retain = retain.or_else(|| {
        let ordinal = outvoted_ordinal(cluster).filter(|_| !has_alarm)?;
        let claim = observed.claims.get(&ordinal).filter(|it| it.bound && it.kept.is_none())?;
        Some(recover::retain_volume(ordinal, claim))
    });
    retain
        .ok_or_else(|| if has_alarm { Waiting::CorruptAlarm } else { describe_difference(cluster) })
}

/// Returns the step that replaces the one voter whose data differs from a majority's.
pub(in crate::plan) fn step_to_replace_outvoted_member(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<NextStep> {
    let (identity, ordinal) = (&cluster.desired.identity, outvoted_ordinal(cluster)?);
    let member = identity.member_name(ordinal);
    let deletions =
        [StepAction::delete("pvc", identity.pvc_name(ordinal)), StepAction::delete("pod", &member)];
    let goal = format!("replace {member}, if you trust the data of the majority");
    Some(NextStep::new(goal, StepLoss::OneCopy, deletions))
}

fn outvoted_ordinal(cluster: &ClusterWithKnownMembers<'_>) -> Option<u32> {
    let groups = &cluster.observed.diverged_voters;
    let is_alone = |id| groups.iter().any(|it| it.len() == 1 && it.contains(&id));
    let has_majority = groups.iter().any(|it| it.len() > cluster.gate.voter_count() / 2);
    cluster.voters().find(|(_, it)| has_majority && is_alone(it.id)).map(|(ordinal, _)| ordinal)
}

fn describe_difference(cluster: &ClusterWithKnownMembers<'_>) -> Waiting {
    let (groups, identity) = (&cluster.observed.diverged_voters, &cluster.desired.identity);
    let names = |ids: &BTreeSet<u64>| {
        let mut names: Vec<String> = ids.iter().map(|id| cluster.member_name(*id)).collect();
        names.sort();
        format!("[{}]", names.join(", "))
    };
    let commands = step_to_replace_outvoted_member(cluster).map(|step| {
        let commands = step.actions.iter().map(|it| it.render(&identity.name, &identity.namespace));
        commands.collect::<Vec<_>>().join(" and ")
    });
    let mut groups: Vec<String> = groups.iter().map(names).collect();
    groups.sort();
    Waiting::DataDiffers { groups: groups.join(", "), commands }
}

fn could_change_voter_majority(cluster: &ClusterWithKnownMembers<'_>, action: &Action) -> bool {
    use RemovalReason::{DataLost, Misplaced, ScaleDown, VolumeOutdated};
    let voters = || cluster.voters().map(|(_, voter)| voter).chain(cluster.external_voters());
    let is_voter = |id| voters().any(|it| it.id == id);
    // Replacing a corrupt member waits for voters that are down, so those must stay removable.
    let responds = |id| cluster.observed.status_response_by_member_id(id).is_some();
    match *action {
        Action::AddLearner { .. } | Action::Promote { .. } => true,
        Action::RemoveMember { id, why: ScaleDown | VolumeOutdated | Misplaced, .. } => {
            is_voter(id) && (responds(id) || corrupt_ordinals(cluster).is_empty())
        }
        Action::RemoveMember { id, why: DataLost(DataLossEvidence::VolumeGoing), .. }
        | Action::RemoveOther { id, .. } => is_voter(id) && responds(id),
        _ => false,
    }
}

/// Returns the managed members whose data differs from the majority's, by ordinal.
fn corrupt_ordinals(cluster: &ClusterWithKnownMembers<'_>) -> Vec<u32> {
    let is_corrupt = |id| cluster.observed.corruption.is_member_corrupt(id);
    cluster.voters().filter(|(_, it)| is_corrupt(it.id)).map(|(ordinal, _)| ordinal).collect()
}

/// Returns an action that retains the volume of one member whose hash differs from the majority's. Such a member may
/// hold the only intact data, because a corrupt leader sends its database to every new or lagging member.
pub(super) fn retain_next_diverged_member_volume(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Action> {
    corrupt_ordinals(cluster).into_iter().find_map(|ordinal| {
        let claim = cluster.observed.claims.get(&ordinal)?;
        (claim.bound && claim.kept.is_none()).then(|| recover::retain_volume(ordinal, claim))
    })
}

/// Disarms a stale `CORRUPT` alarm, because the alarm blocks writes on the whole cluster. An alarm is stale if the
/// member that it names was removed, or if no member is corrupt.
///
/// Does nothing while the voters' data could differ. A new member would copy the leader's data, and could then
/// outvote the only intact copy.
pub(in crate::plan) fn clear_corrupt_alarm(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    if could_voters_differ(cluster) {
        return PlannerRuleOutcome::Settled;
    }
    let reports = cluster.observed.all_reports();
    let are_all_intact = cluster.observed.corruption == CorruptionVerdict::Nobody;
    let members = cluster.members.values().chain(&cluster.external_members);
    let is_gone = |id| id != 0 && members.clone().all(|member| member.id != id);
    let mut alarmed = reports.flat_map(MemberStatusResponse::corrupt_alarm_member_ids);
    let gone = alarmed.find(|id| are_all_intact || is_gone(*id));
    let Some(id) = gone else { return PlannerRuleOutcome::Settled };
    PlannerRuleOutcome::Act(
        remove_possibly_corrupt_learner(cluster).unwrap_or(Action::DisarmAlarm { id }),
    )
}

/// Whether the voters' hashes differ, or were inconclusive although all voters respond and none is external.
fn could_voters_differ(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let responds = |id| cluster.observed.status_response_by_member_id(id).is_some();
    match cluster.observed.corruption {
        CorruptionVerdict::Disputed(_) => true,
        CorruptionVerdict::Unclear => {
            cluster.gate.voter_count() > 1
                && cluster.external_voters().next().is_none()
                && cluster.voters().all(|(_, voter)| responds(voter.id))
        }
        _ => !corrupt_ordinals(cluster).is_empty(),
    }
}

/// Returns the next step in removing a learner, if there is one, before a `CORRUPT` alarm is disarmed. The learner may
/// be corrupt, because the corruption check compares only the voters' data.
fn remove_possibly_corrupt_learner(cluster: &ClusterWithKnownMembers<'_>) -> Option<Action> {
    let (ordinal, learner) = cluster.learners().next()?;
    // A single voter may itself be the corrupt member.
    let may_be_only_intact_copy = cluster.gate.voter_count() == 1 && learner.has_started();
    let claim = cluster.observed.claims.get(&ordinal).filter(|_| may_be_only_intact_copy);
    if let Some(claim) = claim.filter(|it| it.bound && it.kept.is_none()) {
        return Some(recover::retain_volume(ordinal, claim));
    }
    Some(Action::RemoveMember { ordinal, id: learner.id, why: RemovalReason::LearnerUnverified })
}
