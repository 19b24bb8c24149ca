//! What earlier campaigns have found, which is tried first.
//!
//! Owns: reading the files that lie in the folder of a campaign, and what it means that one passes.
//! Always holds: only files that a campaign has named are run; none is changed or deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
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

impl Remembered {
    /// Reads them; a file that says nothing any more that can be read is left out with a word.
    pub(super) fn in_folder(folder: &Path) -> Self {
        let files = fs::read_dir(folder).into_iter().flatten().flatten();
        let seeds = files.filter_map(|file| {
            let name = file.file_name().into_string().ok()?;
            name.strip_prefix("fuzz-")?.strip_suffix(".scenario")?.parse::<u64>().ok()
        });
        let read = seeds.filter_map(|seed| {
            let path = found::file(folder, seed);
            let scenario = text::read(&path).ok().and_then(|text| parse(&text).ok());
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
