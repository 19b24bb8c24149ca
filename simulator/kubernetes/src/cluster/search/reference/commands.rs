//! Compares the commands that the controller has run in pods during one step.

use std::collections::BTreeMap;

use super::compare::{StepComparison, count_difference};
use crate::cluster::search::{
    difference::{Check, Difference},
    record::StepRecord,
};

impl StepComparison<'_> {
    /// Finds the commands that every sample has run and the trial has not, and those that no sample knows.
    pub(super) fn compare_commands(&self) -> Vec<Difference> {
        let samples: Vec<_> = self.samples.iter().map(|it| self.count_commands(it)).collect();
        let actual = self.count_commands(self.actual);
        let missing = samples[0].keys().filter_map(|pattern| {
            let count_in = |run: &BTreeMap<&str, usize>| run.get(pattern).copied().unwrap_or(0);
            let (expected, actual) = (samples.iter().map(count_in).min()?, count_in(&actual));
            (actual < expected).then(|| describe_commands(pattern, expected, actual))
        });
        let is_new = |command: &&String| {
            let mut earlier = self.reference.steps.range(..=self.step);
            !earlier.any(|(_, it)| it.command_patterns().covers(command))
        };
        let new = self.actual.log.commands.iter().filter(is_new);
        missing.chain(new.map(|it| describe_commands(it, 0, 1))).collect()
    }

    pub(super) fn count_commands<'a>(&'a self, record: &'a StepRecord) -> BTreeMap<&'a str, usize> {
        self.reference.steps[&self.step].command_patterns().count(&record.log.commands)
    }
}

pub(super) fn describe_commands(pattern: &str, expected: usize, actual: usize) -> Difference {
    count_difference(Check::Commands, &format!("exec {pattern}"), expected, actual)
}
