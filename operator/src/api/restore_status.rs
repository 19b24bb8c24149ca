//! The type of `status.restore`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// The state of the last restore.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// Value of the annotation `etcd.etcd.io/restore` that requested it. Absent for `spec.bootstrap.restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// How far the restore is. Completed and Rejected are final.
    #[serde(default)]
    pub phase: RestorePhase,
    /// When the operator first saw the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub requested_at: Option<Time>,
    /// Since when a problem that the user has to fix has kept the restore from starting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub blocked_since: Option<Time>,
    /// Why the request is blocked or rejected, or why the last attempt failed. After a restore, which backups were skipped.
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

/// How far a restore is.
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
    /// The request was refused or has expired. It will never run.
    Rejected,
}
