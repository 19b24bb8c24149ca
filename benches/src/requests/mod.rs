//! Sends the same requests to the simulated and to a real API server, and compares the CPU time that they take.
//!
//! Each workload uses three sizes. Any response other than a success ends the benchmark.

mod built_in;
mod custom;
mod error;
mod servers;
mod session;
mod webhooks;

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};
use tokio::runtime::Builder;

pub use self::error::RequestBenchmarkError;
use self::{
    error::Result,
    servers::Server,
    session::{Measurement, Session},
};

/// The flags of `report requests`.
#[derive(Clone, Debug, Args)]
pub struct RequestBenchmarkOptions {
    /// The folder that `simulator envtest` has written.
    #[arg(long, value_name = "DIR")]
    simulated: PathBuf,
    /// A folder with the real `kube-apiserver` and `etcd`.
    #[arg(long, value_name = "DIR")]
    real: Option<PathBuf>,
    /// The workloads to run, separated by commas (default: all).
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Workload>,
}

/// CRDs come last, because a real server keeps working on them in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Workload {
    ConfigMaps,
    Deployments,
    Services,
    Watchers,
    LargeObjects,
    Lists,
    Admission,
    Conversion,
    Crds,
}

/// Runs the benchmark on each server in turn, and prints the results.
///
/// # Errors
///
/// Fails if a server does not start, or rejects a request.
pub fn report(options: &RequestBenchmarkOptions) -> Result<()> {
    // Each watcher has a connection.
    simulator_process::raise_open_file_limit()?;
    let mut workloads = Workload::value_variants().to_vec();
    workloads.retain(|it| options.only.is_empty() || options.only.contains(it));
    Builder::new_current_thread().enable_all().build()?.block_on(async {
        let library = measure(Server::in_process(), &workloads, 3).await?;
        let simulated = measure(Server::start(&options.simulated).await?, &workloads, 3).await?;
        let real = match &options.real {
            Some(folder) => measure(Server::start(folder).await?, &workloads, 3).await?,
            None => Vec::new(),
        };
        print!("{}", format_table(&library, &simulated, &real));
        Ok(())
    })
}

async fn measure(
    server: Server,
    workloads: &[Workload],
    size_count: usize,
) -> Result<Vec<Measurement>> {
    let mut session = Session::new(server, size_count);
    for workload in workloads {
        let namespace = format!("{workload:?}").to_lowercase();
        session.enter_namespace(&namespace).await?;
        let session = &mut session;
        match workload {
            Workload::ConfigMaps => built_in::config_maps(session).await,
            Workload::Deployments => built_in::deployments(session).await,
            Workload::Services => built_in::services(session).await,
            Workload::Watchers => built_in::watchers(session).await,
            Workload::LargeObjects => built_in::large_objects(session).await,
            Workload::Lists => custom::lists(session).await,
            Workload::Admission => webhooks::admission(session).await,
            Workload::Conversion => webhooks::conversion(session).await,
            Workload::Crds => custom::crds(session).await,
        }?;
    }
    Ok(session.measurements)
}

/// Formats the milliseconds of each row. The ratio is the highest one among the row's sizes.
fn format_table(
    library: &[Measurement],
    simulated: &[Measurement],
    real: &[Measurement],
) -> String {
    let mut table =
        "| Request | Sizes | Library | Simulator | Real | Ratio |\n|---|---|---|---|---|---|\n"
            .to_owned();
    let first_size = |row: &str| simulated.iter().find(|it| it.row == row).map(|it| it.size);
    for row in simulated.iter().filter(|it| first_size(it.row) == Some(it.size)).map(|it| it.row) {
        let [library, simulated, real] = [library, simulated, real]
            .map(|all| all.iter().filter(|it| it.row == row).collect::<Vec<_>>());
        let ratios =
            simulated.iter().zip(&real).map(|(a, b)| a.cpu_time.div_duration_f64(b.cpu_time));
        let ratio = ratios.reduce(f64::max).map(|it| format!("{it:.2}")).unwrap_or_default();
        let sizes = simulated.iter().map(|it| it.size.to_string()).collect::<Vec<_>>().join(", ");
        let [library, simulated, real] = [library, simulated, real].map(|all| {
            all.iter().map(|it| format_milliseconds(it.cpu_time)).collect::<Vec<_>>().join(", ")
        });
        table += &format!("| {row} | {sizes} | {library} | {simulated} | {real} | {ratio} |\n");
    }
    table
}

fn format_milliseconds(time: Duration) -> String {
    let milliseconds = time.as_secs_f64() * 1e3;
    let decimals = usize::from(milliseconds < 10.0) + usize::from(milliseconds < 1.0);
    format!("{milliseconds:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_simulator_answers_every_request_of_the_smallest_size() {
        let measurements =
            measure(Server::in_process(), Workload::value_variants(), 1).await.unwrap();
        assert_eq!(measurements.len(), 29);
        assert_eq!(measurements.last().map(|it| it.row), Some("Create a CRD of 150 KB"));
    }

    #[test]
    fn a_row_has_the_highest_ratio_of_its_sizes() {
        let measured = |milliseconds: [u64; 2]| {
            let times = [10, 100].into_iter().zip(milliseconds.map(Duration::from_millis));
            times
                .map(|(size, cpu_time)| Measurement { row: "Get", size, cpu_time })
                .collect::<Vec<_>>()
        };
        let table = format_table(&[], &measured([1, 30]), &measured([4, 20]));
        assert!(table.ends_with("| Get | 10, 100 |  | 1.0, 30 | 4.0, 20 | 1.50 |\n"), "{table}");
    }
}
