//! Options of `scenarios assess`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::k8s::quantity::to_thousandths;

use crate::{
    assess::{Failure, MAX_MEBIBYTES, Requirement, parse_time_or_zero},
    report::run::WorldKind,
    worlds::kube::KubeOptions,
};

/// Options of `scenarios assess`.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct AssessArgs {
    /// YAML or JSON files with one EtcdCluster, and optionally Nodes, StorageClasses and other objects. `-` is standard
    /// input.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The EtcdCluster to assess, as NAME or NAMESPACE/NAME, if the files have several.
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Exit with 2 unless the cluster survives these failures, or stays within their limits, as in
    /// zone-outage,total-loss:outage=5m:lost=30s.
    #[arg(long, value_delimiter = ',', value_name = "FAILURES")]
    pub require: Vec<Requirement>,
    /// Exit with 2 if a row is worse than in this earlier output of --json.
    #[arg(long, value_name = "FILE")]
    pub baseline: Option<PathBuf>,
    /// Run only these failures and the required ones.
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FAILURES")]
    pub only: Vec<Failure>,
    /// The size of the database, such as 2Gi. Defaults to the size in the status, or else to an empty database.
    #[arg(long, value_name = "SIZE", value_parser = parse_mebibytes)]
    pub database_size: Option<u32>,
    /// The write throughput of a member's volume per second, such as 125Mi. The default depends on the StorageClass.
    #[arg(long, value_name = "SIZE", value_parser = parse_speed)]
    pub disk_speed: Option<u32>,
    /// How long a volume takes to attach or detach, such as 20s. The default depends on the StorageClass.
    #[arg(long, value_name = "TIME", value_parser = parse_attach_time)]
    pub attach_time: Option<Duration>,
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
    /// Also write the table as Markdown, for a pull request.
    #[arg(long, value_name = "FILE", value_parser = parse_output_path)]
    pub markdown: Option<PathBuf>,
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

/// Parses a size such as `2Gi`, `2 GiB` or `500mb`, and rounds it up to whole MiB.
fn parse_mebibytes(text: &str) -> Result<u32, &'static str> {
    let hint = "write a size of at most 64Gi with its unit, such as 512Mi or 2Gi";
    let text = text.replace(char::is_whitespace, "").to_uppercase();
    // Kubernetes has no `B`, and writes the `k` of 1000 in lower case.
    let quantity =
        text.trim_end_matches('B').replace('I', "i").replace('K', "k").replace("ki", "Ki");
    let bytes = to_thousandths(&Quantity(quantity)).ok_or(hint)? / 1000;
    // A small number such as `512` has probably lost its unit.
    if (1..1 << 20).contains(&bytes) && text.parse::<f64>().is_ok() {
        return Err(hint);
    }
    let mebibytes = u64::try_from(bytes).map_err(|_| hint)?.div_ceil(1 << 20);
    u32::try_from(mebibytes).ok().filter(|it| *it <= MAX_MEBIBYTES).ok_or(hint)
}

fn parse_speed(text: &str) -> Result<u32, &'static str> {
    // `MBps` may be `Mbps`, so it is not accepted.
    let size = text.trim().trim_end_matches("/s").trim_end_matches("/S");
    let speed = parse_mebibytes(size).ok().filter(|it| *it > 0);
    speed.ok_or("write the bytes per second with their unit, such as 125Mi or 125MB/s")
}

fn parse_attach_time(text: &str) -> Result<Duration, &'static str> {
    // The members must start within the time that the creation of the cluster has.
    let time = parse_time_or_zero(text).filter(|it| *it <= Duration::from_secs(120));
    time.ok_or("write a time of at most 2m with its unit, such as 20s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_read_as_people_write_it() {
        for text in ["2Gi", "2GiB", " 2 gib", "2048Mi", "2.0Gi", "2147483648", "2097152Ki"] {
            assert_eq!(parse_mebibytes(text), Ok(2048), "{text}");
        }
        assert_eq!(["500mb", "500M", "0"].map(parse_mebibytes), [Ok(477), Ok(477), Ok(0)]);
        for text in ["512", "1,5Gi", "-1Gi", "1Ti", "", "big"] {
            assert!(parse_mebibytes(text).is_err(), "{text}");
        }
        assert_eq!(parse_speed("125 MiB/s"), Ok(125));
        assert!(parse_speed("0").is_err());
    }
}
