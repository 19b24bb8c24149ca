//! Validates the etcd flags that have no dedicated spec field, and renders them for etcd's configuration file.
//!
//! Invariants: a flag is rejected if it is specific to one member, exposes members to unauthorized clients or can lose
//! an acknowledged write. Users write the same flag name for every etcd version. The operator adds the `experimental-`
//! prefix where etcd 3.5 needs it.
//!
//! Flag names come from `server/embed/config.go` in etcd 3.5, 3.6 and 3.7. Durations are rendered in nanoseconds,
//! because etcd's configuration file takes them as plain numbers, not as text such as `200ms`.

mod cipher_suites;
mod syntax;

use std::collections::BTreeMap;

use jiff::{Span, SpanRelativeTo};
use serde_json::{Value, json};

/// The type of a flag's value, which determines how it is validated and rendered.
#[derive(Clone, Copy, Debug)]
enum FlagType {
    Text,
    /// A list of CORS origins: `*`, or URLs with a port.
    Origins,
    Tls,
    CipherSuites,
    TokenProvider,
    Number,
    /// An integer with an upper bound, for etcd fields whose type is smaller than `uint64`.
    NumberUpTo(u64),
    /// An integer of at least 1. Used for flags such as `max-wals`, where 0 would make etcd keep old files forever.
    NumberAbove0,
    Switch,
    Duration,
    DurationAbove0,
    /// A boolean flag that became a feature gate in etcd 3.6. Holds the name of the feature gate.
    Gate(&'static str),
}
use FlagType::{
    CipherSuites, Duration, DurationAbove0, Gate, Number, NumberAbove0, NumberUpTo, Origins,
    Switch, Text, Tls, TokenProvider,
};

const GO_INT_FLAG_TYPE: FlagType = NumberUpTo(i64::MAX.unsigned_abs());
const GO_UINT32_FLAG_TYPE: FlagType = NumberUpTo(u32::MAX as u64);

const MAX_TRACING_SAMPLES_PER_MILLION: u64 = 1_000_000;

/// The message that explains why the `initial-corrupt-check` flag is rejected. The flag has its own message because
/// users may copy it from kubeadm's etcd configuration.
const INITIAL_CORRUPT_CHECK_MESSAGE: &str = "could let one corrupt member keep healthy members \
    from starting. To detect corruption, use spec.options.compactHashCheck instead";

/// The message for an unknown flag. The list of supported flags is too long for a `SpecError`.
const UNSUPPORTED_FLAG_MESSAGE: &str = "cannot be set, because the operator does not support this \
    flag. Remove it, or correct its name. The supported flags are listed in the operator's \
    documentation, in docs/operator/clusters.md";

#[derive(Clone, Copy)]
enum FlagNameInEtcd35 {
    Same,
    /// In etcd 3.5, the flag's name has the prefix `experimental-`.
    Experimental,
    Renamed(&'static str),
}
use FlagNameInEtcd35::{Experimental, Renamed, Same};

const SUPPORTED_FLAGS: [(&str, FlagType, FlagNameInEtcd35); 41] = [
    ("auth-token", TokenProvider, Same),
    ("auth-token-ttl", Number, Same),
    ("backend-batch-interval", Duration, Same),
    ("backend-batch-limit", GO_INT_FLAG_TYPE, Same),
    ("backend-bbolt-freelist-type", Text, Same),
    ("bcrypt-cost", Number, Same),
    ("bootstrap-defrag-threshold-megabytes", Number, Experimental),
    ("cipher-suites", CipherSuites, Same),
    ("compact-hash-check-time", DurationAbove0, Experimental),
    ("compaction-batch-limit", GO_INT_FLAG_TYPE, Experimental),
    ("compaction-sleep-interval", Duration, Experimental),
    ("corrupt-check-time", Duration, Experimental),
    ("cors", Origins, Same),
    ("distributed-tracing-address", Text, Experimental),
    ("distributed-tracing-instance-id", Text, Experimental),
    ("distributed-tracing-sampling-rate", GO_INT_FLAG_TYPE, Experimental),
    ("distributed-tracing-service-name", Text, Experimental),
    ("downgrade-check-time", Duration, Experimental),
    ("enable-distributed-tracing", Switch, Experimental),
    ("enable-grpc-gateway", Switch, Same),
    ("enable-lease-checkpoint", Gate("LeaseCheckpoint"), Experimental),
    ("enable-lease-checkpoint-persist", Gate("LeaseCheckpointPersist"), Experimental),
    ("enable-pprof", Switch, Same),
    ("grpc-keepalive-interval", Duration, Same),
    ("grpc-keepalive-min-time", Duration, Same),
    ("grpc-keepalive-timeout", Duration, Same),
    ("host-whitelist", Text, Same),
    ("initial-election-tick-advance", Switch, Same),
    ("max-concurrent-streams", GO_UINT32_FLAG_TYPE, Same),
    ("max-snapshots", NumberAbove0, Same),
    ("max-wals", NumberAbove0, Same),
    ("metrics", Text, Same),
    ("pre-vote", Switch, Same),
    ("snapshot-catchup-entries", Number, Renamed("experimental-snapshot-catch-up-entries")),
    ("stop-grpc-service-on-defrag", Gate("StopGRPCServiceOnDefrag"), Experimental),
    ("tls-max-version", Tls, Same),
    ("tls-min-version", Tls, Same),
    ("txn-mode-write-with-shared-buffer", Gate("TxnModeWriteWithSharedBuffer"), Experimental),
    ("warning-apply-duration", Duration, Experimental),
    ("warning-unary-request-duration", Duration, Experimental),
    ("watch-progress-notify-interval", Duration, Experimental),
];

/// The flags that have a dedicated field in `spec.options`, with that field's name.
const FLAGS_WITH_SPEC_FIELDS: [(&str, &str); 10] = [
    ("auto-compaction-mode", "autoCompactionMode"),
    ("auto-compaction-retention", "autoCompactionRetention"),
    ("compact-hash-check-enabled", "compactHashCheck"),
    ("election-timeout", "electionTimeoutMs"),
    ("heartbeat-interval", "heartbeatIntervalMs"),
    ("log-level", "logLevel"),
    ("max-request-bytes", "maxRequestBytes"),
    ("max-txn-ops", "maxTxnOps"),
    ("quota-backend-bytes", "quotaBackendBytes"),
    ("snapshot-count", "snapshotCount"),
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RenderedFlags {
    pub(crate) lines: Vec<(String, String)>,
    /// The feature gates as `Name=value`, for etcd 3.6 and later.
    pub(crate) gates: Vec<String>,
}

fn normalize_flag_name(name: &str) -> &str {
    let name = name.trim().trim_start_matches('-');
    name.strip_prefix("experimental-").unwrap_or(name)
}

fn find_flag(name: &str) -> Option<&'static (&'static str, FlagType, FlagNameInEtcd35)> {
    let name = normalize_flag_name(name);
    SUPPORTED_FLAGS.iter().find(|(known, _, legacy)| {
        *known == name || matches!(legacy, Renamed(old) if normalize_flag_name(old) == name)
    })
}

pub(super) fn find_flag_problem(name: &str, value: &str) -> Option<String> {
    if let Some((_, form, _)) = find_flag(name) {
        let expected = describe_expected_flag_format(*form);
        if let (CipherSuites, Some(suite)) = (form, cipher_suites::find_unknown_cipher_suite(value))
        {
            return Some(format!("has the unknown suite {suite:?}: expected {expected}"));
        }
        let is_invalid = parse_flag_value(*form, value).is_none();
        return is_invalid.then(|| format!("is {value:?}: expected {expected}"));
    }
    let name = normalize_flag_name(name);
    match name {
        "initial-corrupt-check" => {
            return Some(format!("must be removed. It {INITIAL_CORRUPT_CHECK_MESSAGE}"));
        }
        "feature-gates" => {
            let advice = comma_separated_items(value).map(feature_gate_advice);
            let advice: String = advice.map(|advice| format!(". {advice}")).collect();
            return Some(format!("is not supported, so remove the whole flag{advice}"));
        }
        _ => {}
    }
    if let Some((_, field)) = FLAGS_WITH_SPEC_FIELDS.iter().find(|(flag, _)| *flag == name) {
        return Some(format!("has a dedicated field: use spec.options.{field}"));
    }
    Some(UNSUPPORTED_FLAG_MESSAGE.to_owned())
}

/// Returns the advice for a rejected `feature-gates` item, such as `LeaseCheckpoint=true`: what to write instead.
fn feature_gate_advice(item: &str) -> String {
    let gate = item.split_once('=').map_or(item, |(gate, _)| gate).trim();
    let flag = SUPPORTED_FLAGS.iter().find(|(_, form, _)| matches!(form, Gate(it) if *it == gate));
    match (flag, gate) {
        (Some((flag, ..)), _) => format!("Instead of the feature gate {gate}, set the flag {flag}"),
        (None, "CompactHashCheck") => {
            format!("Instead of the feature gate {gate}, set spec.options.compactHashCheck")
        }
        (None, "InitialCorruptCheck") => {
            format!("The feature gate {gate} {INITIAL_CORRUPT_CHECK_MESSAGE}")
        }
        (None, _) => format!("The feature gate {gate} has no replacement"),
    }
}

fn comma_separated_items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

/// Returns the value of the flag `name`, under whichever of its aliases the user set it.
fn flag_value<'a>(flags: &'a BTreeMap<String, String>, name: &str) -> Option<&'a str> {
    let (_, value) = flags.iter().find(|(it, _)| find_flag(it).is_some_and(|it| it.0 == name))?;
    Some(value.trim())
}

