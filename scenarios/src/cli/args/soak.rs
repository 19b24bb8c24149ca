//! Command-line options for soak tests.

use std::{net::SocketAddr, path::PathBuf};

use chaos::mutants::PlantedBug;
use clap::Args;

use crate::{
    campaign::ScenarioGeneratorKind,
    cli::{ManifestOption, parse_report_path},
    report::run::WorldKind,
    scenario::{EtcdVersion, Span, parse_version},
    worlds::kube::KubeOptions,
};

/// Options of `scenarios soak`.
#[derive(Clone, Debug, Args)]
pub struct SoakArgs {
    /// The environment to run in. `sim` simulates days within minutes. All other environments run in real time.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim)]
    pub world: WorldKind,
    /// The user's own cluster.
    #[command(flatten)]
    pub manifest: ManifestOption,
    /// The duration of the run in days, added to --hours: simulated time with `--world sim`, and real time otherwise.
    #[arg(long, default_value_t = 0.0)]
    pub days: f64,
    /// The duration of the run in hours: simulated time with `--world sim`, and real time otherwise.
    #[arg(long, default_value_t = 0.0)]
    pub hours: f64,
    /// The random seed. Defaults to 1. If --out contains an earlier soak run, defaults to that run's seed plus one.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The minimum time between the starts of two episodes. An episode changes the cluster while faults are injected.
    #[arg(long, default_value = "1h", value_name = "DURATION")]
    pub episode: Span,
    /// The generator of the episodes. `mixed` makes a quarter of them `unscripted`, and the rest `scripted`. It is the
    /// default, except with --planted or --longest-stall, because an unscripted episode can cause a long outage.
    #[arg(long, value_enum, hide_possible_values = true)]
    pub generator: Option<ScenarioGeneratorKind>,
    /// The interval between progress reports: simulated time with `--world sim`, and real time otherwise.
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    pub report_every: Span,
    /// Back up the cluster at this interval, and restore and verify the latest backup just as often.
    #[arg(long, value_name = "DURATION", conflicts_with = "manifest")]
    pub backups: Option<Span>,
    /// Enable continuous backup. Periodically run a point-in-time recovery and verify the restored data.
    #[arg(long, conflicts_with = "manifest")]
    pub moments: bool,
    /// Writes per second, summed over all clients.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub puts: u32,
    /// Reads per second, summed over all clients.
    #[arg(long, default_value_t = 1)]
    pub reads: u32,
    /// The time unit of --puts and --reads. For example, `--puts 5 --per 1m` means five writes per minute.
    #[arg(long, default_value = "1s", value_name = "DURATION")]
    pub per: Span,
    /// Only inject faults whose name in reports contains this text; may be repeated. If no name does, the text is
    /// matched against the fault sentences in `scenarios language`.
    #[arg(long, value_name = "WORDS")]
    pub only: Vec<String>,
    /// Exclude the faults that --only would select with this text; may be repeated.
    #[arg(long, value_name = "WORDS")]
    pub without: Vec<String>,
    /// Run this version of etcd.
    #[arg(long, value_name = "VERSION", value_parser = parse_version)]
    pub etcd_version: Option<EtcdVersion>,
    /// Limit upgrades to this etcd version; may be repeated. Use this if the images of other versions are unavailable.
    #[arg(long, value_name = "VERSION", value_parser = parse_version, conflicts_with = "manifest")]
    pub upgrade_to: Vec<EtcdVersion>,
    /// For `--world process`: the etcd binary, or a folder with several versions. Defaults to ETCD_BIN, then to a search of PATH.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// The directory for the log of periodic reports, the HTML report and, if the run fails, the steps that led to the
    /// failure.
    #[arg(long, value_name = "FOLDER")]
    pub out: Option<PathBuf>,
    /// Write the HTML report, which plots memory, database size and write stalls, to this file. Defaults to soak.html
    /// in --out.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub html: Option<PathBuf>,
    /// Also write a JUnit report to this file.
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    pub junit: Option<PathBuf>,
    /// Continue the interrupted soak run saved in --out, if any: start a new cluster with the next seed and run it for
    /// the remaining time. The build and all options that affect the test must be the same. If the saved run has
    /// already failed or finished, only repeat its verdict.
    #[arg(long, requires = "out")]
    pub resume: bool,
    /// Serve Prometheus metrics at /metrics on this address, such as 127.0.0.1:9090.
    #[arg(long, value_name = "ADDRESS")]
    pub metrics: Option<SocketAddr>,
    /// Inject this deliberate bug into the operator, to test that it is detected; `scenarios planted` lists the names.
    #[arg(long, value_name = "BUG", value_parser = PlantedBug::parse)]
    pub planted: Option<&'static PlantedBug>,
    /// Fail if this process uses more than this many MiB of memory at any report.
    #[arg(long, value_name = "MIB")]
    pub most_memory: Option<u64>,
    /// Fail if no write is acknowledged for longer than this.
    #[arg(long, value_name = "DURATION")]
    pub longest_stall: Option<Span>,
    /// Print every event.
    #[arg(long)]
    pub verbose: bool,
    /// Print one line of JSON per report instead of text.
    #[arg(long)]
    pub json: bool,
    /// Options for running on a real Kubernetes cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

/// Options of `scenarios compare`.
#[derive(Debug, Args)]
pub struct CompareSoakRunsArgs {
    /// The --out directory of the first soak run.
    #[arg(value_name = "FOLDER")]
    pub one: PathBuf,
    /// The --out directory of the second soak run.
    #[arg(value_name = "FOLDER")]
    pub other: PathBuf,
}
