//! Detects drift between a live object and the desired one, to skip needless writes and to find manual edits. Fields
//! that the operator does not set are not drift.

use std::{collections::BTreeMap, iter::zip};

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Map, Value};

use crate::k8s::quantity;

/// Whether `live` has every field of `desired` with the same value. Extra fields in `live` are ignored, except in
/// NetworkPolicy ingress rules, where an extra field changes which traffic is allowed.
#[must_use]
pub(crate) fn is_in_sync(live: &Value, desired: &Value) -> bool {
    contains_desired_fields(live, desired)
        && contains_desired_fields(&desired["spec"]["ingress"], &live["spec"]["ingress"])
}

/// Whether `live` has every field of `desired` with the same value. Maps may have extra keys. Lists must have the same
/// length, because an extra container or port is drift.
#[must_use]
pub fn contains_desired_fields(live: &Value, desired: &Value) -> bool {
    match (live, desired) {
        (Value::Object(live), Value::Object(desired)) => desired.iter().all(|(key, desired)| {
            let live = live.get(key).unwrap_or(&Value::Null);
            match (key.as_str(), live, desired) {
                // Servers that do not know the field drop it, and keep every volume.
                ("persistentVolumeClaimRetentionPolicy", Value::Null, _) => true,
                // Kubernetes 1.29 and 1.30 drop the field from affinity terms by default.
                ("matchLabelKeys", Value::Null, _) => true,
                // Each extra key narrows a selector.
                (
                    "selector" | "matchLabels" | "nodeSelector",
                    Value::Object(live),
                    Value::Object(desired),
                ) if live.len() != desired.len() => false,
                // An empty selector matches everything, so it differs from a missing one.
                ("namespaceSelector" | "podSelector", Value::Null, desired) => desired.is_null(),
                (
                    "limits" | "requests" | "overhead",
                    Value::Object(live),
                    Value::Object(desired),
                ) => are_quantities_equal(live, desired),
                ("sizeLimit" | "divisor", live, desired) => is_quantity_equal(live, desired),
                _ => contains_desired_fields(live, desired),
            }
        }),
        (Value::Array(live), Value::Array(desired)) => {
            live.len() == desired.len()
                && zip(live, desired).all(|(live, desired)| contains_desired_fields(live, desired))
        }
        // The API server leaves empty maps and lists out.
        (Value::Null, Value::Object(desired)) => desired.is_empty(),
        (Value::Null, Value::Array(desired)) => desired.is_empty(),
        (live, desired) => live == desired,
    }
}

/// The lists that server-side apply merges item by item, each with the keys that identify an item
/// (`x-kubernetes-list-map-keys`). Applying such a list keeps the items that other field managers added.
const LIST_MERGE_KEYS: [(&str, &[&str]); 11] = [
    ("containers", &["name"]),
    ("env", &["name"]),
    ("hostAliases", &["ip"]),
    ("imagePullSecrets", &["name"]),
    ("initContainers", &["name"]),
    ("ownerReferences", &["uid"]),
    // Services use `port`, and containers use `containerPort`.
    ("ports", &["port", "containerPort", "protocol"]),
    ("topologySpreadConstraints", &["topologyKey", "whenUnsatisfiable"]),
    ("volumeDevices", &["devicePath"]),
    ("volumeMounts", &["mountPath"]),
    ("volumes", &["name"]),
];

/// Pairs each element of `items` with the element of `candidates` that has the same merge key, such as a container's
/// `name`. Skips elements without a partner. `field_name` is the field that holds the arrays, and determines the
/// merge key. Returns `None` if that field has no merge key.
pub(crate) fn pair_by_merge_key<'a>(
    field_name: &str,
    items: &'a Value,
    candidates: &'a Value,
) -> Option<Vec<(&'a Value, &'a Value)>> {
    let (_, keys) = LIST_MERGE_KEYS.iter().find(|(name, _)| *name == field_name)?;
    let (items, candidates) = (items.as_array()?, candidates.as_array()?);
    let merge_key = |item: &Value| keys.iter().map(|key| item[key].to_string()).collect::<Vec<_>>();
    // Reversed, so that the first of several candidates with one key wins.
    let mut by_key = BTreeMap::new();
    by_key.extend(candidates.iter().rev().map(|it| (merge_key(it), it)));
    let pair = |item: &'a Value| Some((item, *by_key.get(&merge_key(item))?));
    Some(items.iter().filter_map(pair).collect())
}

