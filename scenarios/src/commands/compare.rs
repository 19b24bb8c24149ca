//! `scenarios compare`: prints the latest soak runs of two directories side by side.
//!
//! Counts are normalized per simulated day, so that runs of different lengths are comparable.

use std::path::Path;

use serde_json::Value;

use super::{CommandFailed, soak::journal};
use crate::{cli::Compare, report::Verdict};

const SECONDS_A_DAY: f64 = 86_400.0;

/// A row of the comparison table: its label, and a function that formats its value for one soak run.
type Row = (&'static str, fn(&Life) -> String);

/// The first record, last report and verdict of the latest soak run in a directory.
struct Life {
    begin: Value,
    last: Value,
    verdict: Value,
}

const ROWS: [Row; 10] = [
    ("begun", |life| text(&life.begin["at"])),
    ("seed", |life| text(&life.begin["seed"])),
    ("etcd", |life| text(&life.begin["etcd_version"])),
    ("simulated days", |life| format!("{:.1}", life.days())),
    ("wall-clock seconds per day", |life| life.a_day("/wall_s")),
    ("faults per day", |life| life.a_day("/faults")),
    ("writes per day", |life| life.a_day("/clients/acknowledged")),
    ("longest stall, s", |life| life.part("/longest_stall_ms", 1_000.0)),
    ("memory, MiB", |life| life.part("/resident_kib", 1_024.0)),
    ("verdict", |life| text(&life.verdict["verdict"])),
];

pub(super) fn compare(options: &Compare) -> Result<Verdict, CommandFailed> {
    let (one, other) = (Life::read(&options.one)?, Life::read(&options.other)?);
    let (left, right) = (options.one.display().to_string(), options.other.display().to_string());
    let mut rows = vec![(String::new(), left, right)];
    rows.extend(ROWS.iter().map(|(name, of)| ((*name).to_owned(), of(&one), of(&other))));
    let width = |of: fn(&(String, String, String)) -> &String| {
        rows.iter().map(|row| of(row).chars().count()).max().unwrap_or_default()
    };
    let (first, second) = (width(|row| &row.0), width(|row| &row.1));
    for (name, left, right) in &rows {
        println!("{name:<first$}  {left:<second$}  {right}");
    }
    Ok(Verdict::Pass)
}

impl Life {
    fn read(folder: &Path) -> Result<Self, CommandFailed> {
        let refuse = |why: String| {
            let folder = folder.display();
            CommandFailed::BadInput(format!(
                "error: failed to read the soak in {folder}: {why}\n  give the folders of two runs \
                 of `scenarios soak --out FOLDER`"
            ))
        };
        let lines = journal::read(folder).map_err(|error| refuse(error.to_string()))?;
        let begun = lines.iter().rposition(|line| line["what"] == "begin");
        let life =
            &lines[begun.ok_or_else(|| refuse("no soak run was started there".to_owned()))?..];
        let last = |of: &[&str]| {
            let mut found = life.iter().filter(|line| of.iter().any(|what| line["what"] == *what));
            found.next_back().cloned()
        };
        let report = last(&["report", "end"]);
        let report = report.ok_or_else(|| refuse("there is no report yet".to_owned()))?;
        let verdict = last(&["verdict"]).unwrap_or_default();
        Ok(Self { begin: life[0].clone(), last: report, verdict })
    }

    fn days(&self) -> f64 {
        self.last["world_s"].as_f64().unwrap_or_default() / SECONDS_A_DAY
    }

    fn number(&self, pointer: &str) -> f64 {
        self.last.pointer(pointer).and_then(Value::as_f64).unwrap_or_default()
    }

    fn a_day(&self, pointer: &str) -> String {
        format!("{:.1}", self.number(pointer) / self.days().max(f64::EPSILON))
    }

    fn part(&self, pointer: &str, of: f64) -> String {
        format!("{:.1}", self.number(pointer) / of)
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => "not reported".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
