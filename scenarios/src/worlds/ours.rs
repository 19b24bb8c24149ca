//! Runs this build's operator in-process in a simulated world, restarts it after each kill, and starts the background
//! task of a planted bug.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use simulator::{
    net::{Death, HostId, Net},
    world::{Counter, Ended, Operator, Wire, World, operator_options},
};
use tokio::{task::JoinSet, time::sleep};

use super::{replicas, simulated::Started};
use crate::{
    planted::{How, habit},
    run::Request,
    world::{COMES_BACK, CannotBegin, NAMESPACE, UnderTest},
};

struct Ours {
    operator: Operator,
    net: Arc<dyn Net>,
    stays_away: Arc<AtomicBool>,
    /// Background tasks that restart the operator and run a planted bug. They are aborted on drop.
    _tasks: JoinSet<()>,
}

pub(super) fn start(world: &World, request: &Request, wire: Arc<dyn Wire>) -> Started {
    world.install_crd().map_err(|why| CannotBegin(format!("failed to install the CRD: {why}")))?;
    if request.scenario.surroundings.environment.two_operators {
        return replicas::start(world, request, wire);
    }
    let operator = world.start_operator_on(operator_options(), Some(wire));
    let operator =
        operator.map_err(|why| CannotBegin(format!("failed to start the operator: {why}")))?;
    let (mut tasks, stays_away) = (planted_tasks(world, request, &operator), Arc::default());
    tasks.spawn(bring_back(operator.clone(), Arc::clone(&stays_away)));
    Ok(Arc::new(Ours { operator, net: Arc::clone(world.net()), stays_away, _tasks: tasks }))
}

/// Spawns the planted bug's background task, if the request selects a bug that runs alongside the operator.
pub(super) fn planted_tasks(world: &World, request: &Request, operator: &Operator) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    if let Some(How::Besides(slips)) = request.planted.map(|plant| plant.how) {
        tasks.spawn(habit::live(slips, world.clone(), operator.clone(), NAMESPACE));
    }
    tasks
}

async fn bring_back(operator: Operator, stays_away: Arc<AtomicBool>) {
    loop {
        operator.killed().await;
        sleep(COMES_BACK).await;
        restart(&operator, &stays_away);
    }
}

fn restart(operator: &Operator, stays_away: &AtomicBool) {
    if operator.ended() == Some(Ended::Killed) && !stays_away.load(Ordering::Relaxed) {
        operator.restart(operator_options());
    }
}

impl UnderTest for Ours {
    fn host(&self) -> HostId {
        self.operator.host()
    }

    fn counter(&self) -> &Counter {
        self.operator.counter()
    }

    fn crashed(&self) -> Option<String> {
        let has_stopped = self.operator.ended() == Some(Ended::Stopped);
        has_stopped.then(|| "the operator exited unexpectedly".to_owned())
    }

    fn is_dead(&self) -> bool {
        self.operator.ended().is_some()
    }

    fn kill(&self) {
        self.operator.kill(Death::Process);
    }

    fn keep_away(&self, away: bool) {
        self.stays_away.store(away, Ordering::Relaxed);
        restart(&self.operator, &self.stays_away);
    }

    fn pause(&self, paused: bool) {
        if paused { self.net.pause(self.host()) } else { self.net.resume(self.host()) }
    }
}
