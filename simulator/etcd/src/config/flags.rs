//! The names and types of etcd's flags in each version, and a parser that behaves like Go's `flag` package.
//!
//! Invariants: a flag that the simulated etcd version does not know causes the same error as in real etcd.

use std::collections::BTreeMap;

use crate::version::Quirks;

use super::ConfigError;

/// Flags that both etcd 3.5 and 3.6 have, from their `--help`.
#[rustfmt::skip]
const FLAGS_IN_3_5_AND_3_6: &[&str] = &[
    "advertise-client-urls", "auth-token", "auth-token-ttl", "auto-compaction-mode",
    "auto-compaction-retention", "auto-tls", "backend-batch-interval", "backend-batch-limit",
    "backend-bbolt-freelist-type", "bcrypt-cost", "cert-file", "cipher-suites",
    "client-cert-allowed-hostname", "client-cert-auth", "client-cert-file", "client-crl-file",
    "client-key-file", "config-file", "cors", "data-dir", "discovery", "discovery-fallback",
    "discovery-proxy", "discovery-srv", "discovery-srv-name", "election-timeout",
    "enable-grpc-gateway", "enable-log-rotation", "enable-pprof",
    "experimental-bootstrap-defrag-threshold-megabytes",
    "experimental-compact-hash-check-enabled", "experimental-compact-hash-check-time",
    "experimental-compaction-batch-limit", "experimental-compaction-sleep-interval",
    "experimental-corrupt-check-time", "experimental-distributed-tracing-address",
    "experimental-distributed-tracing-instance-id",
    "experimental-distributed-tracing-sampling-rate",
    "experimental-distributed-tracing-service-name", "experimental-downgrade-check-time",
    "experimental-enable-distributed-tracing", "experimental-enable-lease-checkpoint",
    "experimental-enable-lease-checkpoint-persist", "experimental-initial-corrupt-check",
    "experimental-memory-mlock", "experimental-peer-skip-client-san-verification",
    "experimental-stop-grpc-service-on-defrag", "experimental-txn-mode-write-with-shared-buffer",
    "experimental-warning-apply-duration", "experimental-watch-progress-notify-interval",
    "force-new-cluster", "grpc-keepalive-interval", "grpc-keepalive-min-time",
    "grpc-keepalive-timeout", "heartbeat-interval", "host-whitelist",
    "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-state",
    "initial-cluster-token", "initial-election-tick-advance", "key-file",
    "listen-client-http-urls", "listen-client-urls", "listen-metrics-urls", "listen-peer-urls",
    "log-level", "log-outputs", "log-rotation-config-json", "logger", "max-concurrent-streams",
    "max-request-bytes", "max-snapshots", "max-txn-ops", "max-wals", "metrics", "name",
    "peer-auto-tls", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "peer-cert-file",
    "peer-client-cert-auth", "peer-client-cert-file", "peer-client-key-file", "peer-crl-file",
    "peer-key-file", "peer-trusted-ca-file", "pre-vote", "quota-backend-bytes",
    "raft-read-timeout", "raft-write-timeout", "self-signed-cert-validity", "snapshot-count",
    "socket-reuse-address", "socket-reuse-port", "strict-reconfig-check", "tls-max-version",
    "tls-min-version", "trusted-ca-file", "unsafe-no-fsync", "v2-deprecation", "version",
    "wal-dir"
];

#[rustfmt::skip]
const FLAGS_REMOVED_IN_3_6: &[&str] = &[
    "enable-v2", "experimental-enable-v2v3", "proxy", "proxy-dial-timeout", "proxy-failure-wait",
    "proxy-read-timeout", "proxy-refresh-interval", "proxy-write-timeout"
];

#[rustfmt::skip]
const FLAGS_ADDED_IN_3_6: &[&str] = &[
    "bootstrap-defrag-threshold-megabytes", "compact-hash-check-time", "compaction-batch-limit",
    "compaction-sleep-interval", "corrupt-check-time", "discovery-cacert", "discovery-cert",
    "discovery-dial-timeout", "discovery-endpoints", "discovery-insecure-skip-tls-verify",
    "discovery-insecure-transport", "discovery-keepalive-time", "discovery-keepalive-timeout",
    "discovery-key", "discovery-password", "discovery-request-timeout", "discovery-token",
    "discovery-user", "distributed-tracing-address", "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate", "distributed-tracing-service-name",
    "downgrade-check-time", "enable-distributed-tracing", "experimental-snapshot-catchup-entries",
    "experimental-warning-unary-request-duration", "feature-gates", "log-format", "max-learners",
    "memory-mlock", "peer-skip-client-san-verification", "snapshot-catchup-entries",
    "warning-apply-duration", "warning-unary-request-duration", "watch-progress-notify-interval"
];

