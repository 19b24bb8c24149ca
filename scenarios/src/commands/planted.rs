//! `scenarios planted`.
//!
//! Owns: looking for each known-bad operator: first by the walk without faults, then by made-up
//! scenarios, seed by seed, and where none of them shows it by the scenarios that come with the program.
//! Always holds: a bug counts as found only where the good operator passes the same scenario with
//! the same seed; what is not found is said.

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

/// Smaller scenarios that are tried for one bug.
const SHRINK_BUDGET: u32 = 40;

/// None is begun after this long: where members fail at TLS handshakes for minutes, a single one takes a minute.
const SHRINK_FOR: Duration = Duration::from_secs(120);

/// Made-up scenarios for each bug, where nobody says how many.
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
            // After each: a card that takes long is not lost when something ends it.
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

/// Whether anything says what to look for, or what to make of it.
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
    println!("\nsee what one does: scenarios run walk-1-3-5-3-1 --planted NAME");
    println!("look for them all: scenarios planted --run");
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

/// The good operator, for comparison.
struct Good {
    walk: Scenario,
    files: Vec<Entry>,
    kinds: Vec<Fault>,
    /// Whether it passes, by run.
    passes: BTreeMap<u64, bool>,
}

/// Numbers of runs from here on are those of files.
const FILES: u64 = 1 << 32;

/// A scenario that shows a bug.
struct Shown {
    scenario: Scenario,
    seed: u64,
    failed: Attempt,
}

impl Good {
    /// Run 0 is the calm walk; run N is the made-up scenario of the Nth seed, and from [`FILES`] on that of a file.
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
        // The walk has no faults, so what it shows is small already.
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
