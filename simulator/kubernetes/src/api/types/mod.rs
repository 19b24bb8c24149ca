//! The Go types of the built-in kinds, in the detail needed to decode JSON and to mimic `omitempty`.
//!
//! The table is built once per process from the recorded OpenAPI definitions and never changes.

pub(super) mod decode;

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use serde_json::{Map, Value};
use simulator_net::determinism::apart;

use super::wire::protobuf;
use crate::schema::{record, reference};

/// The Go type of a field in a built-in kind.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Type {
    Text,
    Bool,
    Int32,
    Int64,
    Float,
    Time,
    /// A timestamp with exactly six fractional digits.
    MicroTime,
    Base64,
    IntOrText,
    Quantity,
    /// Any JSON value.
    Any,
    List(Box<Type>),
    Map(Box<Type>),
    /// A struct, by its name in the table.
    Struct(Arc<str>),
    /// A union of two types, used by some fields of CRD schemas.
    Either(Box<Type>, Box<Type>),
}

/// The name and fields of a Go struct.
#[derive(Debug)]
pub(super) struct Struct {
    /// The Go name, for example `PodSpec`.
    pub(super) name: String,
    /// The Go package's version, for example `v1`.
    package: String,
    pub(super) fields: BTreeMap<String, Field>,
}

/// The type and `omitempty` behaviour of a Go struct field.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) of: Type,
    /// Whether the field is kept when it is an empty list or map.
    pub(super) required: bool,
    /// Whether the field is kept when it is `0`, `""` or `false`.
    pub(super) keeps_zero: bool,
}

/// All types that the built-in kinds use.
#[derive(Debug, Default)]
pub(super) struct Types {
    structs: BTreeMap<Arc<str>, Struct>,
    roots: BTreeMap<(String, String), Type>,
}

impl Types {
    /// Returns the shared type table of the built-in kinds.
    pub(super) fn built_in() -> &'static Self {
        static SHARED: OnceLock<Types> = OnceLock::new();
        SHARED.get_or_init(|| apart(Self::from_record))
    }

    /// The type of a kind, given `apiVersion` and `kind`.
    pub(super) fn of_kind(&self, api_version: &str, kind: &str) -> Option<&Type> {
        self.roots.get(&(api_version.to_owned(), kind.to_owned()))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Struct> {
        self.structs.get(name)
    }

    /// The type of `metadata` in every kind.
    pub(super) fn object_meta() -> Type {
        Type::Struct("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta".into())
    }

    fn from_record() -> Self {
        let mut types = Self::default();
        for (name, schema) in &record().definitions {
            if let Some(properties) = schema["properties"].as_object() {
                types.structs.insert(name.as_str().into(), read_struct(name, schema, properties));
            }
        }
        let kinds = record().kinds.iter();
        types.roots =
            kinds.map(|(kind, name)| (kind.clone(), Type::Struct(name.as_str().into()))).collect();
        types
    }
}

fn read_struct(name: &str, schema: &Value, properties: &Map<String, Value>) -> Struct {
    let mut parts = name.rsplitn(4, '.');
    let required: Vec<&str> =
        schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let mut part = || parts.next().unwrap_or_default();
    let (name, package, group) = (part(), part(), part());
    let message = format!("{group}.{package}.{name}");
    Struct {
        name: name.to_owned(),
        package: package.to_owned(),
        fields: properties
            .iter()
            .map(|(name, schema)| {
                let field = Field {
                    of: read_type(schema),
                    required: required.contains(&name.as_str()),
                    keeps_zero: schema.get("default").is_some()
                        || protobuf::keeps_zero(&message, name),
                };
                (name.clone(), field)
            })
            .collect(),
    }
}

fn read_type(schema: &Value) -> Type {
    if let Some(name) = reference(schema) {
        return named_type(name);
    }
    match (schema["type"].as_str(), schema["format"].as_str()) {
        (Some("string"), Some("date-time")) => Type::Time,
        (Some("string"), Some("byte")) => Type::Base64,
        (Some("string"), _) => Type::Text,
        (Some("boolean"), _) => Type::Bool,
        (Some("integer"), Some("int32")) => Type::Int32,
        (Some("integer"), _) => Type::Int64,
        (Some("number"), _) => Type::Float,
        (Some("array"), _) => Type::List(Box::new(read_type(&schema["items"]))),
        (Some("object"), _) if schema["additionalProperties"].is_object() => {
            Type::Map(Box::new(read_type(&schema["additionalProperties"])))
        }
        _ => Type::Any,
    }
}

fn named_type(name: &str) -> Type {
    let props = || {
        Box::new(Type::Struct(
            "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps".into(),
        ))
    };
    match name.rsplit('.').next().unwrap_or_default() {
        "IntOrString" => Type::IntOrText,
        "Quantity" => Type::Quantity,
        "Time" => Type::Time,
        "MicroTime" => Type::MicroTime,
        "JSON" | "RawExtension" | "FieldsV1" => Type::Any,
        "JSONSchemaPropsOrArray" => Type::Either(props(), Box::new(Type::List(props()))),
        "JSONSchemaPropsOrBool" => Type::Either(props(), Box::new(Type::Bool)),
        "JSONSchemaPropsOrStringArray" => {
            Type::Either(props(), Box::new(Type::List(Box::new(Type::Text))))
        }
        _ => Type::Struct(name.into()),
    }
}

impl Type {
    /// The name of the type in a Go error message.
    fn go_name(&self, types: &Types) -> String {
        match self {
            Self::Text | Self::Base64 => "string".to_owned(),
            Self::Bool => "bool".to_owned(),
            Self::Int32 => "int32".to_owned(),
            Self::Int64 => "int64".to_owned(),
            Self::Float => "float64".to_owned(),
            Self::Time => "v1.Time".to_owned(),
            Self::MicroTime => "v1.MicroTime".to_owned(),
            Self::IntOrText => "intstr.IntOrString".to_owned(),
            Self::Quantity => "resource.Quantity".to_owned(),
            Self::Any | Self::Either(..) => "interface {}".to_owned(),
            Self::List(item) => format!("[]{}", item.go_name(types)),
            Self::Map(item) => format!("map[string]{}", item.go_name(types)),
            Self::Struct(name) => types.get(name).map_or_else(
                || name.to_string(),
                |found| format!("{}.{}", found.package, found.name),
            ),
        }
    }
}
