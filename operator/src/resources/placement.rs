//! Adds a temporary node affinity to the pod template, which steers the next new member. It is not part of the template
//! hash, so it restarts no member.

use serde_json::{Value, json};

pub(crate) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// The StatefulSet annotation with the number of terms that the operator has appended to the preferred node affinity.
pub(crate) const PREFERRED_PLACE_ANNOTATION: &str = "etcd.etcd.io/preferred-place";

const PREFERRED_TERMS: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Where the scheduler should put a new member, if it can.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct PreferredPlace {
    pub zone: Option<String>,
    pub node: Option<String>,
}

/// Makes the StatefulSet `set` prefer `place`, instead of the place that it preferred before.
pub(crate) fn set_preferred_place(set: &mut Value, place: &PreferredPlace) {
    let term = |field: &str, key: &str, value: &String| {
        let requirement = json!({"key": key, "operator": "In", "values": [value]});
        json!({"weight": 100, "preference": {field: [requirement]}})
    };
    let zone = place.zone.iter().map(|it| term("matchExpressions", ZONE_LABEL, it));
    let node = place.node.iter().map(|it| term("matchFields", "metadata.name", it));
    let new: Vec<Value> = zone.chain(node).collect();
    let annotations = set["metadata"]["annotations"].as_object_mut();
    let old = annotations.and_then(|it| it.remove(PREFERRED_PLACE_ANNOTATION));
    let old: usize = old.and_then(|it| it.as_str()?.parse().ok()).unwrap_or(0);
    if old == 0 && new.is_empty() {
        return;
    }
    if !new.is_empty() {
        set["metadata"]["annotations"][PREFERRED_PLACE_ANNOTATION] = json!(new.len().to_string());
    }
    let affinity = &mut set["spec"]["template"]["spec"]["affinity"];
    let mut terms =
        affinity["nodeAffinity"][PREFERRED_TERMS].as_array().cloned().unwrap_or_default();
    terms.truncate(terms.len().saturating_sub(old));
    terms.extend(new);
    affinity["nodeAffinity"][PREFERRED_TERMS] = json!(terms);
    if terms.is_empty() {
        remove_key(&mut affinity["nodeAffinity"], PREFERRED_TERMS);
    }
    if affinity["nodeAffinity"] == json!({}) {
        remove_key(affinity, "nodeAffinity");
    }
}

pub(super) fn remove_key(object: &mut Value, key: &str) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preference_is_replaced_and_removed_without_touching_the_users_terms() {
        let own = json!({"nodeAffinity": {PREFERRED_TERMS: [{"weight": 1}]}});
        for affinity in [own, json!({"podAntiAffinity": {}})] {
            let template = json!({"spec": {"affinity": affinity}});
            let original = json!({"metadata": {"annotations": {}}, "spec": {"template": template}});
            let mut set = original.clone();
            let (zone, node) = (Some("zone-a".to_owned()), Some("node-4".to_owned()));
            set_preferred_place(&mut set, &PreferredPlace { zone, node: node.clone() });
            set_preferred_place(&mut set, &PreferredPlace { zone: None, node });
            assert!(set.to_string().contains("node-4") && !set.to_string().contains("zone-a"));
            set_preferred_place(&mut set, &PreferredPlace::default());
            assert_eq!(set, original);
        }
    }
}
