//! Hand-written CRD schemas for quantities, conditions and embedded Kubernetes types, such as `Affinity`.
//!
//! Embedded types are validated as strictly as in Kubernetes, but their fields have no descriptions. Descriptions would
//! be 90% of the CRD, which must fit into one API request. Users can read them with `kubectl explain pod.spec`.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::Value;

use super::input::{QUANTITY_FORMAT, RESTORE_TARGET_SCHEMA_FORMAT};

pub(super) fn quantity_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "maxLength": 32, "format": QUANTITY_FORMAT})
}

/// Schema of `status.conditions`. The list is a map keyed by `type`, so another controller can add its own conditions
/// with server-side apply and leave the operator's conditions alone.
pub(super) fn conditions_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": kubernetes_type_schema("condition"),
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
    })
}

/// Schema of a nullable timestamp.
pub(super) fn timestamp_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "format": "date-time", "nullable": true})
}

/// Schema of a restore target: an integer or a string.
pub(super) fn restore_target_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "anyOf": [{"type": "integer"}, {"type": "string"}],
        "x-kubernetes-int-or-string": true,
        "format": RESTORE_TARGET_SCHEMA_FORMAT,
    })
}

/// Schema of a free-form object whose fields are never pruned.
pub(super) fn free_form_object_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

pub(super) fn string_map_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "maxProperties": 64, "additionalProperties": {"type": "string"}})
}

pub(super) fn affinity_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("affinity")
}

pub(super) fn resources_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("resources")
}

pub(super) fn network_policy_peers_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("networkPolicyPeers")
}

pub(super) fn tolerations_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("tolerations")
}

pub(super) fn topology_spread_constraints_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("topologySpreadConstraints")
}

pub(super) fn security_context_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("securityContext")
}

pub(super) fn image_pull_secrets_schema(_: &mut SchemaGenerator) -> Schema {
    kubernetes_type_schema("imagePullSecrets")
}

/// Returns the schema of the Kubernetes type `name` from `kubernetes-types.json`, an excerpt of the Kubernetes 1.34
/// OpenAPI spec. Generating the schemas with `k8s-openapi` instead would add 30 s to every clean build.
fn kubernetes_type_schema(name: &str) -> Schema {
    let all: Value =
        serde_json::from_str(include_str!("kubernetes-types.json")).unwrap_or_default();
    all[name].as_object().cloned().unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kubernetes_type_has_a_schema() {
        let all: Value = serde_json::from_str(include_str!("kubernetes-types.json")).expect("JSON");
        for name in all.as_object().expect("types by name").keys() {
            assert!(kubernetes_type_schema(name).get("type").is_some(), "{name}");
        }
    }
}
