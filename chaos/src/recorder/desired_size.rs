//! Determines the number of members that the operator must maintain.

use operator::{api::EtcdCluster, cluster::identity::DEFAULT_DOMAIN, validate::validate};
use serde_json::Value;

/// The StatefulSet annotation in which the operator records the last valid spec.
const LAST_VALID_SPEC_ANNOTATION: &str = "etcd.etcd.io/followed-spec";

/// Returns `spec.size`, or the size of the last valid spec while the current spec omits it or is invalid.
pub(super) fn desired_size(cluster: &Value, stateful_set: Option<&Value>) -> Option<i64> {
    let current = cluster["spec"]["size"].as_i64();
    let last_valid = stateful_set.and_then(cluster_size_in_last_valid_spec);
    last_valid
        .filter(|size| Some(*size) != current && !has_valid_spec(cluster))
        .or(current)
        .or(last_valid)
}

fn cluster_size_in_last_valid_spec(stateful_set: &Value) -> Option<i64> {
    let text = stateful_set["metadata"]["annotations"][LAST_VALID_SPEC_ANNOTATION].as_str()?;
    serde_json::from_str::<Value>(text).ok()?["spec"]["size"].as_i64()
}

fn has_valid_spec(cluster: &Value) -> bool {
    let cluster = serde_json::from_value::<EtcdCluster>(cluster.clone());
    cluster.is_ok_and(|it| validate(&it, DEFAULT_DOMAIN).is_ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_valid_spec_changes_the_desired_size() {
        let annotations = json!({LAST_VALID_SPEC_ANNOTATION: r#"{"spec": {"size": 3}}"#});
        let stateful_set = json!({"metadata": {"annotations": annotations}});
        let size_for = |size: i64, version: &str| {
            let metadata = json!({"name": "demo", "namespace": "default", "uid": "1234"});
            let cluster = json!({"metadata": metadata, "spec": {"size": size, "version": version}});
            desired_size(&cluster, Some(&stateful_set))
        };
        assert_eq!(size_for(5, "3.6.16"), Some(5));
        assert_eq!(size_for(12, "3.6.16"), Some(3));
        assert_eq!(size_for(1, "newest"), Some(3));
    }
}
