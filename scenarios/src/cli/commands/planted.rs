//! `scenarios planted`: mutation testing. Plants deliberate bugs in the operator, and checks that each is detected.
//!
//! For each bug, first runs a scaling scenario without faults, then randomly generated scenarios. If none of these
//! detects the bug, runs the built-in scenarios.
//!
//! Invariant: a bug only counts as detected if the unmodified operator passes the same scenario with the same seed.

use std::{collections::BTreeMap, fs, time::Duration};

use chaos::{
    faults::Fault,
    mutants::{PLANTED_BUGS, PlantedBug, card, card::BugDetectionResult},
};
use serde_json::json;
use simulator::determinism::real_monotonic_time;

use super::{CommandError, CommandResult, bad_input_error, failed_operation_error};
use crate::{
    cli::PlantedBugsArgs,
    fuzz::{
        FuzzRunResult,
        failure::{fault_count, instruction_count},
        generate, run_fuzz_scenario, run_scenario_with_event_sink, run_with_planted_bug,
        shrink::shrink,
    },
    report::{Verdict, run::RunOutcome},
    scenario::{Scenario, library, library::NamedScenario},
};

const MAX_SHRINK_ATTEMPTS: u32 = 40;

/// The wall-clock limit for minimizing a failing scenario, checked before each attempt. Limiting the number of attempts
/// is not enough: one run with failing TLS handshakes can take a minute.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(120);

const DEFAULT_SEED_COUNT: u64 = 30;

/// Some failure messages quote the whole status, which is too long for a table cell.
const MAX_FAILURE_MESSAGE_WORDS: usize = 40;

pub(super) fn run(options: &PlantedBugsArgs) -> CommandResult<Verdict> {
    if !should_search_for_planted_bugs(options) {
        list_bugs();
        return Ok(Verdict::Pass);
    }
    let chosen = selected_bugs(options)?;
    let walk = library::find("walk-1-3-5-3-1");
    let walk = walk.map_err(|error| CommandError::Cannot(error.to_string()))?;
    let files = library::all_built_in().map_err(|error| CommandError::Cannot(error.to_string()))?;
    let kinds = Fault::one_of_each_kind();
    let mut search =
        PlantedBugSearch { walk: walk.scenario, files, kinds, passes: BTreeMap::new() };
    let mut scores = Vec::new();
    for bug in chosen {
        let score = search.search_for_bug(bug, options);
        if !options.json {
            println!("{}", score.summary_line());
        }
        scores.push(score);
        if let Some(path) = &options.card {
            // Write the score card after each bug, so that an interrupted search keeps its results.
            let command = command_to_regenerate_score_card(options);
            let page = card::render_score_card_markdown(&scores, PLANTED_BUGS.len(), &command);
            fs::write(path, page).map_err(|why| {
                failed_operation_error(format!("write the --card file {}: {why}", path.display()))
            })?;
        }
    }
    print_summary(options, &scores);
    let missed = scores.iter().any(|score| !score.was_bug_detected());
    Ok(if missed { Verdict::Liveness } else { Verdict::Pass })
}

fn should_search_for_planted_bugs(options: &PlantedBugsArgs) -> bool {
    let PlantedBugsArgs { names, run, seeds, shard, card, json } = options;
    let has_options = !names.is_empty() || seeds.is_some() || shard.of > 1 || card.is_some();
    *run || has_options || *json
}

fn list_bugs() {
    let width = PLANTED_BUGS.iter().map(|bug| bug.name.len()).max().unwrap_or_default();
    for bug in PLANTED_BUGS.iter() {
        println!("{:<width$}  {}", bug.name, bug.story);
    }
    println!("\nto see the effect of one bug: scenarios run walk-1-3-5-3-1 --planted NAME");
    println!("to check that the tests detect every bug: scenarios planted --run");
}

fn command_to_regenerate_score_card(options: &PlantedBugsArgs) -> String {
    let card: String = options.card.iter().map(|path| path.display().to_string()).collect();
    let seeds = options.seeds.unwrap_or(DEFAULT_SEED_COUNT);
    let names: String = options.names.iter().map(|name| format!(" {name}")).collect();
    let shard = options.shard;
    let shard = if shard.of > 1 { format!(" --shard {shard}") } else { String::new() };
    format!("scenarios planted{names} --seeds {seeds}{shard} --card {card}")
}

