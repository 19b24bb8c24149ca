//! Faults in a scenario that tested nothing, for example because they never triggered.

use std::fmt;

use serde::Serialize;

/// A fault that tested nothing, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UntestedFault {
    /// The fault's scenario line.
    pub fault: String,
    pub why: UntestedReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum UntestedReason {
    RunWasOver,
    CalledOff,
    LastedNoTime,
    NothingExpected,
    HitNobody,
    /// An action or expectation of an unscripted scenario did not apply in the cluster's state.
    Skipped,
}

impl UntestedFault {
    #[must_use]
    pub fn never_triggered(&self) -> bool {
        matches!(self.why, UntestedReason::RunWasOver | UntestedReason::CalledOff)
    }
}

impl fmt::Display for UntestedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.why {
            UntestedReason::RunWasOver => "never triggered because the run ended first",
            UntestedReason::CalledOff => "never triggered because `heal everything` cancelled it",
            UntestedReason::LastedNoTime => {
                "had no time to take effect because `heal everything` followed immediately"
            }
            UntestedReason::HitNobody => "found no target when it was due",
            UntestedReason::Skipped => "was skipped (see the timeline for the reason)",
            UntestedReason::NothingExpected => "was not followed by an expectation or a wait",
        };
        write!(f, "{why}: `{}`", self.fault)
    }
}
