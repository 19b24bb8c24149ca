//! Validates and merges the labels and annotations that users add to the operator's objects.

use kube::api::ObjectMeta;

use super::{PodMetadata, rules::MAX_POD_LABELS};
use crate::k8s::label_selector::is_valid_label;

impl PodMetadata {
    /// Kubernetes would reject every object with an invalid label, including those that a repair needs.
    pub(super) fn find_problem(&self, path: &str) -> Option<String> {
        let is_valid = |(key, value): (&String, Option<&String>)| {
            is_valid_label(key, value.map_or("", String::as_str))
        };
        let labels = self.labels.iter().map(|(key, value)| (key, Some(value)));
        let invalid =
            labels.chain(self.annotations.keys().map(|key| (key, None))).find(|it| !is_valid(*it));
        let velero = self
            .labels
            .keys()
            .map(String::as_str)
            .find(|it| *it == "velero.io/exclude-from-backup");
        if let Some(key) = self.first_reserved_key().or(velero) {
            Some(format!(
                "{path} sets the label or annotation {key}, which is reserved: choose another key"
            ))
        } else if self.labels.len() > MAX_POD_LABELS {
            Some(format!("{path} has more than {MAX_POD_LABELS} labels: remove some"))
        } else {
            invalid.map(|(key, _)| {
                format!(
                    "{path} has the invalid label or annotation {key:?}: a name and a label's value \
                     have at most 63 letters, digits, `-`, `_` and `.`, and begin and end with a \
                     letter or digit"
                )
            })
        }
    }

    /// Adds the labels and annotations whose keys `metadata` lacks.
    pub(crate) fn add_to(&self, metadata: &mut ObjectMeta) {
        for (own, all) in
            [(&self.labels, &mut metadata.labels), (&self.annotations, &mut metadata.annotations)]
        {
            for (key, value) in own {
                all.get_or_insert_default().entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
    }

    /// Returns these labels and annotations, and those of `defaults` that have other keys.
    pub(crate) fn over(&self, defaults: &Self) -> Self {
        let mut merged = defaults.clone();
        merged.labels.extend(self.labels.clone());
        merged.annotations.extend(self.annotations.clone());
        merged
    }
}
