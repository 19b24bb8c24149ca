//! The lines that a run did not really test, such as a fault that never triggered. They make the run undecided.

use std::fmt;

use chaos::history::HistorySummary;
use serde::Serialize;

const NO_ACKNOWLEDGED_WRITE_MESSAGE: &str = "no write was acknowledged to the test clients, so \
    the run could not check for data loss";

pub(super) const SKIPPED_CHECK_MESSAGE: &str =
    "the run skipped a final expectation. For the cause, see the `skipped` lines of the timeline";

/// Returns one line for each untested line, plus one if clients ran but no write was acknowledged.
pub(super) fn describe_untested(
    untested: &[UntestedFault],
    traffic: Option<HistorySummary>,
) -> Vec<String> {
    let no_write = traffic.filter(|it| it.acknowledged == 0);
    let no_write = no_write.map(|_| NO_ACKNOWLEDGED_WRITE_MESSAGE.to_owned());
    untested.iter().map(ToString::to_string).chain(no_write).collect()
}

/// Returns why a run in which nothing failed is still not a pass, if it left something untested.
pub(crate) fn why_not_a_pass(
    untested: &[UntestedFault],
    traffic: Option<HistorySummary>,
) -> Option<String> {
    let first = describe_untested(untested, traffic).into_iter().next()?;
    Some(format!(
        "{first}. No check failed. To accept such a run, use `scenarios run --allow-untested`"
    ))
}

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
    /// The injection failed, or found nothing to act on.
    HadNoEffect,
    /// The fault still waited for its moment when it ended, such as a call of the operator.
    NeverTookEffect,
    /// The process or pod that the fault acted on was gone before the fault's duration was over.
    EndedEarly,
    /// A randomly generated action or expectation was skipped, because the cluster's state did not allow it.
    Skipped,
    /// The operator rejected an edit of the spec, and the scenario did not expect that.
    EditRejected,
    /// The clients never sent as many requests per second as the scenario says.
    RateNotReached,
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
            UntestedFaultReason::EditRejected => {
                return write!(
                    f,
                    "the operator rejected an edit, so it changed nothing: {}. If the scenario \
                     means to test that, add `expect the status mentions \"InvalidSpec\" within 30s`",
                    self.fault
                );
            }
            UntestedFaultReason::RateNotReached => {
                return write!(
                    f,
                    "the clients sent {}. Each key has one client that waits for every response, \
                     so use more keys or a lower rate",
                    self.fault
                );
            }
            UntestedFaultReason::RunWasOver => "never triggered because the run ended first",
            UntestedFaultReason::CalledOff => {
                "never triggered because `heal everything` cancelled it"
            }
            UntestedFaultReason::LastedNoTime => {
                "had no time to take effect because `heal everything` followed immediately"
            }
            UntestedFaultReason::HitNobody => "found no target when it was due",
            UntestedFaultReason::HadNoEffect => "had no effect (see the timeline for the reason)",
            UntestedFaultReason::NeverTookEffect => {
                "ended before it took effect, because the call, pod or step that it waited for never came"
            }
            UntestedFaultReason::EndedEarly => {
                "ended early, because the process or pod that it acted on is gone"
            }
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
