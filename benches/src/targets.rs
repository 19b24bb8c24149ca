//! Measures the performance targets and prints them as a table.
//!
//! Rates are based on CPU time, so other load on the machine has little effect.

use std::{error::Error, fs, path::Path, time::Duration};

use chaos::faults::Fault;
use model::{SearchBounds, search};
use operator::{api::version::EtcdVersion, plan::plan};
use scenarios::{
    fuzz::{generate, run_fuzz_scenario},
    scenario::Scenario,
};
use serde::Serialize;

use crate::{
    cost::measure_cpu_time,
    growth::{measure_in_subprocess, quantile},
    idle::IdleBenchmarkOptions,
};

const FUZZ_RUN_COUNT: usize = 60;

#[derive(Debug, Serialize)]
struct PerformanceTargetResult {
    what: &'static str,
    measured: f64,
    target: f64,
    more_is_better: bool,
}

impl PerformanceTargetResult {
    fn at_least(label: &'static str, target: f64, measured: f64) -> Self {
        Self { what: label, measured, target, more_is_better: true }
    }

    fn at_most(label: &'static str, target: f64, measured: f64) -> Self {
        Self { more_is_better: false, ..Self::at_least(label, target, measured) }
    }

    fn table_row(&self) -> String {
        let sign = if self.more_is_better { '≥' } else { '≤' };
        let target = format!("{sign} {}", format_number(self.target));
        let (what, measured) = (self.what, format_number(self.measured));
        format!("{what:<60} {measured:>10} {target:>12}")
    }
}

/// Runs the benchmarks and prints each result next to its target. Also writes the results to `json_path`, if given.
///
/// # Errors
///
/// Fails if a measurement fails or the file cannot be written.
pub fn report(json_path: Option<&Path>) -> Result<(), Box<dyn Error>> {
    println!("{:<60} {:>10} {:>12}", "", "measured", "target");
    let mut rows = Vec::new();
    for measure in
        [measure_idle_speed, measure_fuzz_speed, measure_model_checker, measure_idle_fleet]
    {
        for row in measure()? {
            println!("{}", row.table_row());
            rows.push(row);
        }
    }
    if let Some(file) = json_path {
        fs::write(file, serde_json::to_string_pretty(&rows)?)
            .map_err(|error| format!("failed to write {}: {error}", file.display()))?;
    }
    Ok(())
}

fn measure_idle_speed() -> Result<Vec<PerformanceTargetResult>, Box<dyn Error>> {
    let hour =
        IdleBenchmarkOptions { clusters: 1, members: 3, minutes: 60, changes: 1, backups: false };
    let took = measure_in_subprocess(hour)?;
    let what = "simulated seconds per CPU second (idle 3-member cluster)";
    Ok(vec![PerformanceTargetResult::at_least(what, 10_000.0, 3600.0 / took.idle_core_s)])
}

fn measure_fuzz_speed() -> Result<Vec<PerformanceTargetResult>, Box<dyn Error>> {
    let kinds = Fault::one_of_each_kind();
    let all = (1..).map(|seed| (seed, generate::scenario(seed, &kinds)));
    let (_, core) = measure_simulated_and_cpu_time(all.clone().take(FUZZ_RUN_COUNT));
    let runs = FUZZ_RUN_COUNT as f64 * 60.0 / core.as_secs_f64();
    let of_five = all.filter(|(_, scenario)| scenario.cluster.size == 5);
    let (simulated_five, core_five) =
        measure_simulated_and_cpu_time(of_five.take(FUZZ_RUN_COUNT / 3));
    let speed = simulated_five.as_secs_f64() / core_five.as_secs_f64();
    let what = "simulated seconds per CPU second (5 members, under faults)";
    Ok(vec![
        PerformanceTargetResult::at_least(what, 2_000.0, speed),
        PerformanceTargetResult::at_least("fault scenarios per CPU minute", 300.0, runs),
    ])
}

fn measure_simulated_and_cpu_time(
    seeded_scenarios: impl Iterator<Item = (u64, Scenario)>,
) -> (Duration, Duration) {
    let (mut simulated, mut core) = (Duration::ZERO, Duration::ZERO);
    for (seed, scenario) in seeded_scenarios {
        let (ended, took) = measure_cpu_time(|| run_fuzz_scenario(&scenario, seed));
        simulated += Duration::from_millis(ended.world_ms);
        core += took;
    }
    (simulated, core)
}

fn measure_model_checker() -> Result<Vec<PerformanceTargetResult>, Box<dyn Error>> {
    let bounds = SearchBounds {
        largest: 3,
        edits: 1,
        faults: 1,
        version: EtcdVersion { major: 3, minor: 5, patch: 21 },
        states: usize::MAX,
    };
    let (found, took) = measure_cpu_time(|| search(&bounds, &plan, &mut |_| {}));
    let rate = found.progress.states as f64 / took.as_secs_f64();
    let what = "states explored by the model checker per CPU second";
    Ok(vec![PerformanceTargetResult::at_least(what, 1_000_000.0, rate)])
}

fn measure_idle_fleet() -> Result<Vec<PerformanceTargetResult>, Box<dyn Error>> {
    let fleet = IdleBenchmarkOptions {
        clusters: 1000,
        members: 1,
        minutes: 10,
        changes: 100,
        backups: true,
    };
    let took = measure_in_subprocess(fleet)?;
    let writes = took.writes as f64 / 10.0;
    println!(
        "1000 idle clusters: a spec edit is reconciled in {:.0} ms (p50), {:.0} ms (p99)",
        quantile(&took.answers_ms, 0.5),
        quantile(&took.answers_ms, 0.99)
    );
    let what = "operator API writes per minute with 1000 idle clusters";
    Ok(vec![PerformanceTargetResult::at_most(what, 0.0, writes)])
}

fn format_number(value: f64) -> String {
    match value {
        0.0 => "0".to_owned(),
        value if value >= 100.0 => format!("{value:.0}"),
        value => format!("{value:.2}"),
    }
}
