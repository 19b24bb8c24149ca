//! Measures an operator process with thousands of clusters, against stand-ins for Kubernetes and etcd.
//!
//! Results are printed only if every EtcdCluster and EtcdUser is ready both before and after the idle period. Progress
//! goes to standard error, and results go to standard output.

mod api_server;
mod etcd_state;
mod members;
mod process;
mod store;
mod workloads;
mod world;

use std::{
    collections::BTreeMap, io, path::PathBuf, process::ExitStatus, sync::Arc, time::Duration,
};

use clap::{Args, value_parser};
use tokio::{
    net::TcpListener,
    runtime::Builder,
    time::{Instant, interval, sleep},
};

use process::OperatorProcess;
use world::{ClusterIndex, SharedWorld};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The operator counts as idle only after it has made no API write for this long.
const MIN_TIME_WITHOUT_WRITES: Duration = Duration::from_secs(10);
/// The largest work queue depth at which the operator counts as idle. The limit is not zero, because even an idle
/// operator reconciles each cluster periodically. The value is about one second's worth of those periodic reconciles.
const MAX_IDLE_QUEUE_DEPTH: f64 = 50.0;
/// How long to wait for the operator's next API write while it still has work to do. After that, the benchmark fails.
/// The timeout is longer than the operator's longest retry backoff.
const OPERATOR_PROGRESS_TIMEOUT: Duration = Duration::from_secs(90);
const STARTUP_TIMEOUT_PER_CLUSTER: Duration = Duration::from_millis(100);
/// How many spec edits are made while 10% of the clusters are unresponsive. One is sent every [`SPEC_EDIT_INTERVAL`],
/// whether or not the operator has responded to the earlier ones.
const SPEC_EDIT_COUNT: usize = 300;
const SPEC_EDIT_INTERVAL: Duration = Duration::from_millis(200);
/// Each spec edit goes to the healthy cluster that is this many places after the previous one, wrapping around. A large
/// prime spreads the edits across namespaces.
const STRIDE_BETWEEN_EDITED_CLUSTERS: usize = 7919;
const API_REQUESTS_METRIC: &str = "etcd_operator_api_requests_total";

/// The flags of `report scale`.
#[derive(Clone, Debug, Args)]
pub struct ScaleBenchmarkOptions {
    /// The path of the operator binary.
    #[arg(long, value_name = "PATH")]
    operator: PathBuf,
    /// The numbers of clusters to measure, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "1000,10000", value_parser = value_parser!(u32).range(10..=100_000))]
    clusters: Vec<u32>,
    /// How many seconds to measure the idle operator. Allow enough time for it to reconcile every cluster once.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u64).range(1..=86_400))]
    rest: u64,
}

/// Why the benchmark failed.
#[derive(Debug, thiserror::Error)]
pub enum ScaleError {
    #[error(
        "failed to create a network namespace: {0}. This benchmark needs unprivileged user namespaces"
    )]
    Namespace(#[source] io::Error),
    #[error("failed to start the operator {}: {source}", path.display())]
    Start { path: PathBuf, source: io::Error },
    #[error("failed to run the benchmark: {0}")]
    Io(#[from] io::Error),
    #[error("the operator ended during the benchmark with {0}")]
    OperatorExited(ExitStatus),
    #[error("failed to reach a steady state with all clusters ready: {0}")]
    NotAtRest(String),
    #[error(
        "timed out waiting for the operator to respond to spec edits. It made no API write for {0} \
         of the edited clusters"
    )]
    UnansweredEdits(usize),
}

/// Runs the benchmark for each number of clusters and prints the results. Moves the process into a new network
/// namespace, so the process must have only one thread.
///
/// # Errors
///
/// Fails if the namespace cannot be created, the operator exits, or the clusters do not become and stay ready.
pub fn report(options: &ScaleBenchmarkOptions) -> Result<(), ScaleError> {
    process::enter_network_namespace().map_err(ScaleError::Namespace)?;
    for clusters in &options.clusters {
        // Dropping the runtime closes the stand-ins' connections.
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(measure_fleet(options, *clusters))?;
    }
    Ok(())
}

