//! Options of `scenarios run`.

use std::path::PathBuf;

use clap::{Args, builder::ArgPredicate};

use super::{AnyOperator, Shard, WorldKind, report_path};
use crate::{
    kubernetes::KubeOptions,
    planted::Plant,
    scenario::{EtcdVersion, Span, version},
};

/// `run`.
#[derive(Clone, Debug, Args)]
pub struct Run {
    /// Names (see `scenarios list --short`), such as 'tls-*', or paths of scenario files.
    #[arg(required_unless_present = "all", value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Run all scenarios that come with this program.
    #[arg(long, conflicts_with = "scenarios")]
    pub all: bool,
    /// Where to run.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim)]
    #[arg(default_value_if("adapter", ArgPredicate::IsPresent, "serve"))]
    pub world: WorldKind,
    /// The root of all randomness; else what the file says, or 1.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Run so many seeds, from --seed on.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// The share of the runs to make, such as 3/8; the shares together are all of them.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// The number of parallel runs in the world `sim`. Results are still printed in order.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Time on the wall after which a run in the world `sim` is a crash, and the next one begins.
    #[arg(long, value_name = "DURATION")]
    pub timeout: Option<Span>,
    /// Tell only what failed or has tested nothing, and the verdict.
    #[arg(long, short, conflicts_with = "json")]
    pub quiet: bool,
    /// Run this version of etcd instead of the one in the file.
    #[arg(long, value_name = "VERSION", value_parser = version)]
    pub etcd_version: Option<EtcdVersion>,
    /// The etcd program for `--world process`; else ETCD_BIN, else the PATH is searched.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// Let nothing pass with a fault that has tested nothing: one that never came, that lasted no
    /// time, or after which nothing was expected. Also fail a run with traffic in which no write was
    /// acknowledged.
    #[arg(long)]
    pub strict: bool,
    /// Run an operator with this bug, or the one that the file names; `scenarios planted` lists them.
    #[arg(long, value_name = "BUG", value_parser = Plant::parse)]
    pub planted: Option<&'static Plant>,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Write a JUnit report as well.
    #[arg(long, value_name = "FILE", value_parser = report_path)]
    pub junit: Option<PathBuf>,
    /// Write the trace as well: every request and state change. With several runs, that of the first
    /// that fails, or else the last one's.
    #[arg(long, value_name = "FILE", value_parser = report_path)]
    pub trace: Option<PathBuf>,
    /// Write the client histories of all runs as JSON lines, for an independent linearizability checker.
    #[arg(long, value_name = "FILE", value_parser = report_path)]
    pub history: Option<PathBuf>,
    /// Write a page with a picture of the run as well. With several runs, a page that lists them, and
    /// one for each that fails.
    #[arg(long, value_name = "FILE|FOLDER", value_parser = report_path)]
    pub html: Option<PathBuf>,
    /// Write a table of what came of each scenario, as a page of Markdown; with --as-of.
    #[arg(long, value_name = "FILE", requires = "as_of", value_parser = report_path)]
    pub page: Option<PathBuf>,
    /// The version of the code that the page describes, such as a commit and a date.
    #[arg(long, value_name = "TEXT")]
    pub as_of: Option<String>,
    #[command(flatten)]
    pub any: AnyOperator,
    /// The real cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}
