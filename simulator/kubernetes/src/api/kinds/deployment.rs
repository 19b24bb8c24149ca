//! The Deployment kind: defaults and table columns.

use std::borrow::Cow::Borrowed;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Kind, age, ensure_object, format_labels, pod, set_if_empty, workload};
use crate::{api::Resource, object::Meta};

pub static DEPLOYMENTS: Resource = Resource::from_built_in_kind(&Kind {
    id: "deployments.apps",
    names: ["deployments", "deployment", "Deployment"],
    short_names: &[Borrowed("deploy")],
    default: set_defaults,
    prepare_create: |deployment| deployment["status"] = json!({}),
    validate: workload::validate_workload_spec,
    validate_update: workload::check_selector_unchanged,
    columns: &[
        ("Name", 0),
        ("Ready", 0),
        ("Up-to-date", 0),
        ("Available", 0),
        ("Age", 0),
        ("Containers", 1),
        ("Images", 1),
        ("Selector", 1),
    ],
    cells: table_cells,
    ..workload::WORKLOAD_KIND_DEFAULTS
});

fn set_defaults(deployment: &mut Value) {
    let spec = ensure_object(&mut deployment["spec"]);
    set_if_empty(spec, "replicas", 1);
    set_if_empty(spec, "revisionHistoryLimit", 10);
    set_if_empty(spec, "progressDeadlineSeconds", 600);
    let strategy = ensure_object(spec.entry("strategy").or_insert(Value::Null));
    set_if_empty(strategy, "type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate" {
        let rolling = ensure_object(strategy.entry("rollingUpdate").or_insert(Value::Null));
        set_if_empty(rolling, "maxUnavailable", "25%");
        set_if_empty(rolling, "maxSurge", "25%");
    }
    pod::defaults::set_template_defaults(spec.entry("template").or_insert(Value::Null));
}

fn table_cells(now: Timestamp, deployment: &Value) -> Vec<Value> {
    let status = &deployment["status"];
    let mut cells = vec![
        deployment.name().into(),
        workload::ready_replicas_table_cell(deployment).into(),
        workload::replica_count_table_cell(&status["updatedReplicas"]),
        workload::replica_count_table_cell(&status["availableReplicas"]),
        age::age_cell(now, deployment),
    ];
    cells.extend(workload::container_and_image_cells(deployment));
    cells.push(format_labels(&deployment["spec"]["selector"]["matchLabels"]).into());
    cells
}
