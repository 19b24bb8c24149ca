//! The membership procedure: takes the next step towards the [`Target`].
//!
//! A new member gets a node and a volume, catches up as a learner, and is promoted. A leaving member transfers its
//! leadership, is removed, and then gives up its pod and PVC.
//!
//! Invariants: voters change one at a time. A stage that has to wait does not hold up the later ones.

use jiff::Timestamp;

use super::{
    departure::plan_departure,
    learner, leftovers,
    spare::why_replacement_must_wait,
    stale_connections,
    target::{Departure, Leaver, Target, choose_target},
    vacancy,
};
use crate::plan::{
    ClusterWithKnownMembers, Waiting,
    outcome::{PlannerRuleOutcome, first_action_or_wait},
    pods::{maintenance, restart_guard},
    storage::claim_template,
};

type Stage = fn(&ClusterWithKnownMembers<'_>, &Target<'_>, Timestamp) -> PlannerRuleOutcome;

const STAGES: [Stage; 8] = [
    |cluster, _, now| stale_connections::restart_follower(cluster, now).into(),
    learner::promote_or_withdraw_learners,
    |cluster, target, _| remove_first_removable(cluster, &target.lost),
    leftovers::release_objects_of_former_members,
    replace_down_voter,
    replace_serving_voter,
    vacancy::fill_vacancy,
    |cluster, target, _| match &target.surplus {
        Ok(leaver) => remove_first_removable(cluster, leaver.as_slice()),
        Err(waiting) => PlannerRuleOutcome::Wait(waiting.clone()),
    },
];

pub(in crate::plan) fn next_membership_step(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let target = choose_target(cluster, now);
    let outcomes = STAGES.iter().map(|stage| stage(cluster, &target, now));
    let step = first_action_or_wait(outcomes.map(|it| restart_guard::guard_outcome(cluster, it)));
    let is_healthy = cluster.gate.unhealthy_voters().next().is_none();
    // Of several waits, this one must reach the caller, which then holds back restarts.
    if is_healthy
        && matches!(step, PlannerRuleOutcome::Wait(_))
        && let pending @ PlannerRuleOutcome::Wait(Waiting::CandidatePending {
            is_brief: true, ..
        }) = vacancy::fill_vacancy(cluster, &target, now)
    {
        return pending;
    }
    step
}

/// The one stage that also runs while a quorum recovery is being finished.
pub(in crate::plan) fn remove_member_with_lost_data(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    remove_first_removable(cluster, &choose_target(cluster, now).lost)
}

fn remove_first_removable(
    cluster: &ClusterWithKnownMembers<'_>,
    leavers: &[Leaver<'_>],
) -> PlannerRuleOutcome {
    first_action_or_wait(leavers.iter().map(|it| plan_departure(cluster, *it)))
}

/// etcd may reject a new member while a voter is down, so the voter leaves first. A pod that has started at the vacancy
/// shows that its successor will find room.
fn replace_down_voter(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let Some(leaver) = target.down else { return PlannerRuleOutcome::Settled };
    let has_successor = cluster.voter_count() > cluster.desired.size;
    match target.vacancy.filter(|_| !has_successor) {
        Some(ordinal) if !vacancy::has_candidate_run(cluster, ordinal, now) => {
            PlannerRuleOutcome::Wait(Waiting::VoterUnhealthy {
                member: cluster.member_name(leaver.member.id),
                why: format!(
                    "{}. The operator replaces it once the spare pod {} starts ({}). If that pod \
                     stays Pending, add a node or relax the scheduling rules",
                    cluster.why_member_is_unhealthy(leaver.member.id),
                    cluster.desired.identity.member_name(ordinal),
                    cluster.observed.unresponsive_reason(ordinal),
                ),
            })
        }
        None if !has_successor => PlannerRuleOutcome::Settled,
        _ => plan_departure(cluster, leaver),
    }
}

/// Removes a voter that still has its data once a spare has joined, or says why its replacement cannot go on.
fn replace_serving_voter(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let Some(leaver) = target.replaced else { return wait_for_maintenance_window(cluster, now) };
    if cluster.has_learners() {
        return PlannerRuleOutcome::Settled;
    }
    let is_unhealthy = cluster.gate.unhealthy_voters().next().is_some();
    match (target.vacancy, why_replacement_must_wait(cluster, leaver)) {
        (_, Some(_)) if is_unhealthy && leaver.why != Departure::PvcDeleted => {
            PlannerRuleOutcome::Settled
        }
        (None, _) if leaver.why == Departure::PvcDeleted => plan_departure(cluster, leaver),
        (_, Some(waiting)) => PlannerRuleOutcome::Wait(waiting),
        (None, None) => plan_departure(cluster, leaver),
        (Some(_), None) => PlannerRuleOutcome::Settled,
    }
}

fn wait_for_maintenance_window(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let is_wanted = claim_template::may_replace_outdated_pvcs(cluster, now)
        && cluster.gate.unhealthy_voters().next().is_none();
    let what = || "replacing the members' volumes".to_owned();
    let waiting =
        || maintenance::why_waiting_for_maintenance_window(desired, observed, now, what());
    is_wanted.then(waiting).flatten().into()
}
