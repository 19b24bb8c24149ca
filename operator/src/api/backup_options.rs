//! What users say of backups in an EtcdCluster.
//!
//! Owns: the types of `spec.backup`, and their defaults.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Encryption, SecretReference, Store};

/// Backups of the cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BackupOptions {
    /// Where backups are stored.
    pub store: Store,
    /// When backups are made, in UTC: minute, hour, day of the month, month and day of the week, as in
    /// `0 */6 * * *`. Left out, only EtcdBackup objects make backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub schedule: Option<String>,
    /// Which scheduled backups are kept. Backups made by hand are kept until they are deleted in the store.
    #[serde(default)]
    pub keep: Keep,
    /// Age of the latest backup at which the condition BackedUp becomes False, as in `13h` or `90m`. By
    /// default that is an hour after the second scheduled backup in a row that is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = 32))]
    pub max_age: Option<String>,
    /// When the latest backup is proven, in UTC and written as the schedule is: it is restored into a cluster of
    /// one member of its own, compared with what was backed up, and that cluster is deleted. Left out, never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub drill: Option<String>,
    /// Store every write within seconds, and be able to go back to any moment. `{}` is enough. Left out, what is written
    /// after the latest backup is in none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<Continuous>,
    /// How full backups are compressed. Left out, they are not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<Compression>,
    /// Encrypt all backups of the cluster and its log for keys of your own, whichever store they go to. Left out, whoever
    /// reads the store reads the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// A Secret with files of `age-keygen`, for drills and restores of what is encrypted. Backups are made without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_secret_ref: Option<SecretReference>,
}

/// How full backups are compressed. Left out, they are not.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// As `.db.zst`.
    Zstd,
    /// They are stored as etcd sends them.
    Disabled,
}

/// How every write is stored.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Continuous {
    /// Time until a write is stored, from `1s` to `5m`.
    #[serde(default = "interval")]
    #[schemars(length(min = 2, max = 32))]
    pub interval: String,
    /// For how long every moment can be gone back to, as in `36h` or `7d`.
    #[serde(default = "keep")]
    #[schemars(length(min = 2, max = 32))]
    pub keep: String,
}

fn interval() -> String {
    "10s".to_owned()
}

fn keep() -> String {
    "7d".to_owned()
}

impl Default for Continuous {
    fn default() -> Self {
        Self { interval: interval(), keep: keep() }
    }
}

impl Continuous {
    /// The seconds until a write is stored; None where it is no such time.
    pub(crate) fn seconds(&self) -> Option<i64> {
        let interval = duration(&self.interval)?.as_secs();
        (1..=300).contains(&interval).then_some(interval)
    }

    /// The hours for which every moment stays within reach; None where it is no such time.
    pub(crate) fn hours(&self) -> Option<i64> {
        Some(duration(&self.keep)?.as_hours()).filter(|it| *it > 0)
    }
}

fn duration(text: &str) -> Option<SignedDuration> {
    let span = text.trim().parse::<Span>().ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()
}

/// Which scheduled backups are kept: those that any of the three numbers keeps. The latest one always is.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Keep {
    /// Number of latest backups.
    #[serde(default = "last")]
    #[schemars(range(min = 0, max = 1000))]
    pub last: u32,
    /// Number of days of which the last backup is kept.
    #[serde(default = "daily")]
    #[schemars(range(min = 0, max = 1000))]
    pub daily: u32,
    /// Number of weeks of which the last backup is kept.
    #[serde(default = "weekly")]
    #[schemars(range(min = 0, max = 1000))]
    pub weekly: u32,
}

fn last() -> u32 {
    8
}

fn daily() -> u32 {
    7
}

fn weekly() -> u32 {
    4
}

impl Default for Keep {
    fn default() -> Self {
        Self { last: last(), daily: daily(), weekly: weekly() }
    }
}
