//! Detects that the host was too busy for the timeouts of a run to mean anything.

use std::{fs, time::Duration};

use crate::report::{Verdict, run::RunOutcome};

/// The share of a run that its thread may spend waiting for a CPU.
const MAX_WAITING_SHARE: f64 = 0.15;

/// Returns how long the calling thread has waited for a CPU, or zero if the kernel does not count that.
pub(super) fn time_waiting_for_cpu() -> Duration {
    let counters = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    Duration::from_nanos(counters.split(' ').nth(1).and_then(|it| it.parse().ok()).unwrap_or(0))
}

/// Changes a timing failure to `Undecided` if the run has `waited` too long for a CPU. Other failures stand.
pub(super) fn discount_timing_failure(outcome: &mut RunOutcome, waited: Duration) {
    let share = waited.div_duration_f64(outcome.took);
    if outcome.is_timing_failure && share > MAX_WAITING_SHARE {
        outcome.verdict = Verdict::Undecided;
        outcome.reason = Some(format!(
            "the host was overloaded: the harness waited for a CPU during {:.0}% of the run. Rerun \
             it on an idle host, or with fewer runs at once. The failure was: {}",
            share * 100.0,
            outcome.reason.as_deref().unwrap_or_default()
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::run::RunOutcomeWithTrace;

    fn verdict_after_waiting(is_timing_failure: bool, seconds: u64) -> Verdict {
        let run = RunOutcomeWithTrace::from_crash(String::new(), Duration::from_secs(100));
        let mut outcome =
            RunOutcome { verdict: Verdict::Liveness, is_timing_failure, ..run.outcome };
        discount_timing_failure(&mut outcome, Duration::from_secs(seconds));
        outcome.verdict
    }

    #[test]
    fn overload_changes_only_a_timing_failure() {
        assert_eq!(verdict_after_waiting(true, 2), Verdict::Liveness);
        assert_eq!(verdict_after_waiting(true, 40), Verdict::Undecided);
        assert_eq!(verdict_after_waiting(false, 40), Verdict::Liveness);
    }
}
