//! Measures two costs of idle clusters: the cost of simulating them, and the number of calls that the operator makes.
//!
//! The calls are counted inside the operator's client, so none are missed.

use std::time::Duration;

use chaos::world::ApiAndEtcdCallCounts;
use clap::Args;
use scenarios::cli::output::progress::ProgressSpinner;
use serde::{Deserialize, Serialize};
use simulator::{
    determinism::{Simulation, SimulationOptions, simulate_with},
    net::SimNetOptions,
    world::{CallCounter, Operator, SimWorld, WorldOptions},
};
use tokio::time::{Instant, sleep};

use crate::{
    cost::{memory_mib, process_cpu_time},
    fleet::Fleet,
};

/// The benchmark creates one simulated node for this many etcd members. This is not a limit on a node's capacity.
const MEMBERS_PER_NODE: usize = 60;
/// How many IP addresses to reserve in addition to those of members and nodes. The API server, the operator and the
/// user need some. The rest are spares, which are needed because a released address is not reused immediately.
const EXTRA_IP_COUNT: usize = 16;

/// The size and duration of an idle benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, Args)]
pub struct IdleBenchmarkOptions {
    /// The number of clusters.
    #[arg(long, default_value_t = 1, value_parser = parse_cluster_count)]
    pub clusters: usize,
    /// The number of members in each cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=9))]
    pub members: u32,
    /// How many minutes the clusters stay idle. `report idle` uses simulated time, and `report served` uses real time.
    #[arg(long, default_value_t = 60)]
    pub minutes: u64,
    /// Give each cluster a backup schedule and a drill (restore test) schedule, neither of which is due during the run.
    #[arg(long)]
    #[serde(default)]
    pub backups: bool,
    /// The number of sequential spec edits after the idle period, used to measure the operator's latency.
    #[arg(long, default_value_t = 100)]
    pub changes: usize,
}

fn parse_cluster_count(text: &str) -> Result<usize, String> {
    let number = text.parse::<usize>().map_err(|error| error.to_string())?;
    (number > 0).then_some(number).ok_or_else(|| "--clusters must be at least 1".to_owned())
}

impl IdleBenchmarkOptions {
    /// Returns the number of nodes needed for all members, at least 3.
    #[must_use]
    pub(crate) fn node_count(&self) -> usize {
        (self.pod_count() / MEMBERS_PER_NODE).max(3)
    }

    fn pod_count(&self) -> usize {
        self.clusters * self.members as usize
    }

    fn simulation_options(&self) -> SimulationOptions {
        let defaults = SimulationOptions::new(1);
        let addresses = u16::try_from(self.pod_count() + self.node_count() + EXTRA_IP_COUNT)
            .unwrap_or(u16::MAX);
        let net =
            SimNetOptions { addresses: addresses.max(defaults.net.addresses), ..defaults.net };
        SimulationOptions { net, ..defaults }
    }
}

/// The measurements of an idle benchmark in the simulated world.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IdleBenchmarkMeasurements {
    /// Simulated seconds until all clusters were running.
    pub launch_s: f64,
    /// CPU seconds used until all clusters were running.
    pub launch_core_s: f64,
    /// CPU seconds used during the idle period.
    pub idle_core_s: f64,
    /// The number of API server requests that the operator sent during the idle period.
    pub requests: u64,
    /// The number of API server writes during the idle period.
    pub writes: u64,
    /// The number of etcd calls that the operator made during the idle period.
    pub etcd_calls: u64,
    /// The operator's response time to each spec edit, in simulated milliseconds, sorted ascending.
    pub answers_ms: Vec<f64>,
    /// The peak resident memory of the whole simulation, in MiB.
    pub peak_mib: f64,
}

/// Runs the idle benchmark in a simulation.
///
/// # Panics
///
/// Panics if the simulation or the clusters fail to start.
#[must_use]
pub fn run_idle_benchmark(idle: IdleBenchmarkOptions) -> IdleBenchmarkMeasurements {
    let body = async |simulation: Simulation| {
        let options =
            WorldOptions { nodes: idle.node_count(), ..WorldOptions::new(simulation.seed) };
        let sim = SimWorld::start(&simulation, options, Vec::new()).await;
        let world = sim.expect("addresses for all").world;
        world.install_crds().expect("the CRD is valid");
        let operator = world.start_operator(operator::Options::default());
        let operator = operator.expect("an address for the operator");
        let user = world.net().add_host("user").expect("an address for a user");
        let counter = CallCounter::default();
        let client = world.start_extra_api_server_and_connect(user, "user", &counter).await;
        let client = client.expect("a port for a user");
        let fleet = Fleet::new(client, idle.clusters, idle.members).with_backups(idle.backups);
        measure_fleet(idle, &operator, &fleet).await
    };
    simulate_with(idle.simulation_options(), body)
        .unwrap_or_else(|failed| panic!("failed to {failed}"))
}

async fn measure_fleet(
    idle: IdleBenchmarkOptions,
    operator: &Operator,
    fleet: &Fleet,
) -> IdleBenchmarkMeasurements {
    let (start, core) = (Instant::now(), process_cpu_time());
    let mut progress = ProgressSpinner::on_stderr();
    progress.show(&format!("launching {} clusters", idle.clusters));
    fleet.launch().await.unwrap_or_else(|failed| panic!("{failed}"));
    let (launched, launched_core) = (start.elapsed(), process_cpu_time());
    // Wait for the final status write and the reconcile that follows it.
    sleep(Duration::from_secs(60)).await;

    let count_calls = || ApiAndEtcdCallCounts::from(operator.call_counter());
    let (before, idle_core) = (count_calls(), process_cpu_time());
    for minute in 0..idle.minutes {
        progress.show(&format!("idle for {minute} of {} minutes", idle.minutes));
        sleep(Duration::from_secs(60)).await;
    }
    let (after, idled_core) = (count_calls(), process_cpu_time());
    let latencies = fleet.measure_edit_latencies(idle.changes).await;
    let mut latencies = latencies.unwrap_or_else(|failed| panic!("{failed}"));
    latencies.sort_unstable();
    let sum = |calls: &ApiAndEtcdCallCounts| calls.kubernetes.values().sum::<u64>();
    let etcd = |calls: &ApiAndEtcdCallCounts| calls.etcd.values().sum::<u64>();
    IdleBenchmarkMeasurements {
        launch_s: launched.as_secs_f64(),
        launch_core_s: (launched_core - core).as_secs_f64(),
        idle_core_s: (idled_core - idle_core).as_secs_f64(),
        requests: sum(&after) - sum(&before),
        writes: after.total_write_count() - before.total_write_count(),
        etcd_calls: etcd(&after) - etcd(&before),
        answers_ms: latencies.iter().map(|it| it.as_secs_f64() * 1e3).collect(),
        peak_mib: memory_mib("self", "VmHWM:").unwrap_or(f64::NAN),
    }
}
