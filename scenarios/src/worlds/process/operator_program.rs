//! Runs an operator executable as a real process attached to the simulated network, and keeps its recent output.
//!
//! The process is restarted shortly after each exit, unless a fault is keeping it stopped. If the process exits without
//! having been killed, the exit is reported once as a crash. Dropping the handle kills the process.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use chaos::world::{
    ActiveFault, ApiAndEtcdCallCounts, ExternalOperatorProcess, OPERATOR_RESTART_DELAY,
    OperatorUnderTest, WorldOperationError, WorldResult, unsupported_error,
};
use nix::sys::signal::Signal;
use parking_lot::Mutex;
use simulator::{
    net::{HostId, HostKillMode},
    world::{API_PORT, CallCounter, CallCounterAndInterceptor, OutgoingCallInterceptor, World},
};
use tokio::{
    sync::{oneshot, watch},
    task::AbortHandle,
    time::{Instant, sleep},
};

use super::{
    bridge::SimNetworkBridge,
    container::{KillOnDrop, Process},
    operator_pod::OperatorPod,
};

/// How many of the operator's most recent output lines are kept. There must be enough to include the first lines of a
/// Go panic, which precede a long stack trace.
const MAX_LOG_LINES: usize = 200;

/// How long a restarted operator may take to become leader again. controller-runtime waits 15 s for the old Lease to
/// expire, and tries to acquire it about every 2 s.
const LEASE_ACQUIRE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug)]
pub(crate) struct OperatorLaunchCommands {
    pub operator: String,
    pub another_build: Option<String>,
    pub environment: BTreeMap<String, String>,
}

pub(crate) struct OperatorProgram {
    supervisor: Arc<OperatorSupervisor>,
    task: AbortHandle,
}

struct OperatorSupervisor {
    world: World,
    host: HostId,
    commands: OperatorLaunchCommands,
    interceptor: Option<Arc<dyn OutgoingCallInterceptor>>,
    counter: CallCounter,
    held_down: watch::Sender<bool>,
    state: Mutex<SupervisorState>,
    lines: Arc<Mutex<VecDeque<String>>>,
}

#[derive(Default)]
struct SupervisorState {
    process: Option<KillOnDrop>,
    is_paused: bool,
    was_killed: bool,
    /// The time when the operator was last killed, and the number of write requests that it had sent by then. Once the
    /// count rises above this number, the restarted operator is known to be active.
    last_kill: Option<(Instant, u64)>,
    crash: Option<String>,
}

impl OperatorProgram {
    /// Starts the operator on a new simulated host. Must be called inside a
    /// [`NamespaceSandbox`](super::NamespaceSandbox).
    ///
    /// # Errors
    ///
    /// When the simulated network has no free address.
    pub(crate) fn start(
        world: &World,
        commands: OperatorLaunchCommands,
        interceptor: Option<Arc<dyn OutgoingCallInterceptor>>,
    ) -> io::Result<Self> {
        let (world, host) = (world.clone(), world.net().add_host("operator")?);
        let (counter, held_down, state, lines) = Default::default();
        let supervisor = Arc::new(OperatorSupervisor {
            world,
            host,
            commands,
            interceptor,
            counter,
            held_down,
            state,
            lines,
        });
        let task = tokio::spawn(Arc::clone(&supervisor).supervise()).abort_handle();
        Ok(Self { supervisor, task })
    }

    fn shut_down(&self) {
        self.task.abort();
        self.supervisor.kill();
    }
}

impl Drop for OperatorProgram {
    fn drop(&mut self) {
        self.shut_down();
    }
}

impl OperatorSupervisor {
    async fn supervise(self: Arc<Self>) {
        let mut held_down = self.held_down.subscribe();
        while held_down.wait_for(|it| !it).await.is_ok() {
            let end = match self.spawn_process() {
                Ok(exit) => format!("the operator exited with code {}", exit.await.unwrap_or(-1)),
                Err(error) => format!("failed to start the operator: {error}"),
            };
            self.record_exit(end);
            sleep(OPERATOR_RESTART_DELAY).await;
        }
    }

