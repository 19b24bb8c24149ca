//! The ReplicaSet resource: defaults, validation and table columns.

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

/// The built-in ReplicaSet resource.
pub static REPLICA_SETS: Resource = Resource::built_in(&Kind {
    id: "replicasets.apps",
    names: ["replicasets", "replicaset", "ReplicaSet"],
    short_names: &[Borrowed("rs")],
    default: |set| {
        let spec = fields(&mut set["spec"]);
        fill(spec, "replicas", 1);
        pod::defaults::template(spec.entry("template").or_insert(Value::Null));
    },
    begin: |set| set["status"] = json!({"replicas": 0}),
    validate: workload::validate,
    validate_update: workload::check_selector_stays,
    selectable: &["status.replicas"],
    columns: &[
        ("Name", 0),
        ("Desired", 0),
        ("Current", 0),
        ("Ready", 0),
        ("Age", 0),
        ("Containers", 1),
        ("Images", 1),
        ("Selector", 1),
    ],
    cells,
    ..workload::USUAL
});

fn cells(now: Timestamp, set: &Value) -> Vec<Value> {
    let mut cells = vec![
        set.name().into(),
        workload::number(&set["spec"]["replicas"]),
        workload::number(&set["status"]["replicas"]),
        workload::number(&set["status"]["readyReplicas"]),
        age::of(now, set),
    ];
    cells.extend(workload::containers(set));
    cells.push(pairs(&set["spec"]["selector"]["matchLabels"]).into());
    cells
}
