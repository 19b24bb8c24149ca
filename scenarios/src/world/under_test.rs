//! The operator of a simulated world, whether it is ours in this process or anybody's program.

use std::time::Duration;

use simulator::{net::HostId, world::Counter};

use super::{Done, Strike};

/// From the death of an operator to the next one, as a Deployment on a healthy node has it.
pub const COMES_BACK: Duration = Duration::from_secs(1);

/// What can be seen of it and done to it. Once killed, it comes back by itself.
pub trait UnderTest: Send + Sync {
    fn host(&self) -> HostId;

    /// The hosts of all its replicas.
    fn hosts(&self) -> Vec<HostId> {
        vec![self.host()]
    }

    /// Its calls, over all its lives.
    fn counter(&self) -> &Counter;

    /// Why it has ended, if nobody has seen to that.
    fn crashed(&self) -> Option<String>;

    /// Whether it was killed, and is not back at work yet.
    fn is_dead(&self) -> bool;

    fn kill(&self);

    /// Keeps it from coming back, or lets it.
    fn keep_away(&self, away: bool);

    fn pause(&self, paused: bool);

    fn program(&self) -> Option<&dyn Program> {
        None
    }
}

/// An operator that is a process of its own.
pub trait Program {
    /// What it printed last, over all its lives.
    fn last_lines(&self) -> Vec<String>;

    /// Runs it a second time, or another build of it.
    ///
    /// # Errors
    /// When there is no other build.
    fn run_beside(&self, it: &Strike, another_build: bool) -> Done;
}
