//! Runs real programs beside a simulation: in private Linux namespaces ([`enter_sandbox`]), and on a virtual clock that
//! they share with a tokio runtime ([`SteppedClock`]).

mod clock;
mod connect_calls;
mod file_limit;
mod route;
mod sandbox;

pub use clock::{ClockUnavailable, SteppedClock, gated_command};
pub use connect_calls::ConnectCalls;
pub use file_limit::raise_open_file_limit;
pub use route::{LOCAL_TABLE, LOOPBACK_INDEX, local_route};
pub use sandbox::{
    EXIT_WITH_PARENT_ENV, SandboxError, SandboxRole, TMPFS_MOUNT_POINT, enter_sandbox,
    isolate_thread,
};
