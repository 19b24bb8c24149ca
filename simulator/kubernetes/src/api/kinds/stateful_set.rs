//! The StatefulSet resource: defaults, validation and table columns.

use std::borrow::Cow::Borrowed;

use serde_json::{Value, json};

use super::{
    Kind, each, fill, items, part, pod, warnings,
    workload::{self, NOT_NEGATIVE},
};
use crate::{
    api::{Cause, Resource, metadata::fields, names, wire::table::age},
    object::Meta,
};

/// The built-in StatefulSet resource.
pub static STATEFUL_SETS: Resource = Resource::built_in(&Kind {
    id: "statefulsets.apps",
    names: ["statefulsets", "statefulset", "StatefulSet"],
    short_names: &[Borrowed("sts")],
    check_name: names::label,
    default,
    begin: |set| set["status"] = json!({"replicas": 0, "availableReplicas": 0}),
    validate,
    validate_status: |set| validate_status(&set["status"]),
    validate_update,
    warn: warnings::of_stateful_set,
    columns: &[("Name", 0), ("Ready", 0), ("Age", 0), ("Containers", 1), ("Images", 1)],
    cells: |now, set| {
        let ready = workload::ready(set);
        let mut cells = vec![set.name().into(), ready.into(), age::of(now, set)];
        cells.extend(workload::containers(set));
        cells
    },
    ..workload::USUAL
});

/// Fields of a StatefulSet's spec that may change.
const CHANGEABLE: [&str; 7] = [
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
];

