//! The `/openapi/v2` document, as JSON and in the protobuf form that `kubectl` requests (gnostic's `OpenAPIv2.proto`).
//!
//! Its schemas are converted from OpenAPI v3. Its `paths` section is empty, because clients read only the schemas.

use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint};
use serde_json::{Map, Value, json};

use super::response::Reply;
use crate::api::ApiServer;

const PROTOBUF_MEDIA_TYPE: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";
/// The old media type of the protobuf OpenAPI v2 document, which clients still send in `Accept`. It contains an `@`,
/// which is invalid in a media type, so responses use `PROTOBUF_MEDIA_TYPE` instead.
const DEPRECATED_PROTOBUF_MEDIA_TYPE: &str =
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";

impl ApiServer {
    pub(crate) fn openapi_v2(&self, accept: &str) -> Reply {
        let served = self.resources_by_group_version();
        let schemas = self.collect_schemas(served.values().flatten());
        let definitions = schemas.into_iter().map(|(name, schema)| (name, to_v2_schema(schema)));
        let document = json!({
            "swagger": "2.0", "info": {"title": "Kubernetes", "version": "v1.34.4"}, "paths": {},
            "definitions": definitions.collect::<Map<String, Value>>(),
        });
        if accept.contains(PROTOBUF_MEDIA_TYPE) || accept.contains(DEPRECATED_PROTOBUF_MEDIA_TYPE) {
            return Reply::from_bytes(200, PROTOBUF_MEDIA_TYPE, encode_protobuf(&document));
        }
        Reply::json(200, &document)
    }
}

/// Converts an OpenAPI v3 schema to v2: inlines a single `allOf` reference, and drops `oneOf`, `anyOf`, `not` and
/// `nullable`.
fn to_v2_schema(schema: Value) -> Value {
    let Value::Object(fields) = schema else {
        return match schema {
            Value::Array(items) => items.into_iter().map(to_v2_schema).collect(),
            Value::String(text) => text.replace("#/components/schemas/", "#/definitions/").into(),
            other => other,
        };
    };
    let mut out = Map::new();
    for (name, value) in fields {
        match (name.as_str(), to_v2_schema(value)) {
            ("allOf", Value::Array(all)) if all.len() == 1 => {
                if let Some(Value::Object(fields)) = all.into_iter().next() {
                    out.extend(fields);
                }
            }
            ("oneOf" | "anyOf" | "allOf" | "not" | "nullable", _) => {}
            (_, value) => drop(out.insert(name, value)),
        }
    }
    if out.get("format").is_some_and(|format| format == "int-or-string") {
        out.insert("type".into(), "string".into());
    }
    out.into()
}

#[derive(Default)]
struct ProtobufBuilder(Vec<u8>);

impl ProtobufBuilder {
    fn with_bytes(mut self, field_number: u32, content: &[u8]) -> Self {
        encode_key(field_number, WireType::LengthDelimited, &mut self.0);
        encode_varint(content.len() as u64, &mut self.0);
        self.0.extend_from_slice(content);
        self
    }

    fn with_message(self, field_number: u32, message: Self) -> Self {
        self.with_bytes(field_number, &message.0)
    }

    /// Appends `value` as the protobuf field with tag `field_number`. Appends nothing if `value` is not a string.
    fn with_string(self, field_number: u32, value: &Value) -> Self {
        match value.as_str() {
            Some(text) => self.with_bytes(field_number, text.as_bytes()),
            None => self,
        }
    }

    /// Encodes a map of named schemas: `definitions`, or the `properties` of an object.
    fn from_named_schemas(schemas: &Value) -> Self {
        let schemas = schemas.as_object().into_iter().flatten();
        schemas.fold(Self::default(), |all, (name, schema)| {
            let named = Self::default().with_bytes(1, name.as_bytes());
            all.with_message(1, named.with_message(2, Self::from_schema(schema)))
        })
    }

    fn from_schema(schema: &Value) -> Self {
        let mut out = Self::default()
            .with_string(1, &schema["$ref"])
            .with_string(2, &schema["format"])
            .with_string(4, &schema["description"]);
        for field in schema["required"].as_array().into_iter().flatten() {
            out = out.with_string(19, field);
        }
        if let more @ Value::Object(_) = &schema["additionalProperties"] {
            out = out.with_message(21, Self::default().with_message(1, Self::from_schema(more)));
        }
        if schema["type"].is_string() {
            out = out.with_message(22, Self::default().with_string(1, &schema["type"]));
        }
        if let items @ Value::Object(_) = &schema["items"] {
            out = out.with_message(23, Self::default().with_message(1, Self::from_schema(items)));
        }
        if let properties @ Value::Object(_) = &schema["properties"] {
            out = out.with_message(25, Self::from_named_schemas(properties));
        }
        let extensions = schema.as_object().into_iter().flatten();
        for (name, value) in extensions.filter(|(name, _)| name.starts_with("x-")) {
            // Extension values are encoded as YAML, and JSON is valid YAML.
            let yaml = Self::default().with_bytes(2, value.to_string().as_bytes());
            let named = Self::default().with_bytes(1, name.as_bytes());
            out = out.with_message(31, named.with_message(2, yaml));
        }
        out
    }
}

fn encode_protobuf(document: &Value) -> Bytes {
    let info = ProtobufBuilder::default()
        .with_string(1, &document["info"]["title"])
        .with_string(2, &document["info"]["version"]);
    let whole = ProtobufBuilder::default()
        .with_string(1, &document["swagger"])
        .with_message(2, info)
        .with_message(8, ProtobufBuilder::default())
        .with_message(9, ProtobufBuilder::from_named_schemas(&document["definitions"]));
    whole.0.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v3_schema_is_converted_to_v2() {
        let schema = json!({"properties": {
            "metadata": {"description": "d", "allOf": [{"$ref": "#/components/schemas/Meta"}]},
            "port": {"oneOf": [{"type": "integer"}, {"type": "string"}], "format": "int-or-string"},
        }});
        let expected = json!({"properties": {
            "metadata": {"description": "d", "$ref": "#/definitions/Meta"},
            "port": {"type": "string", "format": "int-or-string"},
        }});
        assert_eq!(to_v2_schema(schema), expected);
    }

    #[test]
    fn a_schema_is_written_as_a_message() {
        let schema = ProtobufBuilder::from_schema(&json!({"type": "string", "x-a": 1}));
        let expected = [
            &[0xb2, 1, 8, 10, 6][..],
            b"string",
            &[0xfa, 1, 10, 10, 3],
            b"x-a",
            &[18, 3, 18, 1],
            b"1",
        ];
        assert_eq!(schema.0, expected.concat());
    }
}
