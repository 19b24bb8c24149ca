//! The result of `scenarios assess` as text, JSON and JUnit XML.

use std::time::Duration;

use serde_json::{Value, json};

use super::{junit::write_test_case, markup::escape_markup};
use crate::{
    assess::{Assessment, Measurement, Outcome, Row},
    manifest::printable,
    report::format_count,
};

pub(super) const HEADINGS: [&str; 5] =
    ["failure", "outcome", "longest write outage", "writes lost", "change that improves it"];

pub(super) fn title(assessment: &Assessment<'_>) -> String {
    let cluster = &assessment.manifest.cluster;
    format!(
        "EtcdCluster {}: {}, etcd {}. Worst of {}, world {}",
        cluster.name,
        format_count(cluster.size, "member"),
        cluster.version,
        format_count(assessment.seeds, "seed"),
        assessment.world,
    )
}

pub(super) fn cells(assessment: &Assessment<'_>, row: &Row) -> [String; 5] {
    let outage = match row.worst.has_lasting_outage() {
        true => "did not end".to_owned(),
        false => format_time(row.longest_write_outage),
    };
    let mut lost = describe_loss(&row.worst);
    lost.extend(assessment.backup_interval(row).map(|it| format!(" (up to {})", format_time(it))));
    let improvement = row.improvement.as_ref().map(|(advice, after)| match after.outcome {
        Outcome::DataLoss => format!("{advice} (then {} lost)", describe_loss(after)),
        outcome => format!("{advice} (then: {outcome})"),
    });
    let none = if row.worst.outcome == Outcome::Survives { "" } else { "none found" };
    [
        row.failure.to_string(),
        row.worst.outcome.to_string(),
        outage,
        lost,
        improvement.unwrap_or(none.to_owned()),
    ]
}

fn describe_loss(measurement: &Measurement) -> String {
    match measurement.writes_lost() {
        _ if measurement.impact.is_all_data_lost => "all".to_owned(),
        None => "unknown".to_owned(),
        Some(Duration::ZERO) => "none".to_owned(),
        Some(lost) => format!("{:.0} s", lost.as_secs_f64().ceil()),
    }
}

fn format_time(time: Duration) -> String {
    match time.as_secs() {
        0..10 => format!("{:.1} s", time.as_secs_f64()),
        seconds @ 10..7200 => format!("{seconds} s"),
        seconds @ 7200..172_800 => format!("{} h", seconds.div_ceil(3600)),
        seconds => format!("{} days", seconds.div_ceil(86_400)),
    }
}

/// Returns what the table has no room for.
pub(super) fn details(assessment: &Assessment<'_>, row: &Row) -> Vec<String> {
    let steps = row.worst.impact.manual_steps.iter().map(|it| format!("the user had to {it}"));
    let mut lines: Vec<String> = steps.collect();
    lines.extend(
        row.worst.unrecovered.iter().map(|it| format!("the cluster did not recover: {it}")),
    );
    lines.extend(assessment.backup_interval(row).map(|it| {
        format!(
            "every write since the last backup is lost, and backups are up to {} apart",
            format_time(it)
        )
    }));
    lines.iter().map(|it| printable(it)).collect()
}

pub(crate) fn render_text(assessment: &Assessment<'_>) -> String {
    let rows = assessment.rows.iter().map(|row| cells(assessment, row));
    let table: Vec<[String; 5]> = [HEADINGS.map(str::to_owned)].into_iter().chain(rows).collect();
    let width =
        |column: usize| table.iter().map(|it| it[column].chars().count()).max().unwrap_or(0);
    let mut lines = vec![title(assessment)];
    lines.extend(assessment.manifest.notes.lines());
    lines.push(String::new());
    for row in &table {
        let cells = row.iter().enumerate().map(|(at, cell)| format!("{cell:0$}   ", width(at)));
        lines.push(cells.collect::<String>().trim_end().to_owned());
    }
    lines.push(String::new());
    for row in &assessment.rows {
        lines.extend(details(assessment, row).iter().map(|it| format!("{}: {it}", row.failure)));
    }
    let unmet: Vec<String> =
        assessment.rows.iter().filter_map(|it| unmet_requirement(assessment, it)).collect();
    if unmet.is_empty() && !assessment.required.is_empty() {
        lines.push("PASS  the cluster survives every required failure".to_owned());
    }
    lines.extend(unmet.iter().map(|it| format!("FAILED  {it}")));
    lines.join("\n").trim_end().to_owned()
}

fn unmet_requirement(assessment: &Assessment<'_>, row: &Row) -> Option<String> {
    assessment.fails_requirement(row).then(|| {
        format!(
            "the cluster must survive {}, but the outcome is {}",
            row.failure, row.worst.outcome
        )
    })
}

pub(crate) fn render_json(assessment: &Assessment<'_>) -> Value {
    let seconds = |time: Duration| time.as_millis() as f64 / 1000.0;
    let results = assessment.rows.iter().map(|row| {
        let improvement = row.improvement.as_ref().map(|(advice, after)| {
            json!({"change": advice, "outcome": after.outcome, "writes_lost_s": after.writes_lost().map(seconds)})
        });
        json!({
            "failure": row.failure.to_string(),
            "outcome": row.worst.outcome,
            "longest_write_outage_s": seconds(row.longest_write_outage),
            "writes_lost_s": row.worst.writes_lost().map(seconds),
            "all_data_lost": row.worst.impact.is_all_data_lost,
            "backup_interval_s": assessment.backup_interval(row).map(seconds),
            "recovered": row.worst.unrecovered.is_none(),
            "manual_steps": row.worst.impact.manual_steps,
            "latency": row.report.latency,
            "improvement": improvement,
            "required": assessment.required.contains(&row.failure),
            "seed": row.report.subject.seed,
        })
    });
    let cluster = &assessment.manifest.cluster;
    json!({
        "cluster": {"name": cluster.name, "size": cluster.size, "version": cluster.version.to_string()},
        "world": assessment.world,
        "seeds": assessment.seeds,
        "notes": assessment.manifest.notes,
        "results": results.collect::<Vec<_>>(),
    })
}

/// Each failure is a test case, which fails only if it is required and the cluster does not survive it.
pub(crate) fn render_junit(assessment: &Assessment<'_>) -> String {
    let (mut cases, mut failures) = (String::new(), 0);
    for row in &assessment.rows {
        let unmet = unmet_requirement(assessment, row);
        failures += usize::from(unmet.is_some());
        let why = unmet.map(|it| [vec![it], details(assessment, row)].concat().join("\n"));
        write_test_case(
            &mut cases,
            "assess",
            &row.failure.to_string(),
            row.report.wall.as_secs_f64(),
            why.as_deref(),
        );
    }
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"assess {}\" \
         tests=\"{}\" failures=\"{failures}\">\n{cases}    <system-out>{}</system-out>\n  \
         </testsuite>\n</testsuites>\n",
        escape_markup(&assessment.manifest.cluster.name),
        assessment.rows.len(),
        escape_markup(&render_text(assessment)),
    )
}