/// Returns an error message for each flag that is set to different values under two spellings. etcd would use the last
/// value, whereas the other checks read the first.
pub(crate) fn repeated_flag_errors(flags: &BTreeMap<String, String>) -> Vec<String> {
    let (mut first_uses, mut errors) = (BTreeMap::new(), Vec::new());
    for (name, value) in flags {
        let Some((flag, form, _)) = find_flag(name) else { continue };
        let (first_name, first_value) = *first_uses.entry(*flag).or_insert((name, value));
        if parse_flag_value(*form, first_value) != parse_flag_value(*form, value) {
            errors.push(format!(
                "spec.options.flags sets {first_name} to {first_value:?} and {name} to {value:?}, \
                 but both name the same etcd flag: remove one of them"
            ));
        }
    }
    errors
}

/// Returns an error message if the flags conflict in a way that would stop etcd from starting.
pub(super) fn conflicting_flags_error(flags: &BTreeMap<String, String>) -> Option<String> {
    let value = |name| flag_value(flags, name);
    let is_on = |name| value(name).is_some_and(|it| it.eq_ignore_ascii_case("true"));
    if is_on("enable-lease-checkpoint-persist") && !is_on("enable-lease-checkpoint") {
        let why = "enable-lease-checkpoint-persist needs enable-lease-checkpoint. Set both flags \
                   to true";
        return Some(why.to_owned());
    }
    let rate = value("distributed-tracing-sampling-rate").and_then(|it| it.parse::<u64>().ok());
    if is_on("enable-distributed-tracing")
        && rate.is_some_and(|it| it > MAX_TRACING_SAMPLES_PER_MILLION)
    {
        return Some(format!(
            "distributed-tracing-sampling-rate is too high. Set it to at most \
             {MAX_TRACING_SAMPLES_PER_MILLION} samples per million spans"
        ));
    }
    if (value("tls-min-version"), value("tls-max-version")) == (Some("TLS1.3"), Some("TLS1.2")) {
        return Some("tls-min-version is above tls-max-version. Change one of them".to_owned());
    }
    let suites = value("cipher-suites")?;
    if value("tls-min-version") == Some("TLS1.3") {
        let why = "cipher-suites cannot be set when tls-min-version is TLS1.3. Remove one of them";
        return Some(why.to_owned());
    }
    let has_http2_suite = suites.contains("AES_128_GCM_SHA256");
    (!has_http2_suite).then(|| {
        let suite = cipher_suites::HTTP2_ECDSA_SUITE;
        format!("cipher-suites lacks the cipher suite that HTTP/2 requires. Add {suite}")
    })
}