fn default(set: &mut Value) {
    let spec = fields(&mut set["spec"]);
    fill(spec, "replicas", 1);
    fill(spec, "revisionHistoryLimit", 10);
    fill(spec, "podManagementPolicy", "OrderedReady");
    let strategy = fields(spec.entry("updateStrategy").or_insert(Value::Null));
    fill(strategy, "type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate" {
        let rolling = fields(strategy.entry("rollingUpdate").or_insert(Value::Null));
        fill(rolling, "partition", 0);
    }
    let retention = spec.entry("persistentVolumeClaimRetentionPolicy").or_insert(Value::Null);
    for when in ["whenDeleted", "whenScaled"] {
        fill(fields(retention), when, "Retain");
    }
    pod::defaults::template(spec.entry("template").or_insert(Value::Null));
    for claim in each(spec, "volumeClaimTemplates") {
        fill(claim, "apiVersion", "v1");
        fill(claim, "kind", "PersistentVolumeClaim");
        claim.insert("status".to_owned(), json!({"phase": "Pending"}));
        if let Some(spec) = part(claim, "spec") {
            fill(spec, "volumeMode", "Filesystem");
        }
    }
}

fn validate(set: &Value) -> Vec<Cause> {
    let spec = &set["spec"];
    let mut causes = Vec::new();
    let policy = spec["podManagementPolicy"].as_str().unwrap_or_default();
    if !["OrderedReady", "Parallel"].contains(&policy) {
        let why = "must be 'OrderedReady' or 'Parallel'";
        causes.push(Cause::invalid("spec.podManagementPolicy", format!("{policy:?}"), why));
    }
    let strategy = &spec["updateStrategy"];
    if !["RollingUpdate", "OnDelete"].contains(&strategy["type"].as_str().unwrap_or_default()) {
        let rolling = &strategy["rollingUpdate"];
        let shown = format!("{{\"Type\":{},\"RollingUpdate\":{rolling}}}", strategy["type"]);
        let why = "must be 'RollingUpdate' or 'OnDelete'";
        causes.push(Cause::invalid("spec.updateStrategy", shown, why));
    }
    check_rolling_update(strategy, &mut causes);
    for when in ["whenDeleted", "whenScaled"] {
        let policy = &spec["persistentVolumeClaimRetentionPolicy"][when];
        let policy = policy.as_str().unwrap_or_default();
        if !["Retain", "Delete"].contains(&policy) {
            let at = format!("spec.persistentVolumeClaimRetentionPolicy.{when}");
            causes.push(Cause::unsupported(at, policy, &["Delete", "Retain"]));
        }
    }
    workload::check_not_negative(spec, "replicas", &mut causes);
    workload::check_not_negative(spec, "minReadySeconds", &mut causes);
    if let Some(start) = spec["ordinals"]["start"].as_i64().filter(|start| *start < 0) {
        causes.push(Cause::invalid("spec.ordinals.start", start, NOT_NEGATIVE));
    }
    let service = spec["serviceName"].as_str().unwrap_or_default();
    if let Some(wrong) = names::label(service).filter(|_| !service.is_empty()) {
        causes.push(Cause::invalid("spec.serviceName", format!("{service:?}"), wrong));
    }
    workload::check_selector(spec, "empty selector is invalid for statefulset", &mut causes);
    workload::check_template(&as_its_pods_will_be(spec), &mut causes);
    for (index, claim) in items(&spec["volumeClaimTemplates"]).enumerate() {
        if claim["metadata"]["name"].as_str().is_none_or(str::is_empty) {
            let at = format!("spec.volumeClaimTemplates[{index}].metadata.name");
            causes.push(Cause::required(at, ""));
        }
    }
    causes
}

fn check_rolling_update(strategy: &Value, causes: &mut Vec<Cause>) {
    let at = "spec.updateStrategy.rollingUpdate";
    let rolling = &strategy["rollingUpdate"];
    if rolling.is_object() && strategy["type"] == "OnDelete" {
        let shown = format!(
            "{{\"Partition\":{},\"MaxUnavailable\":{}}}",
            rolling["partition"], rolling["maxUnavailable"]
        );
        let why = "only allowed for updateStrategy 'RollingUpdate'";
        causes.push(Cause::invalid(at, shown, why));
    }
    if let Some(partition) = rolling["partition"].as_i64().filter(|it| *it < 0) {
        causes.push(Cause::invalid(format!("{at}.partition"), partition, NOT_NEGATIVE));
    }
}

/// Checks that no replica count is negative or exceeds `replicas`, and that `availableReplicas` does not exceed
/// `readyReplicas`.
fn validate_status(status: &Value) -> Vec<Cause> {
    let number = |field: &str| status[field].as_i64().unwrap_or(0);
    let mut causes = Vec::new();
    let counts =
        ["replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"];
    for field in counts.into_iter().filter(|field| number(field) < 0) {
        causes.push(Cause::invalid(format!("status.{field}"), number(field), NOT_NEGATIVE));
    }
    for (field, limit) in [
        ("readyReplicas", "replicas"),
        ("currentReplicas", "replicas"),
        ("updatedReplicas", "replicas"),
        ("availableReplicas", "replicas"),
        ("availableReplicas", "readyReplicas"),
    ] {
        if number(field) > number(limit) {
            let why = format!("cannot be greater than status.{limit}");
            causes.push(Cause::invalid(format!("status.{field}"), number(field), why));
        }
    }
    causes
}

/// Returns the spec as used to validate its pod template: with a volume for each PVC template, and without `hostname`
/// and `subdomain`, which the controller sets.
fn as_its_pods_will_be(spec: &Value) -> Value {
    let mut spec = spec.clone();
    let claims: Vec<Value> = items(&spec["volumeClaimTemplates"])
        .map(|claim| claim["metadata"]["name"].clone())
        .collect();
    let template = fields(&mut spec["template"]["spec"]);
    template.remove("hostname");
    template.remove("subdomain");
    let volumes = template.entry("volumes").or_insert(Value::Null);
    let mut all = volumes.as_array().cloned().unwrap_or_default();
    all.retain(|volume| !claims.contains(&volume["name"]));
    all.extend(claims.into_iter().map(|name| json!({"name": name, "emptyDir": {}})));
    *volumes = all.into();
    spec
}

fn validate_update(set: &Value, live: &Value) -> Vec<Cause> {
    let fixed = |object: &Value| {
        let mut spec = object["spec"].as_object().cloned().unwrap_or_default();
        spec.retain(|field, _| !CHANGEABLE.contains(&field.as_str()));
        spec
    };
    if fixed(set) == fixed(live) {
        return Vec::new();
    }
    let (last, others) = CHANGEABLE.split_last().expect("there are changeable fields");
    let others: Vec<String> = others.iter().map(|field| format!("'{field}'")).collect();
    let why = format!(
        "updates to statefulset spec for fields other than {} and '{last}' are forbidden",
        others.join(", ")
    );
    vec![Cause::forbidden("spec", why)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_may_mount_the_claims_of_its_set() {
        let mut set = json!({"spec": {
            "selector": {"matchLabels": {"app": "a"}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
            "template": {
                "metadata": {"labels": {"app": "a"}},
                "spec": {"containers": [{
                    "name": "etcd", "image": "etcd",
                    "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                }]},
            },
        }});
        default(&mut set);
        assert_eq!(validate(&set), []);
        set["spec"]["volumeClaimTemplates"] = json!([]);
        assert_eq!(validate(&set).len(), 1);
    }
}
