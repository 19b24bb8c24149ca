//! Learns which parts of object names are random, so that the same object can be found in another run.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::search::snapshot::{CapturedObject, Snapshot};

const WORD_SEPARATORS: [char; 4] = [' ', '/', '-', '.'];
const RANDOM_WORD: &str = "*";

#[derive(Default)]
pub(super) struct RandomNames {
    /// Keys of objects in which some words are [`RANDOM_WORD`], such as a hash.
    pub(super) patterns: BTreeSet<String>,
    /// The keys that two runs have had. No pattern covers them.
    stable_keys: BTreeSet<String>,
}

pub(super) type ObjectsByKey<'a> = BTreeMap<&'a str, Vec<&'a CapturedObject>>;

impl RandomNames {
    pub(super) fn learn(&mut self, first: &Snapshot, other: &Snapshot) {
        let [keys, other_keys] =
            [first, other].map(|it| it.objects.iter().map(|it| &it.key).collect::<BTreeSet<_>>());
        self.stable_keys.extend(keys.intersection(&other_keys).map(|it| (*it).clone()));
        let patterns = find_key_patterns(&self.group(first), &self.group(other));
        self.patterns.extend(patterns);
    }

    /// Returns the pattern that `key` matches, or else the key.
    pub(super) fn mask_key<'a>(&'a self, key: &'a str) -> &'a str {
        let matches = |pattern: &&String| {
            words(pattern).count() == words(key).count()
                && words(pattern).zip(words(key)).all(|(own, it)| own == it || own == RANDOM_WORD)
        };
        let pattern = (!self.stable_keys.contains(key)).then(|| self.patterns.iter().find(matches));
        pattern.flatten().map_or(key, String::as_str)
    }

    pub(super) fn group<'a>(&'a self, snapshot: &'a Snapshot) -> ObjectsByKey<'a> {
        let mut groups = ObjectsByKey::new();
        for object in &snapshot.objects {
            groups.entry(self.mask_key(&object.key)).or_default().push(object);
        }
        groups
    }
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