/// Returns the additional disk space, in bytes, that etcd needs if `max-wals` is above its default of 5. Each
/// additional WAL file takes 64 MB.
pub(crate) fn extra_wal_disk_bytes(flags: &BTreeMap<String, String>) -> i128 {
    const DEFAULT_MAX_WALS: i128 = 5;
    let files = flag_value(flags, "max-wals").and_then(|value| value.parse::<i128>().ok());
    (files.unwrap_or(DEFAULT_MAX_WALS) - DEFAULT_MAX_WALS).clamp(0, 1 << 20) * 64_000_000
}

fn describe_expected_flag_format(flag_type: FlagType) -> String {
    let text = match flag_type {
        Text => "text",
        CipherSuites => {
            "a comma-separated list of unquoted Go cipher suite names, such as \
             TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
        }
        TokenProvider => {
            "`simple`, or `jwt` followed by its options, such as jwt,sign-method=RS256,priv-key=/jwt/key.pem,ttl=10m"
        }
        Origins => "URLs with a port and no path, such as https://shop.example:443, or a single *",
        NumberUpTo(max) => return format!("a whole number up to {max}"),
        Tls => "TLS1.2 or TLS1.3",
        Number => "a whole number",
        NumberAbove0 => "a whole number above 0",
        Switch | Gate(_) => "true or false",
        Duration | DurationAbove0 => "a duration such as 100ms or 5m",
    };
    text.to_owned()
}

