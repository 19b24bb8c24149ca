//! Tells a race in the controller from a free choice, when two runs without a fault differ.
//!
//! A choice gives a field a new value in both runs, as with a zone, or puts the same value in another place, as with a
//! leader or the order of a list. A race leaves work undone in one run, or gives it another number of objects or another
//! health.

use std::collections::BTreeSet;

use super::{
    commands::describe_commands,
    compare::{StepComparison, describe_replacement, difference},
};
use crate::cluster::search::{
    difference::{Check, Difference},
    normalize::{Fields, kind_of},
    record::StepRecord,
    snapshot::CapturedObject,
};

impl StepComparison<'_> {
    /// Returns the differences from the first sample that neither a choice nor a timer explains.
    pub(super) fn races(&self) -> Vec<Difference> {
        let keys = self.runs().into_iter().flat_map(|it| self.objects_of(it).keys());
        let mut races = Vec::new();
        for key in keys.collect::<BTreeSet<_>>() {
            let [usual, actual] = self.runs().map(|it| self.objects_in(it, key));
            if usual.len() == actual.len() {
                let paths = self.variation.get(*key).into_iter().flat_map(|it| it.varying_fields());
                races.extend(paths.filter_map(|path| self.find_field_race(key, path)));
            } else if self.differs_by_chance(|it| self.objects_in(it, key).len())
                && !self.agree_in(|it| objects_of_kind(it, key).count())
            {
                races.push(self.describe_count(key, usual, actual));
            }
        }
        races.extend(self.find_command_races());
        races.retain(|it| !self.names_node(it));
        races
    }

    fn runs(&self) -> [&StepRecord; 2] {
        [&self.samples[0], self.actual]
    }

    fn agree_in(&self, count: impl Fn(&StepRecord) -> usize) -> bool {
        count(&self.samples[0]) == count(self.actual)
    }

    /// The scheduler picks one of equal nodes at random, and a controller may record or follow that.
    fn names_node(&self, Difference { object, field, expected, actual, .. }: &Difference) -> bool {
        let texts = [field, expected, actual].into_iter().flatten().chain([object]);
        let mut names = texts.flat_map(|it| it.split(['/', ' ', '"']));
        names.any(|it| !self.objects_in(self.actual, &format!("Node {it}")).is_empty())
    }

    fn find_command_races(&self) -> Vec<Difference> {
        let [usual, actual] = self.runs().map(|it| self.count_commands(it));
        let [usual, actual] = [usual, actual].map(|it| it.into_keys().collect::<BTreeSet<_>>());
        let has_ever_run = |record: &StepRecord, pattern: &str| {
            record.history().any(|it| self.count_commands(it).contains_key(pattern))
        };
        let describe = |it: &&str| {
            describe_commands(it, usual.contains(it).into(), actual.contains(it).into())
        };
        let differing = usual.symmetric_difference(&actual);
        let race =
            differing.filter(|pattern| self.differs_by_chance(|it| has_ever_run(it, pattern)));
        race.map(describe).collect()
    }

    fn find_field_race(&self, key: &str, path: &str) -> Option<Difference> {
        let objects = self.runs().map(|it| self.objects_in(it, key));
        let is_derived = objects.concat().iter().all(|it| it.is_derived());
        let [usual, actual] = objects.map(|it| sorted_by_field(it, path));
        let sides = usual.into_iter().zip(actual).find(|(a, b)| a.get(path) != b.get(path))?;
        let values = [sides.0.get(path), sides.1.get(path)];
        let is_random = self.variation[key].is_random(path) && !is_health(path, values);
        let is_race = if values.contains(&None) {
            self.differs_by_chance(|it| self.values_in(it, key, path).iter().flatten().count())
        } else if is_random {
            // A status may record each reconcile.
            !path.starts_with("/status/")
                && self.differs_by_chance(|it| self.is_replaced(it, key, path))
        } else {
            (is_health(path, values) || self.has_only_one_run_changed(key, path))
                && self.differs_by_chance(|it| self.values_in(it, key, path))
        };
        let minor = self.excuse_field(key, path, sides.into(), is_derived);
        if !is_race {
            None
        } else if is_random && !values.contains(&None) {
            let is_replaced = self.is_replaced(self.actual, key, path)?;
            Some(Difference { minor, ..describe_replacement(key, path, is_replaced) })
        } else {
            let [expected, actual] = values.map(Option::<&String>::cloned);
            let race =
                Difference { expected, actual, minor, ..difference(Check::State, key, Some(path)) };
            let mut values = values.into_iter().flatten().map(|it| (!is_random).then_some(it));
            (!values.all(|it| self.has_only_moved(key, path, it))).then_some(race)
        }
    }

    /// Whether both runs have `value`, or any value, equally often in such fields of all objects of this kind.
    fn has_only_moved(&self, key: &str, path: &str, value: Option<&String>) -> bool {
        let is_place = |other: &str| {
            // `ready` and `degraded` trade their values when a run fails.
            let is_same_field = path.rsplit('/').next() == other.rsplit('/').next();
            is_like(path, other) && (is_same_field || !is_health(path, [value, None]))
        };
        self.agree_in(|record| {
            let fields = objects_of_kind(record, key).flat_map(|it| it.fields());
            fields.filter(|it| is_place(it.0) && value.is_none_or(|value| value == it.1)).count()
        })
    }

    /// Whether one run has kept the field's value, and the other has one that no sample had before the step.
    fn has_only_one_run_changed(&self, key: &str, path: &str) -> bool {
        let values = |record: &StepRecord| BTreeSet::from_iter(self.values_in(record, key, path));
        let had_before = |record: &StepRecord, run: &StepRecord| {
            record.previous.as_deref().is_some_and(|it| values(it) == values(run))
        };
        let is_new = |run| !self.samples.iter().any(|it| had_before(it, run));
        self.runs().into_iter().any(|it| had_before(it, it)) && self.runs().into_iter().any(is_new)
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

fn objects_of_kind<'a>(
    record: &'a StepRecord,
    key: &'a str,
) -> impl Iterator<Item = &'a CapturedObject> {
    record.state.objects.iter().filter(|it| kind_of(&it.key) == kind_of(key))
}

fn sorted_by_field<'a>(objects: &[&'a CapturedObject], path: &str) -> Vec<&'a Fields> {
    let mut objects: Vec<_> = objects.iter().map(|it| it.fields()).collect();
    objects.sort_by_key(|it| it.get(path));
    objects
}

/// Whether two paths differ only in the items of lists, or in one key of a nested map. Each condition has its own meaning.
fn is_like(path: &str, other: &str) -> bool {
    let segments = || path.split('/').zip(other.split('/')).enumerate();
    let is_index = |it: &str| it.parse::<usize>().is_ok();
    let mut keys = segments().filter(|(_, (a, b))| a != b && !(is_index(a) && is_index(b)));
    path.split('/').count() == other.split('/').count()
        && keys.next().is_none_or(|(depth, _)| depth > 2 && !path.contains("/conditions/"))
        && keys.next().is_none()
}
