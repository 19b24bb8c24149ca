//! Options for operators of others.

use std::path::PathBuf;

use clap::Args;

use crate::scenario::{EtcdVersion, version};

/// Of `run`.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "For any operator")]
pub struct AnyOperator {
    /// How the operator is spoken to: a file, or ours, etcd-io, cozystack, etcd-k8s-operator. The
    /// world is `serve` then, and --operator the command that runs it.
    #[arg(long, value_name = "FILE|NAME")]
    pub adapter: Option<PathBuf>,
    /// Another build of it, such as its last release, for stories in which one runs beside it.
    #[arg(long, value_name = "COMMAND", requires = "adapter")]
    pub beside: Option<String>,
    /// With the limits of a score card: two minutes more for everything, and stalls are only told.
    #[arg(long, requires = "adapter")]
    pub fair: bool,
}

impl AnyOperator {
    /// As words of a command line.
    #[must_use]
    pub fn words(&self) -> Vec<String> {
        let adapter =
            self.adapter.iter().map(|it| ["--adapter".to_owned(), it.display().to_string()]);
        let beside = self.beside.iter().map(|it| ["--beside".to_owned(), it.clone()]);
        adapter.chain(beside).flatten().chain(self.fair.then(|| "--fair".to_owned())).collect()
    }
}

/// `adapter`.
#[derive(Debug, Args)]
pub struct TryAdapter {
    /// The adapter.
    #[arg(value_name = "FILE|NAME")]
    pub adapter: PathBuf,
    /// A line for `sh` that runs the operator.
    #[arg(long, value_name = "COMMAND")]
    pub operator: String,
    /// The version of etcd to ask for.
    #[arg(long, value_name = "VERSION", value_parser = version, default_value = "3.5.21")]
    pub etcd_version: EtcdVersion,
}

/// `card`.
#[derive(Debug, Args)]
pub struct Card {
    /// Names or files; else all stories that are about etcd operators in general.
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// A line for `sh` that runs an operator; once for each card.
    #[arg(long, value_name = "COMMAND", required = true)]
    pub operator: Vec<String>,
    /// Its adapter, in the same order: a file, or ours, etcd-io, cozystack, etcd-k8s-operator.
    #[arg(long, value_name = "FILE|NAME", required = true)]
    pub adapter: Vec<PathBuf>,
    /// Runs of each story, with the seeds from 1 on.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub seeds: u64,
    /// Runs at the same time; else eight for each core. They mostly wait.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Write a page that compares the cards, and beside it a folder with the page of each run.
    #[arg(long, value_name = "FILE", value_parser = super::report_path)]
    pub html: Option<PathBuf>,
    /// Print one JSON document, with every run, instead of text.
    #[arg(long)]
    pub json: bool,
}
