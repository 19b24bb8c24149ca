//! Defines and validates `spec.backup.encryption`. Also detects misspelled fields meant to turn on encryption.
//!
//! Invariants: error messages never quote a key, because the user may have pasted a secret key instead of a public one.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::input::is_similar_name;

pub(crate) const SECRET_KEY_PREFIX: &str = "AGE-SECRET-KEY-";
pub(crate) const ENCRYPTED_SUFFIX: &str = ".age";
/// The maximum number of `age` public keys. The backup pod lists them all in its size-limited termination message.
const MAX_RECIPIENTS: usize = 16;

/// Encryption of full backups and the change log, in the `age` format.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    /// Public keys as `age-keygen` prints them (`age1…`), at most 16. The secret key of any one of them decrypts the
    /// backups.
    pub recipients: Vec<String>,
}

pub(crate) type Recipient = Box<dyn age::Recipient + Send + Sync>;

/// The reason why a list of `age` recipients is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRecipients {
    /// The list is empty or has too many keys.
    #[error(
        "recipients has {0} keys: provide 1 to {MAX_RECIPIENTS} public keys, as `age-keygen` prints them"
    )]
    Count(usize),
    /// The entry at this index is a secret key.
    #[error(
        "recipients[{0}] is a secret key and may have been exposed: generate a new key with \
         `age-keygen` and use its public key (age1…)"
    )]
    Secret(usize),
    /// The entry at this index is malformed, or is an SSH or plugin key.
    #[error(
        "recipients[{0}] is not an age public key: use the output of `age-keygen -y FILE` (age1…)"
    )]
    Unknown(usize),
    /// The list mixes post-quantum and X25519 keys. `age` rejects this, because the weaker key could also decrypt the
    /// file.
    #[error("recipients mixes post-quantum keys (age1pq1…) with other keys: use keys of one kind")]
    Mixed,
}

/// Parses a list of `age` public keys. Fails if any of them is invalid.
pub(crate) fn parse_recipients(written: &[String]) -> Result<Vec<Recipient>, InvalidRecipients> {
    if !(1..=MAX_RECIPIENTS).contains(&written.len()) {
        return Err(InvalidRecipients::Count(written.len()));
    }
    let (mut x25519, mut post_quantum): (Vec<Recipient>, Vec<Recipient>) = Default::default();
    for (at, text) in written.iter().map(|it| it.trim()).enumerate() {
        #[expect(deprecated, reason = "X25519 is the default key type of `age-keygen`")]
        let parsed = text.parse::<age::x25519::Recipient>();
        if let Ok(key) = parsed {
            x25519.push(Box::new(key));
        } else if let Ok(key) = text.parse::<age::pq::Recipient>() {
            post_quantum.push(Box::new(key));
        } else if contains_age_secret_key(text) {
            return Err(InvalidRecipients::Secret(at));
        } else {
            return Err(InvalidRecipients::Unknown(at));
        }
    }
    match (x25519.is_empty(), post_quantum.is_empty()) {
        (true, _) => Ok(post_quantum),
        (_, true) => Ok(x25519),
        _ => Err(InvalidRecipients::Mixed),
    }
}

/// Whether `text` contains an `age` secret key, or the placeholder that replaces a redacted key. False for the name of
/// a Kubernetes Secret that merely resembles a key, such as `age-secret-key-1`.
pub(crate) fn contains_age_secret_key(text: &str) -> bool {
    let upper = text.to_ascii_uppercase();
    let is_key = |rest: &str| rest.split('-').any(|part| part.len() > 40);
    text.contains(SECRET_KEY_PREFIX)
        || upper.split_once(SECRET_KEY_PREFIX).is_some_and(|(_, rest)| is_key(rest))
}

/// Redacts secret keys in a spec, so that validation errors cannot quote them. Skips `podTemplate`, whose values must
/// reach the user's containers unchanged.
pub(super) fn redact_secret_keys(written: &mut Value) {
    match written {
        Value::String(text) if contains_age_secret_key(text) => {
            *text = format!("{SECRET_KEY_PREFIX}…")
        }
        Value::Array(items) => items.iter_mut().for_each(redact_secret_keys),
        Value::Object(fields) => {
            // YAML reads `{KEY}` as the name of a field.
            if fields.keys().any(|name| contains_age_secret_key(name)) {
                fields.retain(|name, _| !contains_age_secret_key(name));
                fields.insert(format!("{SECRET_KEY_PREFIX}…"), Value::Bool(true));
            }
            let ours = fields.iter_mut().filter(|(name, _)| !is_pod_template_field(name));
            ours.for_each(|(_, value)| redact_secret_keys(value));
        }
        _ => {}
    }
}

