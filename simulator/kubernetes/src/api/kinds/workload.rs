//! Validation and table helpers shared by StatefulSets, Deployments and ReplicaSets.
//!
//! Invariants: the selector matches the labels of the pod template.

use std::borrow::Cow::Borrowed;

use serde_json::{Map, Value, json};

use super::{
    Kind, array_items, check_not_negative, join_with_commas_or,
    metadata_validation::{check_annotations, check_labels},
    pod,
};
use crate::{api::StatusCause, selector::selects};

pub(super) const WORKLOAD_KIND_DEFAULTS: Kind = Kind {
    api: ("apps", "v1"),
    categories: &[Borrowed("all")],
    status: true,
    scale: true,
    generation: true,
    ..Kind::DEFAULTS
};

pub(super) fn validate_workload_spec(deployment: &Value) -> Vec<StatusCause> {
    let spec = &deployment["spec"];
    let mut causes = Vec::new();
    check_not_negative(&spec["replicas"], "spec.replicas", &mut causes);
    check_selector(spec, "empty selector is invalid for deployment", &mut causes);
    check_pod_template(spec, &mut causes);
    causes
}

pub(super) fn check_selector(spec: &Value, empty: &str, causes: &mut Vec<StatusCause>) {
    let selector = &spec["selector"];
    let missing = !selector.is_object();
    if missing {
        causes.push(StatusCause::required("spec.selector", ""));
    } else if selector.as_object().is_some_and(Map::is_empty) {
        causes.push(StatusCause::invalid("spec.selector", "{}", empty));
    }
    let labels = &spec["template"]["metadata"]["labels"];
    if missing || !selects(selector, labels) {
        let shown = if labels.is_null() && !missing { json!({}) } else { labels.clone() };
        let why = "`selector` does not match template `labels`";
        causes.push(StatusCause::invalid("spec.template.metadata.labels", shown, why));
    }
}

pub(super) fn check_pod_template(spec: &Value, causes: &mut Vec<StatusCause>) {
    let meta = &spec["template"]["metadata"];
    check_labels(&meta["labels"], "spec.template.labels", causes);
    check_annotations(&meta["annotations"], "spec.template.annotations", causes);
    let template = &spec["template"]["spec"];
    causes.extend(pod::validation::validate(template, "spec.template.spec"));
    let policy = template["restartPolicy"].as_str().unwrap_or_default();
    if ["OnFailure", "Never"].contains(&policy) {
        let at = "spec.template.spec.restartPolicy";
        causes.push(StatusCause::unsupported(at, policy, &["Always"]));
    }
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

/// Returns the "Containers" and "Images" table cells of a workload.
pub(super) fn container_and_image_cells(object: &Value) -> [Value; 2] {
    let containers = &object["spec"]["template"]["spec"]["containers"];
    let values =
        |field: &'static str| array_items(containers).filter_map(move |it| it[field].as_str());
    ["name", "image"].map(|field| join_with_commas_or(values(field), "").into())
}

/// Returns a replica count as a table cell. A missing count is shown as 0.
pub(super) fn replica_count_table_cell(value: &Value) -> Value {
    value.as_i64().unwrap_or(0).into()
}
