//! Tells a race in the controller from a free choice, when two runs without a fault differ.
//!
//! A choice, such as a zone or the order of a list, gives a field a new value in both runs. A race leaves work undone in
//! one run, or gives it another number of objects or another health.

use std::collections::BTreeSet;

use super::{
    commands::describe_commands,
    compare::{StepComparison, difference},
    objects_at,
};
use crate::cluster::search::{
    difference::{Check, Difference},
    record::StepRecord,
    snapshot::CapturedObject,
};

impl StepComparison<'_> {
    /// Returns the differences from the first sample that neither a choice nor a timer explains.
    pub(super) fn races(&self) -> Vec<Difference> {
        let groups =
            [&self.samples[0], self.actual].map(|it| self.reference.names.group(&it.state));
        let keys: BTreeSet<&str> = groups.iter().flat_map(|it| it.keys()).copied().collect();
        let mut races = Vec::new();
        for key in keys {
            let [usual, actual] = groups.each_ref().map(|it| objects_at(it, key));
            if usual.len() == actual.len() {
                races.extend(self.find_field_races(key, [usual, actual]));
            } else if self.differs_by_chance(|it| self.objects_in(it, key).count()) {
                races.push(self.describe_count(key, usual, actual));
            }
        }
        let commands = [&self.samples[0], self.actual].map(|it| self.count_commands(it));
        for pattern in commands.iter().flat_map(|it| it.keys()).collect::<BTreeSet<_>>() {
            if self.differs_by_chance(|it| self.has_ever_run(it, pattern)) {
                let [usual, actual] = commands.each_ref().map(|it| it.contains_key(pattern));
                races.push(describe_commands(pattern, usual.into(), actual.into()));
            }
        }
        races
    }

    fn has_ever_run(&self, record: &StepRecord, pattern: &str) -> bool {
        record.history().any(|it| self.count_commands(it).contains_key(pattern))
    }

    fn find_field_races(&self, key: &str, sides: [&[&CapturedObject]; 2]) -> Vec<Difference> {
        let Some(variation) = self.variation.get(key) else { return Vec::new() };
        let is_derived = sides.concat().iter().all(|it| it.is_derived());
        let describe = |path: &String| {
            let objects = sides.map(|it| {
                let mut objects: Vec<_> = it.iter().map(|it| it.fields()).collect();
                objects.sort_by_key(|it| it.get(path));
                objects
            });
            let (usual, actual) = objects[0]
                .iter()
                .zip(&objects[1])
                .find(|(usual, actual)| usual.get(path) != actual.get(path))?;
            let values = [usual.get(path), actual.get(path)];
            let is_race = if is_health(path, values)
                || (!variation.is_random(path) && self.has_only_one_run_changed(key, path))
            {
                self.differs_by_chance(|it| self.values_in(it, key, path))
            } else {
                self.differs_by_chance(|it| self.values_in(it, key, path).iter().flatten().count())
            };
            is_race.then(|| Difference {
                expected: values[0].cloned(),
                actual: values[1].cloned(),
                minor: self.excuse_field(key, path, [usual, actual], is_derived),
                ..difference(Check::State, key, Some(path))
            })
        };
        variation.varying_fields().filter_map(describe).collect()
    }

    /// Whether one run has kept the field's value, and the other has one that no sample had before the step.
    fn has_only_one_run_changed(&self, key: &str, path: &str) -> bool {
        let values = |record| {
            let values = self.values_in(record, key, path).into_iter();
            values.flatten().collect::<BTreeSet<_>>()
        };
        let before = |record: &StepRecord, now: &BTreeSet<&String>| {
            record.previous.as_deref().is_some_and(|it| {
                self.values_in(it, key, path).into_iter().flatten().collect::<BTreeSet<_>>() == *now
            })
        };
        let runs = [&self.samples[0], self.actual];
        let is_kept = |run| before(run, &values(run));
        let is_new = |run| !self.samples.iter().any(|it| before(it, &values(run)));
        runs.into_iter().any(is_kept) && runs.into_iter().any(is_new)
    }

    /// Whether the step has changed a property differently from a sample that agrees with the first, although both runs
    /// had the time for the other's changes.
    fn differs_by_chance<'a, T: PartialEq>(
        &'a self,
        property: impl Fn(&'a StepRecord) -> T,
    ) -> bool {
        let (usual, actual) = (property(&self.samples[0]), property(self.actual));
        let before = |record: &'a StepRecord| record.previous.as_deref().map(&property);
        usual != actual
            && self.samples.iter().any(|it| {
                property(it) == usual
                    && before(it) == before(self.actual)
                    && has_had_time(it, self.actual)
                    && has_had_time(self.actual, it)
            })
    }
}

/// Whether `run` has lasted until the last change of `other`. A timer may have started in any step.
fn has_had_time(run: &StepRecord, other: &StepRecord) -> bool {
    run.history().zip(other.history()).all(|(own, others)| {
        run.times.end - own.times.start >= other.times.last_change - others.times.start
    })
}

fn is_health(path: &str, values: [Option<&String>; 2]) -> bool {
    let is_boolean =
        |it: &String| ["true", "false", "\"True\"", "\"False\""].contains(&it.as_str());
    path == "/status/phase"
        || (path.starts_with("/status/") && values.into_iter().flatten().any(is_boolean))
}
