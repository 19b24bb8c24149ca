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
    #[schemars(schema_with = "schema::time")]
    pub requested_at: Option<Time>,
    /// Time since which the restore has been blocked by a problem that the user must fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub blocked_since: Option<Time>,
    /// Reason why the request is blocked or rejected, or why the last attempt failed. After a restore, lists the
    /// backups that were skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The last revision of the backed-up cluster that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The restored data has every write that was acknowledged before this time. Absent if the source does not record times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub time: Option<Time>,
}

/// Phase of a restore.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum RestorePhase {
    /// The operator checks the request and backs up the current data. The members still run.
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
