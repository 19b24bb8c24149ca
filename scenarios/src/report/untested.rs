//! Faults that have tested nothing.

use std::fmt;

use serde::Serialize;

/// A fault that has tested nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Untested {
    /// As the scenario says it.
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
    /// An action or expectation of an unscripted scenario that did not apply at its moment.
    Skipped,
}

impl Untested {
    /// Whether it was announced only.
    #[must_use]
    pub fn never_came(&self) -> bool {
        matches!(self.why, WhyUntested::RunWasOver | WhyUntested::CalledOff)
    }
}

impl fmt::Display for Untested {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.why {
            WhyUntested::RunWasOver => "never came, since the run was over before",
            WhyUntested::CalledOff => "never came, since `heal everything` came first",
            WhyUntested::LastedNoTime => "lasted no time, since `heal everything` came at once",
            WhyUntested::HitNobody => "found nobody to hit when it was due",
            WhyUntested::Skipped => "was skipped, for the reason in the timeline",
            WhyUntested::NothingExpected => "nothing was expected and nobody waited after it",
        };
        write!(f, "{why}: `{}`", self.fault)
    }
}
