//! The ControllerRevision kind.

use jiff::Timestamp;
use serde_json::Value;

use super::{KindDefinition, age, array_items, non_empty_str_or, workload};
use crate::{api::Resource, object::Meta};

pub static CONTROLLER_REVISIONS: Resource = Resource::from_built_in_kind(&KindDefinition {
    id: "controllerrevisions.apps",
    api: ("apps", "v1"),
    names: ["controllerrevisions", "controllerrevision", "ControllerRevision"],
    columns: &[("Name", 0), ("Controller", 0), ("Revision", 0), ("Age", 0)],
    cells: table_cells,
    ..KindDefinition::DEFAULTS
});

fn table_cells(now: Timestamp, revision: &Value) -> Vec<Value> {
    let owner = array_items(&revision["metadata"]["ownerReferences"])
        .find(|owner| owner["controller"] == true)
        .map_or("<none>".to_owned(), |owner| {
            let kind = non_empty_str_or(&owner["kind"], "").to_lowercase();
            let group =
                non_empty_str_or(&owner["apiVersion"], "").split('/').next().unwrap_or_default();
            format!("{kind}.{group}/{}", non_empty_str_or(&owner["name"], ""))
        });
    let number = workload::replica_count_table_cell(&revision["revision"]);
    vec![revision.name().into(), owner.into(), number, age::age_cell(now, revision)]
}
