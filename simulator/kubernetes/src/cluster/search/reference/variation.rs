//! Learns which values a field can have after one step without a fault, and masks only those.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::search::{normalize::Fields, snapshot::CapturedObject};

const RANDOM_VALUE: &str = "<varies>";
/// Stands for all random keys of a map. Its value is their number.
pub(super) const RANDOM_KEYS: &str = "*";
/// A random text has shorter words by chance.
const MIN_WORD_LENGTH: usize = 3;

/// The ways in which the objects that share a key differ between the samples of one step.
#[derive(Default)]
pub(super) struct Variation {
    /// The maps that have random keys, each with its other keys.
    stable_keys: BTreeMap<String, BTreeSet<String>>,
    fields: BTreeMap<String, AllowedValues>,
}

pub(super) struct AllowedValues {
    /// `None` stands for an absent field.
    seen: BTreeSet<Option<String>>,
    /// For a random field, the words that all its values have. A new value with these words is allowed too.
    stable_words: Option<BTreeSet<String>>,
}

impl Variation {
    /// `samples` has the objects of each sample.
    pub(super) fn learn(samples: &[&[&CapturedObject]]) -> Self {
        let samples: Vec<_> = samples.iter().copied().filter(|it| !it.is_empty()).collect();
        let equals_first = |objects: &&[&CapturedObject]| {
            objects.iter().map(|it| it.fields()).eq(samples[0].iter().map(|it| it.fields()))
        };
        if samples.iter().all(equals_first) {
            return Self::default();
        }
        let mut variation = Self { stable_keys: find_random_maps(&samples), ..Self::default() };
        // Nothing but random keys is masked yet.
        let samples: Vec<Vec<Fields>> = samples.iter().map(|it| variation.mask(it)).collect();
        let paths: BTreeSet<&String> = samples.iter().flatten().flat_map(Fields::keys).collect();
        for path in paths {
            let values: Vec<_> = samples.iter().map(|it| sorted_values(it, path)).collect();
            variation.fields.extend(AllowedValues::learn(&values).map(|it| (path.clone(), it)));
        }
        variation
    }

    /// Returns the fields of `objects` with one text for all allowed values, in an order that does not depend on them.
    pub(super) fn mask(&self, objects: &[&CapturedObject]) -> Vec<Fields> {
        let mut all: Vec<Fields> = objects.iter().map(|it| self.mask_fields(it.fields())).collect();
        all.sort();
        all
    }

    fn mask_fields(&self, fields: &Fields) -> Fields {
        let mut fields = fields.clone();
        for (map, stable) in &self.stable_keys {
            let is_random = |path: &str| key_in(map, path).is_some_and(|it| !stable.contains(it));
            let random: Fields = fields.extract_if(.., |path, _| is_random(path)).collect();
            let keys: BTreeSet<&str> = random.keys().filter_map(|it| key_in(map, it)).collect();
            fields.insert(format!("{map}/{RANDOM_KEYS}"), keys.len().to_string());
        }
        for (path, allowed) in &self.fields {
            if allowed.contains(fields.get(path)) {
                fields.insert(path.clone(), allowed.describe());
            }
        }
        fields
    }

    pub(super) fn random_fields(&self) -> impl Iterator<Item = &String> {
        self.varying_fields().filter(|path| self.is_random(path))
    }

    pub(super) fn is_random(&self, path: &str) -> bool {
        self.fields.get(path).is_some_and(|it| it.stable_words.is_some())
    }

    pub(super) fn varying_fields(&self) -> impl Iterator<Item = &String> {
        self.fields.keys()
    }

    pub(super) fn varying_paths(&self) -> impl Iterator<Item = String> {
        let maps = self.stable_keys.keys().map(|map| format!("{map}/{RANDOM_KEYS}"));
        maps.chain(self.varying_fields().cloned())
    }
}

impl AllowedValues {
    /// `samples` has the field's values in each sample. Returns `None` if they agree.
    pub(super) fn learn(samples: &[Vec<Option<&String>>]) -> Option<Self> {
        let seen: BTreeSet<Option<&String>> = samples.iter().flatten().copied().collect();
        if seen.len() == 1 || samples.iter().all(|it| *it == samples[0]) {
            return None;
        }
        let values: Vec<&String> = seen.iter().flatten().copied().collect();
        let (objects, all) = (samples.iter().map(Vec::len).max()?, samples.concat().len());
        // A race usually has two outcomes, whereas a random value is new in every sample.
        let is_random = values.len() >= all.min(objects + 2);
        let stable_words = values.iter().map(|it| words(it)).reduce(|all, more| &all & &more);
        Some(Self {
            seen: seen.into_iter().map(Option::<&String>::cloned).collect(),
            stable_words: stable_words.filter(|_| is_random),
        })
    }

