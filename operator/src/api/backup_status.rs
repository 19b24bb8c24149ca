//! The types of an EtcdCluster's `status.backup`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

/// Status of the cluster's backups.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// Name of the latest complete backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<String>,
    /// Point in time that the data in the latest backup reflects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub time: Option<Time>,
    /// Revision up to which the latest backup contains every write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Scheduled time of the last backup that was started by the cron schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub scheduled: Option<Time>,
    /// Time at which the next scheduled backup is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub next: Option<Time>,
    /// Status of the last restore test (drill).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drill: Option<DrillStatus>,
    /// Status of continuous backup, if it is enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousStatus>,
}

/// Status of continuous backup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct ContinuousStatus {
    /// Whether continuous backup is up to date: the store has all writes except those of the last few seconds.
    pub following: bool,
    /// Earliest time available for point-in-time recovery, within the retention period (`spec.backup.continuous.keep`).
    /// Times before `uninterruptedSince` cannot be restored if archiving was interrupted then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub since: Option<Time>,
    /// End of the last interruption of archiving, such as a restart of the continuous backup pod. While `following` is
    /// true, every later time within the retention period can be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub uninterrupted_since: Option<Time>,
}

/// Result of the last restore test (drill).
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct DrillStatus {
    /// Scheduled time of the most recently started restore test (drill).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub scheduled: Option<Time>,
    /// The backup that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Time at which the drill finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub ended: Option<Time>,
    /// Whether the restored cluster had everything that was backed up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passed: Option<bool>,
    /// The reason why the drill failed or was inconclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