/// Returns a copy of the `live` object without the list items that `desired` lacks, such as an injected container. Only
/// lists with a merge key are filtered. Their remaining items are put in the order of `desired`.
#[must_use]
pub(crate) fn without_extra_list_items(live: &Value, desired: &Value) -> Value {
    let (Value::Object(fields), Value::Object(_)) = (live, desired) else {
        return live.clone();
    };
    let fields = fields.iter().map(|(key, live)| {
        let desired = &desired[key];
        let strip = |(desired, live): (&Value, &Value)| without_extra_list_items(live, desired);
        let kept = match pair_by_merge_key(key, desired, live) {
            Some(pairs) => pairs.into_iter().map(strip).collect(),
            None => without_extra_list_items(live, desired),
        };
        (key.clone(), kept)
    });
    Value::Object(fields.collect())
}

/// Compares maps of quantities by value, because the API server normalizes them: `1024Mi` is read back as `1Gi`.
fn are_quantities_equal(live: &Map<String, Value>, desired: &Map<String, Value>) -> bool {
    desired.iter().all(|(key, it)| is_quantity_equal(live.get(key).unwrap_or(&Value::Null), it))
}

fn is_quantity_equal(live: &Value, desired: &Value) -> bool {
    let amount = |value: &Value| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        quantity::to_thousandths(&Quantity(text))
    };
    live == desired || (amount(live).is_some() && amount(live) == amount(desired))
}

/// Pod and Service fields for which the API server cannot tell 0 or `false` from unset (non-pointer fields in Go).
const FIELDS_UNSET_WHEN_ZERO: [&str; 11] = [
    "chapAuthDiscovery",
    "chapAuthSession",
    "failureThreshold",
    "healthCheckNodePort",
    "hostPort",
    "initialDelaySeconds",
    "partition",
    "periodSeconds",
    "sslEnabled",
    "successThreshold",
    "timeoutSeconds",
];

/// Label maps, in which an empty string is a real value rather than an unset field.
const LABEL_MAP_FIELDS: [&str; 3] = ["matchLabels", "nodeSelector", "selector"];

