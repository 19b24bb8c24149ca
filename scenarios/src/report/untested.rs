//! Faults in a scenario that tested nothing, for example because they never triggered.

use std::fmt;

use serde::Serialize;

/// A fault that tested nothing, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Untested {
    /// The fault's scenario line.
    pub fault: String,
    pub why: WhyUntested,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum WhyUntested {
    RunWasOver,
    CalledOff,
    LastedNoTime,
    NothingExpected,
    HitNobody,
    /// An action or expectation of an unscripted scenario did not apply in the cluster's state.
    Skipped,
}

impl Untested {
    /// Whether the fault was scheduled but never triggered.
    #[must_use]
    pub fn never_came(&self) -> bool {
        matches!(self.why, WhyUntested::RunWasOver | WhyUntested::CalledOff)
    }
}

impl fmt::Display for Untested {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.why {
            WhyUntested::RunWasOver => "never triggered because the run ended first",
            WhyUntested::CalledOff => "never triggered because `heal everything` cancelled it",
            WhyUntested::LastedNoTime => {
                "had no time to take effect because `heal everything` followed immediately"
            }
            WhyUntested::HitNobody => "found no target when it was due",
            WhyUntested::Skipped => "was skipped (see the timeline for the reason)",
            WhyUntested::NothingExpected => "was not followed by an expectation or a wait",
        };
        write!(f, "{why}: `{}`", self.fault)
    }
}