    fn spawn_process(self: &Arc<Self>) -> io::Result<oneshot::Receiver<i32>> {
        self.state.lock().was_killed = false;
        let supervisor = Arc::downgrade(self);
        let die = move || supervisor.upgrade().iter().for_each(|it| it.kill());
        let interceptor = self.interceptor.clone();
        let tap =
            interceptor.map(|it| CallCounterAndInterceptor::new(self.counter.clone(), it, die));
        let network =
            SimNetworkBridge::from_world(&self.world).create_network_namespace(self.host, tap)?;
        let api_server_ip = self.world.net().ip(self.world.api_server_host());
        let pod = OperatorPod {
            name: format!("operator-{}", self.host.0),
            command: self.commands.operator.clone(),
            environment: self.commands.environment.clone(),
            api_server: SocketAddr::new(api_server_ip, API_PORT),
        };
        let (trace, lines) = (self.world.trace().clone(), Arc::clone(&self.lines));
        let on_line = move |line: &str| {
            tracing::info!(target: "operator", "{line}");
            trace.record("operator", line);
            let mut lines = lines.lock();
            if lines.len() == MAX_LOG_LINES {
                lines.pop_front();
            }
            lines.push_back(line.to_owned());
        };
        let (ended, exit) = oneshot::channel();
        let on_exit = move |code| _ = ended.send(code);
        let process =
            Process::start(move |launcher| pod.spawn(&network, launcher), on_line, on_exit)?;
        let mut state = self.state.lock();
        if state.is_paused {
            process.signal_group(Signal::SIGSTOP);
        }
        state.process = Some(KillOnDrop(process));
        Ok(exit)
    }

    fn write_request_count(&self) -> u64 {
        ApiAndEtcdCallCounts::from(&self.counter).total_write_count()
    }

    fn record_exit(&self, exit_reason: String) {
        self.world.net().kill(self.host, HostKillMode::Process);
        let mut state = self.state.lock();
        state.process = None;
        if !state.was_killed {
            state.crash = Some(exit_reason);
        }
    }

    fn kill(&self) {
        let mut state = self.state.lock();
        (state.process, state.was_killed) = (None, true);
        state.last_kill = Some((Instant::now(), self.write_request_count()));
        drop(state);
        self.world.net().kill(self.host, HostKillMode::Process);
    }
}

impl OperatorUnderTest for OperatorProgram {
    fn host(&self) -> HostId {
        self.supervisor.host
    }

    fn counter(&self) -> &CallCounter {
        &self.supervisor.counter
    }

    fn crashed(&self) -> Option<String> {
        self.supervisor.state.lock().crash.take()
    }

    fn is_dead(&self) -> bool {
        let state = self.supervisor.state.lock();
        let stands_by = |(at, writes): (Instant, u64)| {
            at.elapsed() < LEASE_ACQUIRE_TIMEOUT && writes == self.supervisor.write_request_count()
        };
        state.was_killed || state.last_kill.is_some_and(stands_by)
    }

    fn kill(&self) {
        self.supervisor.kill();
    }

    fn keep_away(&self, away: bool) {
        self.supervisor.held_down.send_replace(away);
    }

    fn pause(&self, paused: bool) {
        let mut state = self.supervisor.state.lock();
        state.is_paused = paused;
        if let Some(KillOnDrop(process)) = &state.process {
            process.signal_group(if paused { Signal::SIGSTOP } else { Signal::SIGCONT });
        }
    }

    fn program(&self) -> Option<&dyn ExternalOperatorProcess> {
        Some(self)
    }
}

impl ExternalOperatorProcess for OperatorProgram {
    fn last_lines(&self) -> Vec<String> {
        self.supervisor.lines.lock().iter().cloned().collect()
    }

    fn run_beside(&self, it: &ActiveFault, another_build: bool) -> WorldResult {
        let mut commands = self.supervisor.commands.clone();
        if another_build {
            let missing = || {
                unsupported_error(
                    ". This fault needs a second build of the operator. Add --beside COMMAND, \
                     where COMMAND starts that build",
                )
            };
            commands.operator = commands.another_build.take().ok_or_else(missing)?;
        }
        let other = Self::start(&self.supervisor.world, commands, None);
        let other = other.map_err(|error| WorldOperationError::Host {
            doing: "the second operator".to_owned(),
            why: error.to_string(),
        })?;
        it.add_undo(move || other.shut_down());
        Ok(())
    }
}
