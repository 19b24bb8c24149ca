//! The membership procedure: takes the next step towards the [`Target`].
//!
//! A new member gets a node and a volume, catches up as a learner, and is promoted. A leaving member transfers its
//! leadership, is removed, and then gives up its pod and PVC.
//!
//! Invariants: voters change one at a time. A stage that has to wait does not hold up the later ones.

use jiff::Timestamp;

use super::{
    departure::plan_departure,
    learner, leftovers, stale_connections, steps,
    target::{Departure, Leaver, Target, choose_target},
    vacancy,
};
use crate::{
    observe::RestartRoom,
    plan::{
        Action, ClusterWithKnownMembers, Waiting,
        outcome::{PlannerRuleOutcome, first_action_or_wait},
        pods::{maintenance, restart_guard, rollout},
        storage::{claim_template, outdated_volumes},
    },
};

type Stage = fn(&ClusterWithKnownMembers<'_>, &Target<'_>, Timestamp) -> PlannerRuleOutcome;

const STAGES: [Stage; 8] = [
    |cluster, _, now| stale_connections::restart_follower(cluster, now).into(),
    learner::promote_or_withdraw_learners,
    |cluster, target, _| remove_first_removable(cluster, &target.lost),
    leftovers::release_objects_of_former_members,
    replace_down_voter,
    replace_serving_voter,
    fill_vacancy,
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
    first_action_or_wait(outcomes.map(|it| restart_guard::guard_outcome(cluster, it)))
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

/// Returns why a spare may not join for `leaver` now. Nor may a member leave on schedule then.
fn why_replacement_must_wait(
    cluster: &ClusterWithKnownMembers<'_>,
    leaver: Leaver<'_>,
) -> Option<Waiting> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let member = || desired.identity.member_name(leaver.ordinal);
    match leaver.why {
        // etcd rejects new members while a voter is unreachable.
        Departure::PvcDeleted => {
            steps::why_external_voter_blocks_member_add(cluster).or_else(|| {
                cluster.gate.unhealthy_voters().next()?;
                Some(Waiting::VolumeGoing { member: member() })
            })
        }
        Departure::VolumeOutdated => {
            let template = outdated_volumes::is_claim_template_outdated(desired, observed)
                .then(|| "the StatefulSet has the new volume claim template".to_owned());
            let why =
                template.or_else(|| rollout::describe_wait_before_disruption(cluster, &[]))?;
            let left = outdated_volumes::voters_with_outdated_pvc(cluster).count();
            Some(Waiting::VolumeReplacement { left, why })
        }
        Departure::CannotRestart if !claim_template::may_replace_serving_members(cluster) => {
            let why = format!(
                "no node that can mount the volume of {} fits its new pod, and no member is \
                 replaced during a NOSPACE alarm, a fence or a migration",
                member()
            );
            Some(Waiting::NoRoom { member: desired.identity.member_name(desired.size), why })
        }
        Departure::CannotRestart => {
            let why = rollout::describe_wait_before_disruption(cluster, &[])?;
            let left = observed.restart_room.values().filter(|it| **it == RestartRoom::Missing);
            Some(Waiting::VolumeReplacement { left: left.count(), why })
        }
        _ => rollout::describe_wait_before_disruption(cluster, &[])
            .map(|why| Waiting::Moving { member: member(), why }),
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

/// Adds a missing member, or a spare.
fn fill_vacancy(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let Some(ordinal) = target.vacancy else { return PlannerRuleOutcome::Settled };
    if let Some(restart) = vacancy::restart_unsuitable_candidate(cluster, target, now) {
        return PlannerRuleOutcome::Act(restart);
    }
    let may_be_spare =
        target.replaced.is_some_and(|it| why_replacement_must_wait(cluster, it).is_none());
    if target.down.is_some() || cluster.has_every_ordinal() && !may_be_spare {
        return PlannerRuleOutcome::Settled;
    }
    match vacancy::why_member_cannot_join(cluster, target, ordinal, now) {
        Some(waiting) => PlannerRuleOutcome::Wait(waiting),
        None => PlannerRuleOutcome::Act(Action::AddLearner { ordinal }),
    }
}
