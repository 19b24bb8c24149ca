//! The StatefulSet resource: defaults, validation and table columns.

use serde_json::{Value, json};

use super::{
    KindDefinition, age, array_items, array_objects_mut, check_not_negative, check_value_is_one_of,
    discovered, ensure_object, object_field_mut, pod, set_if_empty, warnings, workload,
};
use crate::{
    api::{Resource, StatusCause, names},
    object::Meta,
};

pub static STATEFUL_SETS: Resource = Resource::from_built_in_kind(&KindDefinition {
    check_name: names::check_dns_label,
    default: set_defaults,
    prepare_create: drop_disabled_fields,
    prepare_update: |set, _| drop_disabled_fields(set),
    validate,
    validate_status: |set| validate_status(&set["status"]),
    validate_update,
    warn: warnings::stateful_set_warnings,
    columns: &[("Name", 0), ("Ready", 0), ("Age", 0), ("Containers", 1), ("Images", 1)],
    cells: |now, set| {
        let ready = workload::ready_replicas_table_cell(set);
        let mut cells = vec![set.name().into(), ready.into(), age::age_cell(now, set)];
        cells.extend(workload::table_cells_for_containers_and_images(set));
        cells
    },
    generation: true,
    ..discovered::APPS_V1_STATEFULSETS
});

const MUTABLE_SPEC_FIELDS: [&str; 7] = [
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
];

fn set_defaults(set: &mut Value) {
    let spec = ensure_object(&mut set["spec"]);
    set_if_empty(spec, "replicas", 1);
    set_if_empty(spec, "revisionHistoryLimit", 10);
    set_if_empty(spec, "podManagementPolicy", "OrderedReady");
    let strategy = ensure_object(spec.entry("updateStrategy").or_insert(Value::Null));
    // A strategy that names its type gets no `rollingUpdate`.
    if !strategy.contains_key("type") {
        strategy.insert("type".to_owned(), "RollingUpdate".into());
        set_if_empty(strategy, "rollingUpdate", json!({}));
    }
    let is_rolling = strategy["type"] == "RollingUpdate";
    if let Some(rolling) = object_field_mut(strategy, "rollingUpdate").filter(|_| is_rolling) {
        set_if_empty(rolling, "partition", 0);
    }
    let retention = spec.entry("persistentVolumeClaimRetentionPolicy").or_insert(Value::Null);
    for when in ["whenDeleted", "whenScaled"] {
        set_if_empty(ensure_object(retention), when, "Retain");
    }
    pod::defaults::set_template_defaults(spec.entry("template").or_insert(Value::Null));
    for claim in array_objects_mut(spec, "volumeClaimTemplates") {
        set_if_empty(claim, "apiVersion", "v1");
        set_if_empty(claim, "kind", "PersistentVolumeClaim");
        claim.insert("status".to_owned(), json!({"phase": "Pending"}));
        if let Some(spec) = object_field_mut(claim, "spec") {
            set_if_empty(spec, "volumeMode", "Filesystem");
        }
    }
}

/// Removes `maxUnavailable`, whose feature gate is off in Kubernetes 1.34.
fn drop_disabled_fields(set: &mut Value) {
    if let Some(Value::Object(rolling)) = set.pointer_mut("/spec/updateStrategy/rollingUpdate") {
        rolling.remove("maxUnavailable");
    }
}

fn validate(set: &Value) -> Vec<StatusCause> {
    let spec = &set["spec"];
    let mut causes = Vec::new();
    let policy = spec["podManagementPolicy"].as_str().unwrap_or_default();
    if !["OrderedReady", "Parallel"].contains(&policy) {
        let why = "must be 'OrderedReady' or 'Parallel'";
        causes.push(StatusCause::invalid_string_value("spec.podManagementPolicy", policy, why));
    }
    let strategy = &spec["updateStrategy"];
    if !["RollingUpdate", "OnDelete"].contains(&strategy["type"].as_str().unwrap_or_default()) {
        let rolling = &strategy["rollingUpdate"];
        let shown = format!("{{\"Type\":{},\"RollingUpdate\":{rolling}}}", strategy["type"]);
        let why = "must be 'RollingUpdate' or 'OnDelete'";
        causes.push(StatusCause::invalid("spec.updateStrategy", shown, why));
    }
    check_rolling_update(strategy, &mut causes);
    for when in ["whenDeleted", "whenScaled"] {
        let policy = &spec["persistentVolumeClaimRetentionPolicy"][when];
        let at = format!("spec.persistentVolumeClaimRetentionPolicy.{when}");
        check_value_is_one_of(policy, &at, &["Delete", "Retain"], &mut causes);
    }
    check_not_negative(&spec["replicas"], "spec.replicas", &mut causes);
    check_not_negative(&spec["minReadySeconds"], "spec.minReadySeconds", &mut causes);
    check_not_negative(&spec["ordinals"]["start"], "spec.ordinals.start", &mut causes);
    let service = spec["serviceName"].as_str().unwrap_or_default();
    if let Some(why) = names::check_dns_label(service).filter(|_| !service.is_empty()) {
        causes.push(StatusCause::invalid_string_value("spec.serviceName", service, why));
    }
    workload::check_selector(spec, Some("empty selector is invalid for statefulset"), &mut causes);
    workload::check_pod_template(&spec_with_validatable_pod_template(spec), &mut causes);
    for (index, claim) in array_items(&spec["volumeClaimTemplates"]).enumerate() {
        if claim["metadata"]["name"].as_str().is_none_or(str::is_empty) {
            let at = format!("spec.volumeClaimTemplates[{index}].metadata.name");
            causes.push(StatusCause::required(at, ""));
        }
    }
    causes
}

