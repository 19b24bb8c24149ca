//! Runs any operator executable as a host in the simulated network, and keeps its recent output.
//!
//! The process is restarted shortly after each exit unless it is held down. An exit that the harness did not cause is
//! reported once. Dropping the handle kills the process.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use nix::sys::signal::Signal;
use parking_lot::Mutex;
use simulator::{
    net::{Death, HostId},
    world::{API_PORT, Counter, Tap, Wire, World},
};
use tokio::{
    sync::{oneshot, watch},
    task::AbortHandle,
    time::{Instant, sleep},
};

use super::{
    bridge::Bridges,
    container::{Owned, Process},
    operator_pod::OperatorPod,
};
use crate::world::{COMES_BACK, Calls, Done, Program, Strike, UnderTest, lacks};

/// Number of output lines kept: enough for the start of a Go panic.
const LINES: usize = 200;

/// Time a restarted operator may need to regain leadership: controller-runtime waits 15 s for the old Lease to expire,
/// and retries about every 2 s.
const WAITS_FOR_ITS_LEASE: Duration = Duration::from_secs(20);

/// Shell commands and environment for starting the operator under test.
#[derive(Clone, Debug)]
pub struct Commands {
    pub operator: String,
    pub another_build: Option<String>,
    pub environment: BTreeMap<String, String>,
}

pub struct OperatorProgram {
    lives: Arc<Lives>,
    supervisor: AbortHandle,
}

struct Lives {
    world: World,
    host: HostId,
    commands: Commands,
    wire: Option<Arc<dyn Wire>>,
    counter: Counter,
    stays_away: watch::Sender<bool>,
    state: Mutex<State>,
    lines: Arc<Mutex<VecDeque<String>>>,
}

#[derive(Default)]
struct State {
    process: Option<Owned>,
    is_paused: bool,
    was_killed: bool,
    /// The time of the last kill, and the operator's write count at that time.
    last_death: Option<(Instant, u64)>,
    crash: Option<String>,
}

impl OperatorProgram {
    /// Starts the operator on a new simulated host. Must be called inside a
    /// [`NamespaceSandbox`](super::NamespaceSandbox).
    ///
    /// # Errors
    ///
    /// When the simulated network has no free address.
    pub fn start(
        world: &World,
        commands: Commands,
        wire: Option<Arc<dyn Wire>>,
    ) -> io::Result<Self> {
        let (world, host) = (world.clone(), world.net().add_host("operator")?);
        let (counter, stays_away, state, lines) = Default::default();
        let lives =
            Arc::new(Lives { world, host, commands, wire, counter, stays_away, state, lines });
        let supervisor = tokio::spawn(Arc::clone(&lives).supervise()).abort_handle();
        Ok(Self { lives, supervisor })
    }

    fn end(&self) {
        self.supervisor.abort();
        self.lives.kill();
    }
}

impl Drop for OperatorProgram {
    fn drop(&mut self) {
        self.end();
    }
}

impl Lives {
    async fn supervise(self: Arc<Self>) {
        let mut stays_away = self.stays_away.subscribe();
        while stays_away.wait_for(|it| !it).await.is_ok() {
            let end = match self.boot() {
                Ok(exit) => format!("the operator ended with code {}", exit.await.unwrap_or(-1)),
                Err(error) => format!("failed to start the operator: {error}"),
            };
            self.has_ended(end);
            sleep(COMES_BACK).await;
        }
    }

    fn boot(self: &Arc<Self>) -> io::Result<oneshot::Receiver<i32>> {
        self.state.lock().was_killed = false;
        let lives = Arc::downgrade(self);
        let die = move || lives.upgrade().iter().for_each(|lives| lives.kill());
        let tap = self.wire.clone().map(|wire| Tap::new(self.counter.clone(), wire, die));
        let network = Bridges::to(&self.world).open(self.host, tap)?;
        let pod = OperatorPod {
            name: format!("operator-{}", self.host.0),
            command: self.commands.operator.clone(),
            environment: self.commands.environment.clone(),
            api_server: SocketAddr::new(self.world.net().ip(self.world.api_host()), API_PORT),
        };
        let (trace, lines) = (self.world.trace().clone(), Arc::clone(&self.lines));
        let on_line = move |line: &str| {
            tracing::info!(target: "operator", "{line}");
            trace.record("operator", line);
            let mut lines = lines.lock();
            if lines.len() == LINES {
                lines.pop_front();
            }
            lines.push_back(line.to_owned());
        };
        let (ended, exit) = oneshot::channel();
        let on_exit = move |code| _ = ended.send(code);
        let process =
            Process::start(move |streams| pod.spawn(&network, streams), on_line, on_exit)?;
        let mut state = self.state.lock();
        if state.is_paused {
            process.signal_group(Signal::SIGSTOP);
        }
        state.process = Some(Owned(process));
        Ok(exit)
    }

    fn writes(&self) -> u64 {
        Calls::from(&self.counter).writes()
    }

    fn has_ended(&self, how: String) {
        self.world.net().kill(self.host, Death::Process);
        let mut state = self.state.lock();
        state.process = None;
        if !state.was_killed {
            state.crash = Some(how);
        }
    }

    fn kill(&self) {
        let mut state = self.state.lock();
        (state.process, state.was_killed) = (None, true);
        state.last_death = Some((Instant::now(), self.writes()));
        drop(state);
        self.world.net().kill(self.host, Death::Process);
    }
}

impl UnderTest for OperatorProgram {
    fn host(&self) -> HostId {
        self.lives.host
    }

    fn counter(&self) -> &Counter {
        &self.lives.counter
    }

    fn crashed(&self) -> Option<String> {
        self.lives.state.lock().crash.take()
    }

    fn is_dead(&self) -> bool {
        let state = self.lives.state.lock();
        let stands_by = |(at, writes): (Instant, u64)| {
            at.elapsed() < WAITS_FOR_ITS_LEASE && writes == self.lives.writes()
        };
        state.was_killed || state.last_death.is_some_and(stands_by)
    }

    fn kill(&self) {
        self.lives.kill();
    }

    fn keep_away(&self, away: bool) {
        self.lives.stays_away.send_replace(away);
    }

    fn pause(&self, paused: bool) {
        let mut state = self.lives.state.lock();
        state.is_paused = paused;
        if let Some(Owned(process)) = &state.process {
            process.signal_group(if paused { Signal::SIGSTOP } else { Signal::SIGCONT });
        }
    }

    fn program(&self) -> Option<&dyn Program> {
        Some(self)
    }
}

impl Program for OperatorProgram {
    fn last_lines(&self) -> Vec<String> {
        self.lives.lines.lock().iter().cloned().collect()
    }

    fn run_beside(&self, it: &Strike, another_build: bool) -> Done {
        let mut commands = self.lives.commands.clone();
        if another_build {
            commands.operator = commands
                .another_build
                .take()
                .ok_or_else(|| lacks(" (pass --beside COMMAND to enable it)"))?;
        }
        let other = Self::start(&self.lives.world, commands, None);
        let other = other.map_err(|error| lacks(&format!(": {error}")))?;
        it.ends_by(move || other.end());
        Ok(())
    }
}
