//! The etcd settings that users can configure in `spec.options`, and their bounds.
//!
//! Invariants: no combination of values can make members diverge, expose a member to unauthorized clients or lose an
//! acknowledged write. Field names are etcd's flag names in camel case.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema;

pub(crate) const MAX_ELECTION_TIMEOUT_MS: i64 = 10_000;

/// etcd configuration options. An omitted option takes the default stated in its description, or else etcd's default.
/// Clusters created by early operator versions, which set no defaults, keep etcd's defaults.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct EtcdOptions {
    /// Space quota of the database in bytes. etcd rejects writes while the database exceeds it. The default depends on
    /// the volume size, leaving room for the WAL and a second copy of the database: 256 MiB for a 1 GiB volume, and
    /// (size - 512 MiB) / 2 for larger ones, up to 8 GiB. More than 8 GiB is not recommended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1_048_576, max = 107_374_182_400_i64))]
    pub quota_backend_bytes: Option<i64>,

    /// Mode of automatic compaction: by time, or by number of revisions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_compaction_mode: Option<AutoCompactionMode>,

    /// Amount of history that automatic compaction keeps: a duration such as 30m or 12h (a bare number means hours), or
    /// a number of revisions. 0 keeps all history. Defaults to the last value, or else to one hour, or to 10000 revisions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub auto_compaction_retention: Option<String>,

    /// Number of committed transactions between Raft snapshots. Defaults to 10000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 1_000_000))]
    pub snapshot_count: Option<i64>,

    /// Whether members compare hashes of their data after each compaction. The operator replaces a member that differs
    /// from the majority. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compact_hash_check: Option<bool>,

    /// Heartbeat interval in milliseconds. Set it to about the round-trip time between members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 2000))]
    pub heartbeat_interval_ms: Option<i64>,

    /// Election timeout in milliseconds; at least 5 times the heartbeat interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 50, max = MAX_ELECTION_TIMEOUT_MS))]
    pub election_timeout_ms: Option<i64>,

    /// Maximum size of a client request in bytes. etcd's default is 1.5 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1024, max = 33_554_432))]
    pub max_request_bytes: Option<i64>,

    /// Maximum number of operations in a transaction. etcd's default is 128.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_536))]
    pub max_txn_ops: Option<i64>,

    /// Log level of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_level: Option<LogLevel>,

    /// Additional etcd flags by name, for example `warning-apply-duration: 200ms`. The same name works for every etcd
    /// release, with or without the `experimental-` prefix. Flags that the operator manages are rejected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::string_map_schema")]
    pub flags: BTreeMap<String, String>,
}

/// Mode of automatic compaction.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum AutoCompactionMode {
    /// Keeps history for a period of time.
    Periodic,
    /// Keeps a number of revisions.
    Revision,
}

/// Log level of etcd.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    /// Debug messages and above.
    Debug,
    /// Informational messages and above. This is the default.
    Info,
    /// Warnings and errors.
    Warn,
    /// Errors only.
    Error,
}

impl EtcdOptions {
    /// Returns the configured heartbeat interval in milliseconds. If unset, returns etcd's default of 100.
    #[must_use]
    pub(crate) fn effective_heartbeat_ms(&self) -> i64 {
        self.heartbeat_interval_ms.unwrap_or(100)
    }

    /// Returns the configured election timeout in milliseconds. If unset, returns etcd's default of 1000.
    #[must_use]
    pub(crate) fn effective_election_timeout_ms(&self) -> i64 {
        self.election_timeout_ms.unwrap_or(1000)
    }

    /// Returns the configured database quota in bytes. If unset, returns etcd's default of 2 GiB.
    #[must_use]
    pub(crate) fn effective_quota_bytes(&self) -> i64 {
        self.quota_backend_bytes.unwrap_or(2 << 30)
    }

    /// Returns the options that are set, as key-value pairs for etcd's configuration file. Omits the options whose key
    /// differs between etcd versions; [`member_config`](crate::resources::member_config) adds those.
    #[must_use]
    pub(crate) fn config_file_entries(&self) -> Vec<(&'static str, String)> {
        let number = |value: Option<i64>| value.map(|value| value.to_string());
        // etcd 3.5 has no default compaction mode when it reads a configuration file: without one, it fails to start or
        // keeps all history.
        let retention = self.auto_compaction_retention.as_ref();
        let mode = retention.map(|_| AutoCompactionMode::Periodic);
        let mode = self.auto_compaction_mode.or(mode).map(|mode| match mode {
            AutoCompactionMode::Periodic => "periodic",
            AutoCompactionMode::Revision => "revision",
        });
        let level = self.log_level.map(|level| match level {
            LogLevel::Debug => "debug",
            LogLevel::Info => "info",
            LogLevel::Warn => "warn",
            LogLevel::Error => "error",
        });
        // The retention is quoted because etcd expects a string, and YAML would parse a bare 1 as a number.
        let all = [
            ("quota-backend-bytes", number(self.quota_backend_bytes)),
            ("auto-compaction-mode", mode.map(str::to_owned)),
            ("auto-compaction-retention", retention.map(|text| format!("\"{text}\""))),
            ("snapshot-count", number(self.snapshot_count)),
            ("heartbeat-interval", number(self.heartbeat_interval_ms)),
            ("election-timeout", number(self.election_timeout_ms)),
            ("max-request-bytes", number(self.max_request_bytes)),
            ("max-txn-ops", number(self.max_txn_ops)),
            ("log-level", level.map(str::to_owned)),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
