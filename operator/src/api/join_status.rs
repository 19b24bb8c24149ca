//! The type of `status.join`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// Facts about the etcd cluster that this cluster has joined.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct JoinStatus {
    /// Whether the joined cluster had etcd authentication enabled. The operator never disables it, and keeps the client
    /// certificates with which it logs in.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub authentication: bool,
    /// etcd users that belonged to EtcdUsers of the joined cluster. The operator leaves each unchanged until this
    /// cluster has an EtcdUser with its name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
    /// When the operator saw the approval to remove external members. The removal waits for a backup from after this
    /// time. Set only if `spec.backup` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub removal_approved_at: Option<Time>,
}

impl JoinStatus {
    /// Whether every field has its default value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
