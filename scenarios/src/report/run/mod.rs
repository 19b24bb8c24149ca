//! Plain data types for the inputs, progress events and outcome of a run. The runner, the test environments and the
//! output formats share them.

mod behavior;
mod event;
mod outcome;
mod request;
mod snapshot;

pub(crate) use behavior::RunBehavior;
pub use event::{DiagramMarker, DiagramMarkerKind, Episode, EventSink, RunEvent, SoakProgress};
pub use outcome::{RunOutcome, RunOutcomeWithTrace};
pub use request::{RunRequest, SoakConfig, SoakStepGenerator, WorldKind};
pub use snapshot::{ClusterSnapshot, PodRole};
