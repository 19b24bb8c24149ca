//! A failure that a campaign found, as it is written down.
//!
//! Owns: the name of its file, the story on top of its scenario, and the line that runs it.
//! Always holds: whoever writes it down, and however often, it is the same file and the same line.
//! Deliberately does not know: when it is written, and how it was made small.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Attempt;
use crate::{
    planted::Plant,
    reproduce,
    scenario::{Action, Instruction, RunAs, Scenario},
};

/// A failure with its smallest scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found {
    pub attempt: Attempt,
    /// The file with the smallest scenario.
    pub scenario: String,
    pub faults: usize,
    /// Smaller scenarios that were tried.
    pub tried: u32,
    /// The command that runs it.
    pub reproduce: String,
    /// The number of instructions in the scenario.
    pub lines: usize,
    /// Whether an earlier campaign saved the file. Such a file is never changed.
    pub is_saved: bool,
    /// Whether the time for shrinking was used up before this failure's turn.
    #[serde(default)]
    pub shrink_skipped: bool,
}

/// The file that a failing seed is written to.
#[must_use]
pub fn file(folder: &Path, seed: u64) -> PathBuf {
    folder.join(format!("fuzz-{seed}.scenario"))
}

/// The command that runs such a file.
#[must_use]
pub fn reproduce(file: &Path, seed: u64, planted: Option<&'static Plant>) -> String {
    let (file, seed) = (file.to_string_lossy(), seed.to_string());
    let mut words = vec!["scenarios", "run", &file, "--seed", &seed];
    words.extend(planted.iter().flat_map(|plant| ["--planted", plant.name]));
    let words: Vec<String> = words.into_iter().map(str::to_owned).collect();
    reproduce::join(&words)
}

/// How many faults a scenario has.
#[must_use]
pub fn faults(scenario: &Scenario) -> usize {
    let told = scenario.steps.iter().flat_map(|it| &it.instructions);
    told.filter(|it| matches!(it, Instruction::Do(Action::Strike(_)))).count()
}

/// The number of instructions in a scenario.
pub(crate) fn lines(scenario: &Scenario) -> usize {
    scenario.steps.iter().map(|step| step.instructions.len()).sum()
}

/// The scenario with what became of it on top, and with what it takes for that to happen again.
#[must_use]
pub fn written(
    scenario: &Scenario,
    failed: &Attempt,
    planted: Option<&'static Plant>,
    is_smaller: bool,
) -> Scenario {
    let reason = failed.reason.as_deref().unwrap_or_default();
    let smaller = if is_smaller { ", and made smaller" } else { "" };
    let story = vec![
        format!("Found by `scenarios fuzz`, seed {}{smaller}.", failed.seed),
        format!("{}: {}", failed.symptom.verdict, reason.replace('\n', " ").trim()),
    ];
    let run_as = RunAs {
        seed: Some(failed.seed),
        planted: planted.map(|plant| plant.name.to_owned()),
        known: None,
    };
    Scenario { story, run_as, ..scenario.clone() }
}

#[cfg(test)]
impl Found {
    /// A safety failure whose reason and cause are `what`.
    pub(crate) fn sample(seed: u64, what: &str) -> Self {
        let verdict = crate::report::Verdict::Safety;
        let attempt = Attempt {
            seed,
            symptom: super::Symptom { verdict: verdict.to_string(), what: what.to_owned() },
            reason: Some(what.to_owned()),
            cause: super::cause::Cause::of_message(verdict, what),
            ..Attempt::default()
        };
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