async fn measure_fleet(options: &ScaleBenchmarkOptions, clusters: u32) -> Result<(), ScaleError> {
    let world = SharedWorld::default();
    for index in 0..clusters {
        workloads::create_cluster(&mut world.lock().store, ClusterIndex(index));
    }
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let operator = OperatorProcess::start(&options.operator, listener.local_addr()?)
        .map_err(|source| ScaleError::Start { path: options.operator.clone(), source })?;
    let mut run = BenchmarkRun { world: Arc::clone(&world), operator, clusters };
    let result = tokio::select! {
        Err(error) = api_server::serve(listener, Arc::clone(&world)) => Err(ScaleError::Io(error)),
        Err(error) = members::serve(world) => Err(ScaleError::Io(error)),
        result = run.measure(Duration::from_secs(options.rest)) => result,
    };
    result.inspect_err(|_| run.print_diagnostics())
}

struct BenchmarkRun {
    world: SharedWorld,
    operator: OperatorProcess,
    clusters: u32,
}

impl BenchmarkRun {
    async fn measure(&mut self, idle_period: Duration) -> Result<(), ScaleError> {
        self.wait_until_idle().await?;
        self.measure_idle_cost(idle_period).await?;
        self.measure_spec_edit_latency_during_outage().await
    }

    /// Returns whether all EtcdClusters and EtcdUsers are ready, and a progress message with the counts.
    fn all_ready_and_progress_message(&self) -> (bool, String) {
        let (world, all) = (self.world.lock(), self.clusters as usize);
        let all_users = all * workloads::ETCD_USER_NAMES.len();
        let (clusters, users) = (world.count_ready("etcdclusters"), world.count_ready("etcdusers"));
        let summary =
            format!("{clusters} of {all} clusters and {users} of {all_users} EtcdUsers are ready");
        (clusters == all && users == all_users, summary)
    }

    async fn wait_until_idle(&mut self) -> Result<(), ScaleError> {
        let start = Instant::now();
        let limit = OPERATOR_PROGRESS_TIMEOUT + STARTUP_TIMEOUT_PER_CLUSTER * self.clusters;
        loop {
            sleep(PROGRESS_INTERVAL).await;
            self.operator.ensure_running()?;
            let queued = self.operator.fetch_metric_sum("etcd_operator_queue_depth").await?;
            let (is_ready, summary) = self.all_ready_and_progress_message();
            let quiet = self.world.lock().last_write.unwrap_or(start).elapsed();
            let summary = format!(
                "{summary}. The work queue has {queued:.0} items. The last API write was \
                         {quiet:.0?} ago"
            );
            let (cpu, mib) = (self.operator.cpu_time()?, self.operator.memory_usage_mib("VmRSS:")?);
            eprintln!(
                "after {:.0?}, {summary}. The operator has used {cpu:.0?} of CPU time and {mib:.0} \
                 MiB of memory",
                start.elapsed()
            );
            if is_ready && quiet >= MIN_TIME_WITHOUT_WRITES && queued <= MAX_IDLE_QUEUE_DEPTH {
                return Ok(());
            }
            if start.elapsed() > limit || (!is_ready && quiet > OPERATOR_PROGRESS_TIMEOUT) {
                return Err(ScaleError::NotAtRest(summary));
            }
        }
    }

    async fn measure_idle_cost(&mut self, idle_period: Duration) -> Result<(), ScaleError> {
        eprintln!("measuring the idle operator for {idle_period:?}");
        let requests_before = self.operator.fetch_metric_sum(API_REQUESTS_METRIC).await?;
        self.world.lock().requests.clear();
        let (start, cpu_before) = (Instant::now(), self.operator.cpu_time()?);
        sleep(idle_period).await;
        self.operator.ensure_running()?;
        let (cpu, elapsed) =
            (self.operator.cpu_time()?.saturating_sub(cpu_before), start.elapsed());
        let requests = self.operator.fetch_metric_sum(API_REQUESTS_METRIC).await? - requests_before;
        if let (false, summary) = self.all_ready_and_progress_message() {
            return Err(ScaleError::NotAtRest(format!("after the idle period, {summary}")));
        }
        let (clusters, cores) = (f64::from(self.clusters), cpu.div_duration_f64(elapsed));
        let (resident, peak) =
            (self.operator.memory_usage_mib("VmRSS:")?, self.operator.memory_usage_mib("VmHWM:")?);
        println!("{clusters} clusters, idle for {elapsed:.0?}");
        println!(
            "  memory: {resident:.0} MiB ({:.1} KiB per cluster), with a peak of {peak:.0} MiB \
             since startup",
            resident * 1024.0 / clusters
        );
        println!("  CPU: {cores:.3} cores ({:.4} millicores per cluster)", cores * 1e3 / clusters);
        let scale = 300.0 / elapsed.as_secs_f64();
        print_api_request_rates(requests, &self.world.lock().requests, scale, clusters);
        Ok(())
    }

