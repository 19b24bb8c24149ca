//! Compares the commands that the controller has run in pods during one step.

use std::collections::BTreeSet;

use super::compare::{StepComparison, difference};
use crate::cluster::search::difference::{Check, Difference};

impl StepComparison<'_> {
    /// Finds the commands that every sample has run and the trial has not, and those that no sample knows.
    pub(super) fn compare_commands(&self) -> Vec<Difference> {
        let (first, actual) = (&self.samples[0].log.commands, &self.actual.log.commands);
        let all_have = |it: &&String| self.samples.iter().all(|run| run.log.commands.contains(*it));
        let earlier = self.reference.steps.range(..=self.step).flat_map(|(_, it)| &it.records);
        let known: BTreeSet<&String> = earlier.flat_map(|it| &it.log.commands).collect();
        let mut missing: Vec<&String> = first.difference(actual).filter(all_have).collect();
        let mut new: Vec<&String> = actual.iter().filter(|it| !known.contains(it)).collect();
        // With a random argument, a command is new in every run.
        let varying = first.iter().filter(|it| !all_have(it));
        for command in
            varying.filter(|it| self.samples.iter().all(|run| has_like(&run.log.commands, it)))
        {
            missing.extend((!has_like(actual, command)).then_some(command));
            new.retain(|it| !are_alike(it, command));
        }
        let describe = |command: &String, is_new: bool| Difference {
            expected: (!is_new).then(|| "run".to_owned()),
            actual: is_new.then(|| "run".to_owned()),
            ..difference(Check::Commands, &format!("exec {command}"), None)
        };
        let missing = missing.into_iter().map(|it| describe(it, false));
        missing.chain(new.into_iter().map(|it| describe(it, true))).collect()
    }
}

fn has_like(commands: &BTreeSet<String>, command: &str) -> bool {
    commands.iter().any(|it| are_alike(it, command))
}

/// Whether two lines of the form `POD: PROGRAM ARGUMENTS` have the same program and number of arguments.
fn are_alike(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|it| (it.split(' ').nth(1), it.split(' ').count()));
    one == other
}
