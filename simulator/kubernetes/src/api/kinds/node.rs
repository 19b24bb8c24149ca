//! The Node kind: defaults, the initial taint and table columns.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    KindDefinition, age, array_items, comma_separated_or_fallback, discovered, ensure_object,
    non_empty_str_or, set_if_empty,
};
use crate::{
    api::{AdmissionPlugin, ApiResult, ApiServer, Resource, StatusCause},
    object::Meta,
};

pub static NODES: Resource = Resource::from_built_in_kind(&KindDefinition {
    keeps_initial_status: true,
    default: |node| {
        if let Some(range) = node["spec"].get("podCIDR").cloned() {
            set_if_empty(ensure_object(&mut node["spec"]), "podCIDRs", json!([range]));
        }
        let status = ensure_object(&mut node["status"]);
        if let Some(capacity) = status.get("capacity").cloned() {
            status.entry("allocatable").or_insert(capacity);
        }
    },
    admit: taint_as_not_ready,
    validate,
    validate_update,
    selectable: &["spec.unschedulable"],
    columns: &[
        ("Name", 0),
        ("Status", 0),
        ("Roles", 0),
        ("Age", 0),
        ("Version", 0),
        ("Internal-IP", 1),
        ("External-IP", 1),
        ("OS-Image", 1),
        ("Kernel-Version", 1),
        ("Container-Runtime", 1),
    ],
    cells: table_cells,
    ..discovered::CORE_V1_NODES
});

const ROLE_LABEL_PREFIX: &str = "node-role.kubernetes.io/";

/// The taint that keeps pods off a node until its kubelet reports that it is ready.
pub(crate) const NOT_READY_TAINT: &str = "node.kubernetes.io/not-ready";

fn taint_as_not_ready(api: &mut ApiServer, node: &mut Value) -> ApiResult {
    let mut taints = node.items("/spec/taints").to_vec();
    let is_tainted =
        taints.iter().any(|it| it["key"] == NOT_READY_TAINT && it["effect"] == "NoSchedule");
    if api.is_enabled(AdmissionPlugin::TaintNodesByCondition) && !is_tainted {
        taints.push(json!({"key": NOT_READY_TAINT, "effect": "NoSchedule"}));
        node["spec"]["taints"] = taints.into();
    }
    Ok(())
}

fn validate(node: &Value) -> Vec<StatusCause> {
    let mut seen = BTreeSet::new();
    let taints = node.items("/spec/taints").iter().enumerate();
    let repeated = taints.filter(|(_, it)| !seen.insert((it.text("/key"), it.text("/effect"))));
    let cause = |(index, taint): (usize, &Value)| {
        let [key, value, effect] = ["/key", "/value", "/effect"].map(|it| taint.text(it));
        let value = format!(
            r#"{{"Key":{key:?},"Value":{value:?},"Effect":{effect:?},"TimeAdded":{}}}: taints must be unique by key and effect pair"#,
            taint["timeAdded"]
        );
        StatusCause::duplicate(format!("metadata.taints[{index}]"), value)
    };
    repeated.map(cause).collect()
}

fn validate_update(node: &Value, live: &Value) -> Vec<StatusCause> {
    let old = &live["spec"]["providerID"];
    let why = r#"node updates may not change providerID except from "" to valid"#;
    let has_changed = old.is_string() && node["spec"]["providerID"] != *old;
    Vec::from_iter(has_changed.then(|| StatusCause::forbidden("spec.providerID", why)))
}

fn table_cells(now: Timestamp, node: &Value) -> Vec<Value> {
    let status = &node["status"];
    let info = &status["nodeInfo"];
    let mut state = match node.condition("Ready").map(|condition| condition["status"] == "True") {
        Some(true) => "Ready",
        Some(false) => "NotReady",
        None => "Unknown",
    }
    .to_owned();
    if node["spec"]["unschedulable"] == true {
        state.push_str(",SchedulingDisabled");
    }
    let labels = node["metadata"]["labels"].as_object();
    let roles =
        labels.into_iter().flatten().filter_map(|(label, _)| label.strip_prefix(ROLE_LABEL_PREFIX));
    let address = |kind: &str| {
        let found = array_items(&status["addresses"]).find(|address| address["type"] == kind);
        Value::from(found.map_or("<none>", |it| non_empty_str_or(&it["address"], "<none>")))
    };
    vec![
        node.name().into(),
        state.into(),
        comma_separated_or_fallback(roles, "<none>").into(),
        age::age_cell(now, node),
        non_empty_str_or(&info["kubeletVersion"], "").into(),
        address("InternalIP"),
        address("ExternalIP"),
        non_empty_str_or(&info["osImage"], "<unknown>").into(),
        non_empty_str_or(&info["kernelVersion"], "<unknown>").into(),
        non_empty_str_or(&info["containerRuntimeVersion"], "<unknown>").into(),
    ]
}
