//! `scenarios planted`: mutation testing, which checks that the harness detects each planted operator bug.
//!
//! It tries the fault-free scaling scenario and generated scenarios, and then the built-in scenarios if neither detects
//! the bug.
//!
//! Invariant: a bug only counts as detected if the unmodified operator passes the same scenario with the same seed.

use std::{collections::BTreeMap, fs, time::Duration};

use serde_json::json;
use simulator::determinism::wall_time;

use super::CommandFailed;
use crate::{
    cli::Planted,
    faults::Fault,
    fuzz::{Attempt, attempt, attempt_with, found::faults, generate, shrink::shrink},
    library::{self, Entry},
    planted::{
        PLANTS, Plant,
        card::{self, Score},
    },
    report::Verdict,
    scenario::Scenario,
};

/// The maximum number of smaller scenarios to try per bug.
const SHRINK_BUDGET: u32 = 40;

/// No shrink attempt starts after this time. One attempt can take a minute when members keep failing TLS handshakes.
const SHRINK_FOR: Duration = Duration::from_secs(120);

/// The default number of generated scenarios to try per bug.
const SEEDS: u64 = 30;

pub(super) fn run(options: &Planted) -> Result<Verdict, CommandFailed> {
    if !is_search(options) {
        list();
        return Ok(Verdict::Pass);
    }
    let chosen = chosen(options)?;
    let walk = library::find("walk-1-3-5-3-1");
    let walk = walk.map_err(|error| CommandFailed::Cannot(error.to_string()))?;
    let files = library::all().map_err(|error| CommandFailed::Cannot(error.to_string()))?;
    let mut good =
        Good { walk: walk.scenario, files, kinds: Fault::kinds(), passes: BTreeMap::new() };
    let mut scores = Vec::new();
    for plant in chosen {
        let score = good.look_for(plant, options);
        if !options.json {
            println!("{}", score.line());
        }
        scores.push(score);
        if let Some(path) = &options.card {
            // Write the score card after each bug, so that an interrupted search keeps its results.
            let page = card::page(&scores, PLANTS.len(), &command(options));
            fs::write(path, page).map_err(|error| {
                let path = path.display();
                CommandFailed::Cannot(format!("error: failed to write --card {path}: {error}"))
            })?;
        }
    }
    show(options, &scores);
    let missed = scores.iter().any(|score| !score.is_found());
    Ok(if missed { Verdict::Liveness } else { Verdict::Pass })
}

/// Whether the options ask to search for bugs rather than just list them.
fn is_search(options: &Planted) -> bool {
    let Planted { names, run, seeds, shard, card, json } = options;
    let is_said = !names.is_empty() || seeds.is_some() || shard.of > 1 || card.is_some();
    *run || is_said || *json
}

fn list() {
    let width = PLANTS.iter().map(|plant| plant.name.len()).max().unwrap_or_default();
    for plant in PLANTS.iter() {
        println!("{:<width$}  {}", plant.name, plant.story);
    }
    println!("\nsee the effect of one bug: scenarios run walk-1-3-5-3-1 --planted NAME");
    println!("search for all bugs: scenarios planted --run");
}

fn command(options: &Planted) -> String {
    let card = options.card.iter().map(|path| path.display().to_string());
    let card: String = card.collect();
    format!("scenarios planted --seeds {} --card {card}", options.seeds.unwrap_or(SEEDS))
}

fn chosen(options: &Planted) -> Result<Vec<&'static Plant>, CommandFailed> {
    let all = PLANTS.iter().enumerate();
    let share = all.filter(|(index, _)| *index as u64 % options.shard.of == options.shard.index);
    if options.names.is_empty() {
        return Ok(share.map(|(_, plant)| plant).collect());
    }
    let named = options.names.iter().map(|name| Plant::parse(name));
    let named: Result<_, String> = named.collect();
    named.map_err(|text| CommandFailed::BadInput(format!("error: {text}")))
}

/// Searches for scenarios that fail with a planted bug and pass with the unmodified operator.
struct Good {
    walk: Scenario,
    files: Vec<Entry>,
    kinds: Vec<Fault>,
    /// Whether the unmodified operator passes, cached by run number.
    passes: BTreeMap<u64, bool>,
}

