//! `scenarios run --worlds sim,process`: checks that the simulator can produce the outcome of a run on real etcd.
//!
//! Faults hit other members at other times in a real run, so one simulated run says little. The real outcome has to be
//! among those of many seeds.
//!
//! Invariant: a rerun replaces only a pass, an undecided run or a timing failure.

use std::{collections::BTreeMap, path::Path, thread, time::Duration};

use super::{
    CommandResult,
    run_plan::{PlannedRun, RunSetup},
    save_report,
    single_run::{FinishedRun, run_once},
};
use crate::{
    cli::output::RunReporter,
    lost_output::record_error,
    report::{
        Verdict, WorldComparison,
        files::path_that_avoids_overwriting,
        run::{RunBehavior, RunOutcomeWithTrace, RunRequest},
    },
    scenario::{Action, Instruction, Scenario, ScenarioOptions, Span},
    worlds::sim,
};

const MAX_SIMULATED_SEEDS: u64 = 20;

/// How much later each simulation starts than the one before. A real run starts at any point of a cron schedule, but a
/// simulated clock always starts at midnight. This spreads the starts evenly over periods of one, two and three minutes.
const START_STAGGER_MILLIS: u64 = 27_000;

const MAX_RERUNS: usize = 2;

pub(super) fn run_and_compare(
    setup: &RunSetup<'_>,
    planned: &PlannedRun<'_>,
    reporter: &mut dyn RunReporter,
) -> CommandResult<FinishedRun> {
    let scenario = setup.scenario_to_run(planned.entry)?.0;
    let mut simulations = (0..MAX_SIMULATED_SEEDS).map(|it| {
        simulate(&with_staggered_start(&scenario, it), planned.seed.wrapping_add(it), planned)
    });
    let (mut simulated, mut earlier) = (Vec::new(), Vec::new());
    let mut ran = loop {
        let ran = run_once(setup, planned, reporter)?;
        simulate_until_explained(&ran.behavior, &mut simulations, &mut simulated);
        if earlier.len() == MAX_RERUNS || !needs_rerun(&ran.behavior, &simulated) {
            break ran;
        }
        earlier.push(ran.behavior);
    };
    let mut comparison = compare(&ran.behavior, &earlier, &simulated);
    if ran.report.verdict != Verdict::Undecided && !ran.behavior.has_outcome_among(&simulated) {
        comparison.divergence = Some(save_divergence(setup, planned, &scenario, &comparison));
        if ran.report.verdict == Verdict::Pass {
            ran.report.verdict = Verdict::Nondeterminism;
            ran.report.reason = Some("no simulated run had the outcome of the real run".to_owned());
        }
    }
    ran.report.comparison = Some(comparison);
    Ok(ran)
}

/// Adds `simulations` to `simulated` until they have the outcome of `real` and all its sightings. Further seeds could
/// not change the result of the comparison.
fn simulate_until_explained(
    real: &RunBehavior,
    simulations: &mut impl Iterator<Item = RunBehavior>,
    simulated: &mut Vec<RunBehavior>,
) {
    while !real.has_outcome_among(simulated) || real.sightings_not_in(simulated).next().is_some() {
        let Some(run) = simulations.next() else { return };
        simulated.push(run);
    }
}

/// Returns the scenario for the simulation with the given index.
fn with_staggered_start(scenario: &Scenario, index: u64) -> Scenario {
    let mut scenario = scenario.clone();
    let delay = Span::from_millis(index * START_STAGGER_MILLIS);
    if let (Some(delay), Some(first)) = (delay, scenario.steps.first_mut()) {
        first.instructions.insert(0, Instruction::Do(Action::Wait(delay)));
    }
    scenario
}

fn simulate(scenario: &Scenario, seed: u64, planned: &PlannedRun<'_>) -> RunBehavior {
    let request = RunRequest {
        planted: planned.planted,
        allow_untested: true,
        ..RunRequest::new(scenario.clone(), seed)
    };
    let mut behavior = RunBehavior::default();
    let run = || {
        lower_priority_of_thread();
        sim::run(&request, &mut |event| behavior.record_event(&event))
    };
    let ran = thread::scope(|scope| scope.spawn(run).join()).ok().and_then(Result::ok);
    let ran = ran.unwrap_or_else(|| RunOutcomeWithTrace::from_crash(String::new(), Duration::ZERO));
    behavior.record_outcome(scenario, &ran.outcome);
    behavior
}

/// A simulation keeps a core busy, which would make the real runs of other jobs miss their timeouts.
#[expect(unsafe_code, reason = "neither the standard library nor nix wraps nice")]
fn lower_priority_of_thread() {
    // SAFETY: `nice` takes no pointer. On Linux, it affects only the calling thread.
    unsafe { libc::nice(19) };
}

fn needs_rerun(real: &RunBehavior, simulated: &[RunBehavior]) -> bool {
    !real.is_conclusive_failure && !real.has_outcome_among(simulated)
}

