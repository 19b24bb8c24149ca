//! Converts Kubernetes protobuf request bodies to JSON. `kubectl` and client-go's typed clients send built-in kinds
//! this way. Custom resources have no protobuf form.
//!
//! Invariants: zero values of non-pointer Go fields are omitted, as in their JSON form.

use jiff::Timestamp;
use serde_json::{Map, Value};

use crate::api::{
    binary_data::encode_base64,
    types::messages::{FieldCardinality, FieldDefinition, FieldType, message_fields},
};

pub(crate) const K8S_PROTOBUF_MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// The deepest nesting of messages. Only the schema of a CRD can nest without end.
const MAX_MESSAGE_DEPTH: usize = 100;
const K8S_PROTOBUF_PREFIX: &[u8] = b"k8s\0";

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum ProtobufError {
    #[error(
        "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]"
    )]
    NoPrefix,
    #[error("empty body")]
    Empty,
    #[error("unexpected EOF")]
    TooShort,
    #[error("not modelled: messages that are nested more than {MAX_MESSAGE_DEPTH} deep")]
    TooDeep,
    #[error("proto: wrong wireType = {0} for field {1}")]
    WrongWireType(u64, String),
    #[error("no kind {kind:?} is registered for version {version:?}")]
    UnknownKind { kind: String, version: String },
}

pub(crate) fn decode_protobuf_to_json(body: &[u8]) -> Result<Value, ProtobufError> {
    let rest = body.strip_prefix(K8S_PROTOBUF_PREFIX).ok_or(ProtobufError::NoPrefix)?;
    if rest.is_empty() {
        return Err(ProtobufError::Empty);
    }
    let (mut version, mut kind, mut encoded) = (String::new(), String::new(), Vec::new());
    for (number, field) in split_fields(rest)? {
        match (number, field) {
            (1, WireValue::Bytes(meta)) => {
                for (number, field) in split_fields(meta)? {
                    match (number, field) {
                        (1, WireValue::Bytes(text)) => version = decode_string(text),
                        (2, WireValue::Bytes(text)) => kind = decode_string(text),
                        _ => {}
                    }
                }
            }
            (2, WireValue::Bytes(object)) => encoded = object.to_vec(),
            _ => {}
        }
    }
    let Some(message) = message_definition_for_kind(&version, &kind) else {
        return Err(ProtobufError::UnknownKind { kind, version });
    };
    let mut object = decode_message(message, &encoded, 0)?;
    object.insert("apiVersion".to_owned(), version.into());
    object.insert("kind".to_owned(), kind.into());
    Ok(Value::Object(object))
}

/// Decodes a protobuf request body from a Go client into JSON. Returns `None` if it is not Kubernetes protobuf.
#[must_use]
pub fn protobuf_to_json(body: &[u8]) -> Option<Value> {
    decode_protobuf_to_json(body).ok()
}

fn message_definition_for_kind(version: &str, kind: &str) -> Option<&'static [FieldDefinition]> {
    let (group, number) = version.rsplit_once('/').unwrap_or(("core", version));
    let group = group.split('.').next().unwrap_or_default();
    let name = match kind {
        "DeleteOptions" => "meta.v1.DeleteOptions".to_owned(),
        _ => format!("{group}.{number}.{kind}"),
    };
    message_fields(&name)
}

fn decode_message(
    message: &[FieldDefinition],
    bytes: &[u8],
    depth: usize,
) -> Result<Map<String, Value>, ProtobufError> {
    if depth > MAX_MESSAGE_DEPTH {
        return Err(ProtobufError::TooDeep);
    }
    let mut object = Map::new();
    for (number, raw) in split_fields(bytes)? {
        let Some(field) = message.iter().find(|it| it.number == number) else { continue };
        let name = field.name.to_owned();
        match field.shape {
            FieldCardinality::One => {
                let value = decode_value(field, raw, depth)?;
                if field.keeps_zero || !is_go_zero_value(&value) {
                    object.insert(name, value);
                }
            }
            FieldCardinality::List => {
                let list = object.entry(name).or_insert_with(|| Value::Array(Vec::new()));
                if let Value::Array(list) = list {
                    list.push(decode_value(field, raw, depth)?);
                }
            }
            FieldCardinality::Map => {
                let (key, value) = decode_map_entry(field, raw, depth)?;
                let map = object.entry(name).or_insert_with(|| Value::Object(Map::new()));
                if let Value::Object(map) = map {
                    map.insert(key, value);
                }
            }
            FieldCardinality::Inline => {
                if let Value::Object(inner) = decode_value(field, raw, depth)? {
                    object.extend(inner);
                }
            }
        }
    }
    Ok(object)
}

/// Whether `value` is a Go zero value: null, `false`, 0 or an empty string. Objects and lists never are.
pub(crate) fn is_go_zero_value(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        _ => false,
    }
}

