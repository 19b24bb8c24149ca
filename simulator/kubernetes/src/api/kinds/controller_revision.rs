//! The ControllerRevision kind.

use jiff::Timestamp;
use serde_json::Value;

use super::{KindDefinition, age, workload};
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
    let owner = revision.controller().map_or("<none>".to_owned(), |owner| {
        let group = owner.api_version.split('/').next().unwrap_or_default();
        format!("{}.{group}/{}", owner.kind.to_lowercase(), owner.name)
    });
    let number = workload::replica_count_table_cell(&revision["revision"]);
    vec![revision.name().into(), owner.into(), number, age::age_cell(now, revision)]
}
