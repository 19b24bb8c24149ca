//! Reads `status.nextSteps` (the *advice*), and decides when the simulated user takes a quick step.
//!
//! A *quick* step only sets annotations or deletes one copy of the data, and does not start empty. The user takes those at
//! any time, even if they are outdated by then. The other steps wait for a final expectation (`runner/unscripted/advice.rs`).

use std::{collections::BTreeMap, time::Duration};

use operator::{
    api::{Need, NextStep, StepAction, StepLoss},
    cluster::identity::MAINTENANCE_ANNOTATION,
};
use serde::Deserialize;
use serde_json::Value;

/// The minimum time before the simulated user takes the same quick step again.
const STEP_REPEAT_DELAY: Duration = Duration::from_secs(90);

pub(crate) const STOP_EXTERNAL_MEMBERS: StepAction =
    StepAction::Provide { need: Need::StoppedExternalMembers, subject: None };

pub(crate) fn read_next_steps(cluster: &Value) -> Vec<NextStep> {
    Vec::deserialize(&cluster["status"]["nextSteps"]).unwrap_or_default()
}

/// Returns the first of the alternatives for each problem.
pub(crate) fn recommended_steps(steps: &[NextStep]) -> impl Iterator<Item = &NextStep> {
    let is_first = |(index, step): &(usize, &NextStep)| {
        steps[..*index].iter().all(|earlier| earlier.reason != step.reason)
    };
    steps.iter().enumerate().filter(is_first).map(|(_, step)| step)
}

pub(crate) fn sets_annotation(step: &NextStep, annotation: &str) -> bool {
    step.actions
        .iter()
        .any(|it| matches!(it, StepAction::Annotate { key, .. } if key == annotation))
}

pub(crate) fn only_improves_spread(step: &NextStep) -> bool {
    ["MajorityOnOneNode", "MajorityInOneZone"].contains(&step.reason.as_str())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AdvicePolicy {
    /// How long the simulated user waits before taking a step.
    pub(crate) delay: Duration,
    pub(crate) approves_maintenance: bool,
}

impl AdvicePolicy {
    /// Whether the user takes `step` as soon as it is recommended, without further thought.
    pub(crate) fn is_quick(self, step: &NextStep) -> bool {
        let is_quick = |action: &StepAction| match action {
            StepAction::Annotate { .. } => true,
            StepAction::Delete { resource, .. } => resource != "etcdcluster",
            _ => *action == STOP_EXTERNAL_MEMBERS && step.actions.len() > 1,
        };
        let deletes = step.actions.iter().any(|it| matches!(it, StepAction::Delete { .. }));
        // The checks can judge the loss of a recovery or a restore afterwards, but not that of a deletion.
        let most = if deletes { StepLoss::OneCopy } else { StepLoss::RecentWrites };
        step.actions.iter().all(is_quick)
            && step.loses <= most
            && (self.approves_maintenance
                || !sets_annotation(step, MAINTENANCE_ANNOTATION) && !only_improves_spread(step))
    }
}

#[derive(Debug, Default)]
pub(crate) struct QuickStepScheduler {
    /// `None` while the user ignores all advice.
    pub(crate) policy: Option<AdvicePolicy>,
    /// The step that the user has read but not yet taken, and when it was read.
    pending: Option<(NextStep, Duration)>,
    /// When each list of actions was last performed.
    done: BTreeMap<Vec<StepAction>, Duration>,
    last: Option<NextStep>,
    repeats_last: bool,
}

impl QuickStepScheduler {
    pub(crate) fn schedule_repeat_of_last_step(&mut self) {
        self.repeats_last = true;
    }

    /// Returns the step that the simulated user takes `now`, and records it as taken.
    pub(crate) fn take_due_step<'a>(
        &mut self,
        mut recommended: impl Iterator<Item = &'a NextStep>,
        now: Duration,
    ) -> Option<NextStep> {
        if std::mem::take(&mut self.repeats_last) {
            return self.last.clone();
        }
        let policy = self.policy?;
        if self.pending.is_none() {
            let is_wanted = |step: &&NextStep| {
                let last_run = self.done.get(&step.actions);
                policy.is_quick(step) && last_run.is_none_or(|at| now >= *at + STEP_REPEAT_DELAY)
            };
            self.pending = recommended.find(is_wanted).map(|it| (it.clone(), now));
        }
        let (step, _) = self.pending.take_if(|(_, read)| now >= *read + policy.delay)?;
        self.done.insert(step.actions.clone(), now);
        self.last = Some(step.clone());
        Some(step)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const URGENT: AdvicePolicy =
        AdvicePolicy { delay: Duration::from_secs(30), approves_maintenance: false };

    fn steps(list: &[(&str, Value)]) -> Vec<NextStep> {
        let list = list.iter().map(|(reason, it)| json!({"reason": reason, "actions": [it]}));
        read_next_steps(&json!({"status": {"nextSteps": list.collect::<Vec<_>>()}}))
    }

    fn annotate(key: &str) -> Value {
        json!({"annotate": {"key": key, "value": "1"}})
    }

    #[test]
    fn only_the_first_alternative_is_recommended() {
        let all = steps(&[("A", annotate("a")), ("A", annotate("b")), ("B", annotate("c"))]);
        assert_eq!(recommended_steps(&all).collect::<Vec<_>>(), [&all[0], &all[2]]);
    }

    #[test]
    fn edits_needs_and_unwanted_maintenance_are_not_quick() {
        let all = steps(&[
            ("A", annotate("a")),
            ("A", json!({"delete": {"resource": "pvc", "name": "a"}})),
            ("A", json!({"delete": {"resource": "etcdcluster", "name": "a"}})),
            ("A", json!({"patchSpec": {"patch": "{}"}})),
            ("A", json!({"provide": {"need": "Node"}})),
            ("A", annotate(MAINTENANCE_ANNOTATION)),
        ]);
        let quick: Vec<_> = all.iter().map(|it| URGENT.is_quick(it)).collect();
        assert_eq!(quick, [true, true, false, false, false, false]);
    }

    #[test]
    fn a_slow_user_takes_a_stale_step_and_can_repeat_it() {
        let (mut user, at) = (QuickStepScheduler::default(), Duration::from_secs);
        let advice = steps(&[("A", annotate("a"))]);
        assert_eq!(user.take_due_step(advice.iter(), at(0)), None, "advice is ignored at first");
        user.policy = Some(URGENT);
        assert_eq!(user.take_due_step(advice.iter(), at(1)), None);
        assert_eq!(user.take_due_step([].iter(), at(31)).as_ref(), advice.first());
        assert_eq!(user.take_due_step(advice.iter(), at(62)), None);
        user.schedule_repeat_of_last_step();
        assert_eq!(user.take_due_step([].iter(), at(63)).as_ref(), advice.first());
    }
}