fn decode_map_entry(
    field: &FieldDefinition,
    raw: WireValue,
    depth: usize,
) -> Result<(String, Value), ProtobufError> {
    let bytes = raw.expect_bytes(field)?;
    let (mut key, mut found) =
        (String::new(), decode_value(field, WireValue::Bytes(&[]), depth).ok());
    for (number, raw) in split_fields(bytes)? {
        match number {
            1 => key = decode_string(raw.expect_bytes(field)?),
            2 => found = Some(decode_value(field, raw, depth)?),
            _ => {}
        }
    }
    Ok((key, found.unwrap_or(Value::Null)))
}

fn decode_value(
    field: &FieldDefinition,
    raw: WireValue,
    depth: usize,
) -> Result<Value, ProtobufError> {
    let inner_fields = || raw.expect_bytes(field).and_then(length_delimited_fields);
    Ok(match field.of {
        FieldType::Text => decode_string(raw.expect_bytes(field)?).into(),
        FieldType::Bool => (raw.expect_number(field)? != 0).into(),
        FieldType::Integer => raw.expect_number(field)?.cast_signed().into(),
        FieldType::Double => f64::from_bits(raw.expect_number(field)?).into(),
        FieldType::Bytes => encode_base64(raw.expect_bytes(field)?).into(),
        FieldType::Time => decode_time(raw.expect_bytes(field)?, "%Y-%m-%dT%H:%M:%SZ")?,
        FieldType::MicroTime => decode_time(raw.expect_bytes(field)?, "%Y-%m-%dT%H:%M:%S%.6fZ")?,
        FieldType::Quantity => {
            inner_fields()?.first().map_or(Value::Null, |text| decode_string(text).into())
        }
        FieldType::IntOrText => decode_int_or_string(raw.expect_bytes(field)?)?,
        FieldType::Json => {
            let json = inner_fields()?.first().copied().unwrap_or_default();
            serde_json::from_slice(json).unwrap_or(Value::Null)
        }
        FieldType::Texts => inner_fields()?.into_iter().map(decode_string).collect(),
        FieldType::Message(name) => {
            let fields = message_fields(name).unwrap_or_default();
            unwrap_union(name, decode_message(fields, raw.expect_bytes(field)?, depth + 1)?)
        }
    })
}

/// Returns the JSON form of a decoded message. A union in a CRD's schema, such as `JSONSchemaPropsOrBool`, becomes
/// the alternative that is set.
fn unwrap_union(message: &str, mut fields: Map<String, Value>) -> Value {
    if !message.starts_with("apiextensions.v1.JSONSchemaPropsOr") {
        return fields.into();
    }
    fields.remove("Schema").or_else(|| fields.into_values().next()).unwrap_or_default()
}

fn decode_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn length_delimited_fields(message: &[u8]) -> Result<Vec<&[u8]>, ProtobufError> {
    let found = split_fields(message)?.into_iter().filter_map(|(_, raw)| match raw {
        WireValue::Bytes(bytes) => Some(bytes),
        WireValue::Number(_) => None,
    });
    Ok(found.collect())
}

fn decode_time(bytes: &[u8], time_format: &str) -> Result<Value, ProtobufError> {
    let (mut seconds, mut nanos, mut given) = (0, 0, false);
    for (number, raw) in split_fields(bytes)? {
        if let WireValue::Number(value) = raw {
            given = true;
            match number {
                1 => seconds = value.cast_signed(),
                _ => nanos = i32::try_from(value).unwrap_or(0),
            }
        }
    }
    // Go writes its zero time as an empty message.
    let time = Timestamp::new(seconds, nanos).ok().filter(|_| given);
    Ok(time.map_or(Value::Null, |time| time.strftime(time_format).to_string().into()))
}

fn decode_int_or_string(bytes: &[u8]) -> Result<Value, ProtobufError> {
    let (mut is_text, mut number_value, mut text_value) = (false, 0, String::new());
    for (number, raw) in split_fields(bytes)? {
        match (number, raw) {
            (1, WireValue::Number(kind)) => is_text = kind == 1,
            (2, WireValue::Number(value)) => number_value = value.cast_signed(),
            (3, WireValue::Bytes(bytes)) => text_value = decode_string(bytes),
            _ => {}
        }
    }
    Ok(if is_text { text_value.into() } else { number_value.into() })
}

#[derive(Clone, Copy, Debug)]
enum WireValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> WireValue<'a> {
    fn expect_bytes(self, field: &FieldDefinition) -> Result<&'a [u8], ProtobufError> {
        match self {
            Self::Bytes(bytes) => Ok(bytes),
            Self::Number(_) => Err(ProtobufError::WrongWireType(0, field.name.to_owned())),
        }
    }

    fn expect_number(self, field: &FieldDefinition) -> Result<u64, ProtobufError> {
        match self {
            Self::Number(number) => Ok(number),
            // A map entry that omits its value has the value 0.
            Self::Bytes([]) => Ok(0),
            Self::Bytes(_) => Err(ProtobufError::WrongWireType(2, field.name.to_owned())),
        }
    }
}

