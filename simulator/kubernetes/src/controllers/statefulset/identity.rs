//! The stable identity of a StatefulSet's pod: name, ordinal, labels and PVCs.
//!
//! Invariants: a given set and ordinal always yield the same pod name, hostname and PVC names.

use serde_json::{Map, Value, json};

use crate::controllers::object::{Meta, controller_reference, ensure_object_at};

pub(super) const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
pub(super) const POD_INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";
/// Label with the name of the ControllerRevision that the pod was created from.
pub(super) const REVISION_LABEL: &str = "controller-revision-hash";

/// Parses the ordinal from a pod name of the form `<set>-<ordinal>`.
pub(super) fn parse_ordinal(set_name: &str, pod_name: &str) -> Option<i64> {
    let digits = pod_name.strip_prefix(set_name)?.strip_prefix('-')?;
    let number = digits.chars().all(|digit| digit.is_ascii_digit());
    number.then(|| digits.parse().ok()).flatten()
}

pub(super) fn pod_name(set: &Value, ordinal: i64) -> String {
    format!("{}-{ordinal}", set.name())
}

pub(super) fn claim_name(set: &Value, template: &Value, ordinal: i64) -> String {
    format!("{}-{}-{ordinal}", template.name(), set.name())
}

pub(super) fn pod_revision(pod: &Value) -> &str {
    pod.label(REVISION_LABEL).unwrap_or_default()
}

pub(super) fn build_pod(set: &Value, template: &Value, revision: &str, ordinal: i64) -> Value {
    let name = pod_name(set, ordinal);
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "generateName": format!("{}-", set.name()), "namespace": set.namespace(),
            "labels": template["metadata"]["labels"].clone(),
            "ownerReferences": [controller_reference("apps/v1", "StatefulSet", set)],
        },
        "spec": template["spec"].clone(),
    });
    for field in ["annotations", "finalizers"] {
        if !template["metadata"][field].is_null() {
            pod["metadata"][field] = template["metadata"][field].clone();
        }
    }
    set_identity_labels(&mut pod, &name, ordinal);
    ensure_object_at(&mut pod, &["metadata", "labels"])
        .insert(REVISION_LABEL.into(), revision.into());
    pod["spec"]["hostname"] = name.into();
    pod["spec"]["subdomain"] = set["spec"]["serviceName"].clone();
    set_claim_volumes(set, &mut pod, ordinal);
    pod
}

/// Whether an existing pod has the name label and the volumes that its ordinal requires.
pub(super) fn identity_matches(set: &Value, pod: &Value, ordinal: i64) -> bool {
    pod.label(POD_NAME_LABEL) == Some(pod.name()) && claim_volumes_match(set, pod, ordinal)
}

/// Resets the identity labels and volumes of an existing pod to match its ordinal.
pub(super) fn repair_identity(set: &Value, pod: &mut Value, ordinal: i64) {
    let name = pod.name().to_owned();
    set_identity_labels(pod, &name, ordinal);
    if !claim_volumes_match(set, pod, ordinal) {
        set_claim_volumes(set, pod, ordinal);
    }
}

pub(super) fn build_claims(set: &Value, ordinal: i64) -> Vec<Value> {
    let build = |template: &Value| {
        let mut claim = template.clone();
        claim["apiVersion"] = "v1".into();
        claim["kind"] = "PersistentVolumeClaim".into();
        claim["metadata"]["name"] = claim_name(set, template, ordinal).into();
        claim["metadata"]["namespace"] = set.namespace().into();
        if let Some(claim) = claim.as_object_mut() {
            claim.remove("status");
        }
        if let Some(selected) = set["spec"]["selector"]["matchLabels"].as_object() {
            ensure_object_at(&mut claim, &["metadata", "labels"]).extend(selected.clone());
        }
        claim
    };
    set.items("/spec/volumeClaimTemplates").iter().map(build).collect()
}

fn set_identity_labels(pod: &mut Value, name: &str, ordinal: i64) {
    let labels = ensure_object_at(pod, &["metadata", "labels"]);
    labels.insert(POD_NAME_LABEL.into(), name.into());
    labels.insert(POD_INDEX_LABEL.into(), ordinal.to_string().into());
}

