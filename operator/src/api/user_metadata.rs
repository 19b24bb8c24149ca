//! Validates and merges the labels and annotations that users add to the operator's objects.

use kube::api::ObjectMeta;

use super::{PodMetadata, rules::MAX_POD_LABELS};
use crate::k8s::label_selector::is_valid_label;

/// Velero puts this label on every object that it restores.
pub(crate) const VELERO_RESTORE_LABEL: &str = "velero.io/restore-name";

/// The label that excludes an object from Velero backups. If Velero restored the members' objects into another
/// namespace, duplicate members would start there and connect to the peers of the original cluster.
pub(crate) const VELERO_EXCLUDE_LABEL: &str = "velero.io/exclude-from-backup";

/// Kubernetes allows 256 KiB for all annotations of an object, and the StatefulSet holds these several times.
const MAX_ANNOTATION_BYTES: usize = 32 * 1024;

impl PodMetadata {
    /// Kubernetes would reject every object with an invalid label, including those that a repair needs.
    pub(super) fn find_problem(&self, path: &str) -> Option<String> {
        let is_valid = |(key, value): (&String, Option<&String>)| {
            // Kubernetes ignores the case of an annotation's key.
            value.map_or_else(
                || is_valid_label(&key.to_lowercase(), ""),
                |it| is_valid_label(key, it),
            )
        };
        let labels = self.labels.iter().map(|(key, value)| (key, Some(value)));
        let invalid =
            labels.chain(self.annotations.keys().map(|key| (key, None))).find(|it| !is_valid(*it));
        let velero = self.labels.keys().map(String::as_str).find(|it| *it == VELERO_EXCLUDE_LABEL);
        if let Some(key) = self.first_reserved_key().or(velero) {
            Some(format!(
                "{path} sets the label or annotation {key}, which is reserved: choose another key"
            ))
        } else if self.labels.len() > MAX_POD_LABELS {
            Some(format!("{path} has more than {MAX_POD_LABELS} labels: remove some"))
        } else if self.annotations.iter().map(|(key, it)| key.len() + it.len()).sum::<usize>()
            > MAX_ANNOTATION_BYTES
        {
            Some(format!(
                "{path} has more than {} KiB of annotations: shorten them",
                MAX_ANNOTATION_BYTES / 1024
            ))
        } else {
            invalid.map(|(key, _)| {
                format!(
                    "{path} has the invalid label or annotation {key:?}: a name and a label's value \
                     have at most 63 letters, digits, `-`, `_` and `.`, and begin and end with a \
                     letter or digit. A prefix before `/` is a lower-case DNS name"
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn problem(metadata: Value) -> Option<String> {
        serde_json::from_value::<PodMetadata>(metadata).expect("metadata").find_problem("here")
    }

    #[test]
    fn metadata_that_kubernetes_would_reject_is_a_problem() {
        assert_eq!(problem(json!({"annotations": {"Example.com/team": "a b"}})), None);
        assert!(problem(json!({"labels": {"Example.com/team": "a"}})).is_some());
        assert!(problem(json!({"labels": {"team": "a b"}})).is_some());
        assert!(problem(json!({"annotations": {"note": "a".repeat(40_000)}})).is_some());
    }

    #[test]
    fn an_unconfined_profile_is_reported_with_its_field() {
        let key = "container.apparmor.security.beta.kubernetes.io/etcd".to_owned();
        let annotations = [(key, "unconfined".to_owned())].into();
        let mut paths = Vec::new();
        PodMetadata { annotations, ..PodMetadata::default() }
            .reject_unconfined_profiles("here", &mut |path, _, _| paths.push(path.to_owned()));
        assert_eq!(paths, ["here"]);
    }
}
