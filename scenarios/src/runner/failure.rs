//! Why a run ends early, and whether a slow host could have caused that.

use std::time::Duration;

use chaos::{Violation, world::WorldOperationError};

use crate::{
    checks::is_missed_deadline,
    report::{ScoreCardFailureCategory, Verdict},
};

pub(super) type StepResult = Result<(), RunFailure>;

#[derive(Debug)]
pub(super) struct RunFailure {
    pub(super) verdict: Verdict,
    pub(super) reason: String,
    /// The category of the check that the operator failed. `None` if the test environment or scenario is to blame.
    pub(super) category: Option<ScoreCardFailureCategory>,
    /// If an expectation timed out, a description of what was still missing.
    pub(super) unmet: Option<String>,
    /// Whether a slow host could have caused the failure.
    pub(super) is_timing: bool,
}

impl RunFailure {
    pub(super) fn new(verdict: Verdict, reason: String) -> Self {
        Self { verdict, reason, category: None, unmet: None, is_timing: false }
    }

    pub(super) fn due_to_timing(self) -> Self {
        Self { is_timing: true, ..self }
    }

    pub(super) fn caused_by(self, violation: &Violation) -> Self {
        Self { is_timing: is_missed_deadline(violation), ..self }
    }
}

impl From<WorldOperationError> for RunFailure {
    fn from(failed: WorldOperationError) -> Self {
        let is_from_etcd = matches!(failed, WorldOperationError::Etcd(_));
        let category = is_from_etcd.then_some(ScoreCardFailureCategory::GetsThere);
        Self { category, is_timing: is_from_etcd, ..Self::new(Verdict::Crash, failed.to_string()) }
    }
}

pub(super) fn timeout_failure(after: Duration) -> RunFailure {
    let minutes = after.as_secs() / 60;
    let reason = format!("the run was stuck and timed out after {minutes} minutes");
    RunFailure::new(Verdict::Crash, reason)
}

/// Whether the run failed, and a slow host could have caused each of its failures.
pub(super) fn can_slow_host_explain(violations: &[Violation], run_result: &StepResult) -> bool {
    let is_end_explained =
        run_result.as_ref().map_or_else(|it| it.is_timing, |()| !violations.is_empty());
    is_end_explained && violations.iter().all(is_missed_deadline)
}

pub(super) fn fail_if_undecided(reason: Option<String>) -> StepResult {
    reason.map_or(Ok(()), |reason| Err(RunFailure::new(Verdict::Undecided, reason)))
}

#[cfg(test)]
mod tests {
    use crate::checks::invariants::{Invariant, ready_count_is_accurate::ReadyCountIsAccurate};

    use super::*;

    #[test]
    fn a_missed_deadline_does_not_excuse_another_failure() {
        let invariant = ReadyCountIsAccurate::default().name();
        let late = [Violation { invariant, at: Duration::ZERO, evidence: String::new() }];
        let crash = || RunFailure::new(Verdict::Crash, "the operator exited".to_owned());
        assert!(can_slow_host_explain(&late, &Ok(())));
        assert!(can_slow_host_explain(&late, &Err(crash().caused_by(&late[0]))));
        assert!(!can_slow_host_explain(&late, &Err(crash())));
        assert!(can_slow_host_explain(&[], &Err(crash().due_to_timing())));
        assert!(!can_slow_host_explain(&[], &Ok(())));
    }
}
