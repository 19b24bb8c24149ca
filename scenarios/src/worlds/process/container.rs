//! Starts, monitors and signals one process in a pod's namespaces, and captures its output.
//!
//! Invariants:
//! - The process is PID 1 of its own PID namespace, as in a real container. etcd's exit behaviour depends on this.
//! - No signal is sent after the process has been reaped, because another process may have its PID by then.

use std::{
    collections::{BTreeMap, VecDeque},
    fs::File,
    io::{self, BufRead, BufReader, PipeReader},
    os::{fd::OwnedFd, unix::process::ExitStatusExt},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
    thread,
};

use nix::{
    errno::Errno,
    sched::{CloneFlags, setns, unshare},
    sys::{
        signal::{Signal, kill, killpg},
        wait::{Id, WaitPidFlag, waitid},
    },
    unistd::{Pid, chdir, chroot, sethostname},
};
use parking_lot::Mutex;
use simulator_process::{SteppedClock, gated_command};
use tokio::runtime::Handle;

use super::{bind::BindMount, image};

const MAX_LOG_LINES: usize = 10_000;

#[derive(Debug)]
pub(super) struct ContainerSpec {
    pub(super) network: OwnedFd,
    pub(super) hostname: String,
    /// The container's root directory, which holds the image's files.
    pub(super) root: PathBuf,
    /// Bind mounts in mount order: parents before the mounts nested in them.
    pub(super) binds: Vec<BindMount>,
    pub(super) argv: Vec<String>,
    pub(super) env: BTreeMap<String, String>,
}

/// Handle to a started process. Dropping it does not kill the process.
#[derive(Clone, Debug)]
pub(super) struct Process(Arc<Mutex<ProcessState>>);

#[derive(Debug)]
struct ProcessState {
    /// The process ID, or `None` once the process has been reaped.
    pid: Option<Pid>,
    is_frozen: bool,
    lines: VecDeque<String>,
}

impl ContainerSpec {
    /// Starts the process. Calls `on_line` for each output line, then `on_exit` once with the exit code (128 + signal
    /// if killed).
    pub(super) fn start(
        self,
        on_line: impl Fn(&str) + Send + 'static,
        on_exit: impl FnOnce(i32) + Send + 'static,
    ) -> io::Result<Process> {
        Process::start(|launcher| self.spawn_in_container(launcher), on_line, on_exit)
    }

    fn spawn_in_container(self, launcher: Launcher) -> io::Result<Child> {
        enter_container_namespaces(&self.network, &self.hostname)?;
        for bind in &self.binds {
            bind.mount_under(&self.root)?;
        }
        chroot(&self.root)?;
        chdir(image::WORKING_DIR)?;
        let (name, arguments) = self.argv.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let search = self.env.get("PATH").map_or("", String::as_str);
        let mut command = launcher.command(&find_executable(name, search)?);
        command.args(arguments).env_clear().envs(&self.env).spawn()
    }
}

/// Creates the command of a process, with its output captured.
pub(super) struct Launcher {
    streams: [Stdio; 3],
    gets_virtual_clock: bool,
}

impl Launcher {
    pub(super) fn command(self, program: &Path) -> Command {
        let [stdin, stdout, stderr] = self.streams;
        let mut command = gated_command([program]);
        if !self.gets_virtual_clock {
            command = Command::new(program);
            command.stdin(stdin);
        }
        command.stdout(stdout).stderr(stderr);
        command
    }
}

pub(super) struct KillOnDrop(pub(super) Process);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.signal(Signal::SIGKILL);
    }
}

/// Joins `network` and creates mount, PID, UTS and IPC namespaces for this thread's child processes.
pub(super) fn enter_container_namespaces(network: &OwnedFd, hostname: &str) -> io::Result<()> {
    setns(network, CloneFlags::CLONE_NEWNET)?;
    unshare(
        CloneFlags::CLONE_NEWNS
            | CloneFlags::CLONE_NEWPID
            | CloneFlags::CLONE_NEWUTS
            | CloneFlags::CLONE_NEWIPC,
    )?;
    sethostname(hostname)?;
    Ok(())
}

/// Resolves `name` against the `PATH` value `search_path`, with the same errors as a container runtime.
pub(super) fn find_executable(name: &str, search_path: &str) -> io::Result<PathBuf> {
    let (mut places, missing): (Vec<_>, _) = if name.contains('/') {
        (vec![PathBuf::from(name)], format!("stat {name}: no such file or directory"))
    } else {
        let places = search_path.split(':').map(|folder| Path::new(folder).join(name));
        (places.collect(), "executable file not found in $PATH".to_owned())
    };
    places.retain(|place| place.is_file());
    places.into_iter().next().ok_or_else(|| {
        io::Error::new(io::ErrorKind::NotFound, format!("exec: \"{name}\": {missing}"))
    })
}

