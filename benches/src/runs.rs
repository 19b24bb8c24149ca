//! Builds and runs benchmark scenarios. A failed run panics; otherwise its early end would look like a fast result.

use scenarios::{
    scenario::{Scenario, parse},
    sim,
    worlds::{RunRequest, SimulationCost},
};

/// Returns a scenario that creates a cluster and leaves it idle for `duration`, such as `10m`.
///
/// # Panics
///
/// Panics if `duration` is not a valid duration.
#[must_use]
pub fn idle_scenario(size: u32, duration: &str) -> Scenario {
    let member = if size == 1 { "member" } else { "members" };
    let text = format!(
        "cluster demo: size {size}, version 3.5.21, volumes deleted with it\n\n\
         step \"create\"\n  create the cluster\n  expect {size} {member} within 90s\n\n\
         step \"calm\"\n  wait {duration}\n\n\
         finally\n  expect no invariant was violated\n"
    );
    parse(&text).unwrap_or_else(|wrong| panic!("{text}: {wrong:?}"))
}

/// Returns the scenario that scales a cluster through 1, 3, 5, 3 and 1 members under traffic.
///
/// # Panics
///
/// Only if the bundled scenario file is invalid.
#[must_use]
pub fn scaling_scenario() -> Scenario {
    parse(include_str!("../../scenarios/files/walk-1-3-5-3-1.scenario")).expect("it parses")
}

/// Runs a scenario in the simulator and returns how many task polls and network packets the run needed.
///
/// # Panics
///
/// Panics if the scenario fails.
pub fn run_to_completion(scenario: &Scenario, seed: u64) -> SimulationCost {
    let request = RunRequest::new(scenario.clone(), seed);
    let ran = sim::run(&request, &mut |_| {}).unwrap_or_else(|failed| panic!("{failed}"));
    assert_eq!(ran.outcome.reason, None);
    ran.effort.expect("a simulated run reports its effort")
}
