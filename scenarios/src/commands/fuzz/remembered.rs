//! Loads the failing scenarios that earlier campaigns saved, so that they run before new seeds.
//!
//! Invariant: only files named `fuzz-SEED.scenario` or marked `known to fail` are run. No file is changed or deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use crate::{
    fuzz::{found, worker::Task},
    scenario::{Scenario, parse},
    text,
};

/// The failing scenarios that earlier campaigns saved in the output directory.
#[derive(Default)]
pub(super) struct Remembered {
    /// The scenarios from files named `fuzz-SEED.scenario`, by seed.
    by_seed: BTreeMap<u64, Scenario>,
    /// The files of any name that are marked `known to fail`, sorted by path.
    pub(super) known: Vec<KnownFile>,
}

/// A saved scenario that is marked `known to fail`.
pub(super) struct KnownFile {
    pub(super) path: PathBuf,
    pub(super) note: String,
    pub(super) task: Task,
    /// Whether the file is no longer named `fuzz-SEED.scenario`.
    pub(super) is_renamed: bool,
}

/// Returns the scenario files in `folder` that a campaign skips because they were renamed or cannot be parsed.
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
    /// Loads the saved failures in `folder`. A `fuzz-SEED.scenario` file that cannot be parsed is skipped with a
    /// warning.
    pub(super) fn in_folder(folder: &Path) -> Self {
        let mut remembered = Self::default();
        for path in scenarios_in(folder).collect::<BTreeSet<_>>() {
            let named_seed = seed_of(&path);
            let Some(scenario) = read(&path) else {
                if named_seed.is_some() {
                    eprintln!("skipping an unreadable scenario file: {}", path.display());
                }
                continue;
            };
            if let Some(note) = scenario.run_as.known.clone() {
                let seed = named_seed.or(scenario.run_as.seed).unwrap_or(1);
                let task = Task { tag: remembered.known.len(), ..task(seed, &scenario) };
                let is_renamed = named_seed.is_none();
                remembered.known.push(KnownFile { path, note, task, is_renamed });
            }
            remembered.by_seed.extend(named_seed.map(|seed| (seed, scenario)));
        }
        remembered
    }

    pub(super) fn len(&self) -> usize {
        self.by_seed.len()
    }

    pub(super) fn seeds(&self) -> BTreeSet<u64> {
        self.by_seed.keys().copied().collect()
    }

    /// Returns a task for each saved scenario that is not marked `known to fail`.
    pub(super) fn tasks(&self) -> Vec<Task> {
        let unmarked = self.by_seed.iter().filter(|(_, scenario)| scenario.run_as.known.is_none());
        unmarked.map(|(seed, scenario)| task(*seed, scenario)).collect()
    }

    /// Returns the saved scenario for `seed`, if there is one.
    pub(super) fn scenario(&self, seed: u64) -> Option<&Scenario> {
        self.by_seed.get(&seed)
    }
}

fn task(seed: u64, scenario: &Scenario) -> Task {
    Task { scenario: Some(scenario.to_string()), is_remembered: true, ..Task::made_up(seed) }
}
