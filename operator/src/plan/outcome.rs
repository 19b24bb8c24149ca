//! The type that every planner rule returns.

use super::{Action, Waiting};

/// The result of one planner rule: an action, a reason to wait, or nothing to do.
pub(super) enum PlannerRuleOutcome {
    Act(Action),
    Wait(Waiting),
    Settled,
}

impl PlannerRuleOutcome {
    pub(super) fn into_action(self) -> Option<Action> {
        if let Self::Act(action) = self { Some(action) } else { None }
    }
}

impl From<Option<Action>> for PlannerRuleOutcome {
    fn from(action: Option<Action>) -> Self {
        action.map_or(Self::Settled, Self::Act)
    }
}

impl From<Option<Waiting>> for PlannerRuleOutcome {
    fn from(waiting: Option<Waiting>) -> Self {
        waiting.map_or(Self::Settled, Self::Wait)
    }
}

/// Returns the first action among `outcomes`, or else the first reason to wait.
pub(super) fn first_action_or_wait(
    outcomes: impl Iterator<Item = PlannerRuleOutcome>,
) -> PlannerRuleOutcome {
    let mut first_wait = None;
    for outcome in outcomes {
        match outcome {
            PlannerRuleOutcome::Act(_) => return outcome,
            PlannerRuleOutcome::Wait(waiting) => first_wait = first_wait.or(Some(waiting)),
            PlannerRuleOutcome::Settled => {}
        }
    }
    first_wait.into()
}
