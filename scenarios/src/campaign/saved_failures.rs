//! Loads the failing scenarios that earlier campaigns saved, so that they run before new seeds.
//!
//! Invariant: only files named `fuzz-SEED.scenario` or marked `known to fail` are run. No file is changed or deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use chaos::text;

use super::reporter::CampaignReporter;
use crate::{
    fuzz::{failure, worker::FuzzWorkerTask},
    scenario::{Scenario, parse},
    worlds::MissingAbilities,
};

#[derive(Default)]
pub(super) struct SavedFailures {
    /// The scenarios from files named `fuzz-SEED.scenario`, by seed.
    by_seed: BTreeMap<u64, Scenario>,
    /// The scenario files that contain a `known to fail` line, whatever their file name. Sorted by path.
    pub(super) known: Vec<KnownFailureFile>,
}

pub(super) struct KnownFailureFile {
    pub(super) path: PathBuf,
    pub(super) note: String,
    pub(super) task: FuzzWorkerTask,
    /// Whether the file's name differs from `fuzz-SEED.scenario`, the name under which the fuzzer saves failures.
    pub(super) is_renamed: bool,
}

/// Returns the scenario files in `folder` that the fuzzer does not load as regression tests. Such a file is either not
/// named `fuzz-SEED.scenario` or cannot be parsed.
pub(crate) fn unloadable_scenario_files(folder: &Path) -> BTreeSet<PathBuf> {
    let is_loaded = |it: &Path| seed_from_file_name(it).is_some() && read_scenario(it).is_some();
    scenario_files_in(folder).filter(|path| !is_loaded(path)).collect()
}

fn scenario_files_in(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|file| file.path());
    files.filter(|path| path.extension().is_some_and(|it| it == "scenario"))
}

fn seed_from_file_name(path: &Path) -> Option<u64> {
    let seed = path.file_stem()?.to_str()?.strip_prefix("fuzz-")?.parse().ok()?;
    (failure::scenario_path(path.parent()?, seed) == path).then_some(seed)
}

fn read_scenario(path: &Path) -> Option<Scenario> {
    parse(&text::read_file(path).ok()?).ok()
}

impl SavedFailures {
    /// Loads the saved scenarios in `folder`. Warns about and skips a `fuzz-SEED.scenario` file that cannot be parsed,
    /// and a scenario that fails `fit_to_world`. The caller runs `regressions`, so only those marked `known to fail` are loaded.
    pub(super) fn load(
        folder: &Path,
        regressions: &[PathBuf],
        fit_to_world: impl Fn(Scenario) -> Result<Scenario, MissingAbilities>,
        reporter: &mut dyn CampaignReporter,
    ) -> Self {
        let mut saved = Self::default();
        for path in scenario_files_in(folder).chain(regressions.to_vec()).collect::<BTreeSet<_>>() {
            let named_seed = seed_from_file_name(&path).filter(|_| !regressions.contains(&path));
            let Some(scenario) = read_scenario(&path) else {
                if named_seed.is_some() {
                    reporter
                        .note(&format!("skipping an unreadable scenario file: {}", path.display()));
                }
                continue;
            };
            let warn = |it: &MissingAbilities| {
                reporter.note(&format!("skipped {}: {}", path.display(), it.summary()))
            };
            let Ok(scenario) = fit_to_world(scenario).inspect_err(warn) else { continue };
            if let Some(note) = scenario.run_as.known.clone() {
                let seed = named_seed.or(scenario.run_as.seed).unwrap_or(1);
                let task = FuzzWorkerTask {
                    tag: saved.known.len(),
                    ..worker_task_for_saved_scenario(seed, &scenario)
                };
                let is_renamed = named_seed.is_none();
                saved.known.push(KnownFailureFile { path, note, task, is_renamed });
            }
            saved.by_seed.extend(named_seed.map(|seed| (seed, scenario)));
        }
        saved
    }

    pub(super) fn len(&self) -> usize {
        self.by_seed.len()
    }

    pub(super) fn record_pass(&mut self, seed: u64) {
        self.by_seed.remove(&seed);
    }

    pub(super) fn seeds_that_still_fail(&self) -> BTreeSet<u64> {
        self.by_seed.keys().copied().collect()
    }

    /// Returns a task for each saved scenario that is not marked `known to fail`.
    pub(super) fn regression_tasks(&self) -> Vec<FuzzWorkerTask> {
        let unmarked = self.by_seed.iter().filter(|(_, scenario)| scenario.run_as.known.is_none());
        unmarked.map(|(seed, scenario)| worker_task_for_saved_scenario(*seed, scenario)).collect()
    }

    pub(super) fn scenario_for_seed(&self, seed: u64) -> Option<&Scenario> {
        self.by_seed.get(&seed)
    }
}

fn worker_task_for_saved_scenario(seed: u64, scenario: &Scenario) -> FuzzWorkerTask {
    let scenario = Some(scenario.to_string());
    FuzzWorkerTask { scenario, is_remembered: true, ..FuzzWorkerTask::from_seed(seed) }
}
