//! `scenarios compare`: prints the latest soak runs of two directories side by side.
//!
//! Counts are normalized per simulated day, so that runs of different lengths are comparable.

use std::path::Path;

use serde_json::Value;

use super::{CommandResult, bad_input_error, soak::journal};
use crate::{cli::CompareSoakRunsArgs, report::Verdict};

const SECONDS_PER_DAY: f64 = 86_400.0;

/// A row of the comparison table: its label, and a function that formats its value for one soak run.
type ComparisonRowDefinition = (&'static str, fn(&SoakRunSummary) -> String);

/// The first record, last report and verdict of the latest soak run in a directory.
struct SoakRunSummary {
    begin: Value,
    last: Value,
    verdict: Value,
}

const ROWS: [ComparisonRowDefinition; 10] = [
    ("begun", |soak| format_json_value(&soak.begin["at"])),
    ("seed", |soak| format_json_value(&soak.begin["seed"])),
    ("etcd", |soak| format_json_value(&soak.begin["etcd_version"])),
    ("simulated days", |soak| format!("{:.1}", soak.simulated_days())),
    ("wall-clock seconds per day", |soak| soak.format_metric_per_day("/wall_s")),
    ("faults per day", |soak| soak.format_metric_per_day("/faults")),
    ("writes per day", |soak| soak.format_metric_per_day("/clients/acknowledged")),
    ("longest stall, s", |soak| soak.format_scaled_metric("/longest_stall_ms", 1_000.0)),
    ("memory, MiB", |soak| soak.format_scaled_metric("/resident_kib", 1_024.0)),
    ("verdict", |soak| format_json_value(&soak.verdict["verdict"])),
];

pub(super) fn compare_soak_runs(options: &CompareSoakRunsArgs) -> CommandResult<Verdict> {
    let (one, other) = (SoakRunSummary::read(&options.one)?, SoakRunSummary::read(&options.other)?);
    let (left, right) = (options.one.display().to_string(), options.other.display().to_string());
    let mut rows = vec![("", left, right)];
    rows.extend(ROWS.map(|(name, of)| (name, of(&one), of(&other))));
    let first = rows.iter().map(|(name, ..)| name.len()).max().unwrap_or_default();
    let second = rows.iter().map(|(_, left, _)| left.chars().count()).max().unwrap_or_default();
    for (name, left, right) in &rows {
        println!("{name:<first$}  {left:<second$}  {right}");
    }
    Ok(Verdict::Pass)
}

impl SoakRunSummary {
    fn read(folder: &Path) -> CommandResult<Self> {
        let read_error = |why: String| {
            let folder = folder.display();
            bad_input_error(format!(
                "failed to read the soak run in {folder}: {why}\n  hint: pass the folders of two runs \
                 of `scenarios soak --out FOLDER`"
            ))
        };
        let lines =
            journal::read_soak_log(folder).map_err(|error| read_error(error.to_string()))?;
        let start = lines.iter().rposition(|line| line["what"] == "begin");
        let why = "soak.jsonl does not record the start of a soak run";
        let start = start.ok_or_else(|| read_error(why.to_owned()))?;
        let soak = &lines[start..];
        let last = |of: &[&str]| {
            let mut found = soak.iter().filter(|line| of.iter().any(|what| line["what"] == *what));
            found.next_back().cloned()
        };
        let report = last(&["report", "end"]);
        let report =
            report.ok_or_else(|| read_error("soak.jsonl has no progress report yet".to_owned()))?;
        let verdict = last(&["verdict"]).unwrap_or_default();
        Ok(Self { begin: soak[0].clone(), last: report, verdict })
    }

    fn simulated_days(&self) -> f64 {
        self.last["world_s"].as_f64().unwrap_or_default() / SECONDS_PER_DAY
    }

    fn number_in_last_report(&self, json_pointer: &str) -> f64 {
        self.last.pointer(json_pointer).and_then(Value::as_f64).unwrap_or_default()
    }

    fn format_metric_per_day(&self, json_pointer: &str) -> String {
        self.format_scaled_metric(json_pointer, self.simulated_days().max(f64::EPSILON))
    }

    fn format_scaled_metric(&self, json_pointer: &str, divisor: f64) -> String {
        format!("{:.1}", self.number_in_last_report(json_pointer) / divisor)
    }
}

fn format_json_value(value: &Value) -> String {
    match value {
        Value::Null => "not reported".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
