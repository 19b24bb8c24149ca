//! Collects the data for a run's timeline chart: cluster snapshots (without duplicates), faults, user actions and
//! violations.

use std::time::Duration;

use crate::report::run::{ClusterSnapshot, DiagramMarker, DiagramMarkerKind, RunEvent};

#[derive(Clone, Debug, Default)]
pub(crate) struct RunLog {
    snapshots: Vec<ClusterSnapshot>,
    faults: Vec<FaultSpan>,
    marks: Vec<DiagramMarker>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultSpan {
    pub from: Duration,
    /// The time at which the fault ended. `None` if it never ended, in which case the chart shows the fault until the
    /// end of the run.
    pub to: Option<Duration>,
    pub what: String,
    pub whom: Option<String>,
}

impl RunLog {
    pub(crate) fn record_event(&mut self, event: &RunEvent) {
        match event {
            RunEvent::Looked(snapshot) => self.record_snapshot(snapshot),
            RunEvent::Marked(mark) => self.record_diagram_marker(mark),
            _ => {}
        }
    }

    fn record_snapshot(&mut self, snapshot: &ClusterSnapshot) {
        let known = self.snapshots.last();
        let news = known.is_none_or(|known| !known.equals_ignoring_time_and_plans(snapshot));
        if news || !snapshot.writes.is_empty() {
            self.snapshots.push(snapshot.clone());
        }
    }

    fn record_diagram_marker(&mut self, mark: &DiagramMarker) {
        let bar =
            |to| FaultSpan { from: mark.at, to, what: mark.what.clone(), whom: mark.whom.clone() };
        match mark.about {
            DiagramMarkerKind::FaultBegins => self.faults.push(bar(None)),
            DiagramMarkerKind::Fault => self.faults.push(bar(Some(mark.at))),
            DiagramMarkerKind::FaultEnds => {
                let mut open = self.faults.iter_mut().filter(|it| it.to.is_none());
                if let Some(bar) = open.find(|it| it.what == mark.what && it.whom == mark.whom) {
                    bar.to = Some(mark.at);
                }
            }
            DiagramMarkerKind::User | DiagramMarkerKind::Violation => self.marks.push(mark.clone()),
        }
    }

    #[must_use]
    pub(crate) fn clipped_to_start_at(&self, from: Duration) -> Self {
        let before = self.snapshots.iter().rfind(|it| it.at <= from);
        // Carry over the cluster state, but not the earlier writes.
        let first =
            before.map(|it| ClusterSnapshot { at: from, writes: Default::default(), ..it.clone() });
        let later = self.snapshots.iter().filter(|it| it.at > from).cloned();
        let lasts = |bar: &&FaultSpan| bar.to.is_none_or(|to| to >= from);
        let faults = self.faults.iter().filter(lasts).cloned();
        Self {
            snapshots: first.into_iter().chain(later).collect(),
            faults: faults.map(|bar| FaultSpan { from: bar.from.max(from), ..bar }).collect(),
            marks: self.marks.iter().filter(|it| it.at >= from).cloned().collect(),
        }
    }

    #[must_use]
    pub(crate) fn clipped_to_end_at(&self, end: Duration) -> Self {
        let faults = self.faults.iter().filter(|bar| bar.from <= end).cloned();
        let clip = |bar: FaultSpan| FaultSpan { to: bar.to.filter(|to| *to <= end), ..bar };
        Self {
            snapshots: self.snapshots.iter().filter(|it| it.at <= end).cloned().collect(),
            faults: faults.map(clip).collect(),
            marks: self.marks.iter().filter(|it| it.at <= end).cloned().collect(),
        }
    }

    /// Returns the cluster snapshots in chronological order.
    #[must_use]
    pub(crate) fn snapshots(&self) -> &[ClusterSnapshot] {
        &self.snapshots
    }

    /// Returns the faults, ordered by start time.
    #[must_use]
    pub(crate) fn faults(&self) -> &[FaultSpan] {
        &self.faults
    }

    #[must_use]
    pub(crate) fn action_and_violation_markers(&self) -> &[DiagramMarker] {
        &self.marks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::run::DiagramMarkerKind::{Fault, FaultBegins, FaultEnds};

    fn log_with_marks(marks: &[(u64, DiagramMarkerKind, &str)]) -> RunLog {
        let mut log = RunLog::default();
        for &(second, about, what) in marks {
            let (at, what) = (Duration::from_secs(second), what.to_owned());
            log.record_event(&RunEvent::Marked(DiagramMarker { at, about, what, whom: None }));
        }
        log
    }

    #[test]
    fn since_starts_with_the_state_at_that_time() {
        let mut log =
            log_with_marks(&[(2, FaultBegins, "a"), (3, Fault, "b"), (12, FaultEnds, "a")]);
        let at = Duration::from_secs;
        for (second, ready) in [(1, 1), (5, 3), (20, 2)] {
            let snapshot = ClusterSnapshot { at: at(second), ready, ..ClusterSnapshot::default() };
            log.record_event(&RunEvent::Looked(Box::new(snapshot)));
        }
        let end = log.clipped_to_start_at(at(10));
        let seen: Vec<_> = end.snapshots().iter().map(|it| (it.at, it.ready)).collect();
        assert_eq!(seen, [(at(10), 3), (at(20), 2)]);
        let faults: Vec<_> = end.faults().iter().map(|it| (it.from, it.to)).collect();
        assert_eq!(faults, [(at(10), Some(at(12)))]);
    }

    #[test]
    fn fault_end_closes_the_matching_span() {
        let marks =
            [(1, FaultBegins, "a"), (2, FaultBegins, "b"), (3, Fault, "c"), (4, FaultEnds, "b")];
        let ends: Vec<_> = log_with_marks(&marks).faults().iter().map(|bar| bar.to).collect();
        let at = |seconds| Some(Duration::from_secs(seconds));
        assert_eq!(ends, [None, at(4), at(3)]);
    }
}
