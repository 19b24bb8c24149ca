//! The type that every planner rule returns.

use super::{Action, Waiting};

/// The result of one planner rule: an action, a reason to wait, or nothing to do.
pub(super) enum RuleOutcome {
    Act(Action),
    Wait(Waiting),
    Settled,
}

impl RuleOutcome {
    pub(super) fn into_action(self) -> Option<Action> {
        if let Self::Act(action) = self { Some(action) } else { None }
    }
}
