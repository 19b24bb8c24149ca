//! What earlier campaigns have found, which is tried first.
//!
//! Owns: reading the files that lie in the folder of a campaign, and what it means that one passes.
//! Always holds: only files that a campaign has named are run here; none is changed or deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use crate::{
    fuzz::{Attempt, Symptom, found, worker::Task},
    report::Verdict,
    scenario::{Scenario, parse, run_as::fixed},
    text,
};

/// The failures of earlier campaigns, by seed.
pub(super) struct Remembered(BTreeMap<u64, Scenario>);

/// What has become of one.
pub(super) enum Now {
    Passes,
    /// It fails, and its file says where that is written down.
    FailsAsKnown(String),
    Fails(Attempt),
}

/// The scenarios in the folder that no campaign runs: somebody has renamed them, or they cannot be read.
pub(in crate::commands) fn left_out(folder: &Path) -> BTreeSet<PathBuf> {
    scenarios_in(folder).filter(|path| seed_of(path).is_none() || read(path).is_none()).collect()
}

fn scenarios_in(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|file| file.path());
    files.filter(|path| path.extension().is_some_and(|it| it == "scenario"))
}

fn seed_of(path: &Path) -> Option<u64> {
    let seed = path.file_stem()?.to_str()?.strip_prefix("fuzz-")?.parse().ok()?;
    (found::file(path.parent()?, seed) == path).then_some(seed)
}

fn read(path: &Path) -> Option<Scenario> {
    parse(&text::read(path).ok()?).ok()
}

impl Remembered {
    /// Reads them; a file that says nothing any more that can be read is left out with a word.
    pub(super) fn in_folder(folder: &Path) -> Self {
        let read = scenarios_in(folder).filter_map(|path| {
            let (seed, scenario) = (seed_of(&path)?, read(&path));
            if scenario.is_none() {
                eprintln!("left out, since it cannot be read: {}", path.display());
            }
            Some((seed, scenario?))
        });
        Self(read.collect())
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn seeds(&self) -> BTreeSet<u64> {
        self.0.keys().copied().collect()
    }

    pub(super) fn tasks(&self) -> Vec<Task> {
        let task = |(seed, scenario): (&u64, &Scenario)| Task {
            seed: *seed,
            scenario: Some(scenario.to_string()),
            is_remembered: true,
        };
        self.0.iter().map(task).collect()
    }

    /// The scenario of a seed.
    pub(super) fn scenario(&self, seed: u64) -> Option<&Scenario> {
        self.0.get(&seed)
    }

    pub(super) fn now(&self, attempt: Attempt) -> Now {
        let known = self.0.get(&attempt.seed).and_then(|it| it.run_as.known.clone());
        match (known, attempt.passed()) {
            (None, true) => Now::Passes,
            (None, false) => Now::Fails(attempt),
            (Some(known), false) => Now::FailsAsKnown(known),
            (Some(known), true) => {
                let reason = fixed(&known);
                let verdict = Verdict::Liveness.to_string();
                let symptom = Symptom { verdict, what: reason.clone() };
                Now::Fails(Attempt { symptom, reason: Some(reason), ..attempt })
            }
        }
    }
}