    async fn measure_spec_edit_latency_during_outage(&mut self) -> Result<(), ScaleError> {
        eprintln!(
            "editing {SPEC_EDIT_COUNT} specs while etcd is unresponsive in 10% of the clusters"
        );
        let healthy: Vec<_> =
            (0..self.clusters).map(ClusterIndex).filter(|it| !it.is_outage_target()).collect();
        workloads::start_outage_in_some_clusters(&mut self.world.lock(), self.clusters);
        let mut ticks = interval(SPEC_EDIT_INTERVAL);
        for edit in 0..SPEC_EDIT_COUNT {
            ticks.tick().await;
            let cluster = healthy[edit * STRIDE_BETWEEN_EDITED_CLUSTERS % healthy.len()];
            self.world.lock().edit_spec(cluster);
        }
        let deadline = Instant::now() + OPERATOR_PROGRESS_TIMEOUT;
        loop {
            ticks.tick().await;
            self.operator.ensure_running()?;
            let unanswered = self.world.lock().open_edits.len();
            if unanswered == 0 {
                break;
            }
            if Instant::now() > deadline {
                return Err(ScaleError::UnansweredEdits(unanswered));
            }
        }
        let mut latencies = std::mem::take(&mut self.world.lock().edit_latencies);
        let slow = latencies.iter().filter(|it| **it > Duration::from_secs(1)).count();
        latencies.sort_unstable();
        let [p50, p99, max] =
            [50, 99, 100].map(|percent| latencies[(SPEC_EDIT_COUNT * percent).div_ceil(100) - 1]);
        let (_, summary) = self.all_ready_and_progress_message();
        println!(
            "  edited healthy clusters {SPEC_EDIT_COUNT} times while 10% of the clusters were \
             unresponsive. Time from an edit to the operator's first API write:"
        );
        println!(
            "    p50 {p50:.1?}, p99 {p99:.1?}, max {max:.1?}. Edits that took over 1 s: {slow}"
        );
        println!(
            "    peak memory was {:.0} MiB. After the edits, {summary}",
            self.operator.memory_usage_mib("VmHWM:")?
        );
        Ok(())
    }

    fn print_diagnostics(&self) {
        let world = self.world.lock();
        for resource in ["etcdclusters", "etcdusers"] {
            let mut objects = world.store.objects_after_key(resource, "");
            if let Some(object) = objects.find(|it| !it.is_ready) {
                eprintln!("status of {resource} {}: {:#}", object.key, object.parse()["status"]);
            }
        }
        eprintln!("API requests: {}", format_request_counts(&world.requests));
        eprintln!("end of the operator's log:\n{}", self.operator.log_tail());
    }
}

/// Prints how many API requests the idle operator makes in five minutes. `total` (from the operator's own metrics) and
/// `by_kind` are the measured counts. `five_minute_factor` is five minutes divided by the measurement time.
fn print_api_request_rates(
    total: f64,
    by_kind: &BTreeMap<String, u64>,
    five_minute_factor: f64,
    clusters: f64,
) {
    let count = |part: &str| {
        let matching = by_kind.iter().filter(|(kind, _)| kind.contains(part));
        matching.map(|(_, count)| *count).sum::<u64>() as f64 * five_minute_factor
    };
    let (total, leases, watches) = (total * five_minute_factor, count(" leases"), count("WATCH "));
    let others = (total - leases - watches).max(0.0);
    println!("  API requests in five minutes: {total:.0} ({:.3} per cluster)", total / clusters);
    println!(
        "    API requests by type: {leases:.0} for Leases, {watches:.0} to renew watches, \
         {others:.0} for everything else ({:.3} per cluster)",
        others / clusters
    );
    eprintln!("API requests during the idle period: {}", format_request_counts(by_kind));
}

fn format_request_counts(by_kind: &BTreeMap<String, u64>) -> String {
    by_kind.iter().map(|(kind, count)| format!("{count} {kind}")).collect::<Vec<_>>().join(", ")
}
