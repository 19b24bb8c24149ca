//! Measures, in real time, an operator process that manages idle clusters.
//!
//! The operator and the simulator (`simulator serve`) run as child processes. Both are killed when the measurement
//! ends. If the benchmark process itself is killed, they keep running.

use std::{
    error::Error,
    fs, io,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use clap::Args;
use kube::{
    Api, Client, Config,
    api::PostParams,
    config::{KubeConfigOptions, Kubeconfig},
};
use serde::Serialize;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    runtime::Builder,
    time::{Instant, sleep},
};

use crate::{cost::memory_mib, fleet::Fleet, idle::IdleBenchmarkOptions};

/// The binaries to measure.
#[derive(Clone, Debug, Args)]
pub struct BinaryPaths {
    /// The path of the operator binary.
    #[arg(long, value_name = "PATH")]
    pub operator: PathBuf,
    /// The path of the simulator binary.
    #[arg(long, value_name = "PATH")]
    pub simulator: PathBuf,
}

/// The measurements of an operator process with idle clusters.
#[derive(Clone, Debug, Serialize)]
pub struct IdleOperatorMeasurements {
    /// Seconds until all clusters were running.
    pub launch_s: f64,
    /// The operator's resident memory at the end of the idle period, in MiB.
    pub operator_mib: f64,
    /// The operator's peak resident memory, in MiB.
    pub operator_peak_mib: f64,
    /// The operator's API server requests per minute during the idle period.
    pub requests_per_minute: f64,
    /// The operator's API server writes per minute during the idle period.
    pub writes_per_minute: f64,
    /// The operator's response time to each spec edit, in milliseconds, sorted ascending.
    pub answers_ms: Vec<f64>,
}

pub(crate) struct KillOnDrop(pub(crate) Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs the idle benchmark against operator and simulator processes.
///
/// # Errors
///
/// Fails if a process does not start or an API request fails.
pub fn run_real_time_idle_benchmark(
    programs: &BinaryPaths,
    idle: IdleBenchmarkOptions,
) -> Result<IdleOperatorMeasurements, Box<dyn Error>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure_operator(programs, idle))
}

async fn measure_operator(
    programs: &BinaryPaths,
    idle: IdleBenchmarkOptions,
) -> Result<IdleOperatorMeasurements, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let kubeconfig = folder.path().join("kubeconfig");
    let _world = start_simulator(&programs.simulator, &kubeconfig, idle).await?;
    let client = client_from_kubeconfig(&kubeconfig).await?;
    let crds = Api::all(client.clone());
    crds.create(&PostParams::default(), &operator::cluster_crd()).await?;

    // Let the OS pick a free port. It is unlikely to be taken before the operator binds it.
    let metrics = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let mut command = Command::new(&programs.operator);
    command.args(["run", "--http-address", &metrics]);
    command.env("KUBECONFIG", &kubeconfig).env("RUST_LOG", "warn");
    let child =
        command.spawn().map_err(|error| format!("failed to start the operator: {error}"))?;
    let operator = KillOnDrop(child);
    let process = operator.0.id().to_string();
    let fleet = Fleet::new(client, idle.clusters, idle.members).with_backups(idle.backups);
    let start = Instant::now();
    fleet.launch().await?;
    let launch_s = start.elapsed().as_secs_f64();
    // Wait for the final status write and the reconcile that follows it.
    sleep(Duration::from_secs(60)).await;

    let before = RequestCounts::scrape(&metrics).await?;
    sleep(Duration::from_secs(idle.minutes * 60)).await;
    let after = RequestCounts::scrape(&metrics).await?;
    let operator_mib = memory_mib(&process, "VmRSS:").unwrap_or(f64::NAN);
    let mut latencies = fleet.measure_edit_latencies(idle.changes).await?;
    latencies.sort_unstable();
    let minutes = idle.minutes as f64;
    Ok(IdleOperatorMeasurements {
        launch_s,
        operator_mib,
        operator_peak_mib: memory_mib(&process, "VmHWM:").unwrap_or(f64::NAN),
        requests_per_minute: (after.all - before.all) / minutes,
        writes_per_minute: (after.writes - before.writes) / minutes,
        answers_ms: latencies.iter().map(|it| it.as_secs_f64() * 1e3).collect(),
    })
}

async fn start_simulator(
    simulator: &Path,
    kubeconfig: &Path,
    idle: IdleBenchmarkOptions,
) -> io::Result<KillOnDrop> {
    let world = Command::new(simulator)
        .args(["serve", "--listen", "127.0.0.1:0", "--nodes"])
        .arg(idle.node_count().to_string())
        .arg("--kubeconfig")
        .arg(kubeconfig)
        .stdout(Stdio::null())
        .spawn()?;
    let mut world = KillOnDrop(world);
    while !fs::read_to_string(kubeconfig).is_ok_and(|text| text.contains("users:")) {
        if let Some(status) = world.0.try_wait()? {
            let why = format!("failed to start the simulator, which ended with {status}");
            return Err(io::Error::other(why));
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(world)
}

async fn client_from_kubeconfig(kubeconfig: &Path) -> Result<Client, Box<dyn Error>> {
    let options = KubeConfigOptions::default();
    let read = Kubeconfig::read_from(kubeconfig)?;
    Ok(Client::try_from(Config::from_custom_kubeconfig(read, &options).await?)?)
}

/// Returns the operator's response to a request for `/metrics`, including the HTTP headers.
pub(crate) async fn fetch_metrics(address: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    Ok(text)
}

struct RequestCounts {
    all: f64,
    writes: f64,
}

impl RequestCounts {
    async fn scrape(address: &str) -> io::Result<Self> {
        let text = fetch_metrics(address).await?;
        let counts = text.lines().filter_map(|line| {
            let series = line.strip_prefix("etcd_operator_api_requests_total{")?;
            let (labels, count) = series.split_once("} ")?;
            Some((labels.contains("method=\"GET\""), count.parse::<f64>().ok()?))
        });
        Ok(counts.fold(Self { all: 0.0, writes: 0.0 }, |sum, (reads, count)| Self {
            all: sum.all + count,
            writes: sum.writes + if reads { 0.0 } else { count },
        }))
    }
}
