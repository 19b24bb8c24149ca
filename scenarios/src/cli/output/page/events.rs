//! Renders all events of a run as HTML, grouped by step. Steps with many events start collapsed. The run's last events
//! are always visible.

use std::collections::BTreeMap;

use super::{escape_markup, format_seconds};
use crate::report::{Report, StepReport, TimelineEntry, TimelineEntrySource};

const MAX_INITIALLY_VISIBLE_EVENTS: usize = 40;

/// The number of events before the first violation that are shown at the top of the page.
const MAX_EVENTS_SHOWN_BEFORE_VIOLATION: usize = 8;

const MIN_REPEATS_TO_SUMMARIZE: usize = 10;

pub(super) fn render_events_by_step(report: &Report) -> String {
    let mut html = String::from("<section>\n<h2>What happened</h2>\n");
    write_repeated_event_counts(&mut html, &report.steps);
    for (index, step) in report.steps.iter().enumerate() {
        let is_last = index + 1 == report.steps.len();
        let folded = step.timeline.len().saturating_sub(MAX_INITIALLY_VISIBLE_EVENTS);
        let (earlier, open) = step.timeline.split_at(folded);
        html += &format!("<h3>{}</h3>\n", escape_markup(&step.title));
        if earlier.is_empty() {
            html += &render_event_table(open);
        } else if is_last {
            html += &render_collapsed_table(&format!("{folded} earlier events"), earlier);
            html += &render_event_table(open);
        } else {
            let summary = format!("{} events", step.timeline.len());
            html += &render_collapsed_table(&summary, &step.timeline);
        }
        if let Some(why) = &step.failed {
            html += &format!("<p class=\"reason\">failed: {}</p>\n", escape_markup(why));
        }
    }
    html + "</section>\n"
}

/// Renders the events that led up to the first invariant violation. Leaves out status changes, because the page shows
/// them separately.
pub(super) fn render_events_before_violation(report: &Report) -> String {
    let Some(violation) = report.violations.first() else { return String::new() };
    let all = report.steps.iter().flat_map(|step| &step.timeline);
    let is_relevant = |it: &&TimelineEntry| {
        it.at <= violation.at
            && !matches!(it.kind, TimelineEntrySource::Status | TimelineEntrySource::Violation)
    };
    let mut last: Vec<TimelineEntry> =
        all.rev().filter(is_relevant).take(MAX_EVENTS_SHOWN_BEFORE_VIOLATION).cloned().collect();
    last.reverse();
    format!("<h2>Just before the violation</h2>\n{}", render_event_table(&last))
}

fn write_repeated_event_counts(html: &mut String, steps: &[StepReport]) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for entry in steps.iter().flat_map(|step| &step.timeline) {
        *counts.entry(&entry.what).or_default() += 1;
    }
    let mut often: Vec<_> =
        counts.into_iter().filter(|(_, count)| *count >= MIN_REPEATS_TO_SUMMARIZE).collect();
    often.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    for (what, count) in often {
        *html += &format!("<p class=\"said\">{count} times: {}</p>\n", escape_markup(what));
    }
}

fn render_collapsed_table(summary: &str, entries: &[TimelineEntry]) -> String {
    format!("<details>\n<summary>{summary}</summary>\n{}</details>\n", render_event_table(entries))
}

fn render_event_table(entries: &[TimelineEntry]) -> String {
    let rows = entries.iter().map(|TimelineEntry { at, what, kind }| {
        let (class, at, what) = (css_class(*kind), format_seconds(*at), escape_markup(what));
        format!("<tr class=\"{class}\"><td>{at}</td><td>{what}</td></tr>\n")
    });
    format!("<table>\n{}</table>\n", rows.collect::<String>())
}

fn css_class(kind: TimelineEntrySource) -> &'static str {
    match kind {
        TimelineEntrySource::Fault => "fault",
        TimelineEntrySource::User => "user",
        TimelineEntrySource::Operator => "operator",
        TimelineEntrySource::Violation => "violation",
        TimelineEntrySource::Status => "status",
        TimelineEntrySource::Other => "",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn sample_step(title: &str, events: u64) -> StepReport {
        let entry = |at| TimelineEntry {
            at: Duration::from_secs(at),
            what: format!("event {}", at % 2),
            kind: TimelineEntrySource::Other,
        };
        StepReport {
            title: title.to_owned(),
            began: Duration::ZERO,
            took: Duration::from_secs(events),
            wall: Duration::ZERO,
            calls: None,
            timeline: (0..events).map(entry).collect(),
            failed: None,
        }
    }

    #[test]
    fn counts_repeats_and_collapses_early_events() {
        let steps = vec![sample_step("short", 5), sample_step("long", 100)];
        let report = Report { steps, ..Report::example_for_tests() };
        let html = render_events_by_step(&report);
        assert!(html.contains("53 times: event 0") && html.contains("52 times: event 1"), "{html}");
        assert!(html.contains("<summary>60 earlier events</summary>"), "{html}");
        let (_, open) = html.rsplit_once("</details>").expect("something is folded");
        assert_eq!(open.matches("<tr").count(), MAX_INITIALLY_VISIBLE_EVENTS);
        assert_eq!(html.matches("<tr").count(), 105, "nothing is left out");
    }
}
