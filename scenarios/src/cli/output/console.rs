//! Console output: live events, then the step table, the verdict and the command that reproduces the run.

use std::collections::BTreeSet;

use super::{
    RunReporter, color::Colorizer, format_elapsed, format_seconds, format_short_duration,
    progress::ProgressSpinner, table::format_step_table,
};
use crate::{
    report::{Report, RunParameters, Verdict, format_count, run::RunEvent},
    scenario::Scenario,
};

pub(crate) struct ConsoleReporter {
    paint: Colorizer,
    progress: ProgressSpinner,
    /// Print one line per passing run, for use with many seeds.
    brief: bool,
    /// Whether to print only failures, the final verdict, and warnings (such as a fault that was never injected).
    quiet: bool,
}

impl ConsoleReporter {
    /// Creates a reporter. With `brief`, it prints one line per passing run.
    #[must_use]
    pub(crate) fn new(brief: bool) -> Self {
        let (paint, progress) = (Colorizer::for_stdout(), ProgressSpinner::on_stderr());
        Self { paint, progress, brief, quiet: false }
    }

    /// Creates a reporter that prints only failures, the final verdict, and warnings (such as a fault that was never
    /// injected).
    #[must_use]
    pub(crate) fn quiet() -> Self {
        Self { quiet: true, ..Self::new(true) }
    }

    fn print_line(&mut self, line: &str) {
        self.progress.clear();
        println!("{line}");
    }
}

impl RunReporter for ConsoleReporter {
    fn begin(&mut self, parameters: &RunParameters, scenario: &Scenario) {
        if self.brief {
            return;
        }
        let RunParameters { scenario: name, world, seed, etcd_version, .. } = parameters;
        let story = scenario.story.first().map_or("", |line| line.as_str());
        self.print_line(&format!("{}  {story}", self.paint.bold(name)));
        let traffic = scenario.traffic.map_or("no traffic".to_owned(), |it| it.to_string());
        let setting = format!("world {world}, seed {seed}, etcd {etcd_version}, {traffic}");
        self.print_line(&self.paint.dim(&setting));
    }

    fn event(&mut self, event: &RunEvent) {
        use RunEvent::*;
        match event {
            Waiting { at, missing } => {
                self.progress.show(&format!("{}  {missing}", format_seconds(*at)));
            }
            _ if self.brief => {}
            Looked(_) | Marked(_) | Episode(_) | Turned(_) => {}
            Began { title, .. } => self.print_line(&format!("\n{}", self.paint.bold(title))),
            Happened(entry) => {
                let at = self.paint.dim(&format!("{:>10}", format_seconds(entry.at)));
                self.print_line(&format!("{at}  {}", entry.what));
            }
            Ended(step) => {
                if let Some(reason) = &step.failed {
                    self.print_line(&self.paint.red(&format!("    FAILED  {reason}")));
                }
            }
        }
    }

    fn end(&mut self, report: &Report) {
        if self.quiet
            && (report.why_run_is_incompletely_tested().is_empty()
                || report.verdict != Verdict::Pass)
        {
            return;
        }
        if self.brief && report.verdict == Verdict::Pass {
            let (seed, verdict) = (report.subject.seed, self.verdict_line(report));
            self.print_line(&format!("seed {seed:<6}  {verdict}"));
            for line in report.client_figures().iter().filter(|_| !self.quiet).collect::<Vec<_>>() {
                self.print_line(&self.paint.dim(&format!("{:13}{line}", "")));
            }
            self.print_coverage_warnings(report);
            return;
        }
        if self.brief {
            let RunParameters { scenario, seed, .. } = &report.subject;
            self.print_line(&format!("\n{scenario}, seed {seed}"));
            for step in &report.steps {
                self.print_line(&format!("  {}", step.title));
                for entry in &step.timeline {
                    self.print_line(&format!("{:>10}  {}", format_seconds(entry.at), entry.what));
                }
            }
        }
        self.print_line("");
        for line in format_step_table(&report.subject.world, &report.steps) {
            self.print_line(&line);
        }
        self.print_line("");
        if let Some(clients) = traffic_summary(report) {
            self.print_line(&clients);
        }
        report.client_figures().iter().for_each(|line| self.print_line(line));
        self.print_coverage_warnings(report);
        if let Some(reason) = &report.reason {
            self.print_line(&self.paint.red(&format!("why: {reason}")));
        }
        for line in report.failure_explanation() {
            self.print_line(&line);
        }
        report.environment_limits().iter().for_each(|line| self.print_line(line));
        self.print_line(&self.verdict_line(report));
        self.print_line(&format!("reproduce: {}", report.subject.reproduce));
    }

