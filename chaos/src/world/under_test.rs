//! Controls the operator under test in a simulated world, whether it runs in this process or as a separate program.

use std::time::Duration;

use simulator::{net::HostId, world::CallCounter};

use super::{ActiveFault, WorldResult};

/// The time until a killed operator restarts, as with a Deployment on a healthy node.
pub const OPERATOR_RESTART_DELAY: Duration = Duration::from_secs(1);

/// A handle to inspect and disrupt the operator under test. A killed operator restarts automatically.
pub trait OperatorUnderTest: Send + Sync {
    fn host(&self) -> HostId;

    fn replica_hosts(&self) -> Vec<HostId> {
        vec![self.host()]
    }

    /// Returns the counter of the operator's calls to Kubernetes and etcd. An operator restart does not reset it.
    fn counter(&self) -> &CallCounter;

    /// Returns why the operator exited unexpectedly, or `None` if it is running or a fault stopped it.
    fn crashed(&self) -> Option<String>;

    /// Whether the operator was killed and has not restarted yet.
    fn is_dead(&self) -> bool;

    fn kill(&self);

    /// Prevents the operator from restarting while `away` is true.
    fn keep_away(&self, away: bool);

    fn pause(&self, paused: bool);

    fn program(&self) -> Option<&dyn ExternalOperatorProcess> {
        None
    }
}

pub trait ExternalOperatorProcess {
    /// Returns the operator's most recent output lines, across restarts.
    fn last_lines(&self) -> Vec<String>;

    /// Starts a second operator instance. If `another_build` is true, it runs a different build of the operator.
    ///
    /// # Errors
    /// Fails if no other build is configured.
    fn run_beside(&self, it: &ActiveFault, another_build: bool) -> WorldResult;
}