/// Removes empty fields from a desired `spec`, because the API server would drop them or fill in defaults. If they
/// stayed, the live object would never match the desired one, and every reconcile would apply the object again.
pub(super) fn remove_unset_fields(spec: &mut Value) {
    match spec {
        Value::Object(fields) => {
            fields.retain(|name, value| {
                let is_zero = *value == 0 || *value == false;
                !(value.is_null()
                    || *value == ""
                    || (is_zero && FIELDS_UNSET_WHEN_ZERO.contains(&name.as_str())))
            });
            let nested =
                fields.iter_mut().filter(|(name, _)| !LABEL_MAP_FIELDS.contains(&name.as_str()));
            nested.for_each(|(_, value)| remove_unset_fields(value));
        }
        Value::Array(items) => items.iter_mut().for_each(remove_unset_fields),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn defaults_set_by_the_server_are_no_drift() {
        let live = json!({"spec": {"replicas": 3, "revisionHistoryLimit": 10}});
        assert!(contains_desired_fields(&live, &json!({"spec": {"replicas": 3}})));
    }

    #[test]
    fn an_edited_field_and_an_extra_container_are_drift() {
        let live = json!({"replicas": 5, "containers": [{"name": "etcd"}, {"name": "x"}]});
        assert!(!contains_desired_fields(&live, &json!({"replicas": 3})));
        assert!(!contains_desired_fields(&live, &json!({"containers": [{"name": "etcd"}]})));
    }

    #[test]
    fn added_list_items_are_distinguished_from_changed_ones() {
        let pod = |containers: Value| json!({"spec": {"containers": containers}});
        let etcd = json!({"name": "etcd", "args": ["a"], "env": [{"name": "A", "value": "1"}]});
        let mut more = etcd.clone();
        more["env"] = json!([{"name": "B"}, {"name": "A", "value": "1"}]);
        let (desired, live) = (pod(json!([etcd])), pod(json!([{"name": "proxy"}, more])));
        assert!(!contains_desired_fields(&live, &desired));
        assert!(contains_desired_fields(&without_extra_list_items(&live, &desired), &desired));
        for (field, value) in [("args", json!(["a", "b"])), ("env", json!([{"name": "A"}]))] {
            let mut other = etcd.clone();
            other[field] = value;
            let live = pod(json!([other]));
            assert!(!contains_desired_fields(&without_extra_list_items(&live, &desired), &desired));
        }
    }

    #[test]
    fn equivalent_quantity_is_not_drift() {
        let live = json!({"resources": {"limits": {"memory": "1Gi", "cpu": "500m"}}});
        let desired =
            |memory: &str| json!({"resources": {"limits": {"memory": memory, "cpu": "0.5"}}});
        assert!(contains_desired_fields(&live, &desired("1024Mi")));
        assert!(!contains_desired_fields(&live, &desired("1G")));
    }

    #[test]
    fn match_label_keys_that_the_server_dropped_are_no_drift() {
        let desired = json!({"topologyKey": "zone", "matchLabelKeys": ["a"]});
        assert!(is_in_sync(&json!({"topologyKey": "zone"}), &desired));
        assert!(!is_in_sync(&json!({"topologyKey": "zone", "matchLabelKeys": ["b"]}), &desired));
    }

    #[test]
    fn extra_selector_key_is_drift() {
        let service = |selector: Value| json!({"spec": {"selector": selector}});
        let ours = service(json!({"app": "demo"}));
        assert!(contains_desired_fields(&ours, &ours));
        assert!(!contains_desired_fields(&service(json!({"app": "demo", "pod": "demo-0"})), &ours));
        let budget = |labels: Value| service(json!({"matchLabels": labels}));
        let ours = budget(json!({"app": "demo"}));
        assert!(!contains_desired_fields(&budget(json!({"app": "demo", "x": "y"})), &ours));
    }

    #[test]
    fn ingress_rules_are_compared_both_ways() {
        let policy = |peer: Value| json!({"spec": {"ingress": [{"from": [peer]}]}});
        let app = json!({"podSelector": {"matchLabels": {"app": "shop"}}});
        let anywhere =
            json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "shop"}}});
        let (here, anywhere) = (policy(app), policy(anywhere));
        let all_sources = json!({"spec": {"ingress": [{}]}});
        for (one, other) in [(&here, &anywhere), (&here, &all_sources), (&anywhere, &all_sources)] {
            assert!(is_in_sync(one, one) && is_in_sync(other, other));
            assert!(!is_in_sync(one, other), "{one} is not {other}");
            assert!(!is_in_sync(other, one), "{other} is not {one}");
        }
    }

    #[test]
    fn an_absent_empty_map_is_no_drift() {
        assert!(contains_desired_fields(&json!({"spec": {}}), &json!({"spec": {"emptyDir": {}}})));
        assert!(!contains_desired_fields(&json!({"spec": {}}), &json!({"spec": {"a": 1}})));
    }

    #[test]
    fn every_quantity_is_compared_by_value() {
        let live = json!({"limits": {"cpu": "2"}, "overhead": {"cpu": "1"}, "divisor": "1Mi"});
        let desired =
            json!({"limits": {"cpu": 2}, "overhead": {"cpu": "1000m"}, "divisor": "1024Ki"});
        assert!(contains_desired_fields(&live, &desired));
        assert!(!contains_desired_fields(&live, &json!({"divisor": "1M"})));
        assert!(!contains_desired_fields(&live, &json!({"sizeLimit": "1Gi"})));
    }

    #[test]
    fn an_empty_label_value_is_not_an_unset_field() {
        let mut spec =
            json!({"nodeSelector": {"etcd": ""}, "loadBalancerIP": "", "healthCheckNodePort": 0});
        remove_unset_fields(&mut spec);
        assert_eq!(spec, json!({"nodeSelector": {"etcd": ""}}));
    }
}
