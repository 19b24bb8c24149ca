//! The type and validation of `spec.clientService`.
//!
//! Invariants: users cannot override the selector or ports, so the Service always targets the members' client port.

use k8s_openapi::api::core::v1::ServiceSpec;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{PodMetadata, schema, strict_decode::find_strict_decode_problem};

/// The Service spec fields that control routing, which users cannot set.
const RESERVED_SERVICE_FIELDS: [&str; 4] =
    ["selector", "publishNotReadyAddresses", "externalName", "ports"];

/// The types allowed for the client Service: all those that get a cluster IP.
const ALLOWED_SERVICE_TYPES: [&str; 3] = ["ClusterIP", "NodePort", "LoadBalancer"];

/// Customization of the client Service.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClientService {
    /// Labels and annotations to add to the Service.
    #[serde(default)]
    pub metadata: PodMetadata,
    /// Fields to set in the Service's spec, for example `type: LoadBalancer`. The operator manages the selector and
    /// ports.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "schema::free_form_object_schema")]
    pub spec: Map<String, Value>,
}

impl ClientService {
    pub(crate) fn is_default(&self) -> bool {
        self.metadata.is_empty() && self.spec.is_empty()
    }

    pub(super) fn validation_errors(&self) -> Vec<String> {
        let path = "spec.clientService";
        let mut errors = Vec::new();
        if let Some(key) = self.metadata.first_reserved_key() {
            errors.push(format!(
                "{path}.metadata sets the label or annotation {key}, which is reserved: choose another key"
            ));
        }
        let reserved = RESERVED_SERVICE_FIELDS.into_iter().find(|it| self.spec.contains_key(*it));
        if let Some(field) = reserved {
            errors.push(format!(
                "{path}.spec.{field} is set by the operator: remove it, or create a separate \
                 Service"
            ));
        }
        let kind =
            self.spec.get("type").and_then(Value::as_str).unwrap_or(ALLOWED_SERVICE_TYPES[0]);
        let has_address = self.spec.get("clusterIP").is_none_or(|it| it != "None");
        if !ALLOWED_SERVICE_TYPES.contains(&kind) || !has_address {
            errors.push(format!(
                "{path}.spec must describe a Service with a cluster IP. `clusterIP` must not be \
                 None, and `type` must be one of {}",
                ALLOWED_SERVICE_TYPES.join(", ")
            ));
        }
        if let Some(why) = find_strict_decode_problem::<ServiceSpec>(&json!(self.spec)) {
            errors.push(format!("{path}.spec: {why}"));
        }
        errors
    }
}
