//! The ReplicaSet resource: defaults, validation and table columns.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    KindDefinition, age, discovered, ensure_object, format_labels, pod, set_if_empty, warnings,
    workload,
};
use crate::{api::Resource, object::Meta};

pub(crate) static REPLICA_SETS: Resource = Resource::from_built_in_kind(&KindDefinition {
    default: |set| {
        let spec = ensure_object(&mut set["spec"]);
        set_if_empty(spec, "replicas", 1);
        pod::defaults::set_template_defaults(spec.entry("template").or_insert(Value::Null));
    },
    validate: workload::validate_workload_spec,
    validate_update: workload::check_selector_unchanged,
    validate_status: workload::validate_replica_counts,
    warn: warnings::template_warnings,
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
    cells: table_cells,
    generation: true,
    ..discovered::APPS_V1_REPLICASETS
});

fn table_cells(now: Timestamp, set: &Value) -> Vec<Value> {
    let mut cells = vec![
        set.name().into(),
        workload::replica_count_table_cell(&set["spec"]["replicas"]),
        workload::replica_count_table_cell(&set["status"]["replicas"]),
        workload::replica_count_table_cell(&set["status"]["readyReplicas"]),
        age::age_cell(now, set),
    ];
    cells.extend(workload::table_cells_for_containers_and_images(set));
    cells.push(format_labels(&set["spec"]["selector"]["matchLabels"]).into());
    cells
}
