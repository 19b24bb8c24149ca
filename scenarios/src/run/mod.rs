//! Plain data types shared by the runner, the worlds and the output formats: a run's request, events and outcome.

mod event;
mod outcome;
mod request;
mod snapshot;

pub use event::{About, Episode, Event, Mark, SoakProgress, Tell};
pub use outcome::{Outcome, Ran};
pub use request::{Episodes, Request, Soak, WorldKind};
pub use snapshot::{ClusterSnapshot, Role};