/// Whether a spec appears to request encryption, even if the field is misspelled or wrongly indented.
pub(super) fn mentions_encryption(written: &Value) -> bool {
    let our_fields = ["encryption", "encrypt", "recipients"];
    let is_ours = |name: &str| our_fields.iter().any(|it| is_similar_name(name, it));
    match written {
        Value::String(text) => text.trim().starts_with("age1") || contains_age_secret_key(text),
        Value::Array(items) => items.iter().any(mentions_encryption),
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            let is_off = matches!(value, Value::Null | Value::Bool(false));
            // Labels such as `encrypted` are unrelated to backups.
            let is_other =
                is_pod_template_field(name) || ["labels", "annotations"].contains(&name.as_str());
            !is_off && !is_other && (is_ours(name) || mentions_encryption(value))
        }),
        _ => false,
    }
}

fn is_pod_template_field(field: &str) -> bool {
    field.eq_ignore_ascii_case("podTemplate")
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret;
    use serde_json::json;

    use super::*;
    use crate::api::EtcdClusterSpec;

    const PUBLIC_KEY: &str = "age1e45hc039urec5smhyzpam4lqa44uz9sdfxtj4ezmwcr7ujmmkytq66kywn";

    fn spec_with_backup(mut backup: Value) -> EtcdClusterSpec {
        backup["store"] = json!({"volume": {"claimName": "b"}});
        serde_json::from_value(json!({"backup": backup})).expect("reading never fails")
    }

    #[test]
    fn encryption_intent_is_detected_in_invalid_specs() {
        let truncated = json!({"encryption": {"recipients": [PUBLIC_KEY, &PUBLIC_KEY[..61]]}});
        let other_kind = age::pq::Identity::generate().to_public().to_string();
        for (written, expected) in [
            (truncated, "recipients[1] is not an age public key"),
            (json!({"encryption": {"recipients": [PUBLIC_KEY, other_kind]}}), "keys of one kind"),
            (json!({"encryption": {"recipients": []}}), "has 0 keys"),
            (json!({"encryption": {"recipient": PUBLIC_KEY}}), "did you mean recipients?"),
            (json!({"encryption": true}), "recipients is missing"),
            (json!({"encrytion": {"recipients": [PUBLIC_KEY]}}), "did you mean encryption?"),
            (json!({"encryption": null, "recipients": [PUBLIC_KEY]}), "is not a valid field"),
            (json!({"age": PUBLIC_KEY}), "is not a valid field"),
        ] {
            let spec = spec_with_backup(written.clone());
            assert!(spec.refused.concat().contains(expected), "{written}: {:?}", spec.refused);
            assert!(spec.encryption_unclear, "{written}");
        }
        let encryption = json!({"recipients": format!(" {PUBLIC_KEY}\n")});
        let right = spec_with_backup(json!({"encryption": encryption, "compression": "zstd"}));
        assert_eq!((right.refused.len(), right.encryption_unclear), (0, false));
        let off = spec_with_backup(json!({"shedule": "@daily", "encryption": false}));
        assert!(!off.encryption_unclear);
    }

    #[test]
    fn pasted_secret_key_is_rejected_and_redacted() {
        let key = age::pq::Identity::generate().to_string();
        let key = key.expose_secret();
        for written in [
            json!({"encryption": {"recipients": [key]}}),
            json!({"encryption": {"recipients": key.to_lowercase()}}),
            json!({"encryption": {"recipients": [{"key": key}]}}),
            json!({"encryption": {key: true}}),
            json!({"encryption": format!("# created: today\n{key}\n")}),
            json!({"identitySecretRef": key}),
        ] {
            let spec = spec_with_backup(written.clone());
            assert!(!spec.refused.is_empty(), "{written}");
            assert!(!format!("{spec:?}").to_uppercase().contains(&key[30..]), "{written}");
        }
        assert_eq!(spec_with_backup(json!({"identitySecretRef": "age-secret-key-1"})).refused, []);
    }
}
