//! Plain data types shared by the runner, the worlds and the output formats: a run's request, events and outcome.

mod event;
mod outcome;
mod request;
mod snapshot;

pub use event::{DiagramMarker, Episode, EventSink, MarkerKind, RunEvent, SoakProgress};
pub use outcome::{RunOutcome, RunOutcomeWithTrace};
pub use request::{EpisodeGenerator, RunRequest, SoakConfig, WorldKind};
pub use snapshot::{ClusterSnapshot, PodRole};
