//! The ControllerRevision kind.

use jiff::Timestamp;
use serde_json::Value;

use super::{KindDefinition, age, discovered, workload};
use crate::{api::Resource, object::Meta};

pub(crate) static CONTROLLER_REVISIONS: Resource = Resource::from_built_in_kind(&KindDefinition {
    columns: &[("Name", 0), ("Controller", 0), ("Revision", 0), ("Age", 0)],
    cells: table_cells,
    ..discovered::APPS_V1_CONTROLLERREVISIONS
});

fn table_cells(now: Timestamp, revision: &Value) -> Vec<Value> {
    let owner = revision.controller().map_or("<none>".to_owned(), |owner| {
        let group = owner.api_version.split('/').next().unwrap_or_default();
        format!("{}.{group}/{}", owner.kind.to_lowercase(), owner.name)
    });
    let number = workload::replica_count_table_cell(&revision["revision"]);
    vec![revision.name().into(), owner.into(), number, age::age_cell(now, revision)]
}
