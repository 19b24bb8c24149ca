//! The Lease kind and its validation.

use serde_json::Value;

use super::{KindDefinition, age, discovered, non_empty_str_or};
use crate::{
    api::{Resource, StatusCause},
    object::Meta,
};

pub static LEASES: Resource = Resource::from_built_in_kind(&KindDefinition {
    unconditional_update: false,
    created_by_update: true,
    validate,
    columns: &[("Name", 0), ("Holder", 0), ("Age", 0)],
    cells: |now, lease| {
        let holder = non_empty_str_or(&lease["spec"]["holderIdentity"], "");
        vec![lease.name().into(), holder.into(), age::age_cell(now, lease)]
    },
    ..discovered::COORDINATION_V1_LEASES
});

fn validate(lease: &Value) -> Vec<StatusCause> {
    let spec = &lease["spec"];
    let mut causes = Vec::new();
    for (field, least, why) in [
        ("leaseDurationSeconds", 1, "must be greater than 0"),
        ("leaseTransitions", 0, "must be greater than or equal to 0"),
    ] {
        if let Some(value) = spec[field].as_i64().filter(|value| *value < least) {
            causes.push(StatusCause::invalid(format!("spec.{field}"), value, why));
        }
    }
    causes
}
