//! `scenarios planted`: mutation testing. Plants deliberate bugs in the operator, and checks that each is detected.
//!
//! Each bug must first fail its [stated check](catches) in the stated step. The command then measures whether a
//! scaling scenario and generated scenarios make the same check fail.
//!
//! Invariant: a bug only counts as detected if the unmodified operator passes the same scenario with the same seed.

mod catches;

use std::collections::BTreeMap;

use chaos::{
    faults::Fault,
    mutants::{PLANTED_BUGS, PlantedBug, card, card::BugDetectionResult},
};
use serde_json::json;
use simulator::determinism::real_monotonic_time;

use self::catches::{Catch, SCALING_SCENARIO};
use super::{CommandError, CommandResult, bad_input_error, outputs::write_output_file};
use crate::{
    cli::PlantedBugsArgs,
    fuzz::{
        failure::{fault_count, instruction_count},
        generate, run_fuzz_scenario, run_scenario_with_event_sink,
    },
    lost_output::record_error,
    report::{
        StepReport, Verdict,
        run::{RunEvent, RunOutcome},
    },
    scenario::{Scenario, library},
};

const DEFAULT_SEED_COUNT: u64 = 30;

/// Some failure messages quote the whole status, which is too long for a table cell.
const MAX_FAILURE_MESSAGE_WORDS: usize = 40;

pub(super) fn run(options: &PlantedBugsArgs) -> CommandResult<Verdict> {
    if !should_search_for_planted_bugs(options) {
        list_bugs();
        return Ok(Verdict::Pass);
    }
    let chosen = selected_bugs(options)?;
    let seeds = options.seeds.unwrap_or(DEFAULT_SEED_COUNT);
    let mut search =
        PlantedBugSearch { kinds: Fault::one_of_each_kind(), seeds, passes: BTreeMap::new() };
    let mut scores = Vec::new();
    for bug in chosen {
        let score = search.score(bug)?;
        if !options.json {
            println!("{}", score.summary_line());
        }
        scores.push(score);
        if let Some(path) = &options.card {
            // Write the score card after each bug, so that an interrupted search keeps its results.
            let command = command_to_regenerate_score_card(options);
            let page = card::render_score_card_markdown(&scores, PLANTED_BUGS.len(), &command);
            write_output_file("card", path, &page).unwrap_or_else(record_error);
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
        if let Some(catch) = Catch::of(bug) {
            println!("{:<width$}  caught by {catch} of {}", "", catch.scenario);
        }
    }
    println!("\nto see the effect of one bug: scenarios run SCENARIO --planted NAME");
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

/// Runs scenarios with a planted bug, and checks that they fail as the bug states.
struct PlantedBugSearch {
    kinds: Vec<Fault>,
    /// The most generated scenarios to run per bug.
    seeds: u64,
    /// Whether the unmodified operator passes a scenario, by its text and seed.
    passes: BTreeMap<(String, u64), bool>,
}

fn built_in(name: &str) -> CommandResult<Scenario> {
    library::find(name).map(|it| it.scenario).map_err(|it| CommandError::Cannot(it.to_string()))
}

impl PlantedBugSearch {
    fn score(&mut self, bug: &'static PlantedBug) -> CommandResult<BugDetectionResult> {
        let began = real_monotonic_time();
        let missing = || CommandError::Cannot(format!("planted bug {} states no check", bug.name));
        let catch = Catch::of(bug).ok_or_else(missing)?;
        let stated = built_in(catch.scenario)?;
        let step = self.failing_step(catch, bug, &stated, stated.run_as.seed.unwrap_or(1));
        let is_caught = step.as_deref() == Ok(catch.step);
        let walk = built_in(SCALING_SCENARIO)?;
        let by_walk = is_caught
            && (catch.scenario == SCALING_SCENARIO
                || self.seeds > 0 && self.failing_step(catch, bug, &walk, 1).is_ok());
        let seeds = (1..=self.seeds).filter(|_| is_caught).find(|seed| {
            let scenario = generate::scenario(*seed, &self.kinds);
            self.failing_step(catch, bug, &scenario, *seed).is_ok()
        });
        Ok(BugDetectionResult {
            name: bug.name,
            story: bug.story,
            by_walk,
            file: is_caught.then(|| catch.scenario.to_owned()),
            seeds,
            symptom: match step {
                _ if is_caught => catch.to_string(),
                Ok(step) => format!("expected {catch}, but it failed in step \"{step}\""),
                Err(result) => format!("expected {catch}, but got {result}"),
            },
            lines: instruction_count(&stated),
            faults: fault_count(&stated),
            seconds: (real_monotonic_time() - began).as_secs_f64(),
        })
    }

    /// Returns the title of the step in which the stated check fails, or else what the run did instead.
    fn failing_step(
        &mut self,
        catch: &Catch,
        bug: &'static PlantedBug,
        scenario: &Scenario,
        seed: u64,
    ) -> Result<String, String> {
        let mut steps: Vec<StepReport> = Vec::new();
        let mut collect = |event| {
            if let RunEvent::Ended(step) = event {
                steps.push(step);
            }
        };
        let (_, ran) = run_scenario_with_event_sink(scenario, seed, Some(bug), &mut collect);
        let step = catch.failing_step(&ran.outcome, &steps);
        let step = step.ok_or_else(|| describe_failure(&ran.outcome))?;
        let passes = self.passes.entry((scenario.to_string(), seed));
        if *passes.or_insert_with(|| run_fuzz_scenario(scenario, seed).passed()) {
            Ok(step.to_owned())
        } else {
            Err("a scenario that also fails without the bug".to_owned())
        }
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
    use std::time::Duration;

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
