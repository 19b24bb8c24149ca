//! The ResourceQuota resource. The `admission` module counts usage and enforces the quotas.

use serde_json::{Value, json};

use super::{KindDefinition, discovered};
use crate::api::{Resource, StatusCause, admission::usage};

pub static RESOURCE_QUOTAS: Resource = Resource::from_built_in_kind(&KindDefinition {
    returns_deleted: true,
    prepare_create: |quota| quota["status"] = json!({}),
    validate,
    uses: |_| usage::quota_usage_of_one_object("resourcequotas"),
    ..discovered::CORE_V1_RESOURCEQUOTAS
});

/// Rejects quotas with `scopes` or `scopeSelector`, which the simulator does not model.
fn validate(quota: &Value) -> Vec<StatusCause> {
    let scopes = ["scopes", "scopeSelector"].into_iter().filter(|it| !quota["spec"][*it].is_null());
    let why = "not modelled: the simulator does not support scopes or scopeSelector in a \
         ResourceQuota";
    scopes.map(|it| StatusCause::new("FieldValueNotSupported", format!("spec.{it}"), why)).collect()
}