fn selected_bugs(options: &PlantedBugsArgs) -> CommandResult<Vec<&'static PlantedBug>> {
    if options.names.is_empty() {
        return Ok(options.shard.select_shard_items(PLANTED_BUGS.iter()));
    }
    let named: Result<Vec<_>, _> = options.names.iter().map(|it| PlantedBug::parse(it)).collect();
    let selected = options.shard.select_shard_items(named.map_err(bad_input_error)?);
    if selected.is_empty() {
        eprintln!(
            "shard {} has nothing to test, which is not an error. The planted bugs that you \
             named on the command line all belong to other shards",
            options.shard
        );
    }
    Ok(selected)
}

/// Searches for scenarios that fail with a planted bug and pass with the unmodified operator.
struct PlantedBugSearch {
    walk: Scenario,
    files: Vec<NamedScenario>,
    kinds: Vec<Fault>,
    /// Caches whether the unmodified operator passes a scenario, keyed by scenario ID.
    passes: BTreeMap<u64, bool>,
}

/// The ID of the first built-in scenario. It is large because generated scenarios use their seeds as IDs.
const FIRST_BUILT_IN_SCENARIO_ID: u64 = 1 << 32;

struct Detection {
    scenario: Scenario,
    seed: u64,
    failed: FuzzRunResult,
    description: String,
}

impl PlantedBugSearch {
    /// Returns the scenario that `scenario_id` identifies.
    ///
    /// - 0: a scaling scenario without faults.
    /// - [`FIRST_BUILT_IN_SCENARIO_ID`] + n: the built-in scenario at index n.
    /// - Any ID in between: the random scenario generated with that ID as its seed.
    fn scenario_by_id(&self, scenario_id: u64) -> Scenario {
        if let Some(file) = scenario_id.checked_sub(FIRST_BUILT_IN_SCENARIO_ID) {
            return self.files[file as usize].scenario.clone();
        }
        match scenario_id {
            0 => self.walk.clone(),
            seed => generate::scenario(seed, &self.kinds),
        }
    }

    fn search_for_bug(
        &mut self,
        bug: &'static PlantedBug,
        options: &PlantedBugsArgs,
    ) -> BugDetectionResult {
        let began = real_monotonic_time();
        let by_walk = self.try_detect(bug, 0);
        let by_seed = (1..=options.seeds.unwrap_or(DEFAULT_SEED_COUNT))
            .find_map(|seed| self.try_detect(bug, seed));
        let runs = (by_walk.is_none() && by_seed.is_none()).then_some(0..self.files.len());
        let by_file = runs.into_iter().flatten().find_map(|index| {
            let detection = self.try_detect(bug, FIRST_BUILT_IN_SCENARIO_ID + index as u64)?;
            Some((self.files[index].name.clone(), detection))
        });
        let (file, by_file) = by_file.unzip();
        let seconds = (real_monotonic_time() - began).as_secs_f64();
        let seeds = by_seed.as_ref().map(|detection| detection.seed);
        let found_by_walk = by_walk.is_some();
        // Prefer the scaling scenario: it has no faults, so it is already small.
        let detection = by_walk.or(by_seed).or(by_file);
        let smallest = detection.as_ref().map(|detection| shrink_failing_scenario(detection, bug));
        BugDetectionResult {
            name: bug.name,
            story: bug.story,
            by_walk: found_by_walk,
            file,
            seeds,
            symptom: detection.map(|detection| detection.description).unwrap_or_default(),
            lines: smallest.as_ref().map_or(0, instruction_count),
            faults: smallest.as_ref().map_or(0, fault_count),
            seconds,
        }
    }

