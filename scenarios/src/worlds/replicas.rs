//! Runs two replicas of this repository's operator. The replicas elect a leader through a Lease.
//!
//! A killed replica restarts with a new identity, like a replaced pod. A killed leader therefore does not get its Lease
//! back, and neither replica acts until that Lease expires.

use std::sync::Arc;

use chaos::world::{OPERATOR_RESTART_DELAY, OperatorUnderTest};
use operator::{LeaderElectionConfig, Options};
use parking_lot::Mutex;
use simulator::{
    kubernetes::api::resource::LEASES,
    net::{HostId, HostKillMode},
    world::{
        CallCounter, Operator, OperatorExit, OutgoingCallInterceptor, World, operator_options,
    },
};
use tokio::{task::JoinSet, time::sleep};

use super::{
    planted_bug::spawn_planted_bug_tasks,
    shipped_roles::{LEASE_NAMESPACE, describe_rbac_denial},
    simulated::OperatorStartResult,
    world_setup_error,
};
use crate::report::run::RunRequest;

const LEASE_NAME: &str = "etcd-operator";

struct ReplicatedOperator {
    deployment: Arc<OperatorDeployment>,
    _tasks: JoinSet<()>,
}

struct OperatorDeployment {
    world: World,
    operators: [Operator; 2],
    state: Mutex<OperatorDeploymentState>,
}

#[derive(Default)]
struct OperatorDeploymentState {
    restarts: [u32; 2],
    is_scaled_to_zero: bool,
}

pub(super) fn start_replicated_operator(
    world: &World,
    request: &RunRequest,
    interceptor: Arc<dyn OutgoingCallInterceptor>,
) -> OperatorStartResult {
    let failed = |why| world_setup_error("start the operator", why);
    let first = world.start_intercepted_operator(replica_options(0, 0), Some(interceptor));
    let first = first.map_err(failed)?;
    let second = first.start_replica(replica_options(1, 0)).map_err(failed)?;
    let mut tasks = spawn_planted_bug_tasks(world, request, &first);
    let (world, operators) = (world.clone(), [first, second]);
    let deployment = Arc::new(OperatorDeployment { world, operators, state: Mutex::default() });
    for replica in 0..deployment.operators.len() {
        let deployment = Arc::clone(&deployment);
        tasks.spawn(async move {
            loop {
                deployment.operators[replica].wait_until_killed().await;
                sleep(OPERATOR_RESTART_DELAY).await;
                deployment.restart_if_killed(replica);
            }
        });
    }
    Ok(Arc::new(ReplicatedOperator { deployment, _tasks: tasks }))
}

fn lease_identity(replica_index: usize, restarts: u32) -> String {
    format!("operator-{replica_index}-{restarts}")
}

fn replica_options(replica_index: usize, restarts: u32) -> Options {
    let leadership = LeaderElectionConfig {
        namespace: LEASE_NAMESPACE.to_owned(),
        name: LEASE_NAME.to_owned(),
        identity: lease_identity(replica_index, restarts),
    };
    Options { leadership: Some(leadership), ..operator_options() }
}

impl OperatorDeployment {
    fn restart_if_killed(&self, replica: usize) {
        let (operator, mut state) = (&self.operators[replica], self.state.lock());
        if operator.exit_status() == Some(OperatorExit::Killed) && !state.is_scaled_to_zero {
            state.restarts[replica] += 1;
            operator.restart(replica_options(replica, state.restarts[replica]));
        }
    }

    /// Returns the replica that holds the Lease, if it is running.
    fn leader(&self) -> Option<&Operator> {
        let lease = self
            .world
            .with_api_server_state(|api| api.get(&LEASES, LEASE_NAMESPACE, LEASE_NAME))?;
        let holder = lease["spec"]["holderIdentity"].as_str()?;
        let restarts = self.state.lock().restarts;
        let replica =
            (0..restarts.len()).find(|it| lease_identity(*it, restarts[*it]) == holder)?;
        Some(&self.operators[replica]).filter(|operator| operator.exit_status().is_none())
    }

    /// Returns the replica that faults target: the leader, or the first replica if there is no leader.
    fn leader_or_first_replica(&self) -> &Operator {
        self.leader().unwrap_or(&self.operators[0])
    }
}

impl OperatorUnderTest for ReplicatedOperator {
    fn host(&self) -> HostId {
        self.deployment.leader_or_first_replica().host()
    }

    fn replica_hosts(&self) -> Vec<HostId> {
        self.deployment.operators.iter().map(Operator::host).collect()
    }

    fn counter(&self) -> &CallCounter {
        self.deployment.operators[0].call_counter()
    }

    fn crashed(&self) -> Option<String> {
        let has_stopped =
            |operator: &Operator| operator.exit_status() == Some(OperatorExit::Stopped);
        let has_stopped = self.deployment.operators.iter().any(has_stopped);
        let exit = has_stopped.then(|| "an operator replica exited unexpectedly".to_owned());
        exit.or_else(|| describe_rbac_denial(&self.deployment.world))
    }

    fn is_dead(&self) -> bool {
        self.deployment.leader().is_none()
    }

    fn kill(&self) {
        self.deployment.leader_or_first_replica().kill(HostKillMode::Process);
    }

    fn keep_away(&self, away: bool) {
        self.deployment.state.lock().is_scaled_to_zero = away;
        for (replica, operator) in self.deployment.operators.iter().enumerate() {
            if away {
                operator.kill(HostKillMode::Process);
            } else {
                self.deployment.restart_if_killed(replica);
            }
        }
    }

    fn pause(&self, paused: bool) {
        let net = self.deployment.world.net();
        if paused {
            net.pause(self.host());
        } else {
            // The Lease may have moved since the pause began.
            self.replica_hosts().into_iter().for_each(|host| net.resume(host));
        }
    }
}
