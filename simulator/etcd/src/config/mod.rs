//! Reads a member's configuration from flags, environment variables or a configuration file, with etcd's precedence,
//! defaults and validation.
//!
//! Invariants: an invalid configuration fails with etcd's exit code and message. An unsupported option fails with "not
//! modelled".

mod flags;
mod retention;
mod tls;

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;

use super::{
    urls::Url,
    version::{Quirks, Version},
};
use flags::FlagType;
pub(super) use retention::AutoCompaction;
pub(super) use tls::{PeerTls, ServerTls};

const DEFAULT_NAME: &str = "default";
const DEFAULT_MAX_REQUEST_BYTES: u64 = 1536 * 1024;
const DEFAULT_MAX_TXN_OPS: u64 = 128;
const DEFAULT_PEER_URL: &str = "http://localhost:2380";
const DEFAULT_CLIENT_URL: &str = "http://localhost:2379";
const DEFAULT_QUOTA_BYTES: i64 = 2 * 1024 * 1024 * 1024;
const DEFAULT_SNAPSHOT_CATCH_UP_ENTRIES: u64 = 5_000;
const DEFAULT_COMPACT_HASH_CHECK_INTERVAL: Duration = Duration::from_secs(60);
const MAX_ELECTION_TIMEOUT_MS: u64 = 50_000;

/// Flags that the simulator rejects, because they affect clients or peers and are not modelled.
const UNMODELLED_FLAGS: &[&str] = &[
    "auto-tls",
    "discovery",
    "discovery-srv",
    "discovery-token",
    "listen-client-http-urls",
    "peer-auto-tls",
    "proxy",
    "wal-dir",
];

/// The level names of zap, etcd's logger. They are case-insensitive.
const LOG_LEVELS: &[&str] = &["debug", "info", "warn", "error", "dpanic", "panic", "fatal"];

#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) name: String,
    pub(super) data_dir: String,
    pub(super) listen_peer: Vec<Url>,
    pub(super) listen_client: Vec<Url>,
    pub(super) listen_metrics: Vec<Url>,
    pub(super) advertise_peer: Vec<Url>,
    pub(super) advertise_client: Vec<Url>,
    /// `--initial-cluster` as `name=url,...`. Only used if the data directory is empty.
    pub(super) initial_cluster: String,
    pub(super) token: String,
    pub(super) existing: bool,
    pub(super) heartbeat: Duration,
    pub(super) election: Duration,
    pub(super) pre_vote: bool,
    pub(super) strict_reconfig: bool,
    pub(super) skip_initial_ticks: bool,
    pub(super) force_new_cluster: bool,
    pub(super) quota: i64,
    pub(super) compaction: Option<AutoCompaction>,
    /// Whether members compare hashes after each compaction (`CompactHashCheck`).
    pub(super) is_compact_hash_check_on: bool,
    /// `--compact-hash-check-time`: how often the leader checks for a new compaction and compares the members' hashes.
    pub(super) compact_hash_check_interval: Duration,
    /// `--corrupt-check-time`: how often the leader compares the members' key-value hashes to detect corruption.
    pub(super) corrupt_check_interval: Option<Duration>,
    retention: String,
    /// Whether `--auto-compaction-mode` has a value, explicit or default. Before etcd 3.6, it has no default in a
    /// configuration file. Without a mode, etcd accepts only an integer as `--auto-compaction-retention`, and rejects a
    /// duration such as `1h`.
    has_compaction_mode: bool,
    pub(super) max_request_bytes: usize,
    pub(super) max_txn_ops: usize,
    pub(super) snapshot_count: u64,
    pub(super) first_compaction: u64,
    pub(super) catch_up: u64,
    pub(super) max_learners: usize,
    /// The TLS files for the client port.
    pub(super) tls: Option<ServerTls>,
    /// The TLS files for incoming and outgoing peer connections.
    pub(super) peer_tls: Option<PeerTls>,
}

/// An invalid configuration, described by the exit code and output that etcd would produce for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ConfigError {
    pub(super) code: i32,
    pub(super) words: Vec<String>,
}

impl ConfigError {
    fn usage_error(problem: String) -> Self {
        Self { code: 2, words: vec![problem, "Usage:".to_owned()] }
    }

