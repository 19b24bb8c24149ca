//! The planner's rules for members, in priority order. Each rule is implemented in its own module.
//!
//! Invariants: the order is the same with and without quorum. If a member's PVC was deleted, no rule deletes the
//! member's pod, because the data would be deleted with it.

use Rule::{Always, Either, WithQuorum};
use jiff::Timestamp;

use super::{
    Action, ClusterWithKnownMembers, Plan, Waiting,
    membership::{corruption, downtime, external_members, external_removal, peer_urls, procedure},
    names::{GROW_VOLUMES, OTHER_RULES, RECOVER},
    outcome::PlannerRuleOutcome,
    pods::{
        blocking_pod, crash_backoff, fence, isolated_member, login, lost_ca, restart_guard,
        rollout, startup_deadlock, unusable_pod,
    },
    recovery::recover,
    storage::{claim_template, defragment, downgrade, outdated_volumes, volumes},
};
use crate::{observe::Observed, validate::Desired};

type QuorumRule = fn(&ClusterWithKnownMembers<'_>, Timestamp) -> PlannerRuleOutcome;
/// A rule that needs no quorum. It may only take harmless actions that could end an outage.
type Repair = fn(&Desired, &Observed, Timestamp) -> Option<Action>;

#[derive(Clone, Copy)]
enum Rule {
    WithQuorum(QuorumRule),
    Always(Repair),
    /// The first runs while the membership is known, and the second otherwise.
    Either(QuorumRule, Repair),
}

const CLAIM_TEMPLATE_RULE: &str = "update the volume claim template";
const ROLLING_RESTART_RULE: &str = "restart outdated members";

/// The rules in priority order: repairs of pods, the membership procedure, and, once the
/// membership is stable, rolling restarts and defragmentation.
const PLANNER_RULES_BY_PRIORITY: [(&str, Rule); 19] = [
    (
        "restart unusable pods",
        Either(
            unusable_pod::restart_pod_that_cannot_start_etcd,
            unusable_pod::plan_restart_of_pod_with_lost_volume,
        ),
    ),
    ("restart pods that block another member's pod", Always(blocking_pod::restart_blocking_pod)),
    (
        "restart broken members with an outdated template",
        Either(rollout::restart_broken_member, rollout::restart_broken_pod_during_quorum_loss),
    ),
    (
        "restart members that trust only lost CAs",
        Always(lost_ca::restart_member_trusting_only_lost_cas),
    ),
    (
        "skip the restart back-off of containers",
        Always(crash_backoff::recreate_pod_to_skip_backoff),
    ),
    (
        "start members that are no longer fenced",
        Always(|desired, observed, _| fence::restart_unfenced_member(desired, observed)),
    ),
    (
        "make the kubelet resync a stuck pod",
        Always(|_, observed, now| crash_backoff::wake_kubelet_for_stuck_pod(observed, now)),
    ),
    (
        "break a startup deadlock of new members",
        WithQuorum(|it, now| startup_deadlock::restart_deadlocked_member(it, now).into()),
    ),
    (
        "restart isolated members",
        Either(
            |it, now| isolated_member::restart_isolated_voter(it, now).into(),
            isolated_member::restart_isolated_voter_if_leaderless,
        ),
    ),
    ("disarm CORRUPT alarms", WithQuorum(|it, _| corruption::clear_corrupt_alarm(it))),
    ("update peer URLs", WithQuorum(|it, _| peer_urls::update_peer_url(it))),
    ("change the membership", WithQuorum(procedure::next_membership_step)),
    (
        "remove external members",
        WithQuorum(|it, _| external_members::remove_external_member_if_approved(it)),
    ),
    ("stop fenced members", WithQuorum(|it, _| fence::stop_next_fenced_member(it))),
    (
        ROLLING_RESTART_RULE,
        Either(rollout::restart_next_outdated_member, |desired, observed, _| {
            login::restart_member_to_enable_login(desired, observed)
        }),
    ),
    ("prepare an etcd downgrade", WithQuorum(downgrade::prepare_downgrade)),
    ("reclaim database space", WithQuorum(defragment::defragment_or_disarm_nospace_alarm)),
    // Late, because a role or a policy that forbids this must not block the other rules.
    (
        CLAIM_TEMPLATE_RULE,
        WithQuorum(|it, now| claim_template::plan_claim_template_update(it, now).into()),
    ),
    ("wait for peer URL updates", WithQuorum(|it, _| peer_urls::wait_for_peer_url_updates(it))),
];

/// Every name that [`Plan::rule`](super::Plan::rule) can have.
pub fn rule_names() -> impl Iterator<Item = &'static str> {
    OTHER_RULES.iter().copied().chain(PLANNER_RULES_BY_PRIORITY.into_iter().map(|(name, ..)| name))
}

/// Whether `plan` is a step in a rolling restart of healthy members, as opposed to a repair.
pub(crate) fn is_rolling_restart(plan: &Plan) -> bool {
    plan.rule == Some(ROLLING_RESTART_RULE)
}

