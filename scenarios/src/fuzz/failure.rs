//! A failure found by fuzzing, with its saved scenario file and the command that reproduces it.
//!
//! Invariant: the same failure always gets the same file name and command.

use std::path::{Path, PathBuf};

use chaos::mutants::PlantedBug;
use serde::{Deserialize, Serialize};

use super::FuzzRunResult;
use crate::{
    report::reproduce,
    scenario::{Action, Instruction, Scenario, ScenarioOptions},
};

/// A failed fuzzing run and its smallest known reproducing scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FuzzFailure {
    pub attempt: FuzzRunResult,
    /// The path of the file with the smallest failing scenario.
    pub scenario: String,
    pub faults: usize,
    /// The number of candidate scenarios that shrinking ran.
    pub tried: u32,
    pub reproduce: String,
    /// The number of instructions in the scenario.
    pub lines: usize,
    /// Whether the scenario file was saved by an earlier fuzzing run. If so, this run never overwrites the file.
    pub is_saved: bool,
    /// Whether shrinking was skipped because its time budget was used up by other failures.
    #[serde(default)]
    pub shrink_skipped: bool,
}

#[must_use]
pub(crate) fn scenario_path(folder: &Path, seed: u64) -> PathBuf {
    folder.join(format!("fuzz-{seed}.scenario"))
}

/// Returns the `scenarios run` command that replays a saved scenario file.
#[must_use]
pub(crate) fn reproduce_command(
    file: &Path,
    seed: u64,
    planted: Option<&'static PlantedBug>,
) -> String {
    let (file, seed) = (file.to_string_lossy(), seed.to_string());
    let mut words = vec!["scenarios", "run", &file, "--seed", &seed];
    words.extend(planted.iter().flat_map(|bug| ["--planted", bug.name]));
    reproduce::join(&words.into_iter().map(str::to_owned).collect::<Vec<_>>())
}

#[must_use]
pub(crate) fn fault_count(scenario: &Scenario) -> usize {
    scenario
        .instructions()
        .filter(|it| matches!(it, Instruction::Do(Action::InjectFault(_))))
        .count()
}

pub(crate) fn instruction_count(scenario: &Scenario) -> usize {
    scenario.instructions().count()
}

/// Returns a copy of `scenario` that is ready to save as a file. The copy starts with a comment that describes the
/// failure, and names the seed and planted bug that reproduce it.
#[must_use]
pub(crate) fn with_failure_header(
    scenario: &Scenario,
    failed: &FuzzRunResult,
    planted: Option<&'static PlantedBug>,
    was_shrunk: bool,
) -> Scenario {
    let reason = failed.reason.as_deref().unwrap_or_default();
    let smaller = if was_shrunk { ", then shrunk" } else { "" };
    let story = vec![
        format!("Found by `scenarios fuzz`, seed {}{smaller}.", failed.seed),
        format!("{}: {}", failed.symptom.verdict, reason.replace('\n', " ").trim()),
    ];
    let run_as = ScenarioOptions {
        seed: Some(failed.seed),
        planted: planted.map(|bug| bug.name.to_owned()),
        known: None,
    };
    Scenario { story, run_as, ..scenario.clone() }
}

#[cfg(test)]
impl FuzzFailure {
    /// Builds a safety failure for unit tests, with `reason` as its reason and cause.
    pub(crate) fn example_for_tests(seed: u64, reason: &str) -> Self {
        let attempt = FuzzRunResult::from_message(seed, crate::report::Verdict::Safety, reason);
        let (scenario, reproduce) = (format!("fuzz-{seed}.scenario"), "scenarios run x".to_owned());
        Self {
            attempt,
            scenario,
            faults: 1,
            tried: 0,
            reproduce,
            lines: 5,
            is_saved: false,
            shrink_skipped: false,
        }
    }
}
