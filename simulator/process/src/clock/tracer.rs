//! Follows the threads of the traced programs, tells whether all of them wait, and ends the waits that time out.
//!
//! Invariants: all methods run on one thread, because the kernel accepts `ptrace` requests only from the tracing thread.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    os::unix::{fs::FileExt, process::ExitStatusExt},
    process::ExitStatus,
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    time::ClockId,
    unistd::Pid,
};
use tokio::sync::oneshot;

use super::{
    ClockValues, Survey,
    kernel::{self, TraceRequest, trace},
    vdso::ProcessMemory,
    wait::{
        RESTART_ALWAYS, RESTART_IF_HANDLER_ALLOWS, RESTART_WITH_SAVED_STATE, SystemCall, Timeout,
    },
};

/// A longer timeout stands for "never", and would overflow tokio's clock.
const MAX_TIMEOUT: Duration = Duration::from_hours(24 * 365);

pub(super) struct Tracer {
    origin: ClockValues,
    elapsed: Duration,
    processes: BTreeMap<i32, Process>,
    threads: BTreeMap<i32, Thread>,
    exits: BTreeMap<i32, oneshot::Sender<ExitStatus>>,
    /// The CPU time of all processes at the last idle survey. `None` if a thread has stopped or exited since.
    idle_cpu_time: Option<Duration>,
    /// The thread that was running at the last survey, and is therefore looked at first.
    last_busy: i32,
    failure: Option<io::Error>,
}

struct Process {
    memory: ProcessMemory,
    cpu_clock: ClockId,
}

struct Thread {
    process: i32,
    syscall_file: File,
    stat_file: File,
    status_file: File,
    /// Cheaper to read than the status, but not in every kernel.
    schedstat_file: Option<File>,
    wait: Option<TimedWait>,
    /// The call that `restart_syscall` continues.
    interrupted_call: i64,
    state: ThreadState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ThreadState {
    Free,
    /// The tracer has interrupted the thread, and ends its wait once it has stopped.
    TimingOut,
    /// A signal such as `SIGSTOP` has stopped the thread's process.
    Suspended,
}

#[derive(Clone, Copy)]
struct TimedWait {
    call: SystemCall,
    /// Tells this wait from a later one with the same arguments.
    context_switches: u64,
    ends: Duration,
}

impl Tracer {
    pub(super) fn new(origin: ClockValues) -> Self {
        let (processes, threads, exits, elapsed) = Default::default();
        let (idle_cpu_time, failure) = (None, None);
        Self { origin, elapsed, processes, threads, exits, idle_cpu_time, last_busy: 0, failure }
    }

    pub(super) fn attach(&mut self, process: i32) -> io::Result<oneshot::Receiver<ExitStatus>> {
        trace(process, TraceRequest::Seize)?;
        let (sender, exit) = oneshot::channel();
        self.exits.insert(process, sender);
        // The process may still be inside `execve`, without a vDSO.
        trace(process, TraceRequest::Interrupt)?;
        while let Some((id, status)) = kernel::take_event(true) {
            self.handle_event(id, status);
            if id == process {
                break;
            }
        }
        self.failure.take().map_or(Ok(exit), Err)
    }

    /// Sets the programs' time, and starts to end the waits that time out by then.
    pub(super) fn set_elapsed(&mut self, elapsed: Duration) {
        if std::mem::replace(&mut self.elapsed, elapsed) != elapsed {
            for process in self.processes.values() {
                // The process may be exiting.
                let _ = process.memory.set_time(self.now());
            }
        }
        for (id, thread) in &mut self.threads {
            let is_due = thread.wait.is_some_and(|wait| wait.ends <= elapsed);
            if is_due
                && thread.state == ThreadState::Free
                && trace(*id, TraceRequest::Interrupt).is_ok()
            {
                thread.state = ThreadState::TimingOut;
            }
        }
    }

