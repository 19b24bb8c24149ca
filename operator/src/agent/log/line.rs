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

use crate::database::{KeyValue, PutOrDeleteEvent};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) enum BackupLogEntry {
    /// A key was written or deleted.
    Write(PutOrDeleteEvent),
    /// A lease's ID and granted TTL in seconds. This entry precedes the writes that use the lease.
    Lease { id: i64, granted: i64 },
    /// A timestamp line. The writes before this line happened at or before this time, and the others after it.
    Time(Timestamp),
}

/// The JSON form of any log line. The fields that are present determine its type.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct ChangeLogJsonLine {
    #[serde(rename = "type", skip_serializing_if = "is_zero")]
    kind: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    kv: Option<JsonKeyValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<JsonLease>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Timestamp>,
}

/// A key-value pair in etcd's JSON format, which omits zero and empty fields.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct JsonKeyValue {
    key: Base64Bytes,
    #[serde(skip_serializing_if = "is_zero")]
    create_revision: i64,
    #[serde(skip_serializing_if = "is_zero")]
    mod_revision: i64,
    #[serde(skip_serializing_if = "is_zero")]
    version: i64,
    #[serde(skip_serializing_if = "Base64Bytes::is_empty")]
    value: Base64Bytes,
    #[serde(skip_serializing_if = "is_zero")]
    lease: i64,
}

#[derive(Serialize, Deserialize)]
struct JsonLease {
    id: i64,
    granted: i64,
}

const DELETE_EVENT_TYPE: i64 = 1;

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
fn is_zero(number: &i64) -> bool {
    *number == 0
}

impl BackupLogEntry {
    /// Appends this entry to `text` as one line of JSON, followed by a newline.
    pub(super) fn write_json(&self, text: &mut Vec<u8>) {
        let line = match self {
            Self::Write(PutOrDeleteEvent { is_deletion, kv }) => ChangeLogJsonLine {
                kind: if *is_deletion { DELETE_EVENT_TYPE } else { 0 },
                kv: Some(JsonKeyValue {
                    key: Base64Bytes(kv.key.clone()),
                    create_revision: kv.create_revision,
                    mod_revision: kv.mod_revision,
                    version: kv.version,
                    value: Base64Bytes(kv.value.clone()),
                    lease: kv.lease,
                }),
                ..ChangeLogJsonLine::default()
            },
            Self::Lease { id, granted } => {
                let lease = Some(JsonLease { id: *id, granted: *granted });
                ChangeLogJsonLine { lease, ..ChangeLogJsonLine::default() }
            }
            Self::Time(time) => {
                ChangeLogJsonLine { time: Some(*time), ..ChangeLogJsonLine::default() }
            }
        };
        serde_json::to_writer(&mut *text, &line).expect("serializing to a Vec cannot fail");
        text.push(b'\n');
    }

    /// Parses a line. Returns `None` for a line type that this release does not know.
    pub(super) fn parse_json(text: &[u8]) -> serde_json::Result<Option<Self>> {
        let ChangeLogJsonLine { kind, kv, lease, time } = serde_json::from_slice(text)?;
        let write = kv.map(|kv| {
            let (key, value) = (kv.key.0, kv.value.0);
            let JsonKeyValue { create_revision, mod_revision, version, lease, .. } = kv;
            let kv = KeyValue { key, create_revision, mod_revision, version, value, lease };
            Self::Write(PutOrDeleteEvent { is_deletion: kind == DELETE_EVENT_TYPE, kv })
        });
        let lease = lease.map(|JsonLease { id, granted }| Self::Lease { id, granted });
        Ok(write.or(lease).or(time.map(Self::Time)))
    }
}

#[derive(Default)]
struct Base64Bytes(Bytes);

impl Base64Bytes {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Base64Bytes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&Base64Display::new(&self.0, &STANDARD))
    }
}

impl<'de> Deserialize<'de> for Base64Bytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Base64Visitor;
        impl Visitor<'_> for Base64Visitor {
            type Value = Base64Bytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes in base64")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Base64Bytes, E> {
                STANDARD.decode(text).map(|it| Base64Bytes(it.into())).map_err(E::custom)
            }
        }
        from.deserialize_str(Base64Visitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(line: &BackupLogEntry) -> String {
        let mut text = Vec::new();
        line.write_json(&mut text);
        assert_eq!(BackupLogEntry::parse_json(&text).expect("JSON").as_ref(), Some(line));
        String::from_utf8(text).expect("text")
    }

    #[test]
    fn write_matches_etcdctl_json_output() {
        let kv = KeyValue {
            key: "foo".into(),
            create_revision: 2,
            mod_revision: 3,
            version: 2,
            value: Bytes::from_static(b"\xff\0"),
            lease: 7,
        };
        let put = BackupLogEntry::Write(PutOrDeleteEvent { is_deletion: false, kv });
        let expected = r#"{"kv":{"key":"Zm9v","create_revision":2,"mod_revision":3,"version":2,"value":"/wA=","lease":7}}"#;
        assert_eq!(round_trip(&put), format!("{expected}\n"));
        let kv = KeyValue { key: "foo".into(), mod_revision: 4, ..KeyValue::default() };
        let deletion = BackupLogEntry::Write(PutOrDeleteEvent { is_deletion: true, kv });
        let expected = r#"{"type":1,"kv":{"key":"Zm9v","mod_revision":4}}"#;
        assert_eq!(round_trip(&deletion), format!("{expected}\n"));
    }

    #[test]
    fn lease_and_time_lines_parse_and_unknown_lines_are_skipped() {
        let lease = BackupLogEntry::Lease { id: 7, granted: 60 };
        assert_eq!(round_trip(&lease), "{\"lease\":{\"id\":7,\"granted\":60}}\n");
        let time = BackupLogEntry::Time("2026-12-20T10:03:00Z".parse().expect("a time"));
        assert_eq!(round_trip(&time), "{\"time\":\"2026-12-20T10:03:00Z\"}\n");
        assert_eq!(BackupLogEntry::parse_json(br#"{"users": 3}"#).expect("JSON"), None);
        let truncated = br#"{"kv": {"key": "Zm9"#;
        assert!(BackupLogEntry::parse_json(truncated).is_err(), "a truncated line must not parse");
    }
}
