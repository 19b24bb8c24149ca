//! The Secret resource, with validation of the keys that each Secret type requires.
//!
//! A Secret of an unknown type may hold any keys. Private keys and certificates are not parsed.

use serde_json::{Map, Value};

use super::{Kind, data, fill};
use crate::{
    api::{
        Cause, Resource,
        admission::usage,
        metadata::fields,
        wire::table::{age, text_or},
    },
    object::Meta,
};

/// The built-in Secret resource.
pub static SECRETS: Resource = Resource::built_in(&Kind {
    id: "secrets",
    names: ["secrets", "secret", "Secret"],
    default,
    validate,
    validate_update,
    uses: |_| usage::one("secrets"),
    selectable: &["type"],
    columns: &[("Name", 0), ("Type", 0), ("Data", 0), ("Age", 0)],
    cells: |now, secret| {
        vec![
            secret.name().into(),
            text_or(&secret["type"], "").into(),
            data::count(&secret["data"]).into(),
            age::of(now, secret),
        ]
    },
    ..Kind::USUAL
});

const ACCOUNT: &str = "kubernetes.io/service-account.name";

fn default(secret: &mut Value) {
    let secret = fields(secret);
    fill(secret, "type", "Opaque");
    if let Some(Value::Object(texts)) = secret.remove("stringData") {
        let data = secret.entry("data").or_insert_with(|| Map::new().into());
        for (key, text) in texts {
            let encoded = data::base64(text.as_str().unwrap_or_default().as_bytes());
            fields(data).insert(key, encoded.into());
        }
    }
}

fn validate(secret: &Value) -> Vec<Cause> {
    let mut causes = Vec::new();
    data::check_keys(secret, "data", &mut causes);
    data::check_size(data::decoded_size(&secret["data"]), "data", &mut causes);
    causes.extend(check_type(secret));
    causes
}

fn check_type(secret: &Value) -> Vec<Cause> {
    let missing = |key: &&str| secret["data"].get(*key).is_none();
    let required = |key: &str| Cause::required(format!("data[{key}]"), "");
    let all =
        |keys: &[&str]| keys.iter().filter(|key| missing(key)).map(|key| required(key)).collect();
    match secret["type"].as_str().unwrap_or_default() {
        "kubernetes.io/tls" => all(&["tls.crt", "tls.key"]),
        "kubernetes.io/ssh-auth" => all(&["ssh-privatekey"]),
        "kubernetes.io/basic-auth" => {
            let keys = ["username", "password"];
            if keys.iter().all(missing) { all(&keys) } else { Vec::new() }
        }
        "kubernetes.io/dockercfg" => docker_config(secret, ".dockercfg"),
        "kubernetes.io/dockerconfigjson" => docker_config(secret, ".dockerconfigjson"),
        "kubernetes.io/service-account-token" => {
            let account = secret["metadata"]["annotations"][ACCOUNT].as_str();
            let at = format!("metadata.annotations[{ACCOUNT}]");
            let named = account.is_some_and(|account| !account.is_empty());
            (!named).then(|| Cause::required(at, "")).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

/// Checks that the registry credentials under `key` exist and are a JSON object.
fn docker_config(secret: &Value, key: &str) -> Vec<Cause> {
    let at = format!("data[{key}]");
    let Some(config) = secret["data"].get(key) else {
        return vec![Cause::required(at, "")];
    };
    let config: Result<Option<Map<String, Value>>, _> =
        serde_json::from_slice(&data::bytes(config).unwrap_or_default());
    let cause = |why| Cause::invalid(at, "\"<secret contents redacted>\"", why);
    config.err().map(cause).into_iter().collect()
}

fn validate_update(secret: &Value, live: &Value) -> Vec<Cause> {
    let same = secret["type"] == live["type"];
    let other = (!same).then(|| Cause::invalid("type", &secret["type"], "field is immutable"));
    other.into_iter().chain(data::check_immutable(secret, live)).collect()
}
