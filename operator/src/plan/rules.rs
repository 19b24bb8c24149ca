//! The planner's rules for members, in priority order. Each rule is implemented in its own module.
//!
//! Invariants: the order is the same with and without quorum. If a member's PVC was deleted, no rule deletes the
//! member's pod, because the data would be deleted with it.

use jiff::Timestamp;

use super::{
    Action, Cluster, Plan, Waiting,
    membership::{
        corruption, evacuate, external_members, external_removal, grow, peer_urls, replace,
        replace_volumes, shrink,
    },
    names::{GROW_VOLUMES, OTHER_RULES, RECOVER},
    outcome::RuleOutcome,
    pods::{
        blocking_pod, crash_backoff, fence, isolated_member, lost_ca, rollout, startup_deadlock,
    },
    recovery::recover,
    storage::{defragment, downgrade, volumes},
};
use crate::{observe::Observed, validate::Desired};

/// A planner rule that runs while the membership is known.
type RuleWithQuorum = fn(&Cluster<'_>, Timestamp) -> RuleOutcome;
/// A planner rule that runs without quorum. It may only take harmless actions that could end the outage.
type RuleWithoutQuorum = fn(&Desired, &Observed, Timestamp) -> Option<Action>;

const ROLLING_RESTART_RULE: &str = "restart outdated members";

/// The rules in priority order: repairs, changes in progress, replacements, scale-up, scale-down, and, once the
/// membership is stable, rolling restarts and defragmentation.
const RULES: [(&str, RuleWithQuorum, Option<RuleWithoutQuorum>); 25] = [
    (
        "restart unusable pods",
        replace::restart_unusable_pod,
        Some(replace::restart_unusable_pod_without_quorum),
    ),
    (
        "restart pods that block another member's pod",
        |cluster, _| action_to_rule_outcome(blocking_pod::restart_blocking_pod(cluster)),
        Some(|desired, observed, _| blocking_pod::unblock_pods_without_quorum(desired, observed)),
    ),
    (
        "restart broken members with an outdated template",
        rollout::restart_broken_member,
        Some(rollout::restart_broken_pod_without_quorum),
    ),
    (
        "restart members that trust only lost CAs",
        |&Cluster { desired, observed, .. }, _| {
            action_to_rule_outcome(lost_ca::restart_member_with_lost_ca(desired, observed))
        },
        Some(|desired, observed, _| lost_ca::restart_member_with_lost_ca(desired, observed)),
    ),
    (
        "skip the restart back-off of containers",
        |&Cluster { desired, observed, .. }, now| {
            action_to_rule_outcome(crash_backoff::skip_backoff(desired, observed, now))
        },
        Some(crash_backoff::skip_backoff),
    ),
    (
        "start members that are no longer fenced",
        |&Cluster { desired, observed, .. }, _| {
            action_to_rule_outcome(fence::restart_unfenced_member(desired, observed))
        },
        Some(|desired, observed, _| fence::restart_unfenced_member(desired, observed)),
    ),
    (
        "make the kubelet resync a stuck pod",
        |cluster, now| {
            action_to_rule_outcome(crash_backoff::resync_stuck_pod(cluster.observed, now))
        },
        Some(|_, observed, now| crash_backoff::resync_stuck_pod(observed, now)),
    ),
    (
        "break a startup deadlock of new members",
        |cluster, now| action_to_rule_outcome(startup_deadlock::break_deadlock(cluster, now)),
        None,
    ),
    (
        "restart isolated members",
        |cluster, now| {
            action_to_rule_outcome(isolated_member::restart_isolated_voter(cluster, now))
        },
        Some(isolated_member::restart_isolated_voter_without_quorum),
    ),
    ("promote learners", grow::reconcile_learners, None),
    ("replace members whose data is lost", replace::remove_member_with_lost_data, None),
    ("disarm CORRUPT alarms", |cluster, _| corruption::clear_corrupt_alarm(cluster), None),
    (
        "delete the PVCs of removed members",
        |cluster, _| shrink::delete_leftover_claim(cluster),
        None,
    ),
    ("update peer URLs", |cluster, _| peer_urls::update_peer_url(cluster), None),
    (
        "replace members whose PVC was deleted",
        |cluster, _| evacuate::replace_member_on_deleted_pvc(cluster),
        None,
    ),
    ("replace outdated volumes", replace_volumes::replace_outdated_volumes, None),
    ("add members", |cluster, _| grow::add_next_member(cluster), None),
    ("remove members", shrink::remove_surplus_member, None),
    (
        "remove external members",
        |cluster, _| external_members::remove_approved_member(cluster),
        None,
    ),
    ("stop fenced members", |cluster, _| fence::stop_next_fenced_member(cluster), None),
    (ROLLING_RESTART_RULE, rollout::restart_next_outdated_member, None),
    ("prepare an etcd downgrade", downgrade::prepare_downgrade, None),
    ("reclaim database space", defragment::reclaim_space, None),
    // Late, because a role or a policy that forbids this must not block the other rules.
    (
        "update the volume claim template",
        |cluster, now| action_to_rule_outcome(replace_volumes::update_claim_template(cluster, now)),
        None,
    ),
    ("wait for peer URL updates", |cluster, _| peer_urls::wait_for_url_updates(cluster), None),
];

/// Every name that [`Plan::rule`](super::Plan::rule) can have.
pub fn rule_names() -> impl Iterator<Item = &'static str> {
    OTHER_RULES.iter().copied().chain(RULES.into_iter().map(|(name, ..)| name))
}

