//! Measures how CPU time, memory and API requests scale with the number of clusters, members and days.
//!
//! Each data point is measured in its own process and saved immediately, so an interrupted run keeps its results.

use std::{env, error::Error, fs, path::Path, process::Command};

use clap::ValueEnum;
use serde_json::json;

use crate::idle::{IdleBenchmarkMeasurements, IdleBenchmarkOptions};

/// The quantity that the `growth` benchmark increases from one measurement to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GrowthBenchmarkVariable {
    /// Vary the number of one-member clusters, each idle for ten minutes.
    Clusters,
    /// Vary the number of members of one cluster, which is idle for an hour.
    Members,
    /// Vary the idle time, in days, of one three-member cluster.
    Days,
}

impl GrowthBenchmarkVariable {
    fn name(self) -> &'static str {
        match self {
            Self::Clusters => "clusters",
            Self::Members => "members",
            Self::Days => "days",
        }
    }

    fn options_per_data_point(self) -> Vec<(f64, IdleBenchmarkOptions)> {
        let base = IdleBenchmarkOptions {
            clusters: 1,
            members: 3,
            minutes: 60,
            changes: 20,
            backups: false,
        };
        let by_clusters = |clusters: usize| {
            (clusters as f64, IdleBenchmarkOptions { clusters, members: 1, minutes: 10, ..base })
        };
        let by_members =
            |members: u32| (f64::from(members), IdleBenchmarkOptions { members, ..base });
        let by_hours = |hours: u64| {
            (hours as f64 / 24.0, IdleBenchmarkOptions { minutes: hours * 60, ..base })
        };
        match self {
            Self::Clusters => [1, 10, 100, 1000].map(by_clusters).to_vec(),
            Self::Members => [1, 3, 5, 9].map(by_members).to_vec(),
            Self::Days => [1, 24, 24 * 30].map(by_hours).to_vec(),
        }
    }
}

/// Runs the growth benchmark for each quantity in `curves`, or for all quantities if `curves` is empty. Prints the
/// results and writes them to `output_dir` as JSON.
///
/// # Errors
///
/// Fails if a measurement fails or a file cannot be written.
pub fn report(curves: &[GrowthBenchmarkVariable], output_dir: &Path) -> Result<(), Box<dyn Error>> {
    fs::create_dir_all(output_dir)
        .map_err(|error| format!("failed to create {}: {error}", output_dir.display()))?;
    let chosen = GrowthBenchmarkVariable::value_variants().iter().copied();
    for curve in chosen.filter(|curve| curves.is_empty() || curves.contains(curve)) {
        let mut points = Vec::new();
        println!("{}", table_header(curve));
        for (x, idle) in curve.options_per_data_point() {
            let measured = measure_in_subprocess(idle)?;
            println!("{}", format_table_row(x, idle, &measured));
            points.push(json!({"idle": idle, "took": measured}));
            let file = output_dir.join(format!("{}.json", curve.name()));
            fs::write(file, serde_json::to_string_pretty(&points)?)?;
        }
        println!();
    }
    Ok(())
}

/// Runs the `idle` benchmark in a child process and returns its measurements.
///
/// # Errors
///
/// Fails if the child process does not produce a result.
pub(crate) fn measure_in_subprocess(
    idle: IdleBenchmarkOptions,
) -> Result<IdleBenchmarkMeasurements, Box<dyn Error>> {
    let options = [
        ("--clusters", idle.clusters as u64),
        ("--members", u64::from(idle.members)),
        ("--minutes", idle.minutes),
        ("--changes", idle.changes as u64),
    ];
    let mut command = Command::new(env::current_exe()?);
    command.arg("idle");
    for (name, value) in options {
        command.arg(name).arg(value.to_string());
    }
    if idle.backups {
        command.arg("--backups");
    }
    let output = command.stderr(std::process::Stdio::inherit()).output()?;
    if !output.status.success() {
        let (IdleBenchmarkOptions { clusters, members, .. }, status) = (idle, output.status);
        return Err(format!(
            "failed to measure {clusters} clusters of {members} members: the benchmark process ended with \
             {status}"
        )
        .into());
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn table_header(curve: GrowthBenchmarkVariable) -> String {
    format!(
        "{:>8} {:>10} {:>12} {:>12} {:>8} {:>12} {:>8} {:>16}",
        curve.name(),
        "launch s",
        "CPU s",
        "simulated:1",
        "MiB",
        "requests/min",
        "writes",
        "latency p50 p99 ms"
    )
}

fn format_table_row(
    varied_value: f64,
    options: IdleBenchmarkOptions,
    measured: &IdleBenchmarkMeasurements,
) -> String {
    format!(
        "{varied_value:>8.3} {:>10.1} {:>12.2} {:>12.0} {:>8.0} {:>12.2} {:>8} {:>8.1} {:>8.1}",
        measured.launch_s,
        measured.idle_core_s,
        options.minutes as f64 * 60.0 / measured.idle_core_s,
        measured.peak_mib,
        measured.requests as f64 / options.minutes as f64,
        measured.writes,
        quantile(&measured.answers_ms, 0.5),
        quantile(&measured.answers_ms, 0.99),
    )
}

/// Returns the nearest-rank quantile `fraction` (0 to 1) of `sorted`, or NaN if the slice is empty.
#[must_use]
pub(crate) fn quantile(sorted: &[f64], fraction: f64) -> f64 {
    let last = sorted.len().saturating_sub(1);
    let index = (sorted.len() as f64 * fraction).ceil() as usize;
    let found = sorted.get(index.saturating_sub(1).min(last));
    found.copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_is_one_of_the_values() {
        let values: Vec<f64> = (1..=100).map(f64::from).collect();
        assert_eq!(quantile(&values, 0.5), 50.0);
        assert_eq!(quantile(&values, 0.99), 99.0);
        assert_eq!(quantile(&values[..1], 0.99), 1.0);
        assert!(quantile(&[], 0.5).is_nan());
    }
}
