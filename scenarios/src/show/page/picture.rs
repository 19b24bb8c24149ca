//! Lays out the timeline chart of a run.
//!
//! The lanes share one time axis. From top to bottom: steps, user actions, pod roles, quorum margin, ready members,
//! status conditions, faults and operator writes. Violations and the run's failure are lines across all lanes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::observation::Condition;

use super::{
    canvas::Canvas,
    chronicle::{Bar, Chronicle},
};
use crate::{
    report::Report,
    run::{About, ClusterSnapshot, Role},
    show::seconds,
};

const LANE: f64 = 20.0;
const GAP: f64 = 16.0;

/// The maximum number of characters of a failure reason shown in the chart.
const LONGEST_REASON: usize = 150;

/// Renders the timeline chart of a run, starting at `from`.
pub(super) fn draw(report: &Report, chronicle: &Chronicle, from: Duration) -> String {
    let end = report.took.max(Duration::from_secs(1));
    let chronicle = &chronicle.since(from);
    let mut drawing = Drawing { canvas: Canvas::new(from, end), y: 0.0, from, end, chronicle };
    drawing.user();
    let top = drawing.y;
    drawing.pods();
    drawing.margin();
    drawing.ready();
    drawing.conditions();
    drawing.faults();
    drawing.writes();
    let bottom = drawing.y;
    drawing.steps(report, top, bottom);
    drawing.time(bottom);
    drawing.violations(bottom);
    drawing.failure(report, bottom);
    let height = drawing.y + 10.0;
    drawing.canvas.finish(height) + &legend()
}

/// Renders the legend as HTML outside the SVG, so that it wraps in a narrow window.
fn legend() -> String {
    let roles =
        [Role::Leader, Role::Voter, Role::Learner, Role::Leaderless, Role::Silent, Role::Down];
    let entry =
        |sign, (fill, words)| format!("<span><b style=\"color: {fill}\">{sign}</b> {words}</span>");
    let roles = roles.map(|role| entry('■', look_of(role))).concat();
    let writes = entry('●', ("#6d28d9", "operator writes since the previous observation"));
    format!("<p class=\"legend\">{roles}{writes}</p>\n")
}

struct Drawing<'a> {
    canvas: Canvas,
    y: f64,
    from: Duration,
    end: Duration,
    chronicle: &'a Chronicle,
}

/// Extracts a curve's value from a cluster snapshot.
type Height = fn(&ClusterSnapshot) -> u32;

