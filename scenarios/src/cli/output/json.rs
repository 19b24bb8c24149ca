//! JSON output: `{"verdict": ..., "runs": [...]}`. Nothing else is written to stdout.

use serde::Serialize;

use super::{RunReporter, format_seconds, progress::ProgressSpinner};
use crate::{
    report::{Report, RunParameters, Verdict, run::RunEvent},
    scenario::Scenario,
};

/// The reporter for `--json`. It shows only a spinner on stderr, which keeps stdout free for the JSON report.
pub(crate) struct ProgressReporter {
    progress: ProgressSpinner,
}

impl Default for ProgressReporter {
    fn default() -> Self {
        Self { progress: ProgressSpinner::on_stderr() }
    }
}

impl RunReporter for ProgressReporter {
    fn begin(&mut self, _: &RunParameters, _: &Scenario) {}

    fn event(&mut self, event: &RunEvent) {
        if let RunEvent::Waiting { at, missing } = event {
            self.progress.show(&format!("{}  {missing}", format_seconds(*at)));
        }
    }

    fn end(&mut self, _: &Report) {
        self.progress.clear();
    }
}

#[derive(Serialize)]
struct JsonReport<'a> {
    verdict: Verdict,
    exit_code: u8,
    runs: &'a [Report],
}

/// Returns the worst verdict of `runs`, ignoring known failures.
pub(crate) fn overall_verdict(runs: &[Report]) -> Verdict {
    runs.iter().map(Report::verdict_ignoring_known_failure).fold(Verdict::Pass, Verdict::worse)
}

/// Renders the runs as one JSON document.
///
/// # Errors
///
/// Fails if a report cannot be serialized.
pub(crate) fn render_json(runs: &[Report]) -> Result<String, serde_json::Error> {
    let verdict = overall_verdict(runs);
    serde_json::to_string_pretty(&JsonReport { verdict, exit_code: verdict.exit_code(), runs })
}
