//! Two replicas of this build's operator, which elect a leader through a Lease.
//!
//! A replica that is killed comes back under a new identity, as a replaced pod does. No replica
//! acts until the Lease of the old identity has expired.

use std::sync::Arc;

use operator::{Leadership, Options};
use parking_lot::Mutex;
use simulator::{
    kubernetes::api::resource::LEASES,
    net::{Death, HostId},
    world::{Counter, Ended, Operator, Wire, World, operator_options},
};
use tokio::{task::JoinSet, time::sleep};

use super::{ours::planted_tasks, simulated::Started};
use crate::{
    run::Request,
    world::{COMES_BACK, CannotBegin, UnderTest},
};

/// The Lease is outside the scenario's namespace, where it would count as left behind.
const LEASE_NAMESPACE: &str = "kube-system";
const LEASE_NAME: &str = "etcd-operator";

struct Replicas {
    deployment: Arc<Deployment>,
    _tasks: JoinSet<()>,
}

struct Deployment {
    world: World,
    operators: [Operator; 2],
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The number of restarts of each replica.
    restarts: [u32; 2],
    is_scaled_to_zero: bool,
}

pub(super) fn start(world: &World, request: &Request, wire: Arc<dyn Wire>) -> Started {
    let failed = |why| CannotBegin(format!("failed to start the operator: {why}"));
    let first = world.start_operator_on(options(0, 0), Some(wire)).map_err(failed)?;
    let second = first.start_replica(options(1, 0)).map_err(failed)?;
    let mut tasks = planted_tasks(world, request, &first);
    let (world, operators) = (world.clone(), [first, second]);
    let deployment = Arc::new(Deployment { world, operators, state: Mutex::default() });
    for replica in 0..deployment.operators.len() {
        let deployment = Arc::clone(&deployment);
        tasks.spawn(async move {
            loop {
                deployment.operators[replica].killed().await;
                sleep(COMES_BACK).await;
                deployment.restart_if_killed(replica);
            }
        });
    }
    Ok(Arc::new(Replicas { deployment, _tasks: tasks }))
}

fn identity(replica: usize, restarts: u32) -> String {
    format!("operator-{replica}-{restarts}")
}

fn options(replica: usize, restarts: u32) -> Options {
    let leadership = Leadership {
        namespace: LEASE_NAMESPACE.to_owned(),
        name: LEASE_NAME.to_owned(),
        identity: identity(replica, restarts),
    };
    Options { leadership: Some(leadership), ..operator_options() }
}

impl Deployment {
    fn restart_if_killed(&self, replica: usize) {
        let (operator, mut state) = (&self.operators[replica], self.state.lock());
        if operator.ended() == Some(Ended::Killed) && !state.is_scaled_to_zero {
            state.restarts[replica] += 1;
            operator.restart(options(replica, state.restarts[replica]));
        }
    }

    /// Returns the replica that holds the Lease, if it is running.
    fn leader(&self) -> Option<&Operator> {
        let lease = self.world.with_api(|api| api.get(&LEASES, LEASE_NAMESPACE, LEASE_NAME))?;
        let holder = lease["spec"]["holderIdentity"].as_str()?;
        let restarts = self.state.lock().restarts;
        let replica = (0..restarts.len()).find(|it| identity(*it, restarts[*it]) == holder)?;
        Some(&self.operators[replica]).filter(|operator| operator.ended().is_none())
    }

    /// Returns the replica that faults target: the leader, or the first replica if there is no leader.
    fn victim(&self) -> &Operator {
        self.leader().unwrap_or(&self.operators[0])
    }
}

impl UnderTest for Replicas {
    fn host(&self) -> HostId {
        self.deployment.victim().host()
    }

    fn hosts(&self) -> Vec<HostId> {
        self.deployment.operators.iter().map(Operator::host).collect()
    }

    fn counter(&self) -> &Counter {
        self.deployment.operators[0].counter()
    }

    fn crashed(&self) -> Option<String> {
        let has_stopped = |operator: &Operator| operator.ended() == Some(Ended::Stopped);
        let has_stopped = self.deployment.operators.iter().any(has_stopped);
        has_stopped.then(|| "an operator replica exited unexpectedly".to_owned())
    }

    fn is_dead(&self) -> bool {
        self.deployment.leader().is_none()
    }

    fn kill(&self) {
        self.deployment.victim().kill(Death::Process);
    }

    fn keep_away(&self, away: bool) {
        self.deployment.state.lock().is_scaled_to_zero = away;
        for (replica, operator) in self.deployment.operators.iter().enumerate() {
            if away {
                operator.kill(Death::Process);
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
            self.hosts().into_iter().for_each(|host| net.resume(host));
        }
    }
}
