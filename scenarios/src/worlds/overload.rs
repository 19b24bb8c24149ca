//! Detects that the host was too busy for the timeouts of a run to mean anything.

use std::{fs, time::Duration};

use crate::report::{Verdict, run::RunOutcome};

/// Measures how long some tasks wait for a CPU, from its creation on. A kernel that does not count that shows no wait.
pub(super) struct CpuWaitMeter {
    read_total: fn() -> Option<Duration>,
    at_start: Duration,
    tasks: &'static str,
    /// The share of a run that the tasks may spend waiting.
    max_share: f64,
}

impl CpuWaitMeter {
    pub(super) fn of_this_thread() -> Self {
        Self::start("the harness", 0.15, || {
            let counters = fs::read_to_string("/proc/thread-self/schedstat").ok()?;
            counters.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
        })
    }

    /// The nodes of Kind have their own control groups, so they can starve while the harness runs on time.
    pub(super) fn of_host() -> Self {
        Self::start("processes on this host", 0.8, || {
            parse_pressure_total(&fs::read_to_string("/proc/pressure/cpu").ok()?)
        })
    }

    fn start(tasks: &'static str, max_share: f64, read_total: fn() -> Option<Duration>) -> Self {
        Self { read_total, at_start: read_total().unwrap_or_default(), tasks, max_share }
    }

    /// Changes a timing failure to `Undecided` if the tasks have waited too long. Other failures stand.
    pub(super) fn discount_timing_failure(&self, outcome: &mut RunOutcome) {
        let waited = (self.read_total)().unwrap_or_default().saturating_sub(self.at_start);
        let share = waited.div_duration_f64(outcome.took).min(1.0);
        let has_failed = Verdict::FAILED.contains(&outcome.verdict);
        if has_failed && outcome.is_timing_failure && share > self.max_share {
            outcome.verdict = Verdict::Undecided;
            outcome.reason = Some(format!(
                "the host was overloaded: {} waited for a CPU during {:.0}% of the run. Rerun it \
                 on an idle host, or with fewer concurrent runs. The failure was: {}",
                self.tasks,
                share * 100.0,
                outcome.reason.as_deref().unwrap_or_default()
            ));
        }
    }
}

/// Returns how long at least one task has stalled, from Linux's pressure stall information.
fn parse_pressure_total(pressure: &str) -> Option<Duration> {
    let some = pressure.lines().find(|it| it.starts_with("some "))?;
    some.rsplit_once("total=")?.1.parse().ok().map(Duration::from_micros)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::run::RunOutcomeWithTrace;

    fn verdict_after_waiting(is_timing_failure: bool, seconds: u64) -> Verdict {
        let run = RunOutcomeWithTrace::from_crash(String::new(), Duration::from_secs(100));
        let mut outcome =
            RunOutcome { verdict: Verdict::Liveness, is_timing_failure, ..run.outcome };
        let meter = CpuWaitMeter {
            read_total: || Some(Duration::from_secs(1000)),
            at_start: Duration::from_secs(1000 - seconds),
            ..CpuWaitMeter::of_this_thread()
        };
        meter.discount_timing_failure(&mut outcome);
        outcome.verdict
    }

    #[test]
    fn overload_changes_only_a_timing_failure() {
        assert_eq!(verdict_after_waiting(true, 2), Verdict::Liveness);
        assert_eq!(verdict_after_waiting(true, 40), Verdict::Undecided);
        assert_eq!(verdict_after_waiting(false, 40), Verdict::Liveness);
    }

    #[test]
    fn the_pressure_total_is_in_microseconds() {
        let pressure = "some avg10=97.39 avg60=97.36 avg300=98.38 total=2500000\n\
                        full avg10=0.00 avg60=0.00 avg300=0.00 total=0\n";
        assert_eq!(parse_pressure_total(pressure), Some(Duration::from_millis(2500)));
    }
}
