//! The report for a terminal. The other formats reuse its parts.

use super::{Finding, Report, Verdict};

/// `--json` and `--html` have all lines.
const MAX_LINES_PER_NOTE: usize = 10;
const MAX_OTHER_FAULTS: usize = 5;

impl Finding {
    /// Returns the parts below the summary, each with its heading.
    pub(super) fn sections(&self) -> Vec<(&'static str, Vec<String>)> {
        let plain = || format!("none, in step {} ({})", self.step, self.step_name);
        let is_diff = self.difference.iter().any(|it| it.starts_with(['-', '+']));
        let heading = match self.fault {
            _ if !is_diff => "details",
            Some(_) => "difference (- only without the fault, + only with it)",
            None => "difference (- in the first run, + in the run whose writes and log follow)",
        };
        let mut sections = vec![
            ("fault", vec![self.fault.clone().unwrap_or_else(plain)]),
            ("seen in", vec![format!("{} of {} trials", self.occurrences, self.trials)]),
            (heading, self.difference.clone()),
            (
                "other faults with the same result",
                shorten(self.other_faults.clone(), MAX_OTHER_FAULTS),
            ),
            ("last writes", merge_repeats(&self.requests)),
            ("last log lines", merge_repeats(&self.log)),
            ("reproduce", vec![self.reproduce.clone()]),
        ];
        sections.retain(|(_, lines)| !lines.is_empty());
        sections
    }

    pub(super) fn to_text(&self) -> String {
        let sections = self
            .sections()
            .into_iter()
            .map(|(heading, lines)| render_section("  ", heading, &lines));
        format!("{}\n{}", self.summary, sections.collect::<String>())
    }
}

impl Report {
    pub(super) fn setting(&self) -> Vec<String> {
        let steps =
            self.steps.iter().enumerate().map(|(number, name)| format!("{number} = {name}"));
        let clock = self.real_time_reason.as_ref().map(|why| format!("real time, because {why}"));
        let command =
            shlex::try_join(self.command_line.iter().map(String::as_str)).unwrap_or_default();
        let mut lines = vec![
            format!("controller: {}", self.controller),
            format!("command: {command}"),
            format!("steps: {}", steps.collect::<Vec<_>>().join(", ")),
            format!("clock: {}", clock.as_deref().unwrap_or("virtual time")),
        ];
        lines.extend(self.fault_filter.iter().map(|it| format!("selected faults: {it}")));
        lines
    }

    /// Returns the findings and the unconfirmed alarms, each with its name.
    pub(super) fn numbered_alarms(&self) -> impl Iterator<Item = (String, &Finding)> {
        [("Finding", &self.findings), ("Unconfirmed alarm", &self.unconfirmed)]
            .into_iter()
            .flat_map(|(noun, all)| {
                (1..).zip(all).map(move |(number, it)| (format!("{noun} {number}"), it))
            })
    }

    pub(super) fn verdict_line(&self) -> String {
        let Self { faults_injected, trials, seconds, .. } = self;
        let result = match (self.verdict, self.findings.len()) {
            (Verdict::Pass, _) => "PASS  no finding".to_owned(),
            (Verdict::Fail, 1) => "FAIL  1 finding".to_owned(),
            (Verdict::Fail, count) => format!("FAIL  {count} findings"),
            (Verdict::Undecided, _) => {
                format!("UNDECIDED  {}", self.reason.as_deref().unwrap_or_default())
            }
        };
        format!("{result} (faults: {faults_injected}, trials: {trials}, {seconds:.0} s)")
    }

    pub(super) fn note_sections(&self) -> Vec<(&'static str, Vec<String>)> {
        let log =
            (!self.log.is_empty()).then(|| ("The controller's last log lines", self.log.clone()));
        self.notes.sections().into_iter().chain(log).collect()
    }

    pub(super) fn notes_to_text(&self) -> String {
        let notes = self.notes.sections().into_iter();
        let notes = notes.map(|(heading, lines)| {
            render_section("", heading, &shorten(lines, MAX_LINES_PER_NOTE))
        });
        let log = (!self.log.is_empty())
            .then(|| render_section("", "The controller's last log lines", &self.log));
        notes.chain(log).collect()
    }

    pub(super) fn to_text(&self) -> String {
        let mut parts = vec![self.setting().join("\n") + "\n"];
        parts.extend(self.numbered_alarms().map(|(name, it)| format!("{name}: {}", it.to_text())));
        parts.extend(Some(self.notes_to_text()).filter(|it| !it.is_empty()));
        parts.push(self.verdict_line());
        parts.join("\n")
    }
}

fn render_section(indent: &str, heading: &str, lines: &[String]) -> String {
    match lines {
        [only] if heading.len() < 20 => format!("{indent}{heading}: {only}\n"),
        _ => lines
            .iter()
            .fold(format!("{indent}{heading}:\n"), |text, line| text + indent + "  " + line + "\n"),
    }
}

fn merge_repeats(lines: &[String]) -> Vec<String> {
    let merge = |run: &[String]| match run.len() {
        1 => run[0].clone(),
        count => format!("{} ({count} times)", run[0]),
    };
    lines.chunk_by(PartialEq::eq).map(merge).collect()
}

fn shorten(mut lines: Vec<String>, limit: usize) -> Vec<String> {
    if let Some(more @ 2..) = lines.len().checked_sub(limit) {
        lines.splice(limit.., [format!("and {more} more")]);
    }
    lines
}
