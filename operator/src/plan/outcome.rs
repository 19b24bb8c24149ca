//! The type that every planner rule returns.

use super::{Action, Waiting};

/// The result of one planner rule: an action, a reason to wait, or nothing to do.
pub(super) enum RuleOutcome {
    Act(Action),
    Wait(Waiting),
    Settled,
}
