//! The Deployment kind: defaults and table columns.

use std::borrow::Cow::Borrowed;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Kind, fill, pod, workload};
use crate::{
    api::{
        Resource,
        metadata::fields,
        wire::table::{age, pairs},
    },
    object::Meta,
};

/// The apps/v1 Deployment resource.
pub static DEPLOYMENTS: Resource = Resource::built_in(&Kind {
    id: "deployments.apps",
    names: ["deployments", "deployment", "Deployment"],
    short_names: &[Borrowed("deploy")],
    default,
    begin: |deployment| deployment["status"] = json!({}),
    validate: workload::validate,
    validate_update: workload::check_selector_stays,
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
    cells,
    ..workload::USUAL
});

fn default(deployment: &mut Value) {
    let spec = fields(&mut deployment["spec"]);
    fill(spec, "replicas", 1);
    fill(spec, "revisionHistoryLimit", 10);
    fill(spec, "progressDeadlineSeconds", 600);
    let strategy = fields(spec.entry("strategy").or_insert(Value::Null));
    fill(strategy, "type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate" {
        let rolling = fields(strategy.entry("rollingUpdate").or_insert(Value::Null));
        fill(rolling, "maxUnavailable", "25%");
        fill(rolling, "maxSurge", "25%");
    }
    pod::defaults::template(spec.entry("template").or_insert(Value::Null));
}

fn cells(now: Timestamp, deployment: &Value) -> Vec<Value> {
    let status = &deployment["status"];
    let mut cells = vec![
        deployment.name().into(),
        workload::ready(deployment).into(),
        workload::number(&status["updatedReplicas"]),
        workload::number(&status["availableReplicas"]),
        age::of(now, deployment),
    ];
    cells.extend(workload::containers(deployment));
    cells.push(pairs(&deployment["spec"]["selector"]["matchLabels"]).into());
    cells
}
