//! The steps of runs without a fault, with which the steps of other trials are compared.

mod compare;
mod variation;

use std::{collections::BTreeMap, sync::Arc};

use self::{compare::StepComparison, variation::Variation};
use super::{difference::Difference, fault::PlannedFault, record::StepRecord};

/// What a controller does without a fault, and what varies even then.
#[derive(Clone, Default)]
pub struct Reference {
    samples: BTreeMap<usize, Vec<Arc<StepRecord>>>,
    variation: Variation,
}

impl Reference {
    /// Adds a step of a run that had no fault up to there. Whatever differs from the earlier samples counts as random.
    pub fn learn(&mut self, step: usize, record: &Arc<StepRecord>) {
        let samples = self.samples.entry(step).or_default();
        if let Some(first) = samples.first() {
            self.variation.learn(&first.state, &record.state);
        }
        samples.push(Arc::clone(record));
    }

    pub(super) fn has_step(&self, step: usize) -> bool {
        self.samples.contains_key(&step)
    }

    /// Compares a step of the trial that had `fault`. A step without a sample has no differences.
    #[must_use]
    pub fn compare(
        &self,
        step: usize,
        actual: &StepRecord,
        fault: Option<&PlannedFault>,
    ) -> Vec<Difference> {
        let Some(samples) = self.samples.get(&step) else { return Vec::new() };
        let fault = fault.filter(|it| it.last_step() <= step);
        StepComparison { reference: self, samples, step, actual, fault }.differences()
    }

    /// Returns the names and fields that vary without a fault, and are therefore not compared.
    #[must_use]
    pub fn varying_fields(&self) -> Vec<String> {
        self.variation.describe()
    }
}
