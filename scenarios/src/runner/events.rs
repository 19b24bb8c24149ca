//! Emits a run's events, and collects the timeline of the current step.

use std::time::Duration;

use chaos::Violation;

use crate::{
    client::User,
    report::{
        TimelineEntry, TimelineEntrySource,
        run::{DiagramMarker, DiagramMarkerKind, RunEvent},
    },
};

pub(super) struct RunEvents<'a> {
    user: &'a User,
    emit: &'a mut dyn FnMut(RunEvent),
    entries: Vec<TimelineEntry>,
}

impl<'a> RunEvents<'a> {
    pub(super) fn new(user: &'a User, emit: &'a mut dyn FnMut(RunEvent)) -> Self {
        Self { user, emit, entries: Vec::new() }
    }

    pub(super) fn emit(&mut self, event: RunEvent) {
        (self.emit)(event);
    }

    pub(super) fn take_timeline(&mut self) -> Vec<TimelineEntry> {
        std::mem::take(&mut self.entries)
    }

    pub(super) fn add_note(&mut self, message: String) {
        self.add(TimelineEntrySource::Other, message);
    }

    pub(super) fn add(&mut self, source: TimelineEntrySource, message: String) {
        self.add_at(self.user.elapsed(), source, message);
    }

    pub(super) fn add_at(&mut self, at: Duration, kind: TimelineEntrySource, what: String) {
        let entry = TimelineEntry { at, what, kind };
        self.entries.push(entry.clone());
        (self.emit)(RunEvent::Happened(entry));
    }

    pub(super) fn mark(&mut self, about: DiagramMarkerKind, what: String, pod: Option<String>) {
        let at = self.user.elapsed();
        (self.emit)(RunEvent::Marked(DiagramMarker { at, about, what, whom: pod }));
    }

    /// Marks the violations that no observation has shown, such as those in the client history.
    pub(super) fn mark_late_violations(
        &mut self,
        violations: &[Violation],
        seen_before: &[Violation],
    ) {
        for violation in violations.iter().filter(|it| !seen_before.contains(it)) {
            (self.emit)(RunEvent::Marked(DiagramMarker {
                at: violation.at,
                about: DiagramMarkerKind::Violation,
                what: violation.to_string(),
                whom: None,
            }));
        }
    }
}
