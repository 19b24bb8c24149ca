//! Options of `scenarios assess`.

use std::path::PathBuf;

use clap::Args;

use crate::{assess::Failure, report::run::WorldKind, worlds::kube::KubeOptions};

/// Options of `scenarios assess`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct AssessArgs {
    /// YAML or JSON files with one EtcdCluster, and optionally Nodes, StorageClasses and other objects. `-` is standard
    /// input.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Exit with 2 unless the cluster survives these failures, such as zone-outage,node-drain.
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FAILURES")]
    pub require: Vec<Failure>,
    /// Run only these failures and the required ones.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        value_name = "FAILURES",
        hide_possible_values = true
    )]
    pub only: Vec<Failure>,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The number of seeds to run each failure with.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub seeds: u64,
    /// The number of parallel runs in simulation. Defaults to the number of cores.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: Option<u32>,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Also write a JUnit report to this file.
    #[arg(long, value_name = "FILE", value_parser = parse_output_path)]
    pub junit: Option<PathBuf>,
    /// Also write an HTML report with a timeline of each failure.
    #[arg(long, value_name = "FILE", value_parser = parse_output_path)]
    pub html: Option<PathBuf>,
    /// Save the worst run of each failure in this directory, as FAILURE.scenario. If you have edited that file, it is
    /// kept, and the new one gets a number.
    #[arg(long, value_name = "FOLDER")]
    pub save: Option<PathBuf>,
    /// The test environment. The real ones run in real time, and skip the failures that they cannot inject.
    #[arg(long, value_enum, default_value_t = WorldKind::Sim, hide_possible_values = true)]
    pub world: WorldKind,
    /// For `--world process`: the etcd binary, or a folder with several versions.
    #[arg(long, value_name = "PATH")]
    pub etcd: Option<PathBuf>,
    /// Options for running on a real Kubernetes cluster.
    #[command(flatten)]
    pub kube: KubeOptions,
}

/// Also rejects the name of a JSON manifest, which a forgotten value would make the report overwrite.
fn parse_output_path(text: &str) -> Result<PathBuf, &'static str> {
    let path = crate::cli::parse_report_path(text)?;
    match path.extension().is_some_and(|it| it == "json") {
        true => Err("this is the name of a manifest, which the report would overwrite"),
        false => Ok(path),
    }
}