fn split_fields(mut bytes: &[u8]) -> Result<Vec<(u64, WireValue<'_>)>, ProtobufError> {
    let mut found = Vec::new();
    while !bytes.is_empty() {
        let tag = read_varint(&mut bytes)?;
        let raw = match tag & 7 {
            0 => WireValue::Number(read_varint(&mut bytes)?),
            1 => WireValue::Number(u64::from_le_bytes(take_array(&mut bytes)?)),
            2 => {
                let length = usize::try_from(read_varint(&mut bytes)?)
                    .map_err(|_| ProtobufError::TooShort)?;
                WireValue::Bytes(take_bytes(&mut bytes, length)?)
            }
            5 => WireValue::Number(u32::from_le_bytes(take_array(&mut bytes)?).into()),
            other => return Err(ProtobufError::WrongWireType(other, (tag >> 3).to_string())),
        };
        found.push((tag >> 3, raw));
    }
    Ok(found)
}

fn read_varint(bytes: &mut &[u8]) -> Result<u64, ProtobufError> {
    prost::encoding::decode_varint(bytes).map_err(|_| ProtobufError::TooShort)
}

fn take_array<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], ProtobufError> {
    take_bytes(bytes, N)?.try_into().map_err(|_| ProtobufError::TooShort)
}

fn take_bytes<'a>(bytes: &mut &'a [u8], length: usize) -> Result<&'a [u8], ProtobufError> {
    let (taken, rest) = bytes.split_at_checked(length).ok_or(ProtobufError::TooShort)?;
    *bytes = rest;
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn bytes_field(number: u8, content: &[u8]) -> Vec<u8> {
        let length = u8::try_from(content.len()).expect("short");
        let tag = u16::from(number) << 3 | 2;
        let mut field = vec![(tag & 0x7f) as u8];
        if tag > 0x7f {
            field[0] |= 0x80;
            field.push((tag >> 7) as u8);
        }
        field.push(length);
        [&field, content].concat()
    }

    fn protobuf_body(version: &str, kind: &str, object: &[u8]) -> Vec<u8> {
        let meta = [bytes_field(1, version.as_bytes()), bytes_field(2, kind.as_bytes())].concat();
        [K8S_PROTOBUF_PREFIX, &bytes_field(1, &meta), &bytes_field(2, object)].concat()
    }

    #[test]
    fn zero_values_of_non_pointer_fields_are_omitted() {
        let metadata =
            [bytes_field(1, b"settings"), bytes_field(2, b""), bytes_field(8, b"")].concat();
        let pair = [bytes_field(1, b"k"), bytes_field(2, b"v")].concat();
        let object = [bytes_field(1, &metadata), bytes_field(2, &pair)].concat();
        let expected = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": "settings"}, "data": {"k": "v"},
        });
        let body = protobuf_body("v1", "ConfigMap", &object);
        assert_eq!(decode_protobuf_to_json(&body), Ok(expected));
    }

    #[test]
    fn numbers_that_are_pointers_keep_their_zero() {
        let body = protobuf_body("policy/v1", "DeleteOptions", &[8, 0]);
        let options = decode_protobuf_to_json(&body).expect("readable");
        assert_eq!(options["gracePeriodSeconds"], 0);
    }

    #[test]
    fn embedded_struct_fields_are_inlined() {
        let reference = bytes_field(1, b"settings");
        let source = bytes_field(1, &reference);
        let volume = [bytes_field(1, b"files"), bytes_field(2, &bytes_field(19, &source))].concat();
        let pod = protobuf_body("v1", "Pod", &bytes_field(2, &bytes_field(1, &volume)));
        let pod = decode_protobuf_to_json(&pod).expect("readable");
        let expected = json!([{"name": "files", "configMap": {"name": "settings"}}]);
        assert_eq!(pod["spec"]["volumes"], expected);
    }

    #[test]
    fn malformed_bodies_give_distinct_errors() {
        assert_eq!(decode_protobuf_to_json(b"{}"), Err(ProtobufError::NoPrefix));
        let cut = protobuf_body("v1", "ConfigMap", &[10, 200]);
        assert_eq!(decode_protobuf_to_json(&cut), Err(ProtobufError::TooShort));
        let unknown = decode_protobuf_to_json(&protobuf_body("example.com/v1", "Toy", &[]));
        assert!(matches!(unknown, Err(ProtobufError::UnknownKind { .. })));
    }
}
