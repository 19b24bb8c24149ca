//! Prints a campaign's progress and failures to standard error, and writes its JUnit report.

use std::time::Duration;

use simulator::determinism::real_monotonic_time;

use crate::{
    campaign::{CampaignError, CampaignReporter, CampaignSummary},
    cli::{
        FuzzArgs,
        output::{campaign as show, format_short_duration, progress::ProgressSpinner},
    },
    fuzz::failure::FuzzFailure,
    report::files::write_atomically,
};

pub(super) struct ConsoleCampaignReporter<'a> {
    options: &'a FuzzArgs,
    progress: ProgressSpinner,
    last_logged: Duration,
}

impl<'a> ConsoleCampaignReporter<'a> {
    pub(super) fn new(options: &'a FuzzArgs) -> Self {
        Self { options, progress: ProgressSpinner::on_stderr(), last_logged: real_monotonic_time() }
    }
}

impl CampaignReporter for ConsoleCampaignReporter<'_> {
    fn note(&mut self, message: &str) {
        self.progress.clear();
        eprintln!("{message}");
    }

    /// If stderr is not a terminal, prints at most one line every `--tell-every-s` seconds.
    fn show_progress(&mut self, line: &str) {
        self.progress.show(line);
        let now = real_monotonic_time();
        let is_due = || (now - self.last_logged).as_secs() >= self.options.tell_every_s;
        if !self.progress.is_visible() && is_due() {
            self.last_logged = now;
            eprintln!("{line}");
        }
    }

    fn clear_progress(&mut self) {
        self.progress.clear();
    }

    fn show_failure(&mut self, found: &FuzzFailure) {
        self.progress.clear();
        eprint!("{}", show::format_failed_run(found));
    }

    fn begin_shrinking(&mut self, seed: u64, time_limit: Duration) {
        eprintln!(
            "seed {seed}: shrinking for at most {} to find a smaller scenario that still fails",
            format_short_duration(time_limit)
        );
    }

    fn write_junit_report(&self, summary: &CampaignSummary<'_>) -> Result<(), CampaignError> {
        let Some(path) = &self.options.junit else { return Ok(()) };
        write_atomically(path, &show::render_junit(summary))
            .map_err(|source| CampaignError::WriteJunit { path: path.clone(), source })
    }
}