/// Returns the first action that any rule proposes, or else the first reason to wait, with the name of that rule.
///
/// While a voter is unhealthy, adding a learner comes after the repairs, because etcd may keep rejecting it.
pub(super) fn evaluate_rules_and_name_deciding_rule(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> (PlannerRuleOutcome, Option<&'static str>) {
    let (desired, observed) = (cluster.desired, cluster.observed);
    match finish_recovery_or_remove_lost_voter(cluster, now) {
        PlannerRuleOutcome::Settled => {}
        decided => return (restart_guard::guard_outcome(cluster, decided), Some(RECOVER)),
    }
    let (mut addition, mut waiting) = (None, None);
    let has_unhealthy_voter = cluster.gate.unhealthy_voters().next().is_some();
    for (name, rule) in PLANNER_RULES_BY_PRIORITY {
        if addition.is_some() && name == CLAIM_TEMPLATE_RULE {
            break;
        }
        let outcome = match rule {
            WithQuorum(rule) | Either(rule, _) => rule(cluster, now),
            Always(repair) => repair(desired, observed, now).into(),
        };
        match restart_guard::guard_outcome(cluster, outcome) {
            action @ PlannerRuleOutcome::Act(Action::AddLearner { .. }) if has_unhealthy_voter => {
                addition = Some((action, Some(name)));
            }
            action @ PlannerRuleOutcome::Act(_) => return (action, Some(name)),
            // A restart would compete with the new pod.
            wait @ PlannerRuleOutcome::Wait(Waiting::CandidatePending {
                is_brief: true, ..
            }) if !has_unhealthy_voter && !observed.has_nospace_alarm() => {
                return (wait, Some(name));
            }
            PlannerRuleOutcome::Wait(reason) => waiting = waiting.or(Some((reason, name))),
            PlannerRuleOutcome::Settled => {}
        }
    }
    let waiting = waiting.map(|(reason, name)| (PlannerRuleOutcome::Wait(reason), Some(name)));
    if let Some(decided) = addition.or(waiting) {
        return decided;
    }
    let settled =
        match (report_unhealthy_voter(cluster, now), report_rejected_spec(desired, observed)) {
            (PlannerRuleOutcome::Settled, PlannerRuleOutcome::Settled) => {
                external_members::report_external_members(cluster)
            }
            (PlannerRuleOutcome::Settled, decided) | (decided, _) => decided,
        };
    (settled, None)
}

/// Ends a quorum recovery, whose last restart needs all other voters to be healthy. A voter that has lost its data
/// never becomes healthy, so it is removed first.
fn finish_recovery_or_remove_lost_voter(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let outcome = recover::finish_recovery(cluster, now);
    if matches!(outcome, PlannerRuleOutcome::Wait(Waiting::QuorumAtRisk { .. }))
        && let step @ PlannerRuleOutcome::Act(_) =
            procedure::remove_member_with_lost_data(cluster, now)
    {
        return step;
    }
    outcome
}

/// Returns the first repair action that is safe without quorum, and the name of the rule that proposed it. If no rule
/// proposes a repair, falls back to a pending volume expansion, which needs no quorum either.
pub(super) fn find_repair_safe_without_quorum(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<(Action, &'static str)> {
    let found = PLANNER_RULES_BY_PRIORITY.into_iter().find_map(|(name, rule)| {
        let (Always(repair) | Either(_, repair)) = rule else { return None };
        let action = repair(desired, observed, now)?;
        Some((
            restart_guard::replace_restart_that_would_lose_data(desired, observed, action).ok()?,
            name,
        ))
    });
    found.or_else(|| evaluate_grow_volumes_rule(desired, observed))
}

pub(super) fn evaluate_grow_volumes_rule(
    desired: &Desired,
    observed: &Observed,
) -> Option<(Action, &'static str)> {
    volumes::expand_next_volume(desired, observed).map(|action| (action, GROW_VOLUMES))
}

/// The planner reaches this rule only if no other rule has work to do.
fn report_rejected_spec(desired: &Desired, observed: &Observed) -> PlannerRuleOutcome {
    let waiting = Waiting::for_unappliable_spec(desired, observed);
    waiting.map_or(PlannerRuleOutcome::Settled, PlannerRuleOutcome::Wait)
}

// The status needs these facts even while another rule decides the plan.
impl Waiting {
    /// Reports a spec that cannot be applied, or an object of another owner that has a name that this cluster needs.
    pub(crate) fn for_unappliable_spec(desired: &Desired, observed: &Observed) -> Option<Self> {
        Self::for_rejected_spec(desired)
            .or_else(|| volumes::find_unsupported_storage_edit(desired, observed))
            .or_else(|| observed.unowned_objects.first().cloned().map(Self::NotOurs))
    }
}

impl Observed {
    /// Whether a PVC has the wrong StorageClass or is too large, so that its member must be replaced.
    pub(crate) fn has_outdated_pvc(&self, desired: &Desired) -> bool {
        let mut claims = self.claims.values().filter(|it| !it.terminating);
        claims.any(|claim| outdated_volumes::needs_pvc_replacement(desired, claim))
    }
}

fn report_unhealthy_voter(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let Some(id) = cluster.gate.unhealthy_voters().next() else {
        return PlannerRuleOutcome::Settled;
    };
    if let Some(waiting) = fence::why_fence_delays_scaling(cluster) {
        return PlannerRuleOutcome::Wait(waiting);
    }
    let voter = cluster.voters().find(|(_, it)| it.id == id);
    let replacement = voter.and_then(|it| downtime::replacement_time(cluster, it, now));
    let replacement = replacement.filter(|_| cluster.observed.status.reports_quorum());
    let why = [
        Some(cluster.why_member_is_unhealthy(id)),
        replacement.map(|it| format!("If it stays down until {it:.0}, the operator replaces it")),
        external_removal::advice_to_remove_external_member(cluster, id),
    ];
    let why = why.into_iter().flatten().collect::<Vec<_>>().join(". ");
    PlannerRuleOutcome::Wait(Waiting::VoterUnhealthy { member: cluster.member_name(id), why })
}
