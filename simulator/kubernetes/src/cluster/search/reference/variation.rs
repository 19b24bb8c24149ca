//! Learns which names and fields differ between runs without a fault, and masks them.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::search::{
    normalize::{Fields, is_at_or_below},
    snapshot::{CapturedObject, Snapshot},
};

const WORD_SEPARATORS: [char; 4] = [' ', '/', '-', '.'];
const RANDOM_WORD: &str = "*";
const RANDOM_VALUE: &str = "<varies>";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mask {
    /// The field exists in every run, with a random value.
    Value,
    /// The field and those below it may even be absent.
    Subtree,
}

#[derive(Clone, Default)]
pub(super) struct Variation {
    /// Keys of objects in which some words are [`RANDOM_WORD`], such as a hash.
    key_patterns: BTreeSet<String>,
    /// The keys that two runs have had. No pattern covers them.
    stable_keys: BTreeSet<String>,
    masks: BTreeMap<String, BTreeMap<String, Mask>>,
}

pub(super) type ObjectsByKey<'a> = BTreeMap<&'a str, Vec<&'a CapturedObject>>;

impl Variation {
    pub(super) fn learn(&mut self, first: &Snapshot, other: &Snapshot) {
        let [keys, other_keys] =
            [first, other].map(|it| it.objects.iter().map(|it| &it.key).collect::<BTreeSet<_>>());
        self.stable_keys.extend(keys.intersection(&other_keys).map(|it| (*it).clone()));
        let patterns = find_key_patterns(&self.group(first), &self.group(other));
        self.key_patterns.extend(patterns);
        let (mut learned, others) = (Vec::new(), self.group(other));
        for (key, objects) in self.group(first) {
            let Some(others) = others.get(key).filter(|it| !are_untouched(&objects, it)) else {
                continue;
            };
            let [one, other] = [&objects, others].map(|it| self.masked_fields(key, it));
            if one.len() == other.len() {
                let masks = one.iter().zip(&other).flat_map(|(one, other)| find_masks(one, other));
                learned.extend(masks.map(|mask| (key.to_owned(), mask)));
            }
        }
        for (key, (path, mask)) in learned {
            self.masks.entry(key).or_default().insert(path, mask);
        }
    }

    /// Returns the pattern that `key` matches, or else the key.
    pub(super) fn mask_key<'a>(&'a self, key: &'a str) -> &'a str {
        let matches = |pattern: &&String| {
            words(pattern).count() == words(key).count()
                && words(pattern).zip(words(key)).all(|(own, it)| own == it || own == RANDOM_WORD)
        };
        let pattern =
            self.key_patterns.iter().find(matches).filter(|_| !self.stable_keys.contains(key));
        pattern.map_or(key, String::as_str)
    }

    pub(super) fn group<'a>(&'a self, snapshot: &'a Snapshot) -> ObjectsByKey<'a> {
        let mut groups = ObjectsByKey::new();
        for object in &snapshot.objects {
            groups.entry(self.mask_key(&object.key)).or_default().push(object);
        }
        groups
    }

    /// Returns the fields of the objects that share `key`, in an order that does not depend on random values.
    pub(super) fn masked_fields(&self, key: &str, objects: &[&CapturedObject]) -> Vec<Fields> {
        let mask_object = |object: &&CapturedObject| {
            let mut fields = object.fields().clone();
            for (masked, mask) in self.masks.get(key).into_iter().flatten() {
                match mask {
                    Mask::Subtree => fields.retain(|path, _| !is_at_or_below(path, masked)),
                    Mask::Value => {
                        fields.get_mut(masked).into_iter().for_each(|it| *it = RANDOM_VALUE.into());
                    }
                }
            }
            fields
        };
        let mut all: Vec<Fields> = objects.iter().map(mask_object).collect();
        all.sort();
        all
    }

    pub(super) fn random_values(&self, key: &str) -> impl Iterator<Item = &String> {
        let masks = self.masks.get(key).into_iter().flatten();
        masks.filter(|(_, mask)| **mask == Mask::Value).map(|(path, _)| path)
    }

    pub(super) fn describe(&self) -> Vec<String> {
        let fields = self
            .masks
            .iter()
            .flat_map(|(key, masks)| masks.keys().map(move |path| format!("{key} {path}")));
        self.key_patterns.iter().cloned().chain(fields).collect()
    }
}

pub(super) fn are_untouched(some: &[&CapturedObject], others: &[&CapturedObject]) -> bool {
    some.iter().chain(others).all(|it| it.is_untouched)
}

fn words(key: &str) -> impl Iterator<Item = &str> {
    key.split(WORD_SEPARATORS)
}

/// Pairs each key that only `one` has with the most similar key that only `other` has.
fn find_key_patterns(one: &ObjectsByKey, other: &ObjectsByKey) -> Vec<String> {
    let unmatched: Vec<&str> = other.keys().copied().filter(|it| !one.contains_key(it)).collect();
    let find_pattern = |key: &&str| {
        let is_alike = |it: &&&str| {
            words(it).next() == words(key).next() && words(it).count() == words(key).count()
        };
        let differing = |it: &&&str| words(it).zip(words(key)).filter(|(a, b)| a != b).count();
        let closest = unmatched.iter().filter(is_alike).min_by_key(differing)?;
        let parts =
            key.split_inclusive(WORD_SEPARATORS).zip(words(closest)).map(|(part, other)| {
                let word = part.trim_end_matches(WORD_SEPARATORS);
                [if word == other { word } else { RANDOM_WORD }, &part[word.len()..]].concat()
            });
        Some(parts.collect())
    };
    one.keys().filter(|key| !other.contains_key(*key)).filter_map(find_pattern).collect()
}

fn find_masks(one: &Fields, other: &Fields) -> Vec<(String, Mask)> {
    let differing =
        one.iter().filter(|(path, value)| other.get(*path).is_some_and(|it| it != *value));
    let mut masks: Vec<_> = differing.map(|(path, _)| (path.clone(), Mask::Value)).collect();
    let [only_one, only_other] =
        [(one, other), (other, one)].map(|(it, rest)| extra_fields(it, rest));
    for (extra, opposite) in [(&only_one, &only_other), (&only_other, &only_one)] {
        for path in extra {
            // If both runs have a field of their own in one map, its keys are random.
            let has_random_keys = opposite.iter().any(|it| parent(it) == parent(path));
            let masked = if has_random_keys { parent(path) } else { path };
            masks.push((masked.to_owned(), Mask::Subtree));
        }
    }
    masks
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Returns the topmost paths that `fields` has and `other` lacks.
fn extra_fields<'a>(fields: &'a Fields, other: &Fields) -> BTreeSet<&'a str> {
    let is_absent = |path: &&str| {
        let below = format!("{path}/");
        !other.contains_key(*path)
            && !other.range(below.clone()..).next().is_some_and(|it| it.0.starts_with(&below))
    };
    let topmost = |path: &'a String| {
        let ancestors = path.match_indices('/').skip(1).map(|(end, _)| &path[..end]);
        ancestors.chain([path.as_str()]).find(is_absent).unwrap_or(path)
    };
    fields.keys().filter(|path| !other.contains_key(*path)).map(topmost).collect()
}