impl Process {
    /// Calls `spawn` on a new thread to start a child process, and monitors that process. `on_line` receives each line
    /// of its output, and `on_exit` its exit code (see [`ContainerSpec::start`]). The process gets this
    /// thread's virtual clock, if there is one.
    pub(super) fn start(
        spawn: impl FnOnce(Launcher) -> io::Result<Child> + Send + 'static,
        on_line: impl Fn(&str) + Send + 'static,
        on_exit: impl FnOnce(i32) + Send + 'static,
    ) -> io::Result<Self> {
        let (output, input) = io::pipe()?;
        let streams = [File::open("/dev/null")?.into(), input.try_clone()?.into(), input.into()];
        let launcher = Launcher { streams, gets_virtual_clock: SteppedClock::current().is_some() };
        // Children inherit the namespaces of the spawning thread, so use a short-lived thread.
        let started = thread::Builder::new().name("container".into()).spawn(|| spawn(launcher))?;
        let child = started.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        let pid = Pid::from_raw(child.id().cast_signed());
        let process = Self(Arc::new(Mutex::new(ProcessState {
            pid: Some(pid),
            is_frozen: false,
            lines: VecDeque::new(),
        })));
        process.spawn_monitor_threads(child, pid, (output, on_line), on_exit)?;
        Ok(process)
    }

    /// Sends a signal to the process group that this process leads.
    pub(super) fn signal_group(&self, signal: Signal) {
        if let Some(pid) = self.0.lock().pid {
            // The group may already be empty.
            let _ = killpg(pid, signal);
        }
    }

    pub(super) fn signal(&self, signal: Signal) {
        if let Some(pid) = self.0.lock().pid {
            // The process may already be a zombie, which is harmless.
            let _ = kill(pid, signal);
        }
    }

    /// Sends `SIGSTOP` and waits until every thread has stopped or the process has exited.
    pub(super) fn freeze(&self) {
        self.0.lock().is_frozen = true;
        let Some(pid) = self.0.lock().pid else { return };
        if kill(pid, Signal::SIGSTOP).is_ok() {
            let states = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
            let _ = waitid(Id::Pid(pid), states);
        }
    }

    pub(super) fn resume(&self) {
        self.0.lock().is_frozen = false;
        self.signal(Signal::SIGCONT);
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.0.lock().is_frozen
    }

    pub(super) fn is_running(&self) -> bool {
        self.0.lock().pid.is_some()
    }

    pub(super) fn log_lines(&self) -> Vec<String> {
        self.0.lock().lines.iter().cloned().collect()
    }

    fn spawn_monitor_threads(
        &self,
        child: Child,
        pid: Pid,
        (output, on_line): (PipeReader, impl Fn(&str) + Send + 'static),
        on_exit: impl FnOnce(i32) + Send + 'static,
    ) -> io::Result<()> {
        let (log, runtime) = (self.clone(), Handle::try_current().ok());
        let reader = thread::Builder::new().name("log".into()).spawn(move || {
            // `on_line` may read the runtime's clock.
            let _clock = runtime.as_ref().map(Handle::enter);
            log.collect_output(output, on_line);
        })?;
        let process = self.clone();
        if let Some(clock) = SteppedClock::current() {
            let exit = clock.adopt(child)?;
            tokio::spawn(async move {
                let code = exit_code(exit.await.ok());
                process.0.lock().pid = None;
                // The output has ended with the PID namespace.
                let _ = reader.join();
                on_exit(code);
            });
            return Ok(());
        }
        thread::Builder::new().name("wait".into()).spawn(move || {
            let code = process.wait_for_exit_code(child, pid);
            let _ = reader.join();
            on_exit(code);
        })?;
        Ok(())
    }

    fn collect_output(&self, output: PipeReader, on_line: impl Fn(&str)) {
        for line in BufReader::new(output).split(b'\n') {
            let Ok(line) = line else { return };
            let line = String::from_utf8_lossy(&line).into_owned();
            on_line(&line);
            let mut state = self.0.lock();
            if state.lines.len() == MAX_LOG_LINES {
                state.lines.pop_front();
            }
            state.lines.push_back(line);
        }
    }

    /// Waits for the process to exit and returns its exit code.
    fn wait_for_exit_code(&self, mut child: Child, pid: Pid) -> i32 {
        // Other errors are permanent. For example, nix returns `EINVAL` if a real-time signal killed the process.
        let exited = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        while waitid(Id::Pid(pid), exited) == Err(Errno::EINTR) {}
        // Clear the PID before reaping. Afterwards the kernel may reuse it, and a signal could hit another process.
        self.0.lock().pid = None;
        exit_code(child.wait().ok())
    }
}

fn exit_code(status: Option<ExitStatus>) -> i32 {
    status.and_then(|it| it.code().or_else(|| Some(128 + it.signal()?))).unwrap_or(255)
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, time::Duration};

    use super::*;

    #[test]
    fn a_process_killed_by_a_real_time_signal_is_reaped() {
        let (sender, exit) = mpsc::channel();
        let spawn = |_: Launcher| Command::new("sh").args(["-c", "kill -40 $$"]).spawn();
        let process = Process::start(spawn, |_| (), move |code| _ = sender.send(code)).unwrap();
        assert_eq!(exit.recv_timeout(Duration::from_secs(30)), Ok(128 + 40));
        assert!(!process.is_running());
    }
}
