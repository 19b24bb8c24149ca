//! Sets up the sandbox from inside, and gives threads namespaces of their own.

use std::{env, fs};

use nix::{
    errno::Errno,
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
    sys::{
        prctl,
        signal::{SigSet, Signal},
    },
};

use super::{SUPERVISOR_PID_ENV, permission::SandboxError};

/// Where a run mounts its private tmpfs. `/sys/bus` is used because it exists on every Linux system and no run needs
/// its contents. A temporary directory would be left behind if the run were killed.
pub const TMPFS_MOUNT_POINT: &str = "/sys/bus";

/// Returns the supervisor's process ID if this is the first process of a sandbox.
pub(super) fn supervisor_pid() -> Option<u32> {
    env::var(SUPERVISOR_PID_ENV).ok()?.parse().ok().filter(|_| std::process::id() == 1)
}

pub(super) fn set_up_first_process(supervisor: u32) -> Result<(), SandboxError> {
    // Undo the signal mask inherited from the supervisor.
    SigSet::all().thread_unblock().map_err(failed_to("unblock signals"))?;
    exit_when_supervisor_dies(supervisor)?;
    // The virtual clock keeps files open for each thread. With the usual 1,024, small programs still work.
    let _ = crate::raise_open_file_limit();
    let (none, private) = (None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC);
    mount(none, "/", none, private, none).map_err(failed_to("make mounts private"))?;
    // Only the virtual clock needs the sandbox's own process IDs, and it checks for them. A container may forbid this.
    let _ = mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), none);
    Ok(())
}

/// Gives the calling thread, and the processes that it starts, a network, mounts and a host name of their own. Call
/// this only inside the sandbox.
///
/// # Errors
/// If the system's limit on namespaces is reached.
pub fn isolate_thread() -> Result<(), SandboxError> {
    unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS)
        .map_err(failed_to("create the namespaces of a run"))
}

fn failed_to(step: &'static str) -> impl Fn(Errno) -> SandboxError {
    move |errno| SandboxError::from_failed_step(step, errno.into())
}

/// Asks the kernel to kill this process when `supervisor`, its parent process outside the sandbox, dies.
fn exit_when_supervisor_dies(supervisor: u32) -> Result<(), SandboxError> {
    prctl::set_pdeathsig(Signal::SIGKILL)
        .map_err(failed_to("make the test process exit when its parent does"))?;
    // The supervisor may have died before the call above, which reparents this process. `getppid` does not work across
    // PID namespaces, so read the host's /proc, which is still mounted.
    let stat = fs::read_to_string("/proc/self/stat")
        .map_err(|source| SandboxError::from_failed_step("read /proc/self/stat", source))?;
    if parse_parent_pid(&stat) == Some(supervisor) { Ok(()) } else { Err(SandboxError::Orphan) }
}

/// Parses the parent PID, the fourth field of `/proc/PID/stat`. Fields are counted from the end of the second field,
/// the command name, because that name may contain spaces and parentheses.
fn parse_parent_pid(stat: &str) -> Option<u32> {
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_parent_pid_after_name_with_parentheses() {
        assert_eq!(parse_parent_pid("17 (a) b (c)) S 4711 17 17 0 -1"), Some(4711));
        assert_eq!(parse_parent_pid("nonsense"), None);
    }
}
