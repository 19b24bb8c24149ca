//! Failures grouped by cause, and the causes that are already known.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{cause::FailureCause, failure::FuzzFailure};

#[derive(Debug, Serialize)]
pub(crate) struct FailureGroup<'a> {
    pub cause: &'a FailureCause,
    /// The failing seeds, in ascending order.
    pub seeds: Vec<u64>,
    /// The failure that represents the group in reports. Only this one is shrunk.
    pub example: &'a FuzzFailure,
}

/// A known bug and the fuzzing seeds that hit it. Each known bug comes from a scenario file marked `known to fail`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KnownFailureCause {
    pub cause: FailureCause,
    pub file: String,
    /// The text of the scenario's `known to fail` line.
    pub note: String,
    /// The seeds that failed with this cause, in ascending order.
    pub seeds: Vec<u64>,
}

impl KnownFailureCause {
    pub(crate) fn add_seed(&mut self, seed: u64) {
        self.seeds.insert(self.seeds.partition_point(|other| *other < seed), seed);
    }
}

/// Groups failures by cause. The result does not depend on the order of `failures`.
pub(crate) fn group_by_cause(failures: &[FuzzFailure]) -> Vec<FailureGroup<'_>> {
    let mut groups: BTreeMap<&FailureCause, FailureGroup<'_>> = BTreeMap::new();
    for found in failures {
        let cause = &found.attempt.cause;
        let group =
            groups.entry(cause).or_insert(FailureGroup { cause, seeds: vec![], example: found });
        group.seeds.push(found.attempt.seed);
        if sort_key_for_choosing_example(found) < sort_key_for_choosing_example(group.example) {
            group.example = found;
        }
    }
    groups.values_mut().for_each(|group| group.seeds.sort_unstable());
    groups.into_values().collect()
}

/// Returns the sort key for choosing which of several equivalent failures a report shows; the lowest wins. Prefers a
/// scenario that is already shrunk or saved, then a shorter scenario, then a lower seed.
fn sort_key_for_choosing_example(failure: &FuzzFailure) -> (bool, usize, u64) {
    (!failure.is_saved && failure.tried == 0, failure.lines, failure.attempt.seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_has_one_group_with_its_seeds_and_its_shortest_scenario() {
        let failures = [(9, "a", 30), (2, "b", 50), (7, "a", 10), (4, "a", 20)];
        let failures = failures.map(|(seed, what, lines)| FuzzFailure {
            lines,
            ..FuzzFailure::example_for_tests(seed, what)
        });
        let groups = group_by_cause(&failures);
        let groups: Vec<_> =
            groups.iter().map(|it| (&it.seeds[..], it.example.attempt.seed)).collect();
        assert_eq!(groups, [(&[4, 7, 9][..], 7), (&[2], 2)]);
    }
}
