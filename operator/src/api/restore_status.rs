//! The type of `status.restore`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// The state of the last restore.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// Value of the `etcd.etcd.io/restore` annotation that requested the restore. Absent for `spec.bootstrap.restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// Phase of the restore. Completed and Rejected are final.
    #[serde(default)]
    pub phase: RestorePhase,
    /// When the operator first saw the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub requested_at: Option<Time>,
    /// Revision of the cluster when a higher revision was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision_at_request: Option<i64>,
    /// Time since which the restore has been blocked by a problem that the user must fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub blocked_since: Option<Time>,
    /// Details about the restore: why the request is blocked or rejected, or why the last attempt failed. After a
    /// completed restore, the message lists any backups that had to be skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Revision of the original cluster up to which the data was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Point in time that the data was restored to. Every write acknowledged up to this time is included. Absent if the
    /// restore source has no timestamps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub time: Option<Time>,
}

/// Phase of a restore.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum RestorePhase {
    /// The operator is validating the restore request and backing up the current data. The members are still running.
    #[default]
    Pending,
    /// The members are stopped, and the data is being restored.
    Restoring,
    /// The user has withdrawn the request, and the cluster returns to its previous data.
    Reverting,
    /// The cluster serves the restored data.
    Completed,
    /// The request was rejected or has expired. It will never run.
    Rejected,
}