fn parse_flag_value(flag_type: FlagType, value: &str) -> Option<Value> {
    let value = value.trim();
    let length = || {
        let span = value.parse::<Span>().ok().filter(|it| !it.is_negative())?;
        let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        i64::try_from(length.as_nanos()).ok()
    };
    match flag_type {
        Text => (!value.is_empty()).then(|| json!(value)),
        Origins => syntax::is_valid_cors_flag(value).then(|| json!(value)),
        TokenProvider => syntax::is_valid_auth_token_flag(value).then(|| json!(value)),
        Tls => ["TLS1.2", "TLS1.3"].contains(&value).then(|| json!(value)),
        CipherSuites => Some(json!(comma_separated_items(value).collect::<Vec<_>>())),
        NumberUpTo(max) => value.parse::<u64>().ok().filter(|it| *it <= max).map(|it| json!(it)),
        Number => value.parse::<u64>().ok().map(|it| json!(it)),
        NumberAbove0 => value.parse::<u64>().ok().filter(|it| *it > 0).map(|it| json!(it)),
        Switch | Gate(_) => value.to_lowercase().parse::<bool>().ok().map(|it| json!(it)),
        Duration => length().map(|it| json!(it)),
        DurationAbove0 => length().filter(|it| *it > 0).map(|it| json!(it)),
    }
}