    fn from_invalid_flags(problem: impl ToString) -> Self {
        let problem = Value::String(problem.to_string());
        let line =
            format!(r#"{{"level":"warn","msg":"failed to verify flags","error":{problem}}}"#);
        Self { code: 1, words: vec![line] }
    }
}

impl Config {
    /// Reads the configuration with etcd's precedence. If a configuration file is given, flags and environment
    /// variables are ignored. Without a file, flags override environment variables.
    pub(super) fn read(
        argv: &[String],
        environment: &BTreeMap<String, String>,
        files: &BTreeMap<String, Vec<u8>>,
        version: Version,
    ) -> Result<Self, ConfigError> {
        let quirks = version.quirks();
        let program = argv.first().filter(|first| !first.starts_with('-'));
        let mut values = flags::parse(&argv[usize::from(program.is_some())..], quirks)?;
        if values.get("version").is_some_and(|value| is_true(value)) {
            return Err(ConfigError { code: 0, words: vec![format!("etcd Version: {version}")] });
        }
        let file = values.get("config-file").or_else(|| environment.get("ETCD_CONFIG_FILE"));
        let from_file = file.filter(|file| !file.is_empty()).cloned();
        match &from_file {
            Some(path) => values = read_config_file(path, files, quirks)?,
            None => flags::add_flags_from_environment(&mut values, environment, quirks)?,
        }
        let values = FlagValues { values, from_file: from_file.is_some() };
        values.reject_unmodelled_flags()?;
        let config = values.to_config(quirks)?;
        config.validate()?;
        Ok(config)
    }

    /// Validates `--auto-compaction-retention`. This is separate from the other configuration checks, because real etcd
    /// validates this flag only after opening its ports.
    pub(super) fn check_retention(&self) -> Result<(), String> {
        retention::validate_retention(&self.retention)?;
        if !self.has_compaction_mode && self.retention.parse::<i64>().is_err() {
            return Err("unsupported compaction mode ".to_owned());
        }
        Ok(())
    }

    pub(super) fn election_ticks(&self) -> usize {
        let ticks = self.election.as_millis() / self.heartbeat.as_millis().max(1);
        usize::try_from(ticks).unwrap_or(usize::MAX)
    }

    /// Returns the request timeout: 5 s plus two election timeouts.
    pub(super) fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election
    }

    /// Returns the timeout for dialling a peer: 1 s plus one election timeout.
    pub(super) fn peer_dial_timeout(&self) -> Duration {
        Duration::from_secs(1) + self.election
    }

    fn validate(&self) -> Result<(), ConfigError> {
        for url in self.listen_peer.iter().chain(&self.listen_client).chain(&self.listen_metrics) {
            if url.host() != "localhost" && url.host().parse::<std::net::IpAddr>().is_err() {
                let problem = format!("expected IP in URL for binding ({url})");
                return Err(ConfigError::from_invalid_flags(problem));
            }
        }
        let secure = self.listen_client.iter().find(|url| url.is_secure());
        if let Some(url) = secure.filter(|_| self.tls.is_none()) {
            return Err(ConfigError::from_invalid_flags(format!(
                "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
            )));
        }
        let (heartbeat, election) = (self.heartbeat.as_millis(), self.election.as_millis());
        for (flag, value) in [("heartbeat-interval", heartbeat), ("election-timeout", election)] {
            if value == 0 {
                let problem = format!("--{flag} must be >0 (set to 0ms)");
                return Err(ConfigError::from_invalid_flags(problem));
            }
        }
        if 5 * heartbeat > election {
            return Err(ConfigError::from_invalid_flags(format!(
                "--election-timeout[{election}ms] should be at least as 5 times as \
                 --heartbeat-interval[{heartbeat}ms]"
            )));
        }
        if election > u128::from(MAX_ELECTION_TIMEOUT_MS) {
            return Err(ConfigError::from_invalid_flags(format!(
                "--election-timeout[{election}ms] is too long, and should be set less than \
                 {MAX_ELECTION_TIMEOUT_MS}ms"
            )));
        }
        Ok(())
    }
}

/// Raw option values by flag name, from flags, the environment or a configuration file.
struct FlagValues {
    values: BTreeMap<String, String>,
    from_file: bool,
}

