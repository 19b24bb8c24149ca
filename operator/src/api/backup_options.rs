//! The types and defaults of an EtcdCluster's `spec.backup`.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Encryption, SecretReference, Store, schema};

/// Backup configuration of the cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BackupOptions {
    /// The bucket or volume in which backups are stored.
    pub store: Store,
    /// Cron schedule for backups, in UTC: minute, hour, day of month, month and day of week, for example `0 */6 * * *`.
    /// If unset, backups are taken only for EtcdBackup objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub schedule: Option<String>,
    /// Retention policy for scheduled backups. Manual backups are kept until you delete them from the store.
    #[serde(default)]
    pub keep: Keep,
    /// Maximum age of the latest backup, for example `13h` or `90m`. Beyond it, the BackedUp condition becomes False.
    /// If unset, BackedUp becomes False one hour after two scheduled backups in a row were missed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = 32))]
    pub max_age: Option<String>,
    /// Cron schedule for restore tests (drills), in UTC. A drill restores the latest backup into a temporary one-member
    /// cluster, compares it with the backed-up data, and deletes that cluster. If unset, no drills run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub drill: Option<String>,
    /// Continuous backup: stores every write within seconds and enables point-in-time recovery. `{}` enables it with
    /// defaults. If unset, writes after the latest full backup are not backed up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<Continuous>,
    /// Compression of full backups. If unset, they are not compressed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<Compression>,
    /// Encrypts all full backups and the change log with your own keys, in any store. If never set, anyone who can read the
    /// store can read the data. To stop encrypting, set this field to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// Secret with `age-keygen` key files, used to decrypt backups for drills and restores. Not needed to take backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_secret_ref: Option<SecretReference>,
    /// Resources of backup pods, replacing `spec.resources`. By default, they request at most 100m CPU and 128Mi of memory,
    /// with the members' limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::resources_schema")]
    pub resources: Option<ResourceRequirements>,
}

/// Compression of full backups. If unset, they are not compressed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Compress snapshots with zstd and store them as `.db.zst`.
    Zstd,
    /// Store snapshots uncompressed.
    Disabled,
}

/// Settings for continuous backup and point-in-time recovery.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Continuous {
    /// Interval at which new writes are uploaded to the store, from `1s` to `5m`.
    #[serde(default = "default_interval")]
    #[schemars(length(min = 2, max = 32))]
    pub interval: String,
    /// Length of the point-in-time recovery window, for example `36h` or `7d`.
    #[serde(default = "default_recovery_window")]
    #[schemars(length(min = 2, max = 32))]
    pub keep: String,
}

fn default_interval() -> String {
    "10s".to_owned()
}

fn default_recovery_window() -> String {
    "7d".to_owned()
}

impl Default for Continuous {
    fn default() -> Self {
        Self { interval: default_interval(), keep: default_recovery_window() }
    }
}

impl Continuous {
    /// Returns `interval` in seconds, or `None` if it is not a duration from 1 second to 5 minutes.
    pub(crate) fn interval_seconds(&self) -> Option<i64> {
        let interval = parse_duration(&self.interval)?.as_secs();
        (1..=300).contains(&interval).then_some(interval)
    }

    /// Returns `keep` in whole hours, or `None` if it is not a duration of at least one hour.
    pub(crate) fn retention_hours(&self) -> Option<i64> {
        Some(parse_duration(&self.keep)?.as_hours()).filter(|it| *it > 0)
    }
}

pub(super) fn parse_duration(text: &str) -> Option<SignedDuration> {
    let span = text.trim().parse::<Span>().ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()
}

/// Retention policy for scheduled backups. A backup is kept if `last`, `daily` or `weekly` selects it. The latest
/// backup is always kept.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Keep {
    /// Number of most recent backups to keep.
    #[serde(default = "default_keep_last")]
    #[schemars(range(min = 0, max = 1000))]
    pub last: u32,
    /// Number of days for which to keep the last backup of the day.
    #[serde(default = "default_keep_daily")]
    #[schemars(range(min = 0, max = 1000))]
    pub daily: u32,
    /// Number of weeks for which to keep the last backup of the week.
    #[serde(default = "default_keep_weekly")]
    #[schemars(range(min = 0, max = 1000))]
    pub weekly: u32,
}

fn default_keep_last() -> u32 {
    8
}

fn default_keep_daily() -> u32 {
    7
}

fn default_keep_weekly() -> u32 {
    4
}

impl Default for Keep {
    fn default() -> Self {
        Self {
            last: default_keep_last(),
            daily: default_keep_daily(),
            weekly: default_keep_weekly(),
        }
    }
}
