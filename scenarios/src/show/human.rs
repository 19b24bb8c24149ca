//! Console output: live events, then the step table, the verdict and the command that reproduces the run.

use super::{Show, paint::Paint, progress::Progress, seconds, short, table::table, took};
use crate::{
    report::{Report, StepReport, Subject, Verdict},
    run::Event,
    scenario::Scenario,
};

/// Prints runs as text on stdout.
pub struct Human {
    paint: Paint,
    progress: Progress,
    /// Print one line per passing run, for use with many seeds.
    brief: bool,
    /// Omit the per-run lines too.
    quiet: bool,
}

impl Human {
    /// Creates a reporter. With `brief`, it prints one line per passing run.
    #[must_use]
    pub fn new(brief: bool) -> Self {
        Self { paint: Paint::of_stdout(), progress: Progress::on_stderr(), brief, quiet: false }
    }

    /// Creates a reporter that prints only failures, runs that left something untested, and the verdict.
    #[must_use]
    pub fn quiet() -> Self {
        Self { quiet: true, ..Self::new(true) }
    }

    fn say(&mut self, line: &str) {
        self.progress.clear();
        println!("{line}");
    }
}

impl Show for Human {
    fn begin(&mut self, subject: &Subject, scenario: &Scenario) {
        if self.brief {
            return;
        }
        let Subject { scenario: name, world, seed, etcd_version, .. } = subject;
        let story = scenario.story.first().map_or("", |line| line.as_str());
        self.say(&format!("{}  {story}", self.paint.bold(name)));
        let traffic = scenario.traffic.map_or("no traffic".to_owned(), |it| it.to_string());
        let setting = format!("world {world}, seed {seed}, etcd {etcd_version}, {traffic}");
        self.say(&self.paint.dim(&setting));
    }

    fn event(&mut self, event: &Event) {
        match event {
            Event::Waiting { at, missing } => {
                self.progress.show(&format!("{}  {missing}", seconds(*at)));
            }
            _ if self.brief => {}
            Event::Looked(_) | Event::Marked(_) | Event::Episode(_) | Event::Turned(_) => {}
            Event::Began { title, .. } => {
                let heading = self.paint.bold(title);
                self.say(&format!("\n{heading}"));
            }
            Event::Happened(moment) => {
                let at = self.paint.dim(&format!("{:>10}", seconds(moment.at)));
                self.say(&format!("{at}  {}", moment.what));
            }
            Event::Ended(step) => {
                for line in failure(step) {
                    self.say(&self.paint.red(&line));
                }
            }
        }
    }

    fn end(&mut self, report: &Report) {
        if self.quiet && (report.not_tested().is_empty() || report.verdict != Verdict::Pass) {
            return;
        }
        if self.brief && report.verdict == Verdict::Pass {
            self.say(&format!("seed {:<6}  {}", report.subject.seed, self.verdict(report)));
            self.untested(report);
            return;
        }
        if self.brief {
            let Subject { scenario, seed, .. } = &report.subject;
            self.say(&format!("\n{scenario}, seed {seed}"));
            for step in &report.steps {
                self.say(&format!("  {}", step.title));
                for moment in &step.timeline {
                    self.say(&format!("{:>10}  {}", seconds(moment.at), moment.what));
                }
            }
        }
        self.say("");
        for line in table(&report.subject.world, &report.steps) {
            self.say(&line);
        }
        self.say("");
        if let Some(clients) = clients(report) {
            self.say(&clients);
        }
        self.untested(report);
        if let Some(reason) = &report.reason {
            self.say(&self.paint.red(&format!("why: {reason}")));
        }
        for line in report.explanation() {
            self.say(&line);
        }
        self.say(&self.verdict(report));
        self.say(&format!("reproduce: {}", report.subject.reproduce));
    }

    /// Repeats the failures at the end, so that later passing runs do not hide them.
    fn conclude(&mut self, reports: &[Report]) {
        if !self.brief {
            return;
        }
        let failed = reports.iter().filter(|report| report.counted() != Verdict::Pass);
        let count = failed.clone().count();
        self.say("");
        for report in failed {
            let Subject { scenario, seed, reproduce, .. } = &report.subject;
            let why = report.reason.as_deref().unwrap_or_default();
            self.say(&format!("{scenario}, seed {seed}: {}: {why}", report.verdict));
            if self.quiet {
                report.explanation().iter().for_each(|line| self.say(&format!("  {line}")));
            }
            self.say(&format!("  reproduce: {reproduce}"));
        }
        let verdict = match count {
            0 => self.paint.green("PASS"),
            _ => self.paint.red("FAILED"),
        };
        let known = match reports.iter().filter(|report| report.known.is_some()).count() {
            0 => String::new(),
            known => format!(", {known} known to fail"),
        };
        self.say(&format!("{verdict}  {count} of {} runs failed{known}", reports.len()));
    }
}

impl Human {
    fn untested(&mut self, report: &Report) {
        for line in report.not_tested() {
            self.say(&self.paint.red(&line));
        }
    }

    fn verdict(&self, report: &Report) -> String {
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
            took(report.took),
            short(report.wall),
            trace.unwrap_or_default(),
            known.unwrap_or_default(),
        )
    }
}

fn failure(step: &StepReport) -> Vec<String> {
    step.failed.iter().map(|reason| format!("    FAILED  {reason}")).collect()
}

fn clients(report: &Report) -> Option<String> {
    let traffic = report.traffic?;
    Some(format!(
        "clients: {} writes acknowledged, {} unknown; {} reads, {} without an answer; \
         {} operations on shared keys, {} unknown; \
         longest time without an acknowledged write: {}",
        traffic.acknowledged,
        traffic.unknown,
        traffic.reads,
        traffic.failed_reads,
        traffic.shared,
        traffic.shared_unknown,
        short(std::time::Duration::from_millis(traffic.longest_stall_ms)),
    ))
}
