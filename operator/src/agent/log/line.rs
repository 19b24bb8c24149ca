//! The JSON format of a change log line: a write as `etcdctl watch -w json` prints it, a lease, or a timestamp.
//!
//! Invariants: keys and values may contain any bytes. Unknown line types from later releases are skipped.

use std::fmt;

use base64::{Engine as _, display::Base64Display, engine::general_purpose::STANDARD};
use bytes::Bytes;
use jiff::Timestamp;
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error, Visitor},
};

use crate::database::{KeyValue, Write};

/// One entry of the change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) enum Line {
    /// A key was written or deleted.
    Write(Write),
    /// The granted TTL, in seconds, of a lease that later lines use.
    Lease { id: i64, granted: i64 },
    /// All writes before this line had happened by this time.
    Time(Timestamp),
}

/// The JSON form of any log line. The fields that are present determine its type.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Text {
    #[serde(rename = "type", skip_serializing_if = "is_zero")]
    kind: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    kv: Option<Kv>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<Granted>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Timestamp>,
}

/// A key-value pair in etcd's JSON format, which omits zero and empty fields.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Kv {
    key: Base64,
    #[serde(skip_serializing_if = "is_zero")]
    create_revision: i64,
    #[serde(skip_serializing_if = "is_zero")]
    mod_revision: i64,
    #[serde(skip_serializing_if = "is_zero")]
    version: i64,
    #[serde(skip_serializing_if = "Base64::is_empty")]
    value: Base64,
    #[serde(skip_serializing_if = "is_zero")]
    lease: i64,
}

#[derive(Serialize, Deserialize)]
struct Granted {
    id: i64,
    granted: i64,
}

/// etcd's event type number for a deletion.
const DELETE: i64 = 1;

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
fn is_zero(number: &i64) -> bool {
    *number == 0
}

impl Line {
    /// Appends the line to `text` as JSON, followed by a newline.
    pub(super) fn write(&self, text: &mut Vec<u8>) {
        let line = match self {
            Self::Write(Write { is_deletion, kv }) => Text {
                kind: if *is_deletion { DELETE } else { 0 },
                kv: Some(Kv {
                    key: Base64(kv.key.clone()),
                    create_revision: kv.create_revision,
                    mod_revision: kv.mod_revision,
                    version: kv.version,
                    value: Base64(kv.value.clone()),
                    lease: kv.lease,
                }),
                ..Text::default()
            },
            Self::Lease { id, granted } => {
                let lease = Some(Granted { id: *id, granted: *granted });
                Text { lease, ..Text::default() }
            }
            Self::Time(time) => Text { time: Some(*time), ..Text::default() },
        };
        serde_json::to_writer(&mut *text, &line).expect("serializing to a Vec cannot fail");
        text.push(b'\n');
    }

    /// Parses a line. Returns `None` for a line type that this release does not know.
    pub(super) fn read(text: &[u8]) -> serde_json::Result<Option<Self>> {
        let Text { kind, kv, lease, time } = serde_json::from_slice(text)?;
        let write = kv.map(|kv| {
            let (key, value) = (kv.key.0, kv.value.0);
            let Kv { create_revision, mod_revision, version, lease, .. } = kv;
            let kv = KeyValue { key, create_revision, mod_revision, version, value, lease };
            Self::Write(Write { is_deletion: kind == DELETE, kv })
        });
        let lease = lease.map(|Granted { id, granted }| Self::Lease { id, granted });
        Ok(write.or(lease).or(time.map(Self::Time)))
    }
}

/// Bytes that serialize as a base64 string, as in etcd's JSON.
#[derive(Default)]
struct Base64(Bytes);

impl Base64 {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&Base64Display::new(&self.0, &STANDARD))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Text;
        impl Visitor<'_> for Text {
            type Value = Base64;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes in base64")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Base64, E> {
                STANDARD.decode(text).map(|it| Base64(it.into())).map_err(E::custom)
            }
        }
        from.deserialize_str(Text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(line: &Line) -> String {
        let mut text = Vec::new();
        line.write(&mut text);
        assert_eq!(Line::read(&text).expect("JSON").as_ref(), Some(line));
        String::from_utf8(text).expect("text")
    }

    #[test]
    fn a_write_looks_as_etcdctl_prints_it() {
        let kv = KeyValue {
            key: "foo".into(),
            create_revision: 2,
            mod_revision: 3,
            version: 2,
            value: Bytes::from_static(b"\xff\0"),
            lease: 7,
        };
        let put = Line::Write(Write { is_deletion: false, kv });
        let expected = r#"{"kv":{"key":"Zm9v","create_revision":2,"mod_revision":3,"version":2,"value":"/wA=","lease":7}}"#;
        assert_eq!(text(&put), format!("{expected}\n"));
        let kv = KeyValue { key: "foo".into(), mod_revision: 4, ..KeyValue::default() };
        let deletion = Line::Write(Write { is_deletion: true, kv });
        assert_eq!(text(&deletion), "{\"type\":1,\"kv\":{\"key\":\"Zm9v\",\"mod_revision\":4}}\n");
    }

    #[test]
    fn other_lines_are_told_apart_and_unknown_ones_passed_by() {
        let lease = Line::Lease { id: 7, granted: 60 };
        assert_eq!(text(&lease), "{\"lease\":{\"id\":7,\"granted\":60}}\n");
        let time = Line::Time("2026-12-20T10:03:00Z".parse().expect("a time"));
        assert_eq!(text(&time), "{\"time\":\"2026-12-20T10:03:00Z\"}\n");
        assert_eq!(Line::read(br#"{"users": 3}"#).expect("JSON"), None);
        assert!(
            Line::read(b"{\"kv\": {\"key\": \"Zm9").is_err(),
            "a truncated line must not parse"
        );
    }
}
