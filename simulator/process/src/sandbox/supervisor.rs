//! The supervisor: creates private Linux namespaces (the sandbox) and re-executes the current command inside them. It
//! forwards signals to that command and passes on its exit code.
//!
//! Invariants: nothing in the sandbox outlives the supervisor. When the supervisor dies, the kernel kills the sandbox's
//! PID 1, which ends every other process in the sandbox.

use std::{
    env, fs, io,
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{Child, Command, ExitCode, ExitStatus},
    thread,
    time::Duration,
};

use nix::{
    errno::Errno,
    sched::{CloneFlags, unshare},
    sys::{
        prctl,
        signal::{SigSet, Signal, kill},
    },
    unistd::{Pid, alarm, getegid, geteuid},
};

use super::{SUPERVISOR_PID_ENV, permission::SandboxError};

/// The environment variable that makes a child process running a scenario exit when its parent process exits.
pub const EXIT_WITH_PARENT_ENV: &str = "SCENARIOS_ENDS_WITH_ITS_PARENT";

/// Time the sandboxed process has to exit after a signal before it is killed.
const KILL_GRACE_PERIOD_SECONDS: u32 = 3;

const FORWARDED_SIGNALS: [Signal; 4] =
    [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT];

/// Creates the sandbox's Linux namespaces and moves this process into them. The PID namespace is an exception: only
/// children of this process enter it.
pub(super) fn create_namespaces() -> Result<(), SandboxError> {
    let ours = CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWUTS;
    if geteuid().is_root() {
        match unshare(ours) {
            // Root lacks the capability in most containers. Fall back to a user namespace.
            Err(Errno::EPERM) => {}
            done => return done.map_err(SandboxError::from_unshare_errno),
        }
    }
    let (user, group) = (geteuid(), getegid());
    retry_until_single_threaded(|| unshare(ours | CloneFlags::CLONE_NEWUSER))
        .map_err(SandboxError::from_unshare_errno)?;
    // An unprivileged user must deny `setgroups` before writing the group map.
    fs::write("/proc/self/setgroups", "deny")
        .and_then(|()| fs::write("/proc/self/uid_map", format!("0 {user} 1")))
        .and_then(|()| fs::write("/proc/self/gid_map", format!("0 {group} 1")))
        .map_err(|source| {
            SandboxError::from_failed_step("become root of the new user namespace", source)
        })
}

/// Retries `attempt`, a call to `unshare`, for about 100 ms while it fails with `EINVAL`. That error means that the
/// process still has a second thread, which has not finished exiting.
#[expect(clippy::disallowed_methods, reason = "nothing is simulated yet")]
fn retry_until_single_threaded(attempt: impl Fn() -> nix::Result<()>) -> nix::Result<()> {
    for _ in 0..100 {
        match attempt() {
            Err(Errno::EINVAL) => thread::sleep(Duration::from_millis(1)),
            done => return done,
        }
    }
    attempt()
}

/// Runs the current command in the sandbox, forwards signals to it, and returns its exit code.
pub(super) fn supervise() -> io::Result<ExitCode> {
    let mut awaited: SigSet = FORWARDED_SIGNALS.into_iter().collect();
    awaited.add(Signal::SIGCHLD);
    awaited.add(Signal::SIGALRM);
    // Block the signals so that they queue up instead of terminating the supervisor.
    awaited.thread_block()?;
    if env::var_os(EXIT_WITH_PARENT_ENV).is_some() {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
    }
    let mut child = spawn_self_as_supervised_child()?;
    let command = Pid::from_raw(child.id().cast_signed());
    let mut forwarded = None;
    loop {
        let signal = awaited.wait()?;
        if let Some(status) = child.try_wait()? {
            return Ok(exit_code(status, forwarded));
        }
        match signal {
            Signal::SIGCHLD => {}
            // A second signal, or the end of the grace period, kills the command.
            _ if forwarded.is_some() => kill(command, Signal::SIGKILL)?,
            signal => {
                forwarded = Some(signal);
                terminate_gracefully(command, signal)?;
            }
        }
    }
}

/// Sends `signal` to the sandboxed process, and schedules a `SIGKILL` after `KILL_GRACE_PERIOD_SECONDS`. Kills the process
/// immediately if it has no handler for `signal`.
fn terminate_gracefully(pid: Pid, signal: Signal) -> nix::Result<()> {
    // The process is PID 1 of its namespace, so Linux would discard `signal` unless there is a handler.
    if !has_signal_handler(pid, signal) {
        return kill(pid, Signal::SIGKILL);
    }
    // Use an alarm, because threads cannot be spawned after unsharing the PID namespace.
    alarm::set(KILL_GRACE_PERIOD_SECONDS);
    kill(pid, signal)
}

fn has_signal_handler(process: Pid, signal: Signal) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    parse_handled_signal_mask(&status).is_some_and(|mask| mask >> (signal as i32 - 1) & 1 == 1)
}

/// Parses the `SigCgt` bit mask of handled signals from `/proc/PID/status`.
fn parse_handled_signal_mask(status: &str) -> Option<u64> {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

fn spawn_self_as_supervised_child() -> io::Result<Child> {
    let mut arguments = env::args_os();
    let name = arguments.next().unwrap_or_default();
    let mut command = Command::new("/proc/self/exe");
    command.arg0(name).args(arguments);
    command.env(SUPERVISOR_PID_ENV, std::process::id().to_string()).spawn()
}

/// Converts `status` to an exit code as a shell does: 128 plus the signal number if the process was killed.
///
/// `forwarded` is the signal that the supervisor passed on to the process, if any. That signal's number is preferred: a
/// forwarded `SIGTERM` gives 143, even if the process ignored it and was then killed with `SIGKILL`.
fn exit_code(status: ExitStatus, forwarded: Option<Signal>) -> ExitCode {
    let killed = status.signal().map(|signal| forwarded.map_or(signal, |sent| sent as i32));
    let code = status.code().or(killed.map(|signal| 128 + signal));
    ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handled_signals_are_read_from_the_process_status() {
        let status = "Name:\tx\nSigIgn:\t0000000000001000\nSigCgt:\t0000000000004002\n";
        assert_eq!(parse_handled_signal_mask(status), Some(1 << (15 - 1) | 1 << (2 - 1)));
        assert_eq!(parse_handled_signal_mask("Name:\tx\n"), None);
    }

    #[test]
    fn killed_command_reports_forwarded_signal() {
        let shown = |status, sent| format!("{:?}", exit_code(ExitStatus::from_raw(status), sent));
        let code = |code: u8| format!("{:?}", ExitCode::from(code));
        assert_eq!(shown(9, Some(Signal::SIGTERM)), code(143));
        assert_eq!(shown(9, None), code(137));
        assert_eq!(shown(7 << 8, Some(Signal::SIGTERM)), code(7));
    }
}
