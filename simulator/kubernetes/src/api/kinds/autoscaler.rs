//! The HorizontalPodAutoscaler kind, which is stored as `autoscaling/v2` and also served as `autoscaling/v1`.
//!
//! Invariants: v1 carries the fields that it lacks in annotations, so that a client can write back what it has read.

use serde_json::{Value, json};

use super::{
    KindDefinition, check_required, discovered, ensure_object, set_if_empty, set_or_remove,
};
use crate::{
    api::{
        Resource, StatusCause,
        kind_definition::ApiGroupConversion,
        types::{GoTypeTable, decode::normalize_as_go_type},
    },
    object::Meta,
};

pub(in crate::api) static HORIZONTAL_POD_AUTOSCALERS: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        default: set_defaults,
        ..autoscaler_kind(discovered::AUTOSCALING_V2_HORIZONTALPODAUTOSCALERS)
    });

pub(in crate::api) static HORIZONTAL_POD_AUTOSCALERS_V1: Resource =
    Resource::from_built_in_kind(&KindDefinition {
        view: Some(ApiGroupConversion {
            from_stored_form: convert_to_v1,
            to_stored_form: convert_to_v2,
        }),
        default: |it| set_if_empty(ensure_object(&mut it["spec"]), "minReplicas", 1),
        ..autoscaler_kind(discovered::AUTOSCALING_V1_HORIZONTALPODAUTOSCALERS)
    });

const fn autoscaler_kind(discovered: KindDefinition) -> KindDefinition {
    KindDefinition {
        missing_behavior: Some("validate its metrics or scale its target"),
        validate,
        ..discovered
    }
}

/// The fields that only v2 has, as `(section, field, annotation in v1)`. The annotations hold the fields in their v2
/// form, so they do not have the names of Kubernetes' own.
const V2_FIELDS: [(&str, &str, &str); 4] = [
    ("spec", "metrics", "autoscaling.simulated.kubernetes.io/metrics"),
    ("spec", "behavior", "autoscaling.simulated.kubernetes.io/behavior"),
    ("status", "currentMetrics", "autoscaling.simulated.kubernetes.io/current-metrics"),
    ("status", "conditions", "autoscaling.simulated.kubernetes.io/conditions"),
];
const V1_CURRENT_CPU: &str = "currentCPUUtilizationPercentage";
const V1_CPU_TARGET: &str = "targetCPUUtilizationPercentage";

fn set_defaults(autoscaler: &mut Value) {
    let spec = ensure_object(&mut autoscaler["spec"]);
    set_if_empty(spec, "minReplicas", 1);
    set_if_empty(spec, "metrics", json!([cpu_metric(80.into())]));
    let Some(behavior) = spec.get_mut("behavior") else { return };
    let policy =
        |kind: &str, value: i64| json!({"type": kind, "value": value, "periodSeconds": 15});
    let up = ensure_object(&mut behavior["scaleUp"]);
    set_if_empty(up, "stabilizationWindowSeconds", 0);
    set_if_empty(up, "selectPolicy", "Max");
    set_if_empty(up, "policies", json!([policy("Pods", 4), policy("Percent", 100)]));
    let down = ensure_object(&mut behavior["scaleDown"]);
    set_if_empty(down, "selectPolicy", "Max");
    set_if_empty(down, "policies", json!([policy("Percent", 100)]));
}

fn cpu_metric(percentage: Value) -> Value {
    let target = json!({"type": "Utilization", "averageUtilization": percentage});
    json!({"type": "Resource", "resource": {"name": "cpu", "target": target}})
}