impl Drawing<'_> {
    /// Draws the user's actions, each in the first row that has room for it.
    fn user(&mut self) {
        self.y = 34.0;
        let marks = self.chronicle.marks().iter();
        let done: Vec<_> = marks.filter(|it| it.about == About::User).collect();
        let spans = done.iter().map(|mark| {
            let x = self.canvas.x(mark.at);
            (x, x + width_of(&mark.what) + 10.0)
        });
        let (rows, height) = stack(spans);
        for (mark, row) in done.into_iter().zip(rows) {
            let (x, y) = (self.canvas.x(mark.at), self.y + row as f64 * 15.0);
            self.canvas.line((x, y - 10.0), (x, y + 4.0), "stroke=\"#1d4ed8\" stroke-width=\"2\"");
            let style = "fill=\"#1d4ed8\" font-weight=\"600\"";
            self.canvas.text((x + 4.0, y), &mark.what, style);
        }
        self.canvas.name(self.y, "user");
        self.y += height as f64 * 15.0 + GAP / 2.0;
    }

    fn pods(&mut self) {
        let names: BTreeSet<&str> = self
            .chronicle
            .snapshots()
            .iter()
            .flat_map(|it| it.pods.keys().map(String::as_str))
            .collect();
        for name in names {
            let role = |snapshot: &ClusterSnapshot| snapshot.pods.get(name).copied();
            for (from, to, role) in self.spans(role) {
                let Some((fill, words)) = role.map(look_of) else {
                    continue;
                };
                let (x, width) = (self.canvas.x(from), self.width(from, to));
                let hint = format!("{name}: {words}, {} to {}", seconds(from), seconds(to));
                let size = (width, LANE - 5.0);
                self.canvas.area((x, self.y), size, fill, &hint);
            }
            self.canvas.name(self.y + 12.0, name);
            self.y += LANE;
        }
        self.y += GAP;
    }

    /// Draws how many more voters may fail. Below zero, quorum is lost.
    fn margin(&mut self) {
        const UNIT: f64 = 12.0;
        let zero = self.y + 3.0 * UNIT;
        for (from, to, margin) in self.spans(|snapshot| snapshot.margin) {
            let (x, width) = (self.canvas.x(from), self.width(from, to));
            let (height, fill, hint) = match margin {
                None => (UNIT, "#e5e7eb", "no member reports the membership".to_owned()),
                Some(margin) if margin < 0 => (
                    UNIT * -margin as f64,
                    "#c0262d",
                    format!("{} voters short of a majority", -margin),
                ),
                Some(margin) => {
                    let height = (margin as f64 * UNIT).max(2.0);
                    (height, "#7fb98d", format!("{margin} voters may fail"))
                }
            };
            let above = margin.is_some_and(|margin| margin >= 0);
            let y = if above { zero - height } else { zero };
            let height = height.min(2.0 * UNIT);
            self.canvas.area((x, y), (width, height), fill, &hint);
        }
        self.rule(zero);
        self.canvas.name(zero + 4.0, "quorum margin");
        self.y = zero + 2.0 * UNIT + GAP;
    }

    fn ready(&mut self) {
        const UNIT: f64 = 9.0;
        let snapshots = self.chronicle.snapshots();
        let most = snapshots.iter().map(|it| it.wanted.max(it.ready)).max();
        let zero = self.y + UNIT * f64::from(most.unwrap_or(0).max(1));
        let wanted: Height = |it| it.wanted;
        let ready: Height = |it| it.ready;
        let dashed = "stroke=\"#9aa3af\" stroke-width=\"1.5\" stroke-dasharray=\"4 3\"";
        let solid = "stroke=\"#2c7a3f\" stroke-width=\"2\"";
        for (value, style) in [(wanted, dashed), (ready, solid)] {
            let spans = self.spans(value);
            let height = |value: u32| zero - f64::from(value) * UNIT;
            let mut points: Vec<(f64, f64)> = spans
                .iter()
                .map(|(from, _, value)| (self.canvas.x(*from), height(*value)))
                .collect();
            if let Some((_, to, value)) = spans.last() {
                points.push((self.canvas.x(*to), height(*value)));
            }
            self.canvas.steps(&points, style);
        }
        self.rule(zero);
        self.canvas.name(zero, "READY (– – desired)");
        self.y = zero + GAP;
    }

    /// Draws one lane per status condition, labelled with the reason while the condition is unhealthy.
    fn conditions(&mut self) {
        let snapshots = self.chronicle.snapshots().iter();
        let kinds: BTreeSet<&str> =
            snapshots.flat_map(|it| it.conditions.iter().map(|it| it.kind.as_str())).collect();
        let has_any = !kinds.is_empty();
        for kind in kinds {
            let said = |snapshot: &ClusterSnapshot| {
                snapshot.conditions.iter().find(|it| it.kind == kind).cloned()
            };
            for (from, to, said) in self.spans(said) {
                let Some(said) = said else { continue };
                let fill = if said.is_well() { "#d3ead9" } else { "#f5c6a8" };
                let (x, width) = (self.canvas.x(from), self.width(from, to));
                let Condition { reason, message, .. } = &said;
                let hint = format!("{reason}: {message}, {} to {}", seconds(from), seconds(to));
                self.canvas.area((x, self.y), (width, 12.0), fill, &hint);
                if !said.is_well() && width > width_of(reason) {
                    self.canvas.text((x + 3.0, self.y + 9.5), reason, "fill=\"#7c2d12\"");
                }
            }
            self.canvas.name(self.y + 10.0, kind);
            self.y += 15.0;
        }
        self.y += if has_any { GAP } else { 0.0 };
    }

    fn faults(&mut self) {
        let bars = self.chronicle.faults();
        let end = self.end;
        let label = |bar: &Bar| match &bar.whom {
            Some(whom) => format!("{} ({whom})", bar.what),
            None => bar.what.clone(),
        };
        let spans = bars.iter().map(|bar| {
            let (from, to) = (self.canvas.x(bar.from), self.canvas.x(bar.to.unwrap_or(end)));
            (from, to.max(from + width_of(&label(bar)) + 14.0))
        });
        let (rows, height) = stack(spans);
        for (bar, row) in bars.iter().zip(rows) {
            let to = bar.to.unwrap_or(end);
            let (x, y) = (self.canvas.x(bar.from), self.y + row as f64 * 16.0);
            let hint = format!("{}, {} to {}", label(bar), seconds(bar.from), seconds(to));
            if to == bar.from {
                self.canvas.dot((x, y + 7.0), 5.0, "#d97706", &hint);
            } else {
                let size = (self.width(bar.from, to), 14.0);
                self.canvas.area((x, y), size, "#fcd9a5", &hint);
            }
            let style = "fill=\"#92400e\"";
            self.canvas.text((x + 7.0, y + 11.0), &label(bar), style);
        }
        if !bars.is_empty() {
            self.canvas.name(self.y + 11.0, "faults");
            self.y += height as f64 * 16.0 + GAP;
        }
    }

    /// Draws one row per kind of write call, with a dot for each time it was made.
    fn writes(&mut self) {
        let snapshots = self.chronicle.snapshots();
        let mut made: BTreeMap<&str, Vec<(&ClusterSnapshot, u64)>> = BTreeMap::new();
        for snapshot in snapshots {
            for (call, count) in super::writes::of(snapshot) {
                made.entry(call).or_default().push((snapshot, count));
            }
        }
        for (call, times) in made {
            self.rule(self.y + 7.0);
            for (ClusterSnapshot { at, plans, .. }, count) in times {
                let radius = (2.5 + (count as f64).sqrt()).min(7.0);
                let rule = super::writes::rule_behind(call, plans).map(|rule| format!(": {rule}"));
                let rule = rule.unwrap_or_default();
                let hint = format!("{count} × {call}, up to {}{rule}", seconds(*at));
                let place = (self.canvas.x(*at), self.y + 7.0);
                self.canvas.dot(place, radius, "#6d28d9", &hint);
            }
            self.canvas.name(self.y + 11.0, call);
            self.y += 15.0;
        }
        self.y += GAP;
    }

    fn steps(&mut self, report: &Report, top: f64, bottom: f64) {
        for (index, step) in report.steps.iter().enumerate() {
            if step.began + step.took < self.from {
                continue;
            }
            let x = self.canvas.x(step.began);
            let style = "stroke=\"#c7ccd4\" stroke-width=\"1\"";
            self.canvas.line((x, 6.0), (x, bottom), style);
            let width = self.width(step.began, step.began + step.took);
            if index % 2 == 1 {
                let shade = "rgba(30, 64, 175, 0.04)";
                self.canvas.area((x, top), (width, bottom - top), shade, "");
            }
            let style = "font-weight=\"700\" fill=\"#1c1f23\"";
            let room = (width / 7.0) as usize;
            if room >= 3 {
                let title: String = step.title.chars().take(room).collect();
                self.canvas.text((x + 4.0, 14.0), &title, style);
            }
        }
        self.canvas.name(14.0, "step");
    }

    fn time(&mut self, y: f64) {
        let every = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 14_400, 86_400]
            .into_iter()
            .find(|every| *every as f64 * self.canvas.scale() >= 55.0)
            .unwrap_or(86_400_u64);
        self.rule(y);
        let first = self.from.as_secs().div_ceil(every) * every;
        for second in (first..=self.end.as_secs()).step_by(every as usize) {
            let x = self.canvas.x(Duration::from_secs(second));
            self.canvas.line((x, y), (x, y + 4.0), "stroke=\"#9aa3af\"");
            let text = match second {
                0..=599 => format!("{second} s"),
                _ => format!("{} min", second / 60),
            };
            let style = "text-anchor=\"middle\" fill=\"#667\"";
            self.canvas.text((x, y + 15.0), &text, style);
        }
        self.y = y + 34.0;
    }

    fn violations(&mut self, bottom: f64) {
        let marks = self.chronicle.marks().iter();
        let broken: Vec<_> = marks.filter(|it| it.about == About::Violation).collect();
        for mark in broken {
            let x = self.canvas.x(mark.at);
            let style = "stroke=\"#c0262d\" stroke-width=\"2\"";
            self.canvas.line((x, 20.0), (x, bottom), style);
            // Extend the label towards the middle so that it is not clipped.
            let anchor =
                if x > (self.canvas.left() + self.canvas.right()) / 2.0 { "end" } else { "start" };
            let style = format!("fill=\"#c0262d\" font-weight=\"700\" text-anchor=\"{anchor}\"");
            let what: String = mark.what.chars().take(LONGEST_REASON).collect();
            let text = format!("✗ {what}");
            self.canvas.text((x, self.y), &text, &style);
            self.y += 15.0;
        }
    }

    /// Marks the end of a run that failed without violating an invariant.
    fn failure(&mut self, report: &Report, bottom: f64) {
        let reason = report.reason.as_ref().filter(|_| report.violations.is_empty());
        let Some(reason) = reason else { return };
        let x = self.canvas.right();
        self.canvas.line((x, 20.0), (x, bottom), "stroke=\"#c0262d\" stroke-width=\"3\"");
        let style = "fill=\"#c0262d\" font-weight=\"700\" text-anchor=\"end\"";
        let text: String = reason.chars().take(LONGEST_REASON).collect();
        self.canvas.text((x, self.y), &format!("\u{2717} {text}"), style);
        self.y += 15.0;
    }

    /// Groups consecutive snapshots with an equal `value` into `(start, end, value)` spans.
    fn spans<T: PartialEq>(
        &self,
        value: impl Fn(&ClusterSnapshot) -> T,
    ) -> Vec<(Duration, Duration, T)> {
        let mut spans: Vec<(Duration, Duration, T)> = Vec::new();
        for snapshot in self.chronicle.snapshots() {
            let value = value(snapshot);
            if let Some(last) = spans.last_mut() {
                last.1 = snapshot.at;
                if last.2 == value {
                    continue;
                }
            }
            spans.push((snapshot.at, self.end, value));
        }
        if let Some(last) = spans.last_mut() {
            last.1 = self.end;
        }
        spans
    }

    fn width(&self, from: Duration, to: Duration) -> f64 {
        self.canvas.x(to) - self.canvas.x(from)
    }

    fn rule(&mut self, y: f64) {
        let (left, right) = (self.canvas.left(), self.canvas.right());
        self.canvas.line((left, y), (right, y), "stroke=\"#e5e7eb\" stroke-width=\"1\"");
    }
}

