//! The result of checks that can pass, fail, or reach no decision.

use std::{fmt, time::Duration};

use crate::Violation;

const UNDECIDED_CHECK_INVARIANT_NAME: &str = "every check reaches a decision";

/// A check that could not decide whether its rule holds. This does not count as a pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InconclusiveHistoryCheck {
    pub invariant: &'static str,
    /// The end of the period that the check covered, measured from the start of the run.
    pub at: Duration,
    pub why: String,
}

impl fmt::Display for InconclusiveHistoryCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "could not decide whether `{}` holds, because {}", self.invariant, self.why)
    }
}

/// The violations and undecided checks of one client history. The history passes only if there are none of either.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryCheckFindings {
    pub violations: Vec<Violation>,
    pub undecided: Vec<InconclusiveHistoryCheck>,
}

impl HistoryCheckFindings {
    /// Returns all violations, plus one violation for each check that reached no decision. This way a caller cannot
    /// mistake an undecided check for a pass.
    #[must_use]
    pub(crate) fn into_violations(self) -> Vec<Violation> {
        let undecided = self.undecided.iter().map(|check| Violation {
            invariant: UNDECIDED_CHECK_INVARIANT_NAME,
            at: check.at,
            evidence: check.to_string(),
        });
        self.violations.into_iter().chain(undecided).collect()
    }
}
