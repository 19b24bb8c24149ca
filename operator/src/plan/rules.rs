//! The planner's rules for members, in priority order. Each rule is implemented in its own module.
//!
//! Invariants: the order is the same with and without quorum. No rule deletes a pod that is the only thing keeping its
//! member's deleted PVC alive.

use jiff::Timestamp;

use super::{
    Action, Cluster, Waiting, blocking_pod, crash_backoff, distrust, downgrade, evacuate, fence,
    grow, isolated_member, others, peers, recover, replace, rollout, shrink, space,
    startup_deadlock, volumes,
};
use crate::{observe::Observed, validate::Desired};

/// The result of one planner rule: an action, a reason to wait, or nothing to do.
pub(super) enum Step {
    Act(Action),
    Wait(Waiting),
    Settled,
}

/// A planner rule that runs while the membership is known.
type Known = fn(&Cluster<'_>, Timestamp) -> Step;
/// A planner rule that runs without quorum. It may only take harmless actions that could end the outage.
type Unknown = fn(&Desired, &Observed, Timestamp) -> Option<Action>;

/// The rules in priority order: repairs, changes in progress, replacements, scale-up, scale-down, and, once the
/// membership is stable, rolling restarts and defragmentation.
const RULES: [(&str, Known, Option<Unknown>); 23] = [
    (
        "restart pods that their members cannot use",
        replace::refresh_pods,
        Some(replace::refresh_blindly),
    ),
    (
        "restart pods that are in the way of a member's",
        |cluster, _| act(blocking_pod::remove(cluster)),
        Some(|desired, observed, _| blocking_pod::remove_blindly(desired, observed)),
    ),
    (
        "restart members that are outdated and of no use",
        rollout::restart_broken,
        Some(rollout::restart_broken_blindly),
    ),
    (
        "restart members that trust nobody who signs",
        |cluster, _| act(distrust::renew(cluster.desired, cluster.observed)),
        Some(|desired, observed, _| distrust::renew(desired, observed)),
    ),
    (
        "spare members the back-off of their container",
        |cluster, now| act(crash_backoff::release(cluster.desired, cluster.observed, now)),
        Some(crash_backoff::release),
    ),
    (
        "start members that were stopped on demand",
        |cluster, _| act(fence::release(cluster.desired, cluster.observed)),
        Some(|desired, observed, _| fence::release(desired, observed)),
    ),
    (
        "have the kubelet look at a pod again",
        |cluster, now| act(crash_backoff::wake(cluster.observed, now)),
        Some(|_, observed, now| crash_backoff::wake(observed, now)),
    ),
    (
        "end a wait of new members for each other",
        |cluster, now| act(startup_deadlock::end(cluster, now)),
        None,
    ),
    (
        "restart members that have lost touch with the others",
        |cluster, now| act(isolated_member::rejoin(cluster, now)),
        Some(isolated_member::reunite),
    ),
    ("promote learners", grow::settle_learners, None),
    ("replace members whose data is lost", replace::replace, None),
    ("clear alarms of corrupt data", |cluster, _| replace::clear_corrupt_alarm(cluster), None),
    ("delete volumes of members that have left", |cluster, _| shrink::clean_up(cluster), None),
    ("change how members reach each other", |cluster, _| peers::switch(cluster), None),
    ("replace members whose volume is going", |cluster, _| evacuate::evacuate(cluster), None),
    ("add members", |cluster, _| grow::grow(cluster), None),
    ("remove members", shrink::shrink, None),
    ("remove members that somebody else runs", |cluster, _| others::dismiss(cluster), None),
    ("stop members on demand", |cluster, _| fence::stop(cluster), None),
    ("restart outdated members", rollout::advance, None),
    ("prepare databases for an earlier release", downgrade::prepare, None),
    ("make room in databases", space::reclaim, None),
    ("wait until members reach each other as wanted", |cluster, _| peers::wait(cluster), None),
];

/// Defines a constant for each rule outside [`RULES`], and lists them for [`rule_names`].
macro_rules! other_rules {
    ($($constant:ident = $name:literal;)+) => {
        $(pub(super) const $constant: &str = $name;)+
        const OTHER_RULES: &[&str] = &[$($constant),+];
    };
}

// Rules outside `RULES`, most of which run before there is a membership to work on.
other_rules! {
    SPARE_OTHERS = "leave objects of others as they are";
    BEGIN = "begin the cluster";
    RESTORE_IN_PLACE = "have a backup take the place of the cluster's data";
    RECOVER = "recover a lost quorum";
    GROW_VOLUMES = "have volumes grow";
}

/// Every name that [`Plan::rule`](super::Plan::rule) can have.
pub fn rule_names() -> impl Iterator<Item = &'static str> {
    OTHER_RULES.iter().copied().chain(RULES.into_iter().map(|(name, ..)| name))
}