fn validate(autoscaler: &Value) -> Vec<StatusCause> {
    let [least, most] =
        ["minReplicas", "maxReplicas"].map(|it| autoscaler["spec"][it].as_i64().unwrap_or(0));
    let limits = [
        (least < 1, "spec.minReplicas", least, "must be greater than or equal to 1"),
        (most < 1, "spec.maxReplicas", most, "must be greater than 0"),
        (most < least, "spec.maxReplicas", most, "must be greater than or equal to `minReplicas`"),
    ];
    let broken = limits.into_iter().filter(|(is_broken, ..)| *is_broken);
    let target =
        check_required(autoscaler, &["spec.scaleTargetRef.kind", "spec.scaleTargetRef.name"]);
    broken.map(|(_, at, value, why)| StatusCause::invalid(at, value, why)).chain(target).collect()
}

fn convert_to_v1(autoscaler: &mut Value) {
    let mut metrics = autoscaler.items("/spec/metrics").to_vec();
    let percentage = |it: &Value| it["resource"]["target"]["averageUtilization"].clone();
    let cpu = metrics.iter().position(|it| *it == cpu_metric(percentage(it)));
    let spec = ensure_object(&mut autoscaler["spec"]);
    set_or_remove(spec, V1_CPU_TARGET, cpu.map(|index| percentage(&metrics.remove(index))));
    set_or_remove(spec, "metrics", (!metrics.is_empty()).then(|| metrics.into()));
    let mut current = autoscaler.items("/status/currentMetrics").iter().map(|it| &it["resource"]);
    let current = current
        .find(|it| it["name"] == "cpu")
        .and_then(|it| it["current"].get("averageUtilization"))
        .cloned();
    let status = ensure_object(&mut autoscaler["status"]);
    set_or_remove(status, V1_CURRENT_CPU, current);
    status.entry("currentReplicas").or_insert(0.into());
    for (section, field, annotation) in V2_FIELDS {
        if let Some(value) = ensure_object(&mut autoscaler[section]).remove(field) {
            autoscaler["metadata"]["annotations"][annotation] = value.to_string().into();
        }
    }
}

fn convert_to_v2(autoscaler: &mut Value) {
    let metadata = ensure_object(&mut autoscaler["metadata"]);
    let mut annotations = metadata.remove("annotations").unwrap_or_default();
    let annotations = ensure_object(&mut annotations);
    for (section, field, annotation) in V2_FIELDS {
        let value =
            annotations.remove(annotation).and_then(|it| serde_json::from_str(it.as_str()?).ok());
        let value = value.and_then(|it| decode_v2_field(section, field, it));
        set_or_remove(ensure_object(&mut autoscaler[section]), field, value);
    }
    if !annotations.is_empty() {
        autoscaler["metadata"]["annotations"] = std::mem::take(annotations).into();
    }
    let status = ensure_object(&mut autoscaler["status"]);
    // Only v1 writes this field when it is zero.
    status.retain(|field, value| field != "currentReplicas" || *value != 0);
    if let Some(percentage) = status.remove(V1_CURRENT_CPU) {
        let mut metrics = autoscaler.items("/status/currentMetrics").to_vec();
        match metrics.iter_mut().find(|it| it["resource"]["name"] == "cpu") {
            Some(cpu) => cpu["resource"]["current"]["averageUtilization"] = percentage,
            None => metrics.push(json!({"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": percentage}}})),
        }
        autoscaler["status"]["currentMetrics"] = metrics.into();
    }
    if let Some(percentage) = ensure_object(&mut autoscaler["spec"]).remove(V1_CPU_TARGET) {
        let metrics = [autoscaler.items("/spec/metrics"), &[cpu_metric(percentage)]].concat();
        autoscaler["spec"]["metrics"] = metrics.into();
    }
    set_defaults(autoscaler);
}

/// Returns the value from an annotation as v2 decodes it, or `None` if it does not fit the field.
fn decode_v2_field(section: &str, field: &str, value: Value) -> Option<Value> {
    let mut object = json!({section: {field: value}});
    let go_type =
        GoTypeTable::built_in().type_of_kind("autoscaling/v2", "HorizontalPodAutoscaler")?;
    normalize_as_go_type(&mut object, go_type).ok()?;
    object[section].get(field).cloned()
}
