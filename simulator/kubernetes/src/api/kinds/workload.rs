//! Validation and `kubectl get` table helpers shared by the kinds that have a pod template.
//!
//! Invariants: a workload is valid only if its `spec.selector` matches the labels of its pod template.

use serde_json::{Map, Value, json};

use super::{
    array_items, check_not_negative, comma_separated_or_fallback,
    metadata_validation::{check_annotations, check_labels},
    pod,
};
use crate::{api::StatusCause, selector::selects};

pub(super) fn validate_workload_spec(deployment: &Value) -> Vec<StatusCause> {
    let spec = &deployment["spec"];
    let mut causes = Vec::new();
    check_not_negative(&spec["replicas"], "spec.replicas", &mut causes);
    check_not_negative(&spec["minReadySeconds"], "spec.minReadySeconds", &mut causes);
    check_selector(spec, Some("empty selector is invalid for deployment"), &mut causes);
    check_pod_template(spec, &mut causes);
    if !spec["template"]["spec"]["activeDeadlineSeconds"].is_null() {
        let why = "activeDeadlineSeconds in ReplicaSet is not Supported";
        causes.push(StatusCause::forbidden("spec.template.spec.activeDeadlineSeconds", why));
    }
    causes
}

/// Checks that a workload's `spec.selector` is set and matches the labels of its pod template.
///
/// `empty_error` is the error message for an empty selector (`{}`). Pass `None` to allow an empty selector.
pub(super) fn check_selector(
    spec: &Value,
    empty_error: Option<&str>,
    causes: &mut Vec<StatusCause>,
) {
    let selector = &spec["selector"];
    let missing = !selector.is_object();
    if missing {
        causes.push(StatusCause::required("spec.selector", ""));
    } else if let Some(empty_error) =
        empty_error.filter(|_| selector.as_object().is_some_and(Map::is_empty))
    {
        causes.push(StatusCause::invalid("spec.selector", "{}", empty_error));
    }
    let labels = &spec["template"]["metadata"]["labels"];
    if missing || !selects(selector, labels) {
        let shown = if labels.is_null() && !missing { json!({}) } else { labels.clone() };
        let why = "`selector` does not match template `labels`";
        causes.push(StatusCause::invalid("spec.template.metadata.labels", shown, why));
    }
}

pub(super) fn validate_template(template: &Value, field_path: &str) -> Vec<StatusCause> {
    let (meta, mut causes) = (&template["metadata"], Vec::new());
    check_labels(&meta["labels"], &format!("{field_path}.labels"), &mut causes);
    check_annotations(&meta["annotations"], &format!("{field_path}.annotations"), &mut causes);
    causes.extend(pod::validation::validate(&template["spec"], &format!("{field_path}.spec")));
    causes
}

/// Validates a workload's pod template, and requires its `restartPolicy` to be `Always`.
pub(super) fn check_pod_template(spec: &Value, causes: &mut Vec<StatusCause>) {
    causes.extend(validate_template(&spec["template"], "spec.template"));
    let policy = spec["template"]["spec"]["restartPolicy"].as_str().unwrap_or_default();
    if ["OnFailure", "Never"].contains(&policy) {
        let at = "spec.template.spec.restartPolicy";
        causes.push(StatusCause::unsupported(at, policy, &["Always"]));
    }
}

/// Validates the replica counts in a Deployment's or ReplicaSet's status, such as `0 <= readyReplicas <= replicas`.
pub(super) fn validate_replica_counts(object: &Value) -> Vec<StatusCause> {
    let status = &object["status"];
    let mut causes = Vec::new();
    let parts = ["updatedReplicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas"];
    for field in ["observedGeneration", "replicas", "unavailableReplicas"].iter().chain(&parts) {
        check_not_negative(&status[field], &format!("status.{field}"), &mut causes);
    }
    let number = |field: &str| status[field].as_i64().unwrap_or(0);
    let limits = parts.map(|part| (part, "replicas", "status.replicas"));
    let ready = ("availableReplicas", "readyReplicas", "readyReplicas");
    for (field, limit, shown) in limits.into_iter().chain([ready]) {
        if number(field) > number(limit) {
            let why = format!("cannot be greater than {shown}");
            causes.push(StatusCause::invalid(format!("status.{field}"), number(field), why));
        }
    }
    causes
}

/// Validates `maxUnavailable` and `maxSurge`, each of which is a number or a percentage.
pub(super) fn validate_rolling_update(rolling: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    for field in ["maxUnavailable", "maxSurge"] {
        let value = &rolling[field];
        check_not_negative(value, field, &mut causes);
        if value.is_string() && parse_percentage(value).is_none() {
            let why = "a valid percent string must be a numeric string followed by an ending '%' \
                       (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')";
            causes.push(StatusCause::invalid(field, value, why));
        }
    }
    let unavailable = &rolling["maxUnavailable"];
    if parse_percentage(unavailable).is_some_and(|percent| percent > 100) {
        causes.push(StatusCause::invalid(
            "maxUnavailable",
            unavailable,
            "must not be greater than 100%",
        ));
    }
    causes
}

pub(super) fn is_zero_amount(number_or_percentage: &Value) -> bool {
    number_or_percentage.as_i64().or(parse_percentage(number_or_percentage)).unwrap_or(0) == 0
}

fn parse_percentage(value: &Value) -> Option<i64> {
    let digits = value.as_str()?.strip_suffix('%')?;
    digits.parse().ok().filter(|_| digits.bytes().all(|it| it.is_ascii_digit()))
}

pub(super) fn check_selector_unchanged(object: &Value, live: &Value) -> Vec<StatusCause> {
    let selector = &object["spec"]["selector"];
    if *selector == live["spec"]["selector"] {
        return Vec::new();
    }
    vec![StatusCause::invalid("spec.selector", selector, "field is immutable")]
}

pub(super) fn ready_replicas_table_cell(object: &Value) -> String {
    let ready = object["status"]["readyReplicas"].as_i64().unwrap_or(0);
    format!("{ready}/{}", object["spec"]["replicas"].as_i64().unwrap_or(0))
}

pub(super) fn table_cells_for_containers_and_images(object: &Value) -> [Value; 2] {
    let containers = &object["spec"]["template"]["spec"]["containers"];
    let values =
        |field: &'static str| array_items(containers).filter_map(move |it| it[field].as_str());
    ["name", "image"].map(|field| comma_separated_or_fallback(values(field), "").into())
}

/// Returns a replica count as a table cell. A missing count is shown as 0.
pub(super) fn replica_count_table_cell(value: &Value) -> Value {
    value.as_i64().unwrap_or(0).into()
}