fn act(action: Option<Action>) -> Step {
    action.map_or(Step::Settled, Step::Act)
}

/// Returns the first action that any rule proposes, or else the first reason to wait, with the name of that rule.
pub(super) fn next_step(cluster: &Cluster<'_>, now: Timestamp) -> (Step, Option<&'static str>) {
    let (desired, observed) = (cluster.desired, cluster.observed);
    let spare = |action| evacuate::spare(desired, observed, action);
    match recover::finish(cluster, now) {
        Step::Settled => {}
        Step::Act(action) => {
            return (spare(action).map_or_else(Step::Wait, Step::Act), Some(RECOVER));
        }
        wait @ Step::Wait(_) => return (wait, Some(RECOVER)),
    }
    let mut waiting = None;
    for (name, rule, _) in RULES {
        match rule(cluster, now) {
            Step::Act(action) => match spare(action) {
                Ok(action) => return (Step::Act(action), Some(name)),
                Err(reason) => waiting = waiting.or(Some((reason, name))),
            },
            Step::Wait(reason) => waiting = waiting.or(Some((reason, name))),
            Step::Settled => {}
        }
    }
    if let Some((reason, name)) = waiting {
        return (Step::Wait(reason), Some(name));
    }
    let settled = match (sick_voter(cluster), refused(desired, observed)) {
        (Step::Settled, Step::Settled) => others::tell(cluster),
        (Step::Settled, decided) | (decided, _) => decided,
    };
    (settled, None)
}

/// Returns the first repair action that is safe without quorum, with the name of its rule. Falls back to volume
/// expansion, which waits for nothing.
pub(super) fn cure(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<(Action, &'static str)> {
    let mut rules = RULES.into_iter().filter_map(|(name, _, unknown)| Some((name, unknown?)));
    let found = rules.find_map(|(name, rule)| {
        let action = rule(desired, observed, now)?;
        evacuate::spare(desired, observed, action).ok().map(|action| (action, name))
    });
    found.or_else(|| grow_volumes(desired, observed))
}

pub(super) fn grow_volumes(
    desired: &Desired,
    observed: &Observed,
) -> Option<(Action, &'static str)> {
    volumes::grow(desired, observed).map(|action| (action, GROW_VOLUMES))
}

/// Reports a spec that cannot be applied, or a conflicting unowned object, when no rule has anything to do.
fn refused(desired: &Desired, observed: &Observed) -> Step {
    let version = desired.version_refused.map(Waiting::VersionRefused);
    let why = desired.refused.clone();
    let version = version.or(why.map(|why| Waiting::SpecRefused { why }));
    let strangers = || observed.strangers.first().cloned().map(Waiting::NotOurs);
    let waiting = version.or_else(|| volumes::refused(desired, observed)).or_else(strangers);
    waiting.map_or(Step::Settled, Step::Wait)
}

/// Reports an unhealthy voter when no rule has anything to do.
fn sick_voter(cluster: &Cluster<'_>) -> Step {
    let sick = cluster.gate.sick().next();
    if let Some(waiting) = sick.and_then(|_| fence::holds(cluster)) {
        return Step::Wait(waiting);
    }
    match sick {
        Some(id) => {
            let why = [Some(cluster.why_unhealthy(id)), others::way_out(cluster, id)];
            let why = why.into_iter().flatten().collect::<Vec<_>>().join("; ");
            Step::Wait(Waiting::VoterUnhealthy { member: cluster.name_of(id), why })
        }
        None => Step::Settled,
    }
}
