//! Renders the HTML list of a run's events, by step. Long lists are collapsed except for the run's last events; none is
//! omitted.

use std::{collections::BTreeMap, fmt::Write};

use super::{escape, format_seconds};
use crate::report::{Report, StepReport, TimelineEntry};

/// The maximum number of events shown expanded per step.
const MAX_EXPANDED_EVENTS: usize = 40;

/// The number of events before the first violation that are shown at the top of the page.
const EVENTS_BEFORE_VIOLATION: usize = 8;

/// The minimum number of occurrences for an event to be summarized as repeated.
const MIN_REPEATS: usize = 10;

pub(super) fn render_list(report: &Report) -> String {
    let mut html = String::from("<section>\n<h2>What happened</h2>\n");
    write_repeat_counts(&mut html, &report.steps);
    for (index, step) in report.steps.iter().enumerate() {
        let is_last = index + 1 == report.steps.len();
        let folded = step.timeline.len().saturating_sub(MAX_EXPANDED_EVENTS);
        let (earlier, open) = step.timeline.split_at(folded);
        let open = if is_last { open } else { &step.timeline[..] };
        // Writing to a String cannot fail.
        let _ = writeln!(html, "<h3>{}</h3>", escape(&step.title));
        if is_last && !earlier.is_empty() {
            let _ = writeln!(html, "<details>\n<summary>{folded} earlier events</summary>");
            write_table(&mut html, earlier);
            html.push_str("</details>\n");
        }
        let is_long = !is_last && folded > 0;
        if is_long {
            let _ = writeln!(html, "<details>\n<summary>{} events</summary>", open.len());
        }
        write_table(&mut html, open);
        html.push_str(if is_long { "</details>\n" } else { "" });
        if let Some(why) = &step.failed {
            let _ = writeln!(html, "<p class=\"reason\">failed: {}</p>", escape(why));
        }
    }
    html.push_str("</section>\n");
    html
}

/// Renders the last events before the first violation. Status changes are left out because they are shown separately.
pub(super) fn render_before_violation(report: &Report) -> String {
    let Some(violation) = report.violations.first() else { return String::new() };
    let all = report.steps.iter().flat_map(|step| &step.timeline);
    let led_there = |it: &&TimelineEntry| {
        it.at <= violation.at && !["status", "violation"].contains(&css_class(&it.what))
    };
    let mut last: Vec<TimelineEntry> =
        all.rev().filter(led_there).take(EVENTS_BEFORE_VIOLATION).cloned().collect();
    last.reverse();
    let mut html = String::from("<h2>Just before the violation</h2>\n");
    write_table(&mut html, &last);
    html
}

/// Writes a count for each event that occurred at least `MIN_REPEATS` times.
fn write_repeat_counts(html: &mut String, steps: &[StepReport]) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for moment in steps.iter().flat_map(|step| &step.timeline) {
        *counts.entry(&moment.what).or_default() += 1;
    }
    let mut often: Vec<_> = counts.into_iter().filter(|(_, count)| *count >= MIN_REPEATS).collect();
    often.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    for (what, count) in often {
        let _ = writeln!(html, "<p class=\"said\">{count} times: {}</p>", escape(what));
    }
}

fn write_table(html: &mut String, moments: &[TimelineEntry]) {
    html.push_str("<table>\n");
    for moment in moments {
        let _ = writeln!(
            html,
            "<tr class=\"{}\"><td>{}</td><td>{}</td></tr>",
            css_class(&moment.what),
            format_seconds(moment.at),
            escape(&moment.what)
        );
    }
    html.push_str("</table>\n");
}

/// Returns the CSS class of a timeline entry, chosen by its first word.
fn css_class(what: &str) -> &'static str {
    match what.split([' ', ':']).next() {
        Some("fault") => "fault",
        Some("user") => "user",
        Some("operator") => "operator",
        Some("VIOLATION") => "violation",
        Some("status") => "status",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn sample_step(title: &str, events: u64) -> StepReport {
        let moment =
            |at| TimelineEntry { at: Duration::from_secs(at), what: format!("event {}", at % 2) };
        StepReport {
            title: title.to_owned(),
            began: Duration::ZERO,
            took: Duration::from_secs(events),
            wall: Duration::ZERO,
            calls: None,
            timeline: (0..events).map(moment).collect(),
            failed: None,
        }
    }

    #[test]
    fn counts_repeats_and_collapses_early_events() {
        let steps = vec![sample_step("short", 5), sample_step("long", 100)];
        let report = Report { steps, ..Report::sample() };
        let html = render_list(&report);
        assert!(html.contains("53 times: event 0") && html.contains("52 times: event 1"), "{html}");
        assert!(html.contains("<summary>60 earlier events</summary>"), "{html}");
        let (_, open) = html.rsplit_once("</details>").expect("something is folded");
        assert_eq!(open.matches("<tr").count(), MAX_EXPANDED_EVENTS);
        assert_eq!(html.matches("<tr").count(), 105, "nothing is left out");
    }
}