    fn try_detect(&mut self, bug: &'static PlantedBug, scenario_id: u64) -> Option<Detection> {
        let (scenario, seed) = (self.scenario_by_id(scenario_id), seed_for_scenario(scenario_id));
        let (failed, ran) = run_scenario_with_event_sink(&scenario, seed, Some(bug), &mut drop);
        let has_failed = Verdict::FAILED.contains(&failed.verdict());
        let bad = has_failed && self.passes_without_bug(scenario_id, &scenario);
        bad.then(|| Detection {
            scenario,
            seed,
            failed,
            description: describe_failure(&ran.outcome),
        })
    }

    fn passes_without_bug(&mut self, scenario_id: u64, scenario: &Scenario) -> bool {
        let passes = || run_fuzz_scenario(scenario, seed_for_scenario(scenario_id)).passed();
        *self.passes.entry(scenario_id).or_insert_with(passes)
    }
}

/// Returns the verdict, followed by the violated rule or else the failure message. Unlike [`FuzzRunResult::symptom`],
/// it keeps the message's numbers and member names.
fn describe_failure(outcome: &RunOutcome) -> String {
    let rule = outcome.violations.first().map(|violation| violation.invariant);
    let message = rule.or(outcome.unmet.as_deref()).or(outcome.reason.as_deref());
    let mut words: Vec<&str> = message.unwrap_or_default().split_whitespace().collect();
    if words.len() > MAX_FAILURE_MESSAGE_WORDS {
        words.truncate(MAX_FAILURE_MESSAGE_WORDS);
        words.push("…");
    }
    format!("{}: {}", outcome.verdict, words.join(" "))
}

fn seed_for_scenario(scenario_id: u64) -> u64 {
    if scenario_id < FIRST_BUILT_IN_SCENARIO_ID { scenario_id.max(1) } else { 1 }
}

fn shrink_failing_scenario(detection: &Detection, bug: &'static PlantedBug) -> Scenario {
    let (seed, symptom) = (detection.seed, &detection.failed.symptom);
    let until = real_monotonic_time() + SHRINK_TIMEOUT;
    let mut fails = |it: &Scenario| {
        real_monotonic_time() < until
            && run_with_planted_bug(it, seed, Some(bug)).symptom == *symptom
    };
    shrink(&detection.scenario, MAX_SHRINK_ATTEMPTS, &mut fails).scenario
}

fn print_summary(options: &PlantedBugsArgs, scores: &[BugDetectionResult]) {
    let found = scores.iter().filter(|score| score.was_bug_detected()).count();
    let median = card::median_scenarios_to_detect(scores);
    if options.json {
        let document = json!({"found": found, "of": scores.len(), "median_seeds": median,
            "bugs": scores});
        println!("{document:#}");
        return;
    }
    let median = median.map_or(String::new(), |median| format!(", median {median} seeds"));
    println!("\n{found} of {} found{median}", scores.len());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::run::RunOutcomeWithTrace;

    #[test]
    fn a_failure_description_keeps_numbers_and_cuts_long_messages() {
        let mut outcome = RunOutcomeWithTrace::from_crash("a ".repeat(99), Duration::ZERO).outcome;
        outcome.verdict = Verdict::Liveness;
        let cut = format!("liveness: {}…", "a ".repeat(MAX_FAILURE_MESSAGE_WORDS));
        assert_eq!(describe_failure(&outcome), cut);
        outcome.unmet = Some("the pod count is 2 instead of 3".to_owned());
        assert_eq!(describe_failure(&outcome), "liveness: the pod count is 2 instead of 3");
    }

    #[test]
    fn named_bugs_are_split_between_shards() {
        let names: Vec<_> = PLANTED_BUGS.iter().take(3).map(|bug| bug.name.to_owned()).collect();
        let shard = "2/2".parse().expect("a shard");
        let options =
            PlantedBugsArgs { names, run: false, seeds: None, shard, card: None, json: false };
        let selected = selected_bugs(&options).expect("known bugs");
        assert_eq!(Vec::from_iter(selected.iter().map(|bug| bug.name)), [PLANTED_BUGS[1].name]);
        let recorded = format!("{} --seeds 30 --shard 2/2", options.names.join(" "));
        assert!(command_to_regenerate_score_card(&options).contains(&recorded));
    }
}
