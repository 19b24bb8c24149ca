//! Output formats for scenario runs: text, HTML, JSON and JUnit.
//!
//! Invariants: all output is derived from the report; JSON is a single document on stdout.

pub(crate) mod assessment;
pub(crate) mod campaign;
pub(crate) mod card;
pub(crate) mod color;
pub(crate) mod console;
pub(crate) mod corpus;
pub(crate) mod index;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod markup;
pub(crate) mod page;
pub mod progress;
pub(crate) mod summary;
pub(crate) mod table;

use std::time::Duration;

use crate::{
    report::{Report, RunParameters, run::RunEvent},
    scenario::Scenario,
};
use operator::k8s::time::format_rough_duration;

pub(crate) trait RunReporter: Send {
    fn begin(&mut self, parameters: &RunParameters, scenario: &Scenario);

    fn event(&mut self, event: &RunEvent);

    fn end(&mut self, report: &Report);

    /// Called once after all runs have ended.
    fn conclude(&mut self, _: &[Report]) {}
}

/// A reporter that prints nothing, for runs that execute in parallel.
pub(crate) struct SilentReporter;

impl RunReporter for SilentReporter {
    fn begin(&mut self, _: &RunParameters, _: &Scenario) {}

    fn event(&mut self, _: &RunEvent) {}

    fn end(&mut self, _: &Report) {}
}

/// Formats a duration as seconds with two decimals: `12.34 s`.
pub(crate) fn format_seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

/// Formats an elapsed time like [`format_seconds`] if it is under ten minutes, and otherwise like `1h 2m`.
pub(crate) fn format_elapsed(time: Duration) -> String {
    if time < Duration::from_secs(600) { format_seconds(time) } else { format_rough_duration(time) }
}

/// Formats a duration in milliseconds if it is under a second, otherwise in seconds.
pub(crate) fn format_short_duration(time: Duration) -> String {
    if time < Duration::from_secs(1) {
        format!("{} ms", time.as_millis())
    } else {
        format!("{:.1} s", time.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_long_durations_with_minutes_and_hours() {
        let format = |millis| format_elapsed(Duration::from_millis(millis));
        assert_eq!(format(12_340), "12.34 s");
        assert_eq!(format(605_910), "10m 5s");
        assert_eq!(format(3_602_250), "1h");
    }
}
