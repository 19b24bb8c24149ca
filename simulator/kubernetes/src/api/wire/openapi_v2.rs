//! The `/openapi/v2` document, as JSON and in the protobuf form that `kubectl` requests (gnostic's `OpenAPIv2.proto`).
//!
//! It contains the v3 schemas converted to v2. `paths` is empty, because clients only look up kinds in it.

use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint};
use serde_json::{Map, Value, json};

use super::answer::Reply;
use crate::api::ApiServer;

const PROTOBUF: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";
/// The deprecated media type that clients still request. The `@` makes it invalid, so responses use
/// `PROTOBUF_MEDIA_TYPE`.
const EARLIER: &str = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";

impl ApiServer {
    pub(crate) fn openapi_v2(&self, accept: &str) -> Reply {
        let served = self.served();
        let schemas = self.schemas(served.values().flatten());
        let definitions = schemas.into_iter().map(|(name, schema)| (name, older(schema)));
        let document = json!({
            "swagger": "2.0", "info": {"title": "Kubernetes", "version": "v1.34.4"}, "paths": {},
            "definitions": definitions.collect::<Map<String, Value>>(),
        });
        if accept.contains(PROTOBUF) || accept.contains(EARLIER) {
            return Reply::raw(200, PROTOBUF, encode(&document));
        }
        Reply::json(200, &document)
    }
}

/// Converts an OpenAPI v3 schema to v2: inlines a single `allOf` reference, and drops `oneOf`, `anyOf`, `not` and
/// `nullable`.
fn older(schema: Value) -> Value {
    let Value::Object(fields) = schema else {
        return match schema {
            Value::Array(items) => items.into_iter().map(older).collect(),
            Value::String(text) => text.replace("#/components/schemas/", "#/definitions/").into(),
            other => other,
        };
    };
    let mut told = Map::new();
    for (name, value) in fields {
        match (name.as_str(), older(value)) {
            ("allOf", Value::Array(all)) if all.len() == 1 => {
                let only = all.into_iter().next().and_then(|only| match only {
                    Value::Object(fields) => Some(fields),
                    _ => None,
                });
                told.extend(only.unwrap_or_default());
            }
            ("oneOf" | "anyOf" | "allOf" | "not" | "nullable", _) => {}
            (_, value) => drop(told.insert(name, value)),
        }
    }
    if told.get("format").is_some_and(|format| format == "int-or-string") {
        told.insert("type".into(), "string".into());
    }
    told.into()
}

/// A builder for an encoded protobuf message.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    fn bytes(mut self, number: u32, content: &[u8]) -> Self {
        encode_key(number, WireType::LengthDelimited, &mut self.0);
        encode_varint(content.len() as u64, &mut self.0);
        self.0.extend_from_slice(content);
        self
    }

    fn message(self, number: u32, message: Self) -> Self {
        self.bytes(number, &message.0)
    }

    /// Appends `value` as string field `number`. Appends nothing if it is not a string.
    fn text(self, number: u32, value: &Value) -> Self {
        match value.as_str() {
            Some(text) => self.bytes(number, text.as_bytes()),
            None => self,
        }
    }

    /// Encodes a map of named schemas: `definitions`, or the `properties` of an object.
    fn schemas(schemas: &Value) -> Self {
        let schemas = schemas.as_object().into_iter().flatten();
        schemas.fold(Self::default(), |all, (name, schema)| {
            let named = Self::default().bytes(1, name.as_bytes());
            all.message(1, named.message(2, Self::schema(schema)))
        })
    }

    fn schema(schema: &Value) -> Self {
        let mut told = Self::default()
            .text(1, &schema["$ref"])
            .text(2, &schema["format"])
            .text(4, &schema["description"]);
        for field in schema["required"].as_array().into_iter().flatten() {
            told = told.text(19, field);
        }
        if let more @ Value::Object(_) = &schema["additionalProperties"] {
            told = told.message(21, Self::default().message(1, Self::schema(more)));
        }
        if schema["type"].is_string() {
            told = told.message(22, Self::default().text(1, &schema["type"]));
        }
        if let items @ Value::Object(_) = &schema["items"] {
            told = told.message(23, Self::default().message(1, Self::schema(items)));
        }
        if let properties @ Value::Object(_) = &schema["properties"] {
            told = told.message(25, Self::schemas(properties));
        }
        let extensions = schema.as_object().into_iter().flatten();
        for (name, value) in extensions.filter(|(name, _)| name.starts_with("x-")) {
            // Extension values are encoded as YAML, and JSON is valid YAML.
            let yaml = Self::default().bytes(2, value.to_string().as_bytes());
            let named = Self::default().bytes(1, name.as_bytes());
            told = told.message(31, named.message(2, yaml));
        }
        told
    }
}

fn encode(document: &Value) -> Bytes {
    let info = Message::default()
        .text(1, &document["info"]["title"])
        .text(2, &document["info"]["version"]);
    let whole = Message::default()
        .text(1, &document["swagger"])
        .message(2, info)
        .message(8, Message::default())
        .message(9, Message::schemas(&document["definitions"]));
    whole.0.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_words_are_said_in_older_ones() {
        let schema = json!({"properties": {
            "metadata": {"description": "d", "allOf": [{"$ref": "#/components/schemas/Meta"}]},
            "port": {"oneOf": [{"type": "integer"}, {"type": "string"}], "format": "int-or-string"},
        }});
        let expected = json!({"properties": {
            "metadata": {"description": "d", "$ref": "#/definitions/Meta"},
            "port": {"type": "string", "format": "int-or-string"},
        }});
        assert_eq!(older(schema), expected);
    }

    #[test]
    fn a_schema_is_written_as_a_message() {
        let schema = Message::schema(&json!({"type": "string", "x-a": 1}));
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
