//! Compares the objects of one step with the reference: their settled state, and their creations and deletions.

use std::{
    collections::{BTreeMap, BTreeSet},
    ptr,
    sync::Arc,
};

use super::{
    Reference,
    names::ObjectsByKey,
    objects_at,
    variation::{RANDOM_KEYS, Variation, sorted_values},
};
use crate::{
    api::CreateDeleteCounts,
    cluster::search::{
        difference::{Check, Difference, MinorDifference},
        fault::PlannedFault,
        normalize::Fields,
        record::StepRecord,
        snapshot::{CREATION_FIELD, CapturedObject},
    },
};

/// The kinds in which controllers keep earlier versions of a spec.
const HISTORY_KINDS: [&str; 2] = ["ControllerRevision ", "ReplicaSet "];

pub(super) struct StepComparison<'a> {
    pub(super) reference: &'a Reference,
    pub(super) samples: &'a [Arc<StepRecord>],
    pub(super) variation: &'a BTreeMap<String, Variation>,
    pub(super) step: usize,
    pub(super) actual: &'a StepRecord,
    pub(super) fault: Option<&'a PlannedFault>,
    /// The objects of the trial and the samples, after this step and those just before it.
    pub(super) groups: BTreeMap<*const StepRecord, ObjectsByKey<'a>>,
}

pub(super) fn difference(check: Check, object: &str, field: Option<&str>) -> Difference {
    let (object, field) = (object.to_owned(), field.map(str::to_owned));
    Difference { check, object, field, expected: None, actual: None, minor: None }
}

/// Shows a single object or command as present or absent, and more of them as a count.
pub(super) fn count_difference(
    check: Check,
    object: &str,
    expected: usize,
    actual: usize,
) -> Difference {
    let is_counted = expected + actual > 1;
    let show = |count: usize| (is_counted || count > 0).then(|| count.to_string());
    let (expected, actual) = (show(expected), show(actual));
    Difference { expected, actual, ..difference(check, object, is_counted.then_some("count")) }
}

