//! The steps of runs without a fault, with which the steps of other trials are compared.

mod command_patterns;
mod commands;
mod compare;
mod names;
mod races;
mod variation;

use std::{
    collections::{BTreeMap, BTreeSet},
    ptr,
    sync::{Arc, OnceLock},
};

use self::{
    command_patterns::CommandPatterns,
    compare::StepComparison,
    names::{ObjectsByKey, RandomNames},
    variation::Variation,
};
use super::{
    difference::Difference, fault::PlannedFault, record::StepRecord, snapshot::CapturedObject,
};

/// A comparison reads its step, and the two before it.
const COMPARED_STEPS: usize = 3;

/// The results of each step without a fault.
#[derive(Default)]
pub struct Reference {
    steps: BTreeMap<usize, StepSamples>,
    names: RandomNames,
}

#[derive(Default)]
struct StepSamples {
    records: Vec<Arc<StepRecord>>,
    /// By the key of the objects. It depends on the random names of all steps.
    variation: OnceLock<BTreeMap<String, Variation>>,
    command_patterns: OnceLock<CommandPatterns>,
}

impl StepSamples {
    fn command_patterns(&self) -> &CommandPatterns {
        self.command_patterns.get_or_init(|| {
            CommandPatterns::learn(&Vec::from_iter(self.records.iter().map(|it| &it.log.commands)))
        })
    }
}

impl Reference {
    /// Adds a step of a run that had no fault up to there. Its values are allowed after that step from now on.
    pub fn learn(&mut self, step: usize, record: &Arc<StepRecord>) {
        let StepSamples { records, command_patterns, .. } = self.steps.entry(step).or_default();
        *command_patterns = OnceLock::new();
        if let Some(first) = records.first() {
            self.names.learn(&first.state, &record.state);
        }
        records.push(Arc::clone(record));
        self.steps.values_mut().for_each(|it| it.variation = OnceLock::new());
    }

    pub(super) fn has_step(&self, step: usize) -> bool {
        self.steps.contains_key(&step)
    }

    /// Compares a step of the trial that had `fault`. A step without a sample has no differences.
    #[must_use]
    pub fn compare(
        &self,
        step: usize,
        actual: &StepRecord,
        fault: Option<&PlannedFault>,
    ) -> Vec<Difference> {
        let fault = fault.filter(|it| it.last_step() <= step);
        self.comparison(step, actual, fault).map(|it| it.differences()).unwrap_or_default()
    }

    /// Returns what a race in the controller has changed in a step without a fault, once the reference allows that step.
    #[must_use]
    pub fn find_races(&self, step: usize, actual: &StepRecord) -> Vec<Difference> {
        self.comparison(step, actual, None).map(|it| it.races()).unwrap_or_default()
    }

    fn comparison<'a>(
        &'a self,
        step: usize,
        actual: &'a StepRecord,
        fault: Option<&'a PlannedFault>,
    ) -> Option<StepComparison<'a>> {
        let samples = self.steps.get(&step)?;
        let (variation, samples) = (self.variation_of(samples), &samples.records);
        let runs = samples.iter().map(Arc::as_ref).chain([actual]);
        let records = runs.flat_map(|it| it.history().take(COMPARED_STEPS));
        let groups = records.map(|it| (ptr::from_ref(it), self.names.group(&it.state))).collect();
        Some(StepComparison { reference: self, samples, variation, step, actual, fault, groups })
    }

    /// Whether the step has only minor differences.
    #[must_use]
    pub fn allows(&self, step: usize, actual: &StepRecord, fault: Option<&PlannedFault>) -> bool {
        self.compare(step, actual, fault).iter().all(|it| it.minor.is_some())
    }

    /// Returns the names and fields that vary without a fault.
    #[must_use]
    pub fn varying_fields(&self) -> Vec<String> {
        let variations = self.steps.values().flat_map(|it| self.variation_of(it));
        let fields = variations
            .flat_map(|(key, it)| it.varying_paths().map(move |path| format!("{key} {path}")));
        self.names.patterns.iter().cloned().chain(fields.collect::<BTreeSet<_>>()).collect()
    }

    fn variation_of<'a>(&self, samples: &'a StepSamples) -> &'a BTreeMap<String, Variation> {
        samples.variation.get_or_init(|| {
            let groups: Vec<_> =
                samples.records.iter().map(|it| self.names.group(&it.state)).collect();
            let keys: BTreeSet<&str> = groups.iter().flat_map(BTreeMap::keys).copied().collect();
            let learn = |key: &str| {
                let objects: Vec<_> = groups.iter().map(|it| objects_at(it, key)).collect();
                let is_written = objects.concat().iter().any(|it| !it.is_untouched);
                is_written.then(|| (key.to_owned(), Variation::learn(&objects)))
            };
            keys.into_iter().filter_map(learn).collect()
        })
    }
}

fn objects_at<'a>(groups: &'a ObjectsByKey, key: &str) -> &'a [&'a CapturedObject] {
    groups.get(key).map_or(&[], Vec::as_slice)
}