    pub(super) fn contains(&self, value: Option<&String>) -> bool {
        let is_random = |(value, stable): (&String, &BTreeSet<String>)| {
            value != "\"\"" && stable.is_subset(&words(value))
        };
        self.seen.contains(&value.cloned())
            || value.zip(self.stable_words.as_ref()).is_some_and(is_random)
    }

    pub(super) fn describe(&self) -> String {
        let Some(words) = &self.stable_words else {
            let values = self.seen.iter().map(|it| it.as_deref().unwrap_or("<absent>"));
            return values.collect::<Vec<_>>().join(" or ");
        };
        words.iter().fold(RANDOM_VALUE.to_owned(), |text, word| text + " " + word)
    }
}

/// Returns the values of one field in all `objects`.
pub(super) fn sorted_values<'a>(
    objects: impl IntoIterator<Item = &'a Fields>,
    path: &str,
) -> Vec<Option<&'a String>> {
    let mut values: Vec<_> = objects.into_iter().map(|it| it.get(path)).collect();
    values.sort();
    values
}

/// Returns the words of a JSON text, except for numbers, which may be part of a time.
pub(super) fn words(json: &str) -> BTreeSet<String> {
    let text: String = serde_json::from_str(json).unwrap_or_default();
    let is_word = |it: &&str| it.len() >= MIN_WORD_LENGTH && it.starts_with(char::is_alphabetic);
    text.split(|it: char| !it.is_alphanumeric()).filter(is_word).map(str::to_owned).collect()
}

/// Returns the key of `map` that `path` is at or below.
fn key_in<'a>(map: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(map)?.strip_prefix('/')?.split('/').next()
}

/// Finds the maps in which most samples have a key of their own. Returns each with the keys that samples share.
fn find_random_maps(samples: &[&[&CapturedObject]]) -> BTreeMap<String, BTreeSet<String>> {
    let mut owners = BTreeMap::<&str, BTreeMap<&str, BTreeSet<usize>>>::new();
    for (index, objects) in samples.iter().enumerate() {
        for path in objects.iter().flat_map(|it| it.fields().keys()) {
            for (end, _) in path.match_indices('/').skip(1) {
                let (map, key) = (&path[..end], key_in(&path[..end], path).unwrap_or_default());
                owners.entry(map).or_default().entry(key).or_default().insert(index);
            }
        }
    }
    let random_maps = owners.into_iter().filter_map(|(map, keys)| {
        let (own, shared): (Vec<_>, Vec<_>) = keys.into_iter().partition(|it| it.1.len() == 1);
        let with_own_key: BTreeSet<usize> = own.into_iter().flat_map(|it| it.1).collect();
        let shared = shared.into_iter().map(|it| it.0.to_owned());
        (with_own_key.len() * 2 > samples.len()).then(|| (map.to_owned(), shared.collect()))
    });
    random_maps.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns those of `candidates` that the `samples` of one object's field allow. `-` is an absent field.
    fn allowed<'a>(samples: &[&str], candidates: &[&'a str]) -> Vec<&'a str> {
        let json = |text: &&str| (*text != "-").then(|| format!("{text:?}"));
        let values: Vec<_> = samples.iter().map(json).collect();
        let values: Vec<_> = values.iter().map(|it| vec![it.as_ref()]).collect();
        let allowed = AllowedValues::learn(&values).unwrap();
        candidates.iter().copied().filter(|it| allowed.contains(json(it).as_ref())).collect()
    }

    #[test]
    fn a_race_allows_only_its_outcomes() {
        let candidates = ["Ready", "Waiting", "Failed", "-"];
        assert_eq!(allowed(&["Ready", "Waiting", "Ready"], &candidates), ["Ready", "Waiting"]);
        assert_eq!(allowed(&["Ready", "-", "Ready"], &candidates), ["Ready", "-"]);
    }

    #[test]
    fn a_random_value_may_be_neither_empty_nor_absent() {
        assert_eq!(allowed(&["x1", "y2", "z3"], &["w4", "", "-"]), ["w4"]);
    }
}