#[rustfmt::skip]
const BOOLEAN_FLAGS: &[&str] = &[
    "auto-tls", "client-cert-auth", "discovery-insecure-skip-tls-verify",
    "discovery-insecure-transport", "enable-distributed-tracing", "enable-grpc-gateway",
    "enable-log-rotation", "enable-pprof", "enable-v2", "experimental-compact-hash-check-enabled",
    "experimental-enable-distributed-tracing", "experimental-enable-lease-checkpoint",
    "experimental-enable-lease-checkpoint-persist", "experimental-initial-corrupt-check",
    "experimental-memory-mlock", "experimental-peer-skip-client-san-verification",
    "experimental-stop-grpc-service-on-defrag", "experimental-txn-mode-write-with-shared-buffer",
    "force-new-cluster", "initial-election-tick-advance", "memory-mlock", "peer-auto-tls",
    "peer-client-cert-auth", "peer-skip-client-san-verification", "pre-vote",
    "socket-reuse-address", "socket-reuse-port", "strict-reconfig-check", "unsafe-no-fsync",
    "version"
];

#[rustfmt::skip]
const INTEGER_FLAGS: &[&str] = &[
    "election-timeout", "experimental-snapshot-catchup-entries", "heartbeat-interval",
    "max-concurrent-streams", "max-learners", "max-request-bytes", "max-snapshots", "max-txn-ops",
    "max-wals", "quota-backend-bytes", "snapshot-catchup-entries", "snapshot-count"
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlagType {
    Switch,
    Number,
    Text,
}

/// Returns the value type of a flag, or `None` if this etcd version does not have it.
pub(super) fn flag_type(name: &str, quirks: Quirks) -> Option<FlagType> {
    let of_version =
        if quirks.max_learners_flag { FLAGS_ADDED_IN_3_6 } else { FLAGS_REMOVED_IN_3_6 };
    if !FLAGS_IN_3_5_AND_3_6.contains(&name) && !of_version.contains(&name) {
        return None;
    }
    Some(match () {
        () if BOOLEAN_FLAGS.contains(&name) => FlagType::Switch,
        () if INTEGER_FLAGS.contains(&name) => FlagType::Number,
        () => FlagType::Text,
    })
}

/// Parses the arguments, without the program name, into a map from flag name to value.
pub(super) fn parse(
    arguments: &[String],
    quirks: Quirks,
) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut values = BTreeMap::new();
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let bare = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'));
        let Some(bare) = bare.filter(|bare| !bare.is_empty()) else {
            let problem = format!("'{argument}' is not a valid flag");
            return Err(ConfigError::from_invalid_flags(problem));
        };
        let (name, inline) = bare.split_once('=').unzip();
        let name = name.unwrap_or(bare);
        if matches!(name, "h" | "help") {
            return Err(ConfigError { code: 0, words: vec!["Usage: etcd [flags]".to_owned()] });
        }
        let Some(kind) = flag_type(name, quirks) else {
            let problem = format!("flag provided but not defined: -{name}");
            return Err(ConfigError::usage_error(problem));
        };
        let missing = || ConfigError::usage_error(format!("flag needs an argument: -{name}"));
        let value = match inline {
            Some(value) => value,
            None if kind == FlagType::Switch => "true",
            None => arguments.next().ok_or_else(missing)?.as_str(),
        };
        validate_value(name, kind, value).map_err(ConfigError::usage_error)?;
        values.insert(name.to_owned(), value.to_owned());
    }
    Ok(values)
}

/// Fills in the flags that the command line does not set from `ETCD_*` environment variables.
pub(super) fn add_flags_from_environment(
    values: &mut BTreeMap<String, String>,
    environment: &BTreeMap<String, String>,
    quirks: Quirks,
) -> Result<(), ConfigError> {
    for (variable, value) in environment {
        let Some(name) = variable.strip_prefix("ETCD_") else { continue };
        let name = name.to_lowercase().replace('_', "-");
        let Some(kind) = flag_type(&name, quirks) else { continue };
        if value.is_empty() || values.contains_key(&name) {
            continue;
        }
        validate_value(&name, kind, value).map_err(|problem| {
            let problem = format!("invalid value {value:?} for {variable}: {problem}");
            ConfigError::from_invalid_flags(problem)
        })?;
        values.insert(name, value.clone());
    }
    Ok(())
}

fn validate_value(name: &str, kind: FlagType, value: &str) -> Result<(), String> {
    match kind {
        FlagType::Switch if !matches!(value, "true" | "false" | "1" | "0" | "t" | "f") => {
            Err(format!("invalid boolean value {value:?} for -{name}: parse error"))
        }
        FlagType::Number if value.parse::<i64>().is_err() => {
            Err(format!("invalid value {value:?} for flag -{name}: parse error"))
        }
        FlagType::Text
            if name == "initial-cluster-state" && !matches!(value, "new" | "existing") =>
        {
            Err(format!("invalid value {value:?} for flag -{name}: invalid value"))
        }
        _ => Ok(()),
    }
}