/// Renders `flags` for etcd's configuration file. Set `has_gates` for etcd 3.6+, where some flags are feature gates.
pub(crate) fn render_flags(flags: &BTreeMap<String, String>, has_gates: bool) -> RenderedFlags {
    let mut all = RenderedFlags::default();
    for (name, value) in flags {
        let Some((name, form, legacy)) = find_flag(name) else { continue };
        let Some(value) = parse_flag_value(*form, value) else { continue };
        let name = match legacy {
            Experimental if !has_gates => format!("experimental-{name}"),
            Renamed(old) if !has_gates => (*old).to_owned(),
            _ => (*name).to_owned(),
        };
        match form {
            Gate(gate) if has_gates => all.gates.push(format!("{gate}={value}")),
            _ => all.lines.push((name, value.to_string())),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn why(name: &str, value: &str) -> String {
        find_flag_problem(name, value).unwrap_or_default()
    }

    #[test]
    fn the_documentation_lists_exactly_the_supported_flags() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operator/clusters.md");
        let page = std::fs::read_to_string(path).expect("the page");
        let list = page.split("\n\n").find(|it| it.starts_with("The supported flags are"));
        let listed: Vec<&str> = list.expect("the list").split('`').skip(1).step_by(2).collect();
        assert_eq!(listed, SUPPORTED_FLAGS.map(|(name, ..)| name), "update {path}");
    }

    fn flag_map(all: &[(&str, &str)]) -> BTreeMap<String, String> {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn flags_are_rendered_with_each_releases_names() {
        let flags = flag_map(&[
            ("--experimental-compaction-batch-limit", "500"),
            ("max-wals", "10"),
            ("enable-lease-checkpoint", "True"),
            ("watch-progress-notify-interval", "5s"),
            ("cors", "https://a.example:443"),
        ]);
        let old = render_flags(&flags, false);
        assert_eq!(old.gates, Vec::<String>::new());
        let text = |lines: RenderedFlags| {
            let mut lines: Vec<_> =
                lines.lines.into_iter().map(|(name, value)| format!("{name}: {value}")).collect();
            lines.sort();
            lines.join("\n")
        };
        assert_eq!(
            text(old),
            "cors: \"https://a.example:443\"\nexperimental-compaction-batch-limit: 500\nexperimental-enable-lease-checkpoint: true\nexperimental-watch-progress-notify-interval: 5000000000\nmax-wals: 10"
        );
        let new = render_flags(&flags, true);
        assert_eq!(new.gates, ["LeaseCheckpoint=true"]);
        assert_eq!(
            text(new),
            "compaction-batch-limit: 500\ncors: \"https://a.example:443\"\nmax-wals: 10\nwatch-progress-notify-interval: 5000000000"
        );
    }

    #[test]
    fn invalid_flags_are_rejected_with_a_remedy() {
        assert_eq!(why("max-wals", "10"), "");
        assert!(why("bcrypt-cost", "ten").ends_with("a whole number"));
        assert!(why("warning-apply-duration", "100").contains("such as 100ms"));
        assert!(why("cors", "https://a.example").contains("with a port"));
        assert!(why("max-wals", "0").contains("above 0"));
        assert!(why("tls-min-version", "1.2").contains("TLS1.2"));
        let alone = flag_map(&[("enable-lease-checkpoint-persist", "true")]);
        assert!(conflicting_flags_error(&alone).is_some_and(|why| why.contains("needs")));
        assert_eq!(extra_wal_disk_bytes(&flag_map(&[("max-wals", "10")])), 320_000_000);
        assert!(why("quota-backend-bytes", "1").contains("spec.options.quotaBackendBytes"));
        for managed in ["data-dir", "unsafe-no-fsync", "force-new-cluster", "max-wal"] {
            assert!(why(managed, "true").contains("does not support"), "{managed}");
        }
    }

    #[test]
    fn values_that_stop_etcd_are_rejected() {
        let with_openssl_name =
            "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,ECDHE-RSA-AES256-GCM-SHA384";
        for (name, value) in [
            ("cors", "https://shop.example:443/"),
            ("cors", "*,https://shop.example:443"),
            ("cors", "shop.example:443"),
            ("cors", "ftp://shop.example:21"),
            ("cipher-suites", "\"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256\""),
            ("cipher-suites", with_openssl_name),
            ("auth-token", "jwt"),
            ("auth-token", "JWT,sign-method=RS256,priv-key=/k"),
            ("auth-token", "jwt,sign-method=RS256"),
            ("auth-token", "jwt,sign-method=rs256,priv-key=/k"),
            ("auth-token", "jwt,sign-method=HS256,pub-key=/k"),
            ("auth-token", "jwt, sign-method=RS256, priv-key=/k"),
            ("auth-token", "jwt,sign-method=RS256,priv-key=/k,priv-key=/l"),
            ("auth-token", "jwt,sign-method=RS256,priv-key=/k,ttl=1d"),
            ("auth-token", "jwt,sign-method=RS256,priv-key=/k,ttl=300"),
            ("auth-token", "simple,"),
            ("max-concurrent-streams", "4294967296"),
            ("backend-batch-limit", "9223372036854775808"),
        ] {
            assert!(find_flag_problem(name, value).is_some(), "{name}: {value}");
        }
        let versions = [("tls-min-version", "TLS1.3"), ("tls-max-version", "TLS1.2")];
        let tracing = [
            ("enable-distributed-tracing", "true"),
            ("distributed-tracing-sampling-rate", "1000001"),
        ];
        for pair in [versions, tracing] {
            assert!(conflicting_flags_error(&flag_map(&pair)).is_some(), "{pair:?}");
        }
    }

    #[test]
    fn values_that_etcd_runs_with_stay_valid() {
        for (name, value) in [
            ("cors", "*"),
            ("cors", "https://shop.example:443, HTTP://[::1]:80"),
            ("cipher-suites", "TLS_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,"),
            ("auth-token", "simple"),
            ("auth-token", "jwt,pub-key=/k,sign-method=ES256,unknown=1"),
            ("auth-token", "jwt,priv-key=/k,sign-method=HS256,ttl=1h0.5m"),
            ("max-concurrent-streams", "4294967295"),
            ("distributed-tracing-sampling-rate", "1000001"),
        ] {
            assert_eq!(find_flag_problem(name, value), None, "{name}: {value}");
            let conflict = conflicting_flags_error(&flag_map(&[(name, value)]));
            assert_eq!(conflict, None, "{name}: {value}");
        }
    }

    #[test]
    fn the_error_for_an_unsupported_flag_is_not_abbreviated() {
        let message = format!("spec.options.flags.unknown {}", why("unknown", "1"));
        assert_eq!(crate::api::SpecError::new("spec.options", &message).message, message);
    }

    #[test]
    fn kubeadms_flags_are_rejected_with_the_real_reason() {
        let message = INITIAL_CORRUPT_CHECK_MESSAGE;
        let expected = format!("must be removed. It {message}");
        assert_eq!(why("--experimental-initial-corrupt-check", "true"), expected);
        assert!(why("--feature-gates", "InitialCorruptCheck=true").ends_with(message));
        let gates = "LeaseCheckpoint=true, CompactHashCheck=false,Other=true";
        let advice = "is not supported, so remove the whole flag. Instead of the feature gate \
            LeaseCheckpoint, set the flag enable-lease-checkpoint. Instead of the feature gate \
            CompactHashCheck, set spec.options.compactHashCheck. The feature gate Other has no \
            replacement";
        assert_eq!(why("feature-gates", gates), advice);
    }
}
