//! Progress events emitted during a run.

use std::time::Duration;

use chaos::history::HistorySummary;

use super::ClusterSnapshot;
use crate::{
    report::{StepReport, TimelineEntry},
    scenario::{Cluster, Step},
};

/// Callback that receives events on the thread that executes the run.
pub type EventSink<'a> = &'a mut (dyn FnMut(RunEvent) + Send);

#[derive(Clone, Debug)]
pub enum RunEvent {
    Began {
        index: usize,
        title: String,
    },
    Happened(TimelineEntry),
    /// The run is waiting for an expectation. `missing` describes the unmet part.
    Waiting {
        /// Time since the start of the run.
        at: Duration,
        missing: String,
    },
    /// The runner observed the cluster.
    Looked(Box<ClusterSnapshot>),
    /// A user action, a fault or an invariant violation occurred.
    Marked(DiagramMarker),
    Ended(StepReport),
    Episode(Box<Episode>),
    /// A soak run reports its periodic statistics.
    Turned(SoakProgress),
}

/// A user action, fault or violation to highlight in the run's diagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiagramMarker {
    /// Time since the start of the run.
    pub at: Duration,
    pub about: DiagramMarkerKind,
    pub what: String,
    /// The affected pod, if any.
    pub whom: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiagramMarkerKind {
    User,
    /// The start of a fault that has a duration.
    FaultBegins,
    /// The end of a fault that has a duration.
    FaultEnds,
    /// An instantaneous fault.
    Fault,
    Violation,
}

/// One generated step of a soak run.
#[derive(Clone, Debug)]
pub struct Episode {
    /// Sequence number, starting at 1.
    pub number: u32,
    /// The desired cluster spec before this generated step runs.
    pub cluster: Cluster,
    pub step: Step,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SoakProgress {
    /// Time since the start of the run: simulated time, or real time on a real cluster.
    pub at: Duration,
    pub episodes: u64,
    pub faults: u64,
    /// Number of scheduled drills (restore tests) that passed.
    pub drills: u64,
    /// Largest database file of any member since the previous report, in bytes.
    pub database: i64,
    /// Longest gap between acknowledged writes since the previous report.
    pub longest_stall_ms: u64,
    pub clients: HistorySummary,
}