fn pvc_volumes_for_ordinal(set: &Value, ordinal: i64) -> Vec<Value> {
    let volume = |template: &Value| {
        let claim = claim_name(set, template, ordinal);
        json!({"name": template.name(), "persistentVolumeClaim": {"claimName": claim}})
    };
    set.items("/spec/volumeClaimTemplates").iter().map(volume).collect()
}

fn set_claim_volumes(set: &Value, pod: &mut Value, ordinal: i64) {
    let mut volumes = pvc_volumes_for_ordinal(set, ordinal);
    let taken: Vec<Value> = volumes.iter().map(|volume| volume["name"].clone()).collect();
    let existing = pod.items("/spec/volumes").iter();
    volumes.extend(existing.filter(|volume| !taken.contains(&volume["name"])).cloned());
    let spec: &mut Map<String, Value> = ensure_object_at(pod, &["spec"]);
    if volumes.is_empty() {
        spec.remove("volumes");
    } else {
        spec.insert("volumes".into(), volumes.into());
    }
}

fn claim_volumes_match(set: &Value, pod: &Value, ordinal: i64) -> bool {
    pvc_volumes_for_ordinal(set, ordinal).iter().all(|expected| {
        pod.items("/spec/volumes").iter().any(|volume| {
            volume["name"] == expected["name"]
                && volume["persistentVolumeClaim"]["claimName"]
                    == expected["persistentVolumeClaim"]["claimName"]
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set() -> Value {
        json!({
            "metadata": {"name": "demo", "namespace": "ns", "uid": "u1"},
            "spec": {
                "serviceName": "demo-peers",
                "selector": {"matchLabels": {"app": "demo"}},
                "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"x": 1}}],
                "template": {
                    "metadata": {"labels": {"app": "demo"}, "annotations": {"a": "b"}},
                    "spec": {"volumes": [{"name": "config"}, {"name": "data", "emptyDir": {}}]},
                },
            },
        })
    }

    #[test]
    fn ordinal_is_parsed_only_from_the_sets_pod_names() {
        assert_eq!(parse_ordinal("demo", "demo-12"), Some(12));
        assert_eq!(parse_ordinal("demo", "demo-x-1"), None);
        assert_eq!(parse_ordinal("demo", "demo-"), None);
        assert_eq!(parse_ordinal("demo", "demo2-1"), None);
        assert_eq!(parse_ordinal("demo", "demo-99999999999999999999"), None);
    }

    #[test]
    fn a_pod_carries_its_identity_and_mounts_its_own_claim() {
        let set = set();
        let pod = build_pod(&set, &set["spec"]["template"], "demo-abc", 2);
        assert_eq!(pod.name(), "demo-2");
        assert_eq!(pod["spec"]["hostname"], "demo-2");
        assert_eq!(pod["spec"]["subdomain"], "demo-peers");
        assert_eq!(
            pod["metadata"]["labels"],
            json!({"app": "demo", POD_NAME_LABEL: "demo-2", POD_INDEX_LABEL: "2", REVISION_LABEL: "demo-abc"})
        );
        assert_eq!(pod.annotation("a"), Some("b"));
        assert_eq!(
            pod["spec"]["volumes"],
            json!([
                {"name": "data", "persistentVolumeClaim": {"claimName": "data-demo-2"}},
                {"name": "config"},
            ])
        );
        assert!(identity_matches(&set, &pod, 2));
    }

    #[test]
    fn a_claim_is_labelled_with_the_selector_of_its_set() {
        let claims = build_claims(&set(), 1);
        assert_eq!(claims.len(), 1);
        assert_eq!(claims[0].name(), "data-demo-1");
        assert_eq!(claims[0].label("app"), Some("demo"));
    }

    #[test]
    fn a_relabelled_pod_is_repaired() {
        let set = set();
        let mut pod = build_pod(&set, &set["spec"]["template"], "r", 0);
        pod["metadata"]["labels"][POD_NAME_LABEL] = "other".into();
        pod["spec"]["volumes"] = json!([]);
        assert!(!identity_matches(&set, &pod, 0));
        repair_identity(&set, &mut pod, 0);
        assert!(identity_matches(&set, &pod, 0));
    }
}