impl StepComparison<'_> {
    pub(super) fn differences(&self) -> Vec<Difference> {
        let actual = self.objects_of(self.actual);
        let samples: Vec<_> = self.samples.iter().map(|it| self.objects_of(it)).collect();
        let keys: BTreeSet<&str> = actual.keys().chain(samples[0].keys()).copied().collect();
        let mut differences = Vec::new();
        for key in keys {
            let expected: Vec<_> = samples.iter().map(|it| objects_at(it, key)).collect();
            differences.extend(self.compare_objects(key, &expected, objects_at(actual, key)));
        }
        if !self.has_missed_step() {
            let churn = self.compare_churn(actual, &differences);
            differences.extend(churn);
            differences.extend(self.compare_commands());
        }
        differences
    }

    fn has_missed_step(&self) -> bool {
        matches!(self.fault, Some(PlannedFault::MissedStep { .. }))
    }

    fn has_other_history(&self) -> bool {
        self.fault.is_some_and(PlannedFault::changes_history)
    }

    /// Compares the objects that share `key` with those of each sample.
    fn compare_objects(
        &self,
        key: &str,
        samples: &[&[&CapturedObject]],
        actual: &[&CapturedObject],
    ) -> Vec<Difference> {
        let Some(expected) = samples.iter().find(|it| it.len() == actual.len()) else {
            let is_new = !self.is_inherited(|record| self.objects_in(record, key).len());
            return is_new
                .then(|| self.describe_count(key, samples[0], actual))
                .into_iter()
                .collect();
        };
        if expected.iter().chain(actual).all(|it| it.is_untouched) {
            return Vec::new();
        }
        let is_derived = expected.iter().chain(actual).all(|it| it.is_derived());
        let [expected_step, actual_step] =
            [expected, actual].map(|it| it.iter().map(|it| it.creation_step).max());
        let no_variation = Variation::default();
        let variation = self.variation.get(key).unwrap_or(&no_variation);
        let [expected, masked] = [expected, actual].map(|it| variation.mask(it));
        let mut differences = Vec::new();
        for (expected, actual) in expected.iter().zip(&masked).filter(|(a, b)| a != b) {
            let paths: BTreeSet<&String> = expected.keys().chain(actual.keys()).collect();
            let paths =
                paths.into_iter().filter(|it| *it != CREATION_FIELD || !self.has_missed_step());
            for path in paths.filter(|path| expected.get(*path) != actual.get(*path)) {
                if self.is_inherited(|record| self.values_in(record, key, path))
                    && !path.ends_with(RANDOM_KEYS)
                {
                    continue;
                }
                let is_recreated = path == CREATION_FIELD && actual_step > expected_step;
                differences.push(Difference {
                    expected: expected.get(path).cloned(),
                    actual: actual.get(path).cloned(),
                    minor: self.excuse_field(key, path, [expected, actual], is_derived),
                    ..difference(
                        if is_recreated { Check::Churn } else { Check::State },
                        key,
                        Some(path),
                    )
                });
            }
        }
        if !is_derived && !self.has_other_history() {
            differences.extend(
                variation.random_fields().filter_map(|it| self.compare_random_value(key, it)),
            );
        }
        differences
    }

    pub(super) fn objects_of(&self, record: &StepRecord) -> &ObjectsByKey<'_> {
        &self.groups[&ptr::from_ref(record)]
    }

    pub(super) fn objects_in(&self, record: &StepRecord, key: &str) -> &[&CapturedObject] {
        objects_at(self.objects_of(record), key)
    }

    pub(super) fn values_in(
        &self,
        record: &StepRecord,
        key: &str,
        path: &str,
    ) -> Vec<Option<&String>> {
        sorted_values(self.objects_in(record, key).iter().map(|it| it.fields()), path)
    }

    /// Whether the step has changed a property neither in the trial nor in any sample. If it differs, it did so before
    /// the fault.
    fn is_inherited<'a, T: PartialEq>(&'a self, property: impl Fn(&'a StepRecord) -> T) -> bool {
        let is_unchanged = |record: &'a StepRecord, steps: usize| {
            let earlier = record.history().nth(steps);
            earlier.is_some_and(|it| property(it) == property(record))
        };
        let steps = 1 + usize::from(self.has_missed_step());
        is_unchanged(self.actual, 1) && self.samples.iter().all(|it| is_unchanged(it, steps))
    }

    pub(super) fn describe_count(
        &self,
        key: &str,
        expected: &[&CapturedObject],
        actual: &[&CapturedObject],
    ) -> Difference {
        let is_derived = expected.iter().chain(actual).all(|it| it.is_derived())
            && !self.has_controller_deleted(key);
        let is_history =
            self.has_other_history() && HISTORY_KINDS.iter().any(|it| key.starts_with(it));
        let minor = if is_history {
            Some(MinorDifference::History)
        } else {
            is_derived.then_some(MinorDifference::DerivedObject)
        };
        Difference { minor, ..count_difference(Check::State, key, expected.len(), actual.len()) }
    }

    /// A deletion leaves no field manager behind.
    fn has_controller_deleted(&self, key: &str) -> bool {
        let mut deleted = self.samples[0].log.deleted.iter().chain(&self.actual.log.deleted);
        deleted.any(|it| self.reference.names.mask_key(it) == key)
    }

    pub(super) fn excuse_field(
        &self,
        key: &str,
        path: &str,
        sides: [&Fields; 2],
        is_derived: bool,
    ) -> Option<MinorDifference> {
        let counts_versions = || {
            let name = path.rsplit('/').next().unwrap_or_default().to_lowercase();
            (name.ends_with("revision") || name.contains("revision-history"))
                || (name.contains("generation") && name != "observedgeneration")
                || HISTORY_KINDS.iter().any(|it| key.starts_with(it)) && !path.starts_with("/spec")
        };
        if path == CREATION_FIELD {
            // Pods that only one run has restarted may have another configuration.
            (is_derived && self.has_other_history()).then_some(MinorDifference::History)
        } else if is_derived {
            Some(MinorDifference::DerivedObject)
        } else if self.has_other_history() && counts_versions() {
            Some(MinorDifference::History)
        } else {
            is_in_absent_false_condition(path, sides).then_some(MinorDifference::AbsentCondition)
        }
    }

    /// A random value, such as a password, has to change in the same steps as in the samples.
    fn compare_random_value(&self, key: &str, path: &str) -> Option<Difference> {
        let actual = self.is_replaced(self.actual, key, path).filter(|_| path != CREATION_FIELD)?;
        // A status may record each reconcile.
        let differs = !(actual && path.starts_with("/status/"))
            && self.samples.iter().all(|it| self.is_replaced(it, key, path) == Some(!actual));
        differs.then(|| describe_replacement(key, path, actual))
    }

    /// Whether the step has changed a field. `None` unless exactly one object has it before and after the step.
    pub(super) fn is_replaced(&self, record: &StepRecord, key: &str, path: &str) -> Option<bool> {
        let values = [record.previous.as_deref()?, record].map(|it| self.values_in(it, key, path));
        match values.each_ref().map(Vec::as_slice) {
            [[Some(before)], [Some(now)]] => Some(before != now),
            _ => None,
        }
    }

    fn masked_churn<'a>(&'a self, record: &'a StepRecord) -> BTreeMap<&'a str, CreateDeleteCounts> {
        let mut churn = BTreeMap::<_, CreateDeleteCounts>::new();
        for (key, counts) in &record.churn {
            let sum = churn.entry(self.reference.names.mask_key(key)).or_default();
            (sum.created, sum.deleted) =
                (sum.created + counts.created, sum.deleted + counts.deleted);
        }
        churn
    }

    /// Finds the objects that the trial has deleted and created again more often than any sample.
    fn compare_churn(&self, objects: &ObjectsByKey, known: &[Difference]) -> Vec<Difference> {
        let samples: Vec<_> = self.samples.iter().map(|it| self.masked_churn(it)).collect();
        let compare = |(key, actual): (&str, CreateDeleteCounts)| {
            let expected = samples.iter().map(|it| it.get(key).copied().unwrap_or_default());
            let expected = expected.max_by_key(|it| it.deleted)?;
            let is_reported = known.iter().any(|it| it.object == key && it.minor.is_none());
            if actual.deleted <= expected.deleted
                || actual.created <= expected.created
                || is_reported
            {
                return None;
            }
            let minor = match objects_at(objects, key) {
                [] => Some(MinorDifference::TemporaryObject),
                _ if key.starts_with("PersistentVolumeClaim ") => None,
                it => it.iter().all(|it| it.is_derived()).then_some(MinorDifference::DerivedObject),
            };
            let show = |it: CreateDeleteCounts| Some(format!("{} and {}", it.created, it.deleted));
            Some(Difference {
                expected: show(expected),
                actual: show(actual),
                minor,
                ..difference(Check::Churn, key, Some("creations and deletions"))
            })
        };
        self.masked_churn(self.actual).into_iter().filter_map(compare).collect()
    }
}

pub(super) fn describe_replacement(key: &str, path: &str, is_replaced: bool) -> Difference {
    let show = |is_new| {
        let text =
            if is_new { "a new random value" } else { "the random value from the step before" };
        Some(format!("<{text}>"))
    };
    let (expected, actual) = (show(!is_replaced), show(is_replaced));
    Difference { expected, actual, ..difference(Check::State, key, Some(path)) }
}

/// Whether `path` is in a condition that is `False` on one side, and absent on the other.
fn is_in_absent_false_condition(path: &str, sides: [&Fields; 2]) -> bool {
    let Some((condition, _)) = path.rsplit_once('/') else { return false };
    let mut states = sides.map(|it| it.get(&format!("{condition}/status")).map(String::as_str));
    states.sort_unstable();
    condition.starts_with("/status/conditions/") && states == [None, Some("\"False\"")]
}