/// The run number of the first built-in scenario. Lower numbers are seeds of generated scenarios.
const FILES: u64 = 1 << 32;

/// A scenario and seed that detect a planted bug.
struct Shown {
    scenario: Scenario,
    seed: u64,
    failed: Attempt,
}

impl Good {
    /// Returns the scenario for a run number: 0 is the fault-free scaling scenario, N is generated from seed N, and
    /// numbers from [`FIRST_BUILT_IN_RUN`] on are built-in scenarios.
    fn scenario(&self, run: u64) -> Scenario {
        if let Some(file) = run.checked_sub(FILES) {
            return self.files[file as usize].scenario.clone();
        }
        match run {
            0 => self.walk.clone(),
            seed => generate::scenario(seed, &self.kinds),
        }
    }

    fn look_for(&mut self, plant: &'static Plant, options: &Planted) -> Score {
        let began = wall_time();
        let by_walk = self.shows(plant, 0);
        let by_seed = (1..=options.seeds.unwrap_or(SEEDS)).find_map(|seed| self.shows(plant, seed));
        let runs = (by_walk.is_none() && by_seed.is_none()).then_some(0..self.files.len());
        let by_file = runs.into_iter().flatten().find_map(|index| {
            let shown = self.shows(plant, FILES + index as u64)?;
            Some((self.files[index].name.clone(), shown))
        });
        let (file, by_file) = by_file.unzip();
        let seconds = (wall_time() - began).as_secs_f64();
        let seeds = by_seed.as_ref().map(|shown| shown.seed);
        let found_by_walk = by_walk.is_some();
        // Prefer the scaling scenario: it has no faults, so it is already small.
        let shown = by_walk.or(by_seed).or(by_file);
        let smallest = shown.as_ref().map(|shown| smallest(shown, plant));
        let symptom = shown.map(|shown| shown.failed.symptom);
        Score {
            name: plant.name,
            story: plant.story,
            by_walk: found_by_walk,
            file,
            seeds,
            symptom: symptom.map_or(String::new(), |it| format!("{}: {}", it.verdict, it.what)),
            lines: smallest.as_ref().map_or(0, lines),
            faults: smallest.as_ref().map_or(0, faults),
            seconds,
        }
    }

    fn shows(&mut self, plant: &'static Plant, run: u64) -> Option<Shown> {
        let (scenario, seed) = (self.scenario(run), seed(run));
        let failed = attempt_with(&scenario, seed, Some(plant));
        let has_failed = Verdict::FAILED.contains(&failed.verdict());
        let bad = has_failed && self.passes(run, &scenario);
        bad.then_some(Shown { scenario, seed, failed })
    }

    fn passes(&mut self, run: u64, scenario: &Scenario) -> bool {
        let passes = || attempt(scenario, seed(run)).passed();
        *self.passes.entry(run).or_insert_with(passes)
    }
}

fn seed(run: u64) -> u64 {
    if run < FILES { run.max(1) } else { 1 }
}

fn smallest(shown: &Shown, plant: &'static Plant) -> Scenario {
    let (seed, symptom) = (shown.seed, &shown.failed.symptom);
    let until = wall_time() + SHRINK_FOR;
    let mut fails = |it: &Scenario| {
        wall_time() < until && attempt_with(it, seed, Some(plant)).symptom == *symptom
    };
    shrink(&shown.scenario, SHRINK_BUDGET, &mut fails).scenario
}

fn lines(scenario: &Scenario) -> usize {
    let steps = scenario.steps.iter();
    steps.map(|step| step.instructions.len()).sum()
}

fn show(options: &Planted, scores: &[Score]) {
    let found = scores.iter().filter(|score| score.is_found()).count();
    let median = card::median_seeds(scores);
    if options.json {
        let document = json!({"found": found, "of": scores.len(), "median_seeds": median,
            "bugs": scores});
        println!("{document:#}");
        return;
    }
    let median = median.map_or(String::new(), |median| format!(", median {median} seeds"));
    println!("\n{found} of {} found{median}", scores.len());
}
