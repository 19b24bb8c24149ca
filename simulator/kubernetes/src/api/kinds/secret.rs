//! The Secret resource, with validation of the keys that each Secret type requires.
//!
//! A Secret of an unknown type may hold any keys. Private keys and certificates are not parsed.

use serde_json::{Map, Value};

use super::{KindDefinition, age, data, discovered, ensure_object, non_empty_str_or, set_if_empty};
use crate::{
    api::{
        Resource, StatusCause, amounts,
        binary_data::{decode_base64, encode_base64},
    },
    object::Meta,
};

pub static SECRETS: Resource = Resource::from_built_in_kind(&KindDefinition {
    default: set_defaults,
    validate,
    validate_update,
    uses: |_| amounts::quota_usage_of_one_object("secrets"),
    selectable: &["type"],
    columns: &[("Name", 0), ("Type", 0), ("Data", 0), ("Age", 0)],
    cells: |now, secret| {
        let (kind, count) =
            (non_empty_str_or(&secret["type"], ""), data::entry_count(&secret["data"]));
        vec![secret.name().into(), kind.into(), count.into(), age::age_cell(now, secret)]
    },
    ..discovered::CORE_V1_SECRETS
});

const SERVICE_ACCOUNT_ANNOTATION: &str = "kubernetes.io/service-account.name";

fn set_defaults(secret: &mut Value) {
    let secret = ensure_object(secret);
    set_if_empty(secret, "type", "Opaque");
    if let Some(Value::Object(texts)) = secret.remove("stringData") {
        let data = secret.entry("data").or_insert_with(|| Map::new().into());
        for (key, text) in texts {
            let encoded = encode_base64(text.as_str().unwrap_or_default().as_bytes());
            ensure_object(data).insert(key, encoded.into());
        }
    }
}

fn validate(secret: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    data::check_data_keys(secret, "data", &mut causes);
    data::check_total_data_size(data::base64_decoded_size(&secret["data"]), "data", &mut causes);
    causes.extend(check_required_keys(secret));
    causes
}

fn check_required_keys(secret: &Value) -> Vec<StatusCause> {
    let missing = |key: &&str| secret["data"].get(*key).is_none();
    let required = |key: &str| StatusCause::required(format!("data[{key}]"), "");
    let all =
        |keys: &[&str]| keys.iter().filter(|key| missing(key)).map(|key| required(key)).collect();
    match secret["type"].as_str().unwrap_or_default() {
        "kubernetes.io/tls" => all(&["tls.crt", "tls.key"]),
        "kubernetes.io/ssh-auth" => all(&["ssh-privatekey"]),
        "kubernetes.io/basic-auth" => {
            let keys = ["username", "password"];
            if keys.iter().all(missing) { all(&keys) } else { Vec::new() }
        }
        "kubernetes.io/dockercfg" => check_docker_config(secret, ".dockercfg"),
        "kubernetes.io/dockerconfigjson" => check_docker_config(secret, ".dockerconfigjson"),
        "kubernetes.io/service-account-token" => {
            let account = secret["metadata"]["annotations"][SERVICE_ACCOUNT_ANNOTATION].as_str();
            let at = format!("metadata.annotations[{SERVICE_ACCOUNT_ANNOTATION}]");
            let named = account.is_some_and(|account| !account.is_empty());
            (!named).then(|| StatusCause::required(at, "")).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

/// Checks that the registry credentials under `key` exist and are a JSON object.
fn check_docker_config(secret: &Value, key: &str) -> Vec<StatusCause> {
    let at = format!("data[{key}]");
    let Some(config) = secret["data"].get(key) else { return vec![StatusCause::required(at, "")] };
    let config: Result<Option<Map<String, Value>>, _> =
        serde_json::from_slice(&decode_base64(config).unwrap_or_default());
    let cause = |why| StatusCause::invalid(at, "\"<secret contents redacted>\"", why);
    config.err().map(cause).into_iter().collect()
}

fn validate_update(secret: &Value, live: &Value) -> Vec<StatusCause> {
    let same = secret["type"] == live["type"];
    let other =
        (!same).then(|| StatusCause::invalid("type", &secret["type"], "field is immutable"));
    other.into_iter().chain(data::check_immutable_data_unchanged(secret, live)).collect()
}