    /// Looks at the threads, up to the first busy one unless `looks_at_all`.
    pub(super) fn survey(&mut self, looks_at_all: bool) -> Survey {
        self.handle_events();
        let (cpu_time, now) = (self.cpu_time(), (self.origin, self.elapsed));
        let (mut are_waiting, has_run) = (true, self.idle_cpu_time != Some(cpu_time));
        let first = self.threads.split_off(&self.last_busy);
        let mut threads = [first, std::mem::take(&mut self.threads)];
        for (id, thread) in threads.iter_mut().flatten() {
            let memory = self.processes.get(&thread.process).map(|it| &it.memory.file);
            if memory.is_some_and(|memory| !thread.is_waiting(memory, now, has_run)) {
                (self.last_busy, are_waiting) = (*id, false);
                if !looks_at_all {
                    break;
                }
            }
        }
        threads.iter_mut().for_each(|part| self.threads.append(part));
        // A thread may have woken one that was already looked at, but not without using CPU time.
        let is_idle = are_waiting && !self.handle_events() && cpu_time == self.cpu_time();
        self.idle_cpu_time = is_idle.then_some(cpu_time);
        let free = self.threads.values().filter(|it| it.state == ThreadState::Free);
        Survey { is_idle, has_run, next_timeout: free.filter_map(|it| Some(it.wait?.ends)).min() }
    }

    /// Kills and reaps all processes. Fails if one of them has not run on the virtual clock.
    pub(super) fn kill_all(&mut self) -> io::Result<()> {
        while !self.threads.is_empty() {
            for process in self.processes.keys() {
                // It may have exited.
                let _ = kill(Pid::from_raw(*process), Signal::SIGKILL);
            }
            let Some((id, status)) = kernel::take_event(true) else { break };
            self.handle_event(id, status);
        }
        self.failure.take().map_or(Ok(()), Err)
    }

    fn now(&self) -> ClockValues {
        let ClockValues { monotonic, wall } = self.origin;
        ClockValues { monotonic: monotonic + self.elapsed, wall: wall + self.elapsed }
    }

    fn cpu_time(&self) -> Duration {
        self.processes.values().filter_map(|it| it.cpu_clock.now().ok()).map(Duration::from).sum()
    }

    /// Handles all pending stops and exits. Returns whether there were any.
    fn handle_events(&mut self) -> bool {
        let events = std::iter::from_fn(|| kernel::take_event(false));
        events.map(|(id, status)| self.handle_event(id, status)).count() > 0
    }

    fn handle_event(&mut self, id: i32, status: ExitStatus) {
        self.idle_cpu_time = None;
        let Some(signal) = status.stopped_signal() else {
            self.threads.remove(&id);
            self.processes.remove(&id);
            // Nothing may be waiting for the exit any more.
            let _ = self.exits.remove(&id).map(|exit| exit.send(status));
            return;
        };
        let event = status.into_raw() >> 16;
        if event == libc::PTRACE_EVENT_EXEC {
            self.threads.retain(|_, thread| thread.process != id);
            self.processes.remove(&id);
        }
        // This fails also for a thread that has been killed in the meantime.
        if let Err(error) = self.add_thread(id)
            && kernel::read_registers(id).is_ok()
        {
            self.failure.get_or_insert(error);
        }
        let mut request = TraceRequest::Continue(if event == 0 { signal } else { 0 });
        match event {
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK => {
                // If this fails, the new thread's first stop repeats it.
                let _ = kernel::read_new_thread_id(id).map(|new| self.add_thread(new));
            }
            libc::PTRACE_EVENT_STOP if signal != libc::SIGTRAP => request = TraceRequest::Listen,
            _ => {}
        }
        if let Some(thread) = self.threads.get_mut(&id)
            && let Some(process) = self.processes.get(&thread.process)
        {
            thread.handle_stop(id, &process.memory.file);
            if matches!(request, TraceRequest::Listen) {
                thread.state = ThreadState::Suspended;
            }
        }
        let _ = trace(id, request);
    }

    fn add_thread(&mut self, id: i32) -> io::Result<()> {
        if self.threads.contains_key(&id) {
            return Ok(());
        }
        let open = |name| File::open(format!("/proc/{id}/task/{id}/{name}"));
        let (syscall_file, stat_file, status_file) =
            (open("syscall")?, open("stat")?, open("status")?);
        let process = read_status(&status_file, "Tgid:").ok_or(io::ErrorKind::NotFound)?;
        if !self.processes.contains_key(&process) {
            let memory = ProcessMemory::take_over_clock(process, self.now())?;
            let cpu_clock = ClockId::pid_cpu_clock_id(Pid::from_raw(process))?;
            self.processes.insert(process, Process { memory, cpu_clock });
        }
        let (wait, state) = (None, ThreadState::Free);
        let schedstat_file = open("schedstat").ok();
        let thread = Thread {
            process,
            syscall_file,
            stat_file,
            status_file,
            schedstat_file,
            wait,
            interrupted_call: -1,
            state,
        };
        self.threads.insert(id, thread);
        Ok(())
    }
}

impl Thread {
    fn handle_stop(&mut self, id: i32, memory: &File) {
        let state = std::mem::replace(&mut self.state, ThreadState::Free);
        let Ok(mut registers) = kernel::read_registers(id) else { return };
        let call = registers.orig_rax.cast_signed();
        if registers.rax.cast_signed() == RESTART_WITH_SAVED_STATE
            && call != libc::SYS_restart_syscall
        {
            self.interrupted_call = call;
        }
        // A signal has interrupted the wait for `ConnectCalls`. After `EINTR`, Python would take the socket for connected.
        if call == libc::SYS_connect && registers.rax.cast_signed() == RESTART_IF_HANDLER_ALLOWS {
            registers.rax = RESTART_ALWAYS.cast_unsigned();
            let _ = kernel::write_registers(id, &registers);
        }
        let due = self.wait.take_if(|_| state == ThreadState::TimingOut);
        if due.is_some_and(|wait| wait.call.time_out(&mut registers, memory)) {
            // The thread may have been killed.
            let _ = kernel::write_registers(id, &registers);
        }
    }

