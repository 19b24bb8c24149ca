//! The type of `status.join`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// Facts about the etcd cluster that this cluster has joined.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct JoinStatus {
    /// Whether the joined cluster had etcd authentication enabled. If so, the operator never disables authentication,
    /// and keeps the client certificates that it needs to log in.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub authentication: bool,
    /// etcd users that were managed through EtcdUser objects in the joined cluster. The operator does not change such a
    /// user until this cluster has an EtcdUser of the same name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
    /// When the operator saw the approval to remove the external members. They are removed only after a backup newer
    /// than this time is complete. Absent if `spec.backup` is not set.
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