    /// Repeats the failures at the end, so that later passing runs do not hide them.
    fn conclude(&mut self, reports: &[Report]) {
        if !self.brief {
            return;
        }
        let failed = reports
            .iter()
            .filter(|report| report.verdict_ignoring_known_failure() != Verdict::Pass);
        let undecided = failed.clone().filter(|it| it.verdict == Verdict::Undecided).count();
        let count = failed.clone().count() - undecided;
        self.print_line("");
        for report in failed {
            let RunParameters { scenario, seed, reproduce, .. } = &report.subject;
            let why = report.reason.as_deref().unwrap_or_default();
            self.print_line(&format!("{scenario}, seed {seed}: {}: {why}", report.verdict));
            if self.quiet {
                for line in report.failure_explanation() {
                    self.print_line(&format!("  {line}"));
                }
            }
            self.print_line(&format!("  reproduce: {reproduce}"));
        }
        let limits: BTreeSet<String> =
            reports.iter().flat_map(Report::environment_limits).collect();
        limits.iter().for_each(|line| self.print_line(line));
        let verdict = match count {
            0 if undecided == 0 => self.paint.green("PASS"),
            0 => self.paint.red("UNDECIDED"),
            _ => self.paint.red("FAILED"),
        };
        let undecided =
            if undecided > 0 { format!(", {undecided} undecided") } else { String::new() };
        let known = match reports.iter().filter(|report| report.known.is_some()).count() {
            0 => String::new(),
            known => format!(" unexpectedly, {known} failed as expected (marked `known to fail`)"),
        };
        let runs = format_count(reports.len(), "run");
        self.print_line(&format!("{verdict}  {runs}, {count} failed{known}{undecided}"));
    }
}

impl ConsoleReporter {
    fn print_coverage_warnings(&mut self, report: &Report) {
        for line in report.why_run_is_incompletely_tested() {
            self.print_line(&self.paint.red(&line));
        }
    }

    fn verdict_line(&self, report: &Report) -> String {
        let verdict = report.verdict.to_string().to_uppercase();
        let painted = match report.verdict {
            Verdict::Pass => self.paint.green(&verdict),
            _ => self.paint.red(&verdict),
        };
        let known = report.known.as_ref().map(|known| format!(", known to fail: {known}"));
        let trace = report.trace_hash.as_ref().map(|hash| format!(", trace {hash}"));
        format!(
            "{painted}  {} in {}, {} wall time{}{}",
            report.subject.scenario,
            format_elapsed(report.took),
            format_short_duration(report.wall),
            trace.unwrap_or_default(),
            known.unwrap_or_default(),
        )
    }
}

fn traffic_summary(report: &Report) -> Option<String> {
    let traffic = report.traffic?;
    // The outage also counts the time in which the clients had stopped for a recovery.
    let outage = report.impact.as_ref().map(|it| it.longest_write_outage).unwrap_or_default();
    let longest_stall = outage.max(std::time::Duration::from_millis(traffic.longest_stall_ms));
    Some(format!(
        "clients: {} acknowledged, {} with unknown outcome. {} answered, {} unanswered. {} on \
         keys shared between clients, {} with unknown outcome. Longest time without an \
         acknowledged write: {}",
        format_count(traffic.acknowledged, "write"),
        traffic.unknown,
        format_count(traffic.reads, "read"),
        traffic.failed_reads,
        format_count(traffic.shared, "operation"),
        traffic.shared_unknown,
        format_short_duration(longest_stall),
    ))
}
