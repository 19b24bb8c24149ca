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
