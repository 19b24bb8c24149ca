//! Adds `spec.commonMetadata` and `spec.tls.clientSecretMetadata` to objects.
//!
//! Invariants: the operator's own labels and annotations take precedence. An annotation lists the added keys, so that
//! the operator notices when one is no longer wanted.

use serde_json::{Value, json};

use crate::{api::PodMetadata, cluster::desired::Desired};

pub(crate) const USER_METADATA_KEYS_ANNOTATION: &str = "etcd.etcd.io/metadata-keys";

/// Returns the user's labels and annotations for the cluster's Secret, ConfigMap or Certificate with this name.
pub(crate) fn metadata_for_object(desired: &Desired, name: &str) -> PodMetadata {
    if name == desired.identity.client_tls_secret_name() {
        desired.client_secret_metadata.over(&desired.common_metadata)
    } else {
        desired.common_metadata.clone()
    }
}

/// Adds the entries of `user` whose keys `metadata` lacks.
pub(crate) fn add_user_metadata(metadata: &mut Value, user: &PodMetadata) {
    if user.is_empty() {
        return;
    }
    for (field, entries) in [("labels", &user.labels), ("annotations", &user.annotations)] {
        for (key, value) in entries {
            if metadata[field][key].is_null() {
                metadata[field][key] = json!(value);
            }
        }
    }
    let keys = [&user.labels, &user.annotations].map(|it| it.keys().collect::<Vec<_>>());
    metadata["annotations"][USER_METADATA_KEYS_ANNOTATION] = json!(json!(keys).to_string());
}

/// Returns the merge patch that replaces the user's entries in the `live` metadata, or `None` if they are up to date.
pub(crate) fn patch_to_update_user_metadata(live: &Value, user: &PodMetadata) -> Option<Value> {
    let listed = live["annotations"][USER_METADATA_KEYS_ANNOTATION].as_str();
    let [labels, annotations]: [Vec<String>; 2] =
        listed.and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default();
    let mut patch = json!({"labels": {}, "annotations": {USER_METADATA_KEYS_ANNOTATION: null}});
    for (field, keys) in [("labels", labels), ("annotations", annotations)] {
        for key in keys {
            patch[field][key] = Value::Null;
        }
    }
    add_user_metadata(&mut patch, user);
    let is_current = ["labels", "annotations"].into_iter().all(|field| {
        patch[field]
            .as_object()
            .into_iter()
            .flatten()
            .all(|(key, value)| live[field][key] == *value)
    });
    (!is_current).then_some(patch)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(entries: Value) -> PodMetadata {
        serde_json::from_value(json!({"labels": entries})).expect("metadata")
    }

    #[test]
    fn a_patch_removes_only_the_keys_that_the_operator_added() {
        let mut live = json!({"labels": {"by-hand": "yes"}});
        assert_eq!(patch_to_update_user_metadata(&live, &PodMetadata::default()), None);
        let first = labels(json!({"team": "shop", "cost": "1"}));
        add_user_metadata(&mut live, &first);
        assert_eq!(patch_to_update_user_metadata(&live, &first), None);
        let patch = patch_to_update_user_metadata(&live, &labels(json!({"cost": "2"})));
        assert_eq!(patch.expect("a patch")["labels"], json!({"team": null, "cost": "2"}));
    }
}