impl FlagValues {
    fn to_config(&self, quirks: Quirks) -> Result<Config, ConfigError> {
        // An empty `--name` is used as is, not replaced by the default.
        let name = self.values.get("name").map_or(DEFAULT_NAME, String::as_str).to_owned();
        let advertise_peer = self.get_urls("initial-advertise-peer-urls", DEFAULT_PEER_URL)?;
        let listen_peer = self.get_urls("listen-peer-urls", DEFAULT_PEER_URL)?;
        let listen_client = self.get_urls("listen-client-urls", DEFAULT_CLIENT_URL)?;
        let listen_metrics = self.get_urls("listen-metrics-urls", "")?;
        let advertise_client = self.get_urls("advertise-client-urls", DEFAULT_CLIENT_URL)?;
        self.check_log_level()?;
        self.check_auto_compaction_mode()?;
        let listens_explicitly = self.values.contains_key("listen-client-urls");
        if listens_explicitly && !self.values.contains_key("advertise-client-urls") {
            let problem =
                "--advertise-client-urls is required when --listen-client-urls is set explicitly";
            return Err(ConfigError::from_invalid_flags(problem));
        }
        let own = advertise_peer.iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>();
        // An empty `--initial-cluster` means no members, not the default.
        let initial_cluster = self.values.get("initial-cluster").cloned();
        let has_compaction_mode = self.values.contains_key("auto-compaction-mode")
            || !(self.from_file && quirks.files_have_no_compaction_mode);
        Ok(Config {
            data_dir: self.get_string("data-dir", &format!("{name}.etcd")),
            listen_peer,
            listen_client,
            listen_metrics,
            advertise_client,
            initial_cluster: initial_cluster.unwrap_or_else(|| own.join(",")),
            token: self.get_string("initial-cluster-token", "etcd-cluster"),
            existing: self.get_string("initial-cluster-state", "new") == "existing",
            heartbeat: Duration::from_millis(self.get_number("heartbeat-interval", 100)),
            election: Duration::from_millis(self.get_number("election-timeout", 1000)),
            pre_vote: self.get_bool("pre-vote", true),
            strict_reconfig: self.get_bool("strict-reconfig-check", true),
            skip_initial_ticks: self.get_bool("initial-election-tick-advance", true),
            force_new_cluster: self.get_bool("force-new-cluster", false),
            quota: self.quota_bytes(),
            compaction: self.auto_compaction_setting(has_compaction_mode),
            is_compact_hash_check_on: self.is_compact_hash_check_enabled(),
            compact_hash_check_interval: (self.get_duration("compact-hash-check-time"))
                .unwrap_or(DEFAULT_COMPACT_HASH_CHECK_INTERVAL),
            corrupt_check_interval: self.get_duration("corrupt-check-time"),
            retention: self.get_string("auto-compaction-retention", "0"),
            has_compaction_mode,
            max_request_bytes: self.get_usize("max-request-bytes", DEFAULT_MAX_REQUEST_BYTES),
            max_txn_ops: self.get_usize("max-txn-ops", DEFAULT_MAX_TXN_OPS),
            snapshot_count: self.get_number("snapshot-count", quirks.snapshot_count).max(1),
            first_compaction: quirks.first_compaction,
            catch_up: self.snapshot_catch_up_entries(),
            max_learners: self.get_usize("max-learners", 1),
            tls: self.tls_files_for_listener(""),
            peer_tls: self.peer_tls(),
            name,
            advertise_peer,
        })
    }

    fn get_usize(&self, flag: &str, default: u64) -> usize {
        usize::try_from(self.get_number(flag, default)).unwrap_or(usize::MAX)
    }

    fn check_log_level(&self) -> Result<(), ConfigError> {
        let level = self.get_string("log-level", "info");
        if LOG_LEVELS.contains(&level.to_lowercase().as_str()) {
            return Ok(());
        }
        let message = format!("panic: unrecognized level: {level:?}");
        let words = vec![message, String::new(), "goroutine 1 [running]:".to_owned()];
        Err(ConfigError { code: 2, words })
    }

    fn check_auto_compaction_mode(&self) -> Result<(), ConfigError> {
        match self.values.get("auto-compaction-mode").map(String::as_str) {
            None | Some("periodic" | "revision") => Ok(()),
            Some("") => Err(ConfigError::from_invalid_flags("undefined auto-compaction-mode")),
            Some(mode) => {
                let problem = format!("unknown auto-compaction-mode {mode:?}");
                Err(ConfigError::from_invalid_flags(problem))
            }
        }
    }

    fn reject_unmodelled_flags(&self) -> Result<(), ConfigError> {
        let is_on = |value: &String| !matches!(value.as_str(), "" | "false" | "off");
        match UNMODELLED_FLAGS.iter().find(|name| self.values.get(**name).is_some_and(is_on)) {
            Some(name) => Err(ConfigError::from_invalid_flags(format!("not modelled: --{name}"))),
            None => Ok(()),
        }
    }

    fn get_string(&self, name: &str, default: &str) -> String {
        let value = self.values.get(name).filter(|value| !value.is_empty());
        value.map_or(default, String::as_str).to_owned()
    }

    fn get_number(&self, name: &str, default: u64) -> u64 {
        self.values.get(name).and_then(|value| value.parse().ok()).unwrap_or(default)
    }

    fn get_bool(&self, name: &str, default: bool) -> bool {
        self.values.get(name).map_or(default, |value| is_true(value))
    }

    fn auto_compaction_setting(&self, has_compaction_mode: bool) -> Option<AutoCompaction> {
        let kept = self.get_string("auto-compaction-retention", "0");
        if self.get_string("auto-compaction-mode", "periodic") == "revision" {
            let revisions = kept.parse().ok().filter(|revisions| *revisions > 0);
            return revisions.map(AutoCompaction::Revision);
        }
        let period = retention::parse_retention_period(&kept)
            .filter(|period| has_compaction_mode && !period.is_zero());
        period.map(AutoCompaction::Periodic)
    }

