//! Options of long lives.

use std::{net::SocketAddr, path::PathBuf};

use clap::Args;

use crate::{
    kubernetes::KubeOptions,
    planted::Plant,
    run::WorldKind,
    scenario::{EtcdVersion, Span, version},
};

/// `soak`.
#[derive(Clone, Debug, Args)]
pub struct Soak {
    /// Where to run: days take minutes in `sim`, and days in the others.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim)]
    pub world: WorldKind,
    /// Days to live, on the world's clock; added to --hours.
    #[arg(long, default_value_t = 0.0)]
    pub days: f64,
    /// Hours to live, on the world's clock.
    #[arg(long, default_value_t = 0.0)]
    pub hours: f64,
    /// The root of all randomness; 1, or in the folder of an earlier life the seed after it.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Time from one episode with faults to the next, at least.
    #[arg(long, default_value = "1h", value_name = "DURATION")]
    pub episode: Span,
    /// Time between two reports, on the world's clock.
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    pub report_every: Span,
    /// Back the cluster up this often, and restore and compare the latest backup as often.
    #[arg(long, value_name = "DURATION")]
    pub backups: Option<Span>,
    /// Store every write, and go back to a moment now and then: what comes back is compared with what there was.
    #[arg(long)]
    pub moments: bool,
    /// Writes per second, all clients together.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub puts: u32,
    /// Reads per second, all clients together.
    #[arg(long, default_value_t = 1)]
    pub reads: u32,
    /// Make so many writes and reads in each such time, not in each second.
    #[arg(long, default_value = "1s", value_name = "DURATION")]
    pub per: Span,
    /// Only faults with this in their name; may be given several times.
    #[arg(long, value_name = "WORDS")]
    pub only: Vec<String>,
    /// No faults with this in their name; may be given several times.
    #[arg(long, value_name = "WORDS")]
    pub without: Vec<String>,
    /// Run this version of etcd.
    #[arg(long, value_name = "VERSION", value_parser = version)]
    pub etcd_version: Option<EtcdVersion>,
    /// Upgrade the cluster to this version only, where the world has no image of others; may be
    /// given several times.
    #[arg(long, value_name = "VERSION", value_parser = version)]
    pub upgrade_to: Vec<EtcdVersion>,
    /// The etcd program for `--world process`; else ETCD_BIN, else the PATH is searched.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// Folder for a line per report, and for the episode that fails.
    #[arg(long, value_name = "FOLDER")]
    pub out: Option<PathBuf>,
    /// Go on with the soak in --out, if there is one: a new cluster lives the time that is left, with
    /// the next seed. One that has failed, or has had its time, only tells its verdict.
    #[arg(long, requires = "out")]
    pub resume: bool,
    /// Serve /metrics for Prometheus here, such as 127.0.0.1:9090.
    #[arg(long, value_name = "ADDRESS")]
    pub metrics: Option<SocketAddr>,
    /// Run an operator with this bug; `scenarios planted` has their names.
    #[arg(long, value_name = "BUG", value_parser = Plant::parse)]
    pub planted: Option<&'static Plant>,
    /// Fail when this process has had more MiB of memory at a report.
    #[arg(long, value_name = "MIB")]
    pub most_memory: Option<u64>,
    /// Fail when for longer than this no write was acknowledged.
    #[arg(long, value_name = "DURATION")]
    pub longest_stall: Option<Span>,
    /// Show everything that happens.
    #[arg(long)]
    pub verbose: bool,
    /// One line of JSON per report instead of text.
    #[arg(long)]
    pub json: bool,
    /// The real cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

/// `compare`.
#[derive(Debug, Args)]
pub struct Compare {
    /// The folder of one: `soak --out`.
    #[arg(value_name = "FOLDER")]
    pub one: PathBuf,
    /// The folder of the other.
    #[arg(value_name = "FOLDER")]
    pub other: PathBuf,
}