/// Returns the fill colour and label for a role.
fn look_of(role: Role) -> (&'static str, &'static str) {
    match role {
        Role::Leader => ("#14532d", "leader"),
        Role::Voter => ("#5aa469", "voter"),
        Role::Learner => ("#5b9bd5", "learner"),
        Role::Leaderless => ("#e3b341", "has no leader"),
        Role::Silent => ("#e08c8c", "running, not responding"),
        Role::Down => ("#d5d9df", "not running"),
    }
}

/// Estimates the width of `text` in pixels.
fn width_of(text: &str) -> f64 {
    text.chars().count() as f64 * 5.9
}

/// Assigns each span to the first row with room for it. Returns the row indexes and the row count.
fn stack(spans: impl Iterator<Item = (f64, f64)>) -> (Vec<usize>, usize) {
    let mut ends: Vec<f64> = Vec::new();
    let rows = spans
        .map(|(from, to)| {
            let free = ends.iter().position(|end| *end <= from);
            let row = free.unwrap_or(ends.len());
            match ends.get_mut(row) {
                Some(end) => *end = to,
                None => ends.push(to),
            }
            row
        })
        .collect();
    (rows, ends.len().max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_overlaps_goes_into_another_row() {
        let spans = [(0.0, 10.0), (5.0, 7.0), (6.0, 20.0), (10.0, 12.0)];
        assert_eq!(stack(spans.into_iter()), (vec![0, 1, 2, 0], 3));
    }
}
