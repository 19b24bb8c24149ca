//! Formats the table of a run's steps, with their durations and API and etcd call counts.

use std::{collections::BTreeMap, time::Duration};

use chaos::world::ApiAndEtcdCallCounts;

use super::format_short_duration;
use crate::report::StepReport;

const READ_ONLY_CALLS: [&str; 13] = [
    "get",
    "list",
    "watch",
    "head",
    "options",
    "status",
    "memberlist",
    "range",
    "alarm",
    "hashkv",
    "hash",
    "version",
    "health",
];

fn count_writes(calls: &BTreeMap<String, u64>) -> u64 {
    let reads = |kind: &str| {
        let kind = kind.to_ascii_lowercase();
        let verb = kind.split(' ').next().unwrap_or_default();
        READ_ONLY_CALLS.contains(&verb)
    };
    calls.iter().filter(|(kind, _)| !reads(kind)).map(|(_, count)| count).sum()
}

fn format_call_counts(calls: Option<&BTreeMap<String, u64>>) -> String {
    calls.map_or("not counted".to_owned(), |calls| {
        format!("{} ({})", calls.values().sum::<u64>(), count_writes(calls))
    })
}

/// Returns the lines of the aligned table: a heading, one row per step, and the totals.
#[must_use]
pub(crate) fn format_step_table(world: &str, steps: &[StepReport]) -> Vec<String> {
    let time = if world == "sim" { "simulated" } else { "time" };
    let heading = ["step", time, "wall", "API calls (writes)", "etcd calls (changes)"];
    let mut rows = vec![heading.map(str::to_owned)];
    let cells = |it: &StepReport| format_cells(&it.title, it.took, it.wall, it.calls.as_ref());
    rows.extend(steps.iter().map(cells));
    let sum = |time: fn(&StepReport) -> Duration| steps.iter().map(time).sum();
    let counted = steps.iter().filter_map(|step| step.calls.as_ref());
    let calls =
        counted.fold(None, |sum, calls| Some(add_call_counts(sum.unwrap_or_default(), calls)));
    rows.push(format_cells("all", sum(|step| step.took), sum(|step| step.wall), calls.as_ref()));
    let mut widths = [0; 5];
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    rows.iter().map(|row| format_row(row, &widths)).collect()
}

fn format_cells(
    title: &str,
    scenario_time: Duration,
    wall_time: Duration,
    calls: Option<&ApiAndEtcdCallCounts>,
) -> [String; 5] {
    let kubernetes = format_call_counts(calls.map(|calls| &calls.kubernetes));
    let etcd = format_call_counts(calls.map(|calls| &calls.etcd));
    let (took, wall) = (super::format_elapsed(scenario_time), format_short_duration(wall_time));
    [title.to_owned(), took, wall, kubernetes, etcd]
}

fn add_call_counts(
    mut sum: ApiAndEtcdCallCounts,
    more: &ApiAndEtcdCallCounts,
) -> ApiAndEtcdCallCounts {
    for (all, part) in [(&mut sum.kubernetes, &more.kubernetes), (&mut sum.etcd, &more.etcd)] {
        for (kind, count) in part {
            *all.entry(kind.clone()).or_default() += count;
        }
    }
    sum
}

fn format_row(row: &[String; 5], widths: &[usize; 5]) -> String {
    let mut line = format!("  {:<width$}", row[0], width = widths[0]);
    for (cell, width) in row.iter().zip(widths).skip(1) {
        line.push_str(&format!("   {cell:>width$}"));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_step(title: &str, millis: u64, gets: u64, adds: u64) -> StepReport {
        let calls = ApiAndEtcdCallCounts {
            kubernetes: BTreeMap::from([("GET".to_owned(), gets), ("PATCH".to_owned(), 2)]),
            etcd: BTreeMap::from([("Status".to_owned(), 3), ("MemberAdd".to_owned(), adds)]),
        };
        StepReport {
            title: title.to_owned(),
            began: Duration::ZERO,
            took: Duration::from_millis(millis),
            wall: Duration::from_millis(12),
            calls: Some(calls),
            timeline: Vec::new(),
            failed: None,
        }
    }

    #[test]
    fn aligns_columns_and_counts_writes_separately() {
        let steps = [sample_step("create", 2400, 10, 0), sample_step("grow to 3", 9870, 7, 2)];
        let expected = [
            "  step        simulated    wall   API calls (writes)   etcd calls (changes)",
            "  create         2.40 s   12 ms               12 (2)                  3 (0)",
            "  grow to 3      9.87 s   12 ms                9 (2)                  5 (2)",
            "  all           12.27 s   24 ms               21 (4)                  8 (2)",
        ];
        assert_eq!(format_step_table("sim", &steps), expected);
    }

    #[test]
    fn uncounted_calls_are_not_shown_as_zero() {
        let mut step = sample_step("create", 2400, 10, 0);
        step.calls = None;
        let shown = format_step_table("kube", &[step]);
        assert!(shown[1].ends_with("not counted            not counted"), "{shown:?}");
        assert!(shown[2].contains("not counted"), "{shown:?}");
    }
}
