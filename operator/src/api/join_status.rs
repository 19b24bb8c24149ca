//! The type of `status.join`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// Facts about the etcd cluster that this cluster has joined.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct JoinStatus {
    /// Whether authentication was already enabled in the etcd cluster that this cluster joined. If so, the operator
    /// never disables authentication, and keeps the client certificates that it needs to log in.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub authentication: bool,
    /// Names of the etcd users that EtcdUser objects managed in the original cluster, before this cluster joined it.
    /// The operator leaves each user unchanged until an EtcdUser of that name refers to this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
    /// Time at which the operator saw the user's approval to remove the joined cluster's original members. The operator
    /// removes those members only after a newer backup has completed. Absent if `spec.backup` is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub removal_approved_at: Option<Time>,
}

impl JoinStatus {
    /// Whether every field has its default value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