/// Whether `plan` is a step in a rolling restart of healthy members, as opposed to a repair.
pub(crate) fn is_rolling_restart(plan: &Plan) -> bool {
    plan.rule == Some(ROLLING_RESTART_RULE)
}

fn action_to_rule_outcome(action: Option<Action>) -> RuleOutcome {
    action.map_or(RuleOutcome::Settled, RuleOutcome::Act)
}

/// Returns the first action that any rule proposes, or else the first reason to wait, with the name of that rule.
pub(super) fn evaluate_rules(
    cluster: &Cluster<'_>,
    now: Timestamp,
) -> (RuleOutcome, Option<&'static str>) {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let guard = |action| {
        let action = corruption::block_scaling_during_alarm(cluster, action)?;
        evacuate::prevent_data_loss_on_restart(desired, observed, action)
    };
    match recover::finish_recovery(cluster, now) {
        RuleOutcome::Settled => {}
        RuleOutcome::Act(action) => {
            return (guard(action).map_or_else(RuleOutcome::Wait, RuleOutcome::Act), Some(RECOVER));
        }
        wait @ RuleOutcome::Wait(_) => return (wait, Some(RECOVER)),
    }
    let mut waiting = None;
    for (name, rule, _) in RULES {
        match rule(cluster, now) {
            RuleOutcome::Act(action) => match guard(action) {
                Ok(action) => return (RuleOutcome::Act(action), Some(name)),
                Err(reason) => waiting = waiting.or(Some((reason, name))),
            },
            RuleOutcome::Wait(reason) => waiting = waiting.or(Some((reason, name))),
            RuleOutcome::Settled => {}
        }
    }
    if let Some((reason, name)) = waiting {
        return (RuleOutcome::Wait(reason), Some(name));
    }
    let settled = match (report_unhealthy_voter(cluster), report_rejected_spec(desired, observed)) {
        (RuleOutcome::Settled, RuleOutcome::Settled) => {
            external_members::report_external_members(cluster)
        }
        (RuleOutcome::Settled, decided) | (decided, _) => decided,
    };
    (settled, None)
}

/// Returns the first repair action that is safe without quorum, and the name of the rule that proposed it. If no rule
/// proposes a repair, falls back to a pending volume expansion, which needs no quorum either.
pub(super) fn repair_without_quorum(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<(Action, &'static str)> {
    let mut rules = RULES.into_iter().filter_map(|(name, _, unknown)| Some((name, unknown?)));
    let found = rules.find_map(|(name, rule)| {
        let action = rule(desired, observed, now)?;
        Some((evacuate::prevent_data_loss_on_restart(desired, observed, action).ok()?, name))
    });
    found.or_else(|| grow_volumes(desired, observed))
}

pub(super) fn grow_volumes(
    desired: &Desired,
    observed: &Observed,
) -> Option<(Action, &'static str)> {
    volumes::expand_next_volume(desired, observed).map(|action| (action, GROW_VOLUMES))
}

/// Reports a spec that cannot be applied, or an object of another owner that has a name that this cluster needs. The
/// planner reaches this rule only if no other rule has work to do.
fn report_rejected_spec(desired: &Desired, observed: &Observed) -> RuleOutcome {
    let version = desired.version_refused.map(Waiting::VersionRefused);
    let why = desired.refused.clone();
    let version = version.or(why.map(|why| Waiting::SpecRefused { why }));
    let unowned = || observed.strangers.first().cloned().map(Waiting::NotOurs);
    let waiting = version.or_else(|| volumes::reject_unsupported_storage_edit(desired, observed));
    waiting.or_else(unowned).map_or(RuleOutcome::Settled, RuleOutcome::Wait)
}

fn report_unhealthy_voter(cluster: &Cluster<'_>) -> RuleOutcome {
    let Some(id) = cluster.gate.unhealthy_voters().next() else { return RuleOutcome::Settled };
    if let Some(waiting) = fence::wait_while_fenced(cluster) {
        return RuleOutcome::Wait(waiting);
    }
    let why = [Some(cluster.unhealthy_reason(id)), external_removal::removal_advice(cluster, id)];
    let why = why.into_iter().flatten().collect::<Vec<_>>().join(". ");
    RuleOutcome::Wait(Waiting::VoterUnhealthy { member: cluster.member_name(id), why })
}
