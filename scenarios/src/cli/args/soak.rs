//! Command-line options for soak tests.

use std::{net::SocketAddr, path::PathBuf};

use chaos::mutants::PlantedBug;
use clap::Args;

use crate::{
    report::run::WorldKind,
    scenario::{EtcdVersion, Span, parse_version},
    worlds::kube::KubeOptions,
};

/// Options of `scenarios soak`.
#[derive(Clone, Debug, Args)]
pub struct Soak {
    /// The environment to run in. Days take minutes in `sim`; the other worlds run in real time.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim)]
    pub world: WorldKind,
    /// Days to run, on the world's clock; added to --hours.
    #[arg(long, default_value_t = 0.0)]
    pub days: f64,
    /// Hours to run, on the world's clock.
    #[arg(long, default_value_t = 0.0)]
    pub hours: f64,
    /// The random seed. Defaults to 1, or to the next seed if --out contains an earlier soak run.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The minimum interval between fault episodes.
    #[arg(long, default_value = "1h", value_name = "DURATION")]
    pub episode: Span,
    /// The interval between reports, on the world's clock.
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    pub report_every: Span,
    /// Back up the cluster at this interval, and restore and verify the latest backup just as often.
    #[arg(long, value_name = "DURATION")]
    pub backups: Option<Span>,
    /// Archive every write, and periodically run a point-in-time recovery and verify the restored data.
    #[arg(long)]
    pub moments: bool,
    /// Writes per second, summed over all clients.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub puts: u32,
    /// Reads per second, summed over all clients.
    #[arg(long, default_value_t = 1)]
    pub reads: u32,
    /// The interval that --puts and --reads refer to, instead of one second.
    #[arg(long, default_value = "1s", value_name = "DURATION")]
    pub per: Span,
    /// Only inject faults whose name contains this text; may be repeated.
    #[arg(long, value_name = "WORDS")]
    pub only: Vec<String>,
    /// Exclude faults whose name contains this text; may be repeated.
    #[arg(long, value_name = "WORDS")]
    pub without: Vec<String>,
    /// Run this version of etcd.
    #[arg(long, value_name = "VERSION", value_parser = parse_version)]
    pub etcd_version: Option<EtcdVersion>,
    /// Only upgrade to this etcd version, for worlds that lack the images of other versions; may be repeated.
    #[arg(long, value_name = "VERSION", value_parser = parse_version)]
    pub upgrade_to: Vec<EtcdVersion>,
    /// The etcd binary for `--world process`. Defaults to ETCD_BIN, then to a search of PATH.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// The directory for the soak log (one line per report) and for the episode that fails.
    #[arg(long, value_name = "FOLDER")]
    pub out: Option<PathBuf>,
    /// Resume the soak run in --out, if there is one: a new cluster runs for the remaining time with the next seed. A
    /// run that has failed or finished only prints its verdict.
    #[arg(long, requires = "out")]
    pub resume: bool,
    /// Serve Prometheus metrics at /metrics on this address, such as 127.0.0.1:9090.
    #[arg(long, value_name = "ADDRESS")]
    pub metrics: Option<SocketAddr>,
    /// Plant this bug in the operator; `scenarios planted` lists the names.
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
pub struct Compare {
    /// The --out directory of the first soak run.
    #[arg(value_name = "FOLDER")]
    pub one: PathBuf,
    /// The --out directory of the second soak run.
    #[arg(value_name = "FOLDER")]
    pub other: PathBuf,
}
