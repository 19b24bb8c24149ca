//! The type of `status.join`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// Facts about the etcd cluster that this cluster has joined.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct JoinStatus {
    /// Whether authentication was already enabled in the joined cluster or in the restored backup. If so, the
    /// operator never disables authentication, and keeps the client certificates that it needs to log in.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub authentication: bool,
    /// etcd users that already existed in the joined cluster and were managed by that cluster's EtcdUser objects. The
    /// operator leaves such a user unchanged until an EtcdUser of the same name is created for this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
    /// Time at which the operator saw the approval to remove the members that this cluster is migrating from. The
    /// removal waits for a backup taken after this time. Absent if `spec.backup` is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub removal_approved_at: Option<Time>,
}

impl JoinStatus {
    /// Whether every field has its default value.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
