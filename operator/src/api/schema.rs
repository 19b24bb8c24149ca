//! Schemas that the derived ones cannot give.
//!
//! Owns: what the CRD says of quantities, conditions, and types that Kubernetes itself defines.
//! Always holds: a field of a Kubernetes type is checked as strictly as Kubernetes would check it;
//! only the prose of its inner fields is left out, which is nine tenths of its size (a CRD has to
//! fit into one request, and `kubectl explain pod.spec` has the prose).

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::Value;

use super::input::{QUANTITY, RESTORE_TARGET};

/// An amount of bytes.
pub(super) fn quantity(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "maxLength": 32,
        "format": QUANTITY,
    })
}

/// Conditions are a list keyed by type, so that other controllers can add their own by
/// server-side apply without taking ours over.
pub(super) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": of_kubernetes("condition"),
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
    })
}

/// A time that may be absent.
pub(super) fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "format": "date-time", "nullable": true})
}

/// A number that may as well be written as text.
pub(super) fn number_or_text(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "anyOf": [{"type": "integer"}, {"type": "string"}],
        "x-kubernetes-int-or-string": true,
        "format": RESTORE_TARGET,
    })
}

/// Fields of a type that is Kubernetes' own, as it has them.
pub(super) fn anything(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// Labels and annotations.
pub(super) fn keys_and_values(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": {"type": "string"},
    })
}

pub(super) fn affinity(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("affinity")
}

pub(super) fn resources(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("resources")
}

pub(super) fn network_policy_peers(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("networkPolicyPeers")
}

pub(super) fn tolerations(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("tolerations")
}

pub(super) fn spread(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("topologySpreadConstraints")
}

pub(super) fn security_context(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("securityContext")
}

pub(super) fn pull_secrets(_: &mut SchemaGenerator) -> Schema {
    of_kubernetes("imagePullSecrets")
}

/// A type as Kubernetes 1.34 describes it in its OpenAPI document. `k8s-openapi` could give it as well: it
/// would take half a minute of every first build.
fn of_kubernetes(name: &str) -> Schema {
    let all: Value =
        serde_json::from_str(include_str!("kubernetes-types.json")).unwrap_or_default();
    let found = all[name].as_object().cloned();
    found.unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_of_kubernetes_is_described() {
        let all: Value = serde_json::from_str(include_str!("kubernetes-types.json")).expect("JSON");
        for name in all.as_object().expect("types by name").keys() {
            assert!(of_kubernetes(name).get("type").is_some(), "{name}");
        }
    }
}