    fn count_context_switches(&self) -> Option<u64> {
        let from_schedstat = || {
            let mut line = [0; 64];
            let length = self.schedstat_file.as_ref()?.read_at(&mut line, 0).ok()?;
            str::from_utf8(&line[..length]).ok()?.split_whitespace().nth(2)?.parse().ok()
        };
        from_schedstat()
            .filter(|it| *it > 0)
            .or_else(|| read_status(&self.status_file, "voluntary_ctxt_switches:"))
    }

    /// `/proc/TID/syscall` cannot tell this. It shows a woken thread as waiting until an idle CPU has picked it up, which
    /// in a virtual machine takes longer than several jumps of the clock.
    fn is_asleep(&self) -> bool {
        // This covers the thread's ID, its name in parentheses, and its state.
        let mut line = [0; 32];
        let length = self.stat_file.read_at(&mut line, 0).unwrap_or(0);
        let name_end = line[..length].iter().rposition(|it| *it == b')');
        matches!(name_end.and_then(|it| line.get(it + 2)), Some(b'S' | b'Z') | None)
    }

    /// Whether the thread sleeps until a timeout, or until another thread or process acts. Records the timeout, unless no
    /// thread `has_run` since that was last done.
    fn is_waiting(
        &mut self,
        memory: &File,
        (origin, elapsed): (ClockValues, Duration),
        has_run: bool,
    ) -> bool {
        if self.state != ThreadState::Free {
            return self.state == ThreadState::Suspended;
        }
        if !has_run {
            return self.is_asleep();
        }
        let mut line = [0; 256];
        // The thread has exited, and an event will say so.
        let Ok(length) = self.syscall_file.read_at(&mut line, 0) else { return true };
        let call = str::from_utf8(&line[..length]).ok().and_then(SystemCall::parse);
        let Some(mut call) = call else { return false };
        let is_resumed = call.number == libc::SYS_restart_syscall;
        if is_resumed {
            call.number = self.interrupted_call;
        }
        let (earlier, mut context_switches) = (self.wait.take(), 0);
        let ends = match call.timeout(memory) {
            Timeout::Never => return true,
            Timeout::NotAWait => return self.is_asleep(),
            Timeout::AtMonotonic(time) => time.saturating_sub(origin.monotonic),
            Timeout::AtWallClock(time) => time.saturating_sub(origin.wall),
            // The clock moves only after a survey, so a new wait has begun at the current time.
            Timeout::After(duration) => {
                context_switches = self.count_context_switches().unwrap_or(0);
                self.wait = earlier.filter(|it| {
                    it.call == call && (is_resumed || it.context_switches == context_switches)
                });
                elapsed.saturating_add(duration)
            }
        };
        if self.wait.is_none() && ends < elapsed + MAX_TIMEOUT {
            // A real timeout is late too. Go rounds its timeouts down, and would otherwise wait again.
            let ends = Duration::from_millis(ends.max(elapsed).as_millis() as u64 + 1);
            self.wait = Some(TimedWait { call, context_switches, ends });
        }
        true
    }
}

/// Reads the first word after `label` from `/proc/TID/status`.
fn read_status<T: std::str::FromStr>(file: &File, label: &str) -> Option<T> {
    let mut text = [0; 4096];
    let length = file.read_at(&mut text, 0).ok()?;
    let value = text[..length]
        .rsplit(|it| *it == b'\n')
        .find_map(|it| it.strip_prefix(label.as_bytes()))?;
    str::from_utf8(value).ok()?.split_whitespace().next()?.parse().ok()
}