fn check_rolling_update(strategy: &Value, causes: &mut Vec<StatusCause>) {
    let at = "spec.updateStrategy.rollingUpdate";
    let rolling = &strategy["rollingUpdate"];
    if rolling.is_object() && strategy["type"] == "OnDelete" {
        let shown = format!(
            "{{\"Partition\":{},\"MaxUnavailable\":{}}}",
            rolling["partition"], rolling["maxUnavailable"]
        );
        let why = "only allowed for updateStrategy 'RollingUpdate'";
        causes.push(StatusCause::invalid(at, shown, why));
    }
    check_not_negative(&rolling["partition"], &format!("{at}.partition"), causes);
}

/// Validates the replica counts in a StatefulSet's status. Each count must be between 0 and `replicas`. In addition,
/// `availableReplicas` must not exceed `readyReplicas`.
fn validate_status(status: &Value) -> Vec<StatusCause> {
    let number = |field: &str| status[field].as_i64().unwrap_or(0);
    let mut causes = Vec::new();
    let counts =
        ["replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"];
    for field in counts {
        check_not_negative(&status[field], &format!("status.{field}"), &mut causes);
    }
    let limits = counts[1..].iter().map(|part| (*part, "replicas"));
    for (field, limit) in limits.chain([("availableReplicas", "readyReplicas")]) {
        if number(field) > number(limit) {
            let why = format!("cannot be greater than status.{limit}");
            causes.push(StatusCause::invalid(format!("status.{field}"), number(field), why));
        }
    }
    causes
}

/// Returns a copy of `spec` whose pod template can be validated like a pod. Adds a placeholder volume for each PVC
/// template. Removes `hostname` and `subdomain`, because the StatefulSet controller overwrites them.
fn spec_with_validatable_pod_template(spec: &Value) -> Value {
    let mut spec = spec.clone();
    let templates = array_items(&spec["volumeClaimTemplates"]);
    let claims: Vec<Value> = templates.map(|claim| claim["metadata"]["name"].clone()).collect();
    let template = ensure_object(&mut spec["template"]["spec"]);
    template.remove("hostname");
    template.remove("subdomain");
    let volumes = template.entry("volumes").or_insert(Value::Null);
    let mut all = volumes.as_array().cloned().unwrap_or_default();
    all.retain(|volume| !claims.contains(&volume["name"]));
    all.extend(claims.into_iter().map(|name| json!({"name": name, "emptyDir": {}})));
    *volumes = all.into();
    spec
}

fn validate_update(set: &Value, live: &Value) -> Vec<StatusCause> {
    let fixed = |object: &Value| {
        let mut spec = object["spec"].as_object().cloned().unwrap_or_default();
        spec.retain(|field, _| !MUTABLE_SPEC_FIELDS.contains(&field.as_str()));
        spec
    };
    if fixed(set) == fixed(live) {
        return Vec::new();
    }
    let [rest @ .., last] = MUTABLE_SPEC_FIELDS;
    let rest: Vec<String> = rest.iter().map(|field| format!("'{field}'")).collect();
    let why = format!(
        "updates to statefulset spec for fields other than {} and '{last}' are forbidden",
        rest.join(", ")
    );
    vec![StatusCause::forbidden("spec", why)]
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
        set_defaults(&mut set);
        assert_eq!(validate(&set), []);
        set["spec"]["volumeClaimTemplates"] = json!([]);
        assert_eq!(validate(&set).len(), 1);
    }
}