fn compare(
    last: &RunBehavior,
    earlier: &[RunBehavior],
    simulated: &[RunBehavior],
) -> WorldComparison {
    let mut simulated_outcomes = BTreeMap::new();
    for run in simulated {
        *simulated_outcomes.entry(run.describe_outcome()).or_default() += 1;
    }
    let real = || earlier.iter().chain([last]);
    let only_real = real().flat_map(|it| it.sightings_not_in(simulated));
    WorldComparison {
        real_outcomes: real().map(RunBehavior::describe_outcome).collect(),
        replaced_failures: earlier.iter().filter_map(|it| it.reason.clone()).collect(),
        simulated_outcomes,
        only_in_real_runs: only_real.cloned().collect(),
        divergence: None,
    }
}

/// Saves `scenario` with the outcomes as its description, and returns the file's path.
fn save_divergence(
    setup: &RunSetup<'_>,
    planned: &PlannedRun<'_>,
    scenario: &Scenario,
    comparison: &WorldComparison,
) -> String {
    let title = "Its outcome on real etcd differs from every simulated one.".to_owned();
    let story = [title].into_iter().chain(comparison.to_report_lines()).collect();
    let planted = planned.planted.map(|bug| bug.name.to_owned());
    let run_as = ScenarioOptions { seed: Some(planned.seed), planted, known: None };
    let text = Scenario { story, run_as, ..scenario.clone() }.to_string();
    let name = Path::new(&planned.entry.name).file_stem().unwrap_or_default().to_string_lossy();
    let usual = setup.options.divergences.join(format!("divergence-{name}.scenario"));
    let path = path_that_avoids_overwriting(&usual, &text);
    save_report(&path, &text).unwrap_or_else(record_error);
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{report::run::RunOutcome, scenario::library};

    fn behavior_of(change: impl FnOnce(&mut RunOutcome)) -> RunBehavior {
        let mut outcome = RunOutcomeWithTrace::from_crash("why".to_owned(), Duration::ZERO).outcome;
        change(&mut outcome);
        let scenario = library::find("power-cut").expect("a built-in scenario").scenario;
        let mut behavior = RunBehavior::default();
        behavior.record_outcome(&scenario, &outcome);
        behavior
    }

    fn behavior(verdict: Verdict, etcd_errors: &[&str]) -> RunBehavior {
        let etcd_errors = etcd_errors.iter().map(|it| (*it).to_owned()).collect();
        behavior_of(|it| (it.verdict, it.etcd_errors) = (verdict, etcd_errors))
    }

    #[test]
    fn only_an_unexplained_outcome_that_timing_can_cause_is_rerun() {
        let simulated = [behavior(Verdict::Pass, &[])];
        let rerun =
            Verdict::ALL.into_iter().filter(|it| needs_rerun(&behavior(*it, &[]), &simulated));
        assert_eq!(rerun.collect::<Vec<_>>(), [Verdict::Undecided]);
        let late = behavior_of(|it| (it.verdict, it.is_timing_failure) = (Verdict::Liveness, true));
        assert!(needs_rerun(&late, &simulated));
        assert!(needs_rerun(&simulated[0], &[late]));
    }

    #[test]
    fn simulation_stops_once_the_outcome_and_every_sighting_have_occurred() {
        let count_simulations = |real: RunBehavior| {
            let errors: [&[&str]; 4] = [&[], &["a"], &["b"], &[]];
            let mut simulations = errors.into_iter().map(|it| behavior(Verdict::Pass, it));
            let mut simulated = Vec::new();
            simulate_until_explained(&real, &mut simulations, &mut simulated);
            simulated.len()
        };
        assert_eq!(count_simulations(behavior(Verdict::Pass, &[])), 1);
        assert_eq!(count_simulations(behavior(Verdict::Pass, &["a", "b"])), 3);
        assert_eq!(count_simulations(behavior(Verdict::Pass, &["c"])), 4);
        assert_eq!(count_simulations(behavior(Verdict::Safety, &[])), 4);
    }

    #[test]
    fn simulations_start_at_different_seconds_of_the_minute() {
        let scenario = library::find("power-cut").expect("a built-in scenario").scenario;
        let start = |index| match &with_staggered_start(&scenario, index).steps[0].instructions[0] {
            Instruction::Do(Action::Wait(delay)) => delay.duration().as_secs() % 60,
            _ => 0,
        };
        let starts: BTreeSet<u64> = (0..MAX_SIMULATED_SEEDS).map(start).collect();
        assert_eq!(starts, (0..60).step_by(3).collect());
    }

    #[test]
    fn the_comparison_keeps_what_only_a_discarded_run_saw() {
        let simulated =
            [behavior(Verdict::Pass, &["both"]), behavior(Verdict::Pass, &["simulated"])];
        let earlier = [behavior(Verdict::Liveness, &["both", "real"])];
        let comparison = compare(&behavior(Verdict::Pass, &[]), &earlier, &simulated);
        assert_eq!(comparison.real_outcomes, ["liveness", "pass"]);
        assert_eq!(comparison.replaced_failures, ["why"]);
        assert_eq!(comparison.simulated_outcomes, [("pass".to_owned(), 2)].into());
        assert_eq!(comparison.only_in_real_runs, ["etcd error `real`".to_owned()].into());
    }
}
