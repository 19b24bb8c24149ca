//! Faults that a run did not really test, for example because they never triggered.

use std::fmt;

use serde::Serialize;

/// A fault that never triggered or whose effect was never checked, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UntestedFault {
    pub fault: String,
    pub why: UntestedFaultReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum UntestedFaultReason {
    RunWasOver,
    CalledOff,
    LastedNoTime,
    NothingExpected,
    HitNobody,
    /// A randomly generated action or expectation was skipped, because the cluster's state did not allow it.
    Skipped,
}

impl UntestedFault {
    #[must_use]
    pub(crate) fn has_never_triggered(&self) -> bool {
        matches!(self.why, UntestedFaultReason::RunWasOver | UntestedFaultReason::CalledOff)
    }
}

impl fmt::Display for UntestedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.why {
            UntestedFaultReason::RunWasOver => "never triggered because the run ended first",
            UntestedFaultReason::CalledOff => {
                "never triggered because `heal everything` cancelled it"
            }
            UntestedFaultReason::LastedNoTime => {
                "had no time to take effect because `heal everything` followed immediately"
            }
            UntestedFaultReason::HitNobody => "found no target when it was due",
            UntestedFaultReason::Skipped => "was skipped (see the timeline for the reason)",
            UntestedFaultReason::NothingExpected => {
                "was not tested because it had no time to take effect. Add an `expect` or `wait` \
                 line after the fault"
            }
        };
        let noun = if self.why == UntestedFaultReason::Skipped { "scenario line" } else { "fault" };
        write!(f, "the {noun} `{}` {why}", self.fault)
    }
}
