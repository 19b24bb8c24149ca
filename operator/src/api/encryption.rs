//! For whose keys backups are encrypted.
//!
//! Owns: `spec.backup.encryption`, which texts are public keys, and telling that somebody has tried to write that field.
//! Always holds: what was written as a key is never repeated, since it may be the secret half.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::input::is_nearly;

/// How each secret key of `age` begins.
pub(crate) const SECRET_KEY: &str = "AGE-SECRET-KEY-";
/// At the end of the name of a file that is encrypted.
pub(crate) const ENCRYPTED: &str = ".age";
/// They stand in the last words of an agent, which have little room.
const MOST: usize = 16;

/// Encryption of full backups and of the log, in the format of `age`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    /// Public keys as `age-keygen` prints them (`age1…`), at most 16. The secret half of any one of them reads what is stored.
    pub recipients: Vec<String>,
}

/// A public key.
pub(crate) type Recipient = Box<dyn age::Recipient + Send + Sync>;

/// Why nothing can be encrypted for a list of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecipientsRefused {
    /// There is none, or there are too many.
    #[error("recipients has {0} keys: write 1 to {MOST} public keys, as `age-keygen` prints them")]
    Count(usize),
    /// It is the wrong half.
    #[error(
        "recipients[{0}] is a secret key, which others may have seen by now: make another one with `age-keygen`, and write its public key (age1…)"
    )]
    Secret(usize),
    /// It is misspelt, or of SSH or a plugin.
    #[error(
        "recipients[{0}] is no public key of age: write what `age-keygen -y FILE` prints (age1…)"
    )]
    Unknown(usize),
    /// `age` refuses that: the weaker key would open the file too.
    #[error("recipients has post-quantum keys (age1pq1…) beside others: write keys of one kind")]
    Mixed,
}

/// Reads public keys: all of them, or none.
pub(crate) fn recipients(written: &[String]) -> Result<Vec<Recipient>, RecipientsRefused> {
    if !(1..=MOST).contains(&written.len()) {
        return Err(RecipientsRefused::Count(written.len()));
    }
    let (mut usual, mut post_quantum): (Vec<Recipient>, Vec<Recipient>) = Default::default();
    for (at, text) in written.iter().map(|it| it.trim()).enumerate() {
        #[expect(deprecated, reason = "it is what `age-keygen` makes unless it is told otherwise")]
        let parsed = text.parse::<age::x25519::Recipient>();
        if let Ok(key) = parsed {
            usual.push(Box::new(key));
        } else if let Ok(key) = text.parse::<age::pq::Recipient>() {
            post_quantum.push(Box::new(key));
        } else if has_secret_key(text) {
            return Err(RecipientsRefused::Secret(at));
        } else {
            return Err(RecipientsRefused::Unknown(at));
        }
    }
    match (usual.is_empty(), post_quantum.is_empty()) {
        (true, _) => Ok(post_quantum),
        (_, true) => Ok(usual),
        _ => Err(RecipientsRefused::Mixed),
    }
}

/// Whether a text has a secret key in it, or had one before it was hidden. A Secret may well be called `age-secret-key-1`.
pub(crate) fn has_secret_key(text: &str) -> bool {
    let upper = text.to_ascii_uppercase();
    let is_key = |rest: &str| rest.split('-').any(|word| word.len() > 40);
    text.contains(SECRET_KEY) || upper.split_once(SECRET_KEY).is_some_and(|(_, rest)| is_key(rest))
}

/// Takes secret keys out of a spec before a refusal can quote them. Containers of the user get what was written for them.
pub(super) fn hide_secret_keys(written: &mut Value) {
    match written {
        Value::String(text) if has_secret_key(text) => *text = format!("{SECRET_KEY}…"),
        Value::Array(items) => items.iter_mut().for_each(hide_secret_keys),
        Value::Object(fields) => {
            // YAML reads `{KEY}` as the name of a field.
            if fields.keys().any(|name| has_secret_key(name)) {
                fields.retain(|name, _| !has_secret_key(name));
                fields.insert(format!("{SECRET_KEY}…"), Value::Bool(true));
            }
            let ours = fields.iter_mut().filter(|(name, _)| !is_of_pods(name));
            ours.for_each(|(_, value)| hide_secret_keys(value));
        }
        _ => {}
    }
}

/// Whether a spec looks as if its user wanted encryption, however that is spelt or indented.
pub(super) fn mentions_encryption(written: &Value) -> bool {
    let is_ours =
        |name: &str| ["encryption", "encrypt", "recipients"].iter().any(|it| is_nearly(name, it));
    match written {
        Value::String(text) => text.trim().starts_with("age1") || has_secret_key(text),
        Value::Array(items) => items.iter().any(mentions_encryption),
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            let is_off = matches!(value, Value::Null | Value::Bool(false));
            // Labels such as `encrypted` speak of something else.
            let is_other = is_of_pods(name) || ["labels", "annotations"].contains(&name.as_str());
            !is_off && !is_other && (is_ours(name) || mentions_encryption(value))
        }),
        _ => false,
    }
}

fn is_of_pods(field: &str) -> bool {
    field.eq_ignore_ascii_case("podTemplate")
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret;
    use serde_json::json;

    use super::*;
    use crate::api::EtcdClusterSpec;

    const PUBLIC: &str = "age1e45hc039urec5smhyzpam4lqa44uz9sdfxtj4ezmwcr7ujmmkytq66kywn";

    fn read(mut backup: Value) -> EtcdClusterSpec {
        backup["store"] = json!({"volume": {"claimName": "b"}});
        serde_json::from_value(json!({"backup": backup})).expect("reading never fails")
    }

    #[test]
    fn whatever_is_wrong_with_it_the_wish_for_encryption_is_known() {
        let other_kind = age::pq::Identity::generate().to_public().to_string();
        for (written, told) in [
            (
                json!({"encryption": {"recipients": [PUBLIC, &PUBLIC[..61]]}}),
                "recipients[1] is no public key",
            ),
            (json!({"encryption": {"recipients": [PUBLIC, other_kind]}}), "keys of one kind"),
            (json!({"encryption": {"recipients": []}}), "has 0 keys"),
            (json!({"encryption": {"recipient": PUBLIC}}), "write recipients"),
            (json!({"encryption": true}), "recipients is missing"),
            (json!({"encrytion": {"recipients": [PUBLIC]}}), "write encryption"),
            (json!({"encryption": null, "recipients": [PUBLIC]}), "is no field"),
            (json!({"age": PUBLIC}), "is no field"),
        ] {
            let spec = read(written.clone());
            assert!(spec.refused.concat().contains(told), "{written}: {:?}", spec.refused);
            assert!(spec.encryption_unclear, "{written}");
        }
        let right = read(
            json!({"encryption": {"recipients": format!(" {PUBLIC}\n")}, "compression": "zstd"}),
        );
        assert_eq!((right.refused.len(), right.encryption_unclear), (0, false));
        assert!(!read(json!({"shedule": "@daily", "encryption": false})).encryption_unclear);
    }

    #[test]
    fn a_secret_key_is_refused_and_not_repeated_wherever_it_is_pasted() {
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
            let spec = read(written.clone());
            assert!(!spec.refused.is_empty(), "{written}");
            assert!(!format!("{spec:?}").to_uppercase().contains(&key[30..]), "{written}");
        }
        assert_eq!(read(json!({"identitySecretRef": "age-secret-key-1"})).refused, []);
    }
}
