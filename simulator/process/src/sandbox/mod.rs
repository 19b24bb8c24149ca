//! The sandbox: private Linux namespaces in which the current command runs again.
//!
//! Invariants: code inside can mount, create interfaces and start processes without affecting the host. Nothing in the
//! sandbox outlives the command.

mod inside;
mod permission;
mod supervisor;

use std::process::ExitCode;

pub use self::{
    inside::{TMPFS_MOUNT_POINT, isolate_thread},
    permission::SandboxError,
    supervisor::EXIT_WITH_PARENT_ENV,
};

/// Tells the re-executed command the process ID of its parent.
const SUPERVISOR_PID_ENV: &str = "SCENARIOS_SUPERVISOR_PID";

pub enum SandboxRole {
    /// This is the re-executed command, inside the sandbox.
    Inside,
    /// This is the parent process, outside the sandbox. The sandboxed child has finished with this exit code.
    Outside(ExitCode),
}

/// Re-executes the current command in new network, mount and PID namespaces, plus a user namespace unless it runs as
/// root.
///
/// Call this at the start of `main`: a multithreaded process cannot create a user namespace.
///
/// # Errors
/// If this user may not create namespaces. The message says how to allow it.
pub fn enter_sandbox() -> Result<SandboxRole, SandboxError> {
    if let Some(supervisor) = inside::supervisor_pid() {
        return inside::set_up_first_process(supervisor).map(|()| SandboxRole::Inside);
    }
    supervisor::create_namespaces()?;
    let code = supervisor::supervise().map_err(|source| SandboxError::Start { source })?;
    Ok(SandboxRole::Outside(code))
}
