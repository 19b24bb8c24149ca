//! Runs this project's operator in this process against simulated Kubernetes, and restarts it when a fault kills it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use chaos::world::{OPERATOR_RESTART_DELAY, OperatorUnderTest};
use simulator::{
    net::{HostId, HostKillMode},
    world::{
        CallCounter, Operator, OperatorExit, OutgoingCallInterceptor, World, operator_options,
    },
};
use tokio::{task::JoinSet, time::sleep};

use super::{
    planted_bug::spawn_planted_bug_tasks,
    replicas,
    shipped_roles::{describe_rbac_denial, enforce_operator_rbac},
    simulated::OperatorStartResult,
    world_setup_error,
};
use crate::report::run::RunRequest;

struct InProcessOperator {
    operator: Operator,
    world: World,
    held_down: Arc<AtomicBool>,
    /// Background tasks, aborted on drop. One restarts the operator after each kill. An optional second task simulates
    /// a deliberate operator bug, to test that the checks detect it.
    _tasks: JoinSet<()>,
}

pub(super) fn start_in_process_operator(
    world: &World,
    request: &RunRequest,
    interceptor: Arc<dyn OutgoingCallInterceptor>,
) -> OperatorStartResult {
    world.install_crds().map_err(|why| world_setup_error("install the CRD", why))?;
    // A planted bug may make requests that the correct operator needs no permission for.
    if request.planted.is_none() {
        enforce_operator_rbac(world)?;
    }
    if request.scenario.surroundings.environment.two_operators {
        return replicas::start_replicated_operator(world, request, interceptor);
    }
    let operator = world.start_intercepted_operator(operator_options(), Some(interceptor));
    let operator = operator.map_err(|why| world_setup_error("start the operator", why))?;
    let mut tasks = spawn_planted_bug_tasks(world, request, &operator);
    let held_down = Arc::default();
    tasks.spawn(restart_after_each_kill(operator.clone(), Arc::clone(&held_down)));
    Ok(Arc::new(InProcessOperator { operator, world: world.clone(), held_down, _tasks: tasks }))
}

async fn restart_after_each_kill(operator: Operator, keep_stopped: Arc<AtomicBool>) {
    loop {
        operator.wait_until_killed().await;
        sleep(OPERATOR_RESTART_DELAY).await;
        restart_if_killed(&operator, &keep_stopped);
    }
}

fn restart_if_killed(operator: &Operator, keep_stopped: &AtomicBool) {
    if operator.exit_status() == Some(OperatorExit::Killed) && !keep_stopped.load(Ordering::Relaxed)
    {
        operator.restart(operator_options());
    }
}

impl OperatorUnderTest for InProcessOperator {
    fn host(&self) -> HostId {
        self.operator.host()
    }

    fn counter(&self) -> &CallCounter {
        self.operator.call_counter()
    }

    fn crashed(&self) -> Option<String> {
        let has_stopped = self.operator.exit_status() == Some(OperatorExit::Stopped);
        let exit = has_stopped.then(|| "the operator exited unexpectedly".to_owned());
        exit.or_else(|| describe_rbac_denial(&self.world))
    }

    fn is_dead(&self) -> bool {
        self.operator.exit_status().is_some()
    }

    fn kill(&self) {
        self.operator.kill(HostKillMode::Process);
    }

    fn keep_away(&self, away: bool) {
        self.held_down.store(away, Ordering::Relaxed);
        restart_if_killed(&self.operator, &self.held_down);
    }

    fn pause(&self, paused: bool) {
        let net = self.world.net();
        if paused { net.pause(self.host()) } else { net.resume(self.host()) }
    }
}