    fn is_compact_hash_check_enabled(&self) -> bool {
        let gates = self.get_string("feature-gates", "");
        gates.split(',').any(|gate| gate == "CompactHashCheck=true")
            || self.get_bool("experimental-compact-hash-check-enabled", false)
    }

    /// Returns the value of the duration flag `--{name}`, or else of `--experimental-{name}`. Returns `None` if the
    /// value is missing, invalid or zero. A plain number means nanoseconds, as in configuration files.
    fn get_duration(&self, name: &str) -> Option<Duration> {
        let experimental = || self.values.get(&format!("experimental-{name}"));
        let text = self.values.get(name).or_else(experimental)?;
        let interval = text.parse().map(Duration::from_nanos).ok();
        let interval = interval.or_else(|| retention::parse_retention_period(text));
        interval.filter(|interval| !interval.is_zero())
    }

    /// Returns the storage quota from `--quota-backend-bytes`. If the flag is unset or 0, returns the default quota. If
    /// the flag is negative, returns `i64::MAX` (unlimited).
    fn quota_bytes(&self) -> i64 {
        match self.values.get("quota-backend-bytes").and_then(|value| value.parse::<i64>().ok()) {
            None | Some(0) => DEFAULT_QUOTA_BYTES,
            Some(quota) if quota < 0 => i64::MAX,
            Some(quota) => quota,
        }
    }

    fn snapshot_catch_up_entries(&self) -> u64 {
        let default = DEFAULT_SNAPSHOT_CATCH_UP_ENTRIES;
        let entries = self.get_number("snapshot-catchup-entries", default);
        self.get_number("experimental-snapshot-catchup-entries", entries)
    }

    fn get_urls(&self, name: &str, default: &str) -> Result<Vec<Url>, ConfigError> {
        let text = self.get_string(name, default);
        if text.is_empty() {
            return Ok(Vec::new());
        }
        Url::parse_list(&text).map_err(|problem| {
            if self.from_file {
                let words = vec![format!("unexpected error setting up {name}: {problem}")];
                return ConfigError { code: 1, words };
            }
            ConfigError::usage_error(format!("invalid value {text:?} for flag -{name}: {problem}"))
        })
    }
}

/// Reads a YAML configuration file. Like etcd, it ignores unknown keys.
fn read_config_file(
    path: &str,
    files: &BTreeMap<String, Vec<u8>>,
    quirks: Quirks,
) -> Result<BTreeMap<String, String>, ConfigError> {
    let content = files.get(path).ok_or_else(|| {
        ConfigError::from_invalid_flags(format!("open {path}: no such file or directory"))
    })?;
    let text = String::from_utf8_lossy(content);
    let parsed: BTreeMap<String, Value> = serde_saphyr::from_str(&text).map_err(|problem| {
        ConfigError::from_invalid_flags(format!("error converting YAML to JSON: {problem}"))
    })?;
    let mut values = BTreeMap::new();
    for (name, value) in parsed {
        if let Some(section) = name.strip_suffix("-transport-security") {
            values.extend(tls::tls_section_to_flags(section, &value)?);
            continue;
        }
        let Some(kind) = flags::flag_type(&name, quirks) else { continue };
        let text = match (kind, &value) {
            (_, Value::Null) => continue,
            (FlagType::Switch, Value::Bool(value)) => value.to_string(),
            (FlagType::Number, Value::Number(value)) => value.to_string(),
            (FlagType::Text, Value::String(value)) => value.clone(),
            (FlagType::Text, Value::Number(_) | Value::Bool(_) | Value::Array(_))
                if !must_be_string_in_config_file(&name) =>
            {
                value.to_string()
            }
            (_, found) => return Err(wrong_type_error(&name, found)),
        };
        values.insert(name, text);
    }
    Ok(values)
}

/// Whether etcd requires this option to be a string in a configuration file.
fn must_be_string_in_config_file(name: &str) -> bool {
    name.ends_with("-urls") || matches!(name, "name" | "data-dir" | "initial-cluster")
}

fn wrong_type_error(name: &str, found: &Value) -> ConfigError {
    let found = match found {
        Value::String(_) => "string",
        Value::Number(_) => "number",
        Value::Bool(_) => "bool",
        Value::Array(_) => "array",
        Value::Object(_) | Value::Null => "object",
    };
    ConfigError::from_invalid_flags(format!(
        "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal {found} into Go \
         struct field configYAML.Config.{name}"
    ))
}

fn is_true(value: &str) -> bool {
    matches!(value, "true" | "1" | "t")
}

#[cfg(test)]
mod tests;
