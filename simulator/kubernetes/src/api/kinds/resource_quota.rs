//! The ResourceQuota resource. The `admission` module counts usage and enforces the quotas.

use serde_json::{Value, json};

use super::{KindDefinition, discovered};
use crate::api::{Resource, StatusCause, amounts};

pub static RESOURCE_QUOTAS: Resource = Resource::from_built_in_kind(&KindDefinition {
    returns_deleted: true,
    prepare_create: |quota| quota["status"] = json!({}),
    validate,
    uses: |_| amounts::quota_usage_of_one_object("resourcequotas"),
    ..discovered::CORE_V1_RESOURCEQUOTAS
});

#[rustfmt::skip]
const STANDARD_NAMES: [&str; 19] = [
    "cpu", "memory", "ephemeral-storage", "requests.cpu", "requests.memory", "requests.storage",
    "requests.ephemeral-storage", "limits.cpu", "limits.memory", "limits.ephemeral-storage", "pods", "resourcequotas",
    "services", "replicationcontrollers", "secrets", "persistentvolumeclaims", "configmaps", "services.nodeports",
    "services.loadbalancers",
];

fn validate(quota: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    for (name, amount) in quota["spec"]["hard"].as_object().into_iter().flatten() {
        let at = format!("spec.hard[{name}]");
        if !STANDARD_NAMES.contains(&name.as_str())
            && !name.contains('/')
            && !name.contains("hugepages-")
        {
            for why in [
                "must be a standard resource type or fully qualified",
                "must be a standard resource for quota",
            ] {
                causes.push(StatusCause::invalid_string_value(&at, name, why));
            }
        }
        if amount.as_str().is_some_and(|it| it.starts_with('-')) {
            causes.push(StatusCause::invalid(at, amount, "must be greater than or equal to 0"));
        }
    }
    [causes, reject_scopes(quota)].concat()
}

fn reject_scopes(quota: &Value) -> Vec<StatusCause> {
    let scopes = ["scopes", "scopeSelector"].into_iter().filter(|it| !quota["spec"][*it].is_null());
    let why = "not modelled: the simulator does not support scopes or scopeSelector in a \
         ResourceQuota";
    scopes.map(|it| StatusCause::new("FieldValueNotSupported", format!("spec.{it}"), why)).collect()
}
