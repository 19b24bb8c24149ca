//! JSON output: `{"verdict": ..., "runs": [...]}`. Nothing else is written to stdout.

use serde::Serialize;

use super::{Show, progress::Progress, seconds};
use crate::{
    report::{Report, Subject, Verdict},
    run::Event,
    scenario::Scenario,
};

/// Shows only progress, on stderr. The caller prints [`render_json`] at the end.
pub struct Quiet {
    progress: Progress,
}

impl Default for Quiet {
    fn default() -> Self {
        Self { progress: Progress::on_stderr() }
    }
}

impl Show for Quiet {
    fn begin(&mut self, _: &Subject, _: &Scenario) {}

    fn event(&mut self, event: &Event) {
        if let Event::Waiting { at, missing } = event {
            self.progress.show(&format!("{}  {missing}", seconds(*at)));
        }
    }

    fn end(&mut self, _: &Report) {
        self.progress.clear();
    }
}

/// The top-level JSON document, with all runs of one command.
#[derive(Serialize)]
struct Document<'a> {
    verdict: Verdict,
    exit_code: u8,
    runs: &'a [Report],
}

/// Renders the runs as one JSON document.
///
/// # Errors
///
/// Fails if a report cannot be serialized.
pub fn document(runs: &[Report]) -> Result<String, serde_json::Error> {
    let verdict = runs.iter().fold(Verdict::Pass, |worst, run| worst.worse(run.counted()));
    serde_json::to_string_pretty(&Document { verdict, exit_code: verdict.exit_code(), runs })
}
