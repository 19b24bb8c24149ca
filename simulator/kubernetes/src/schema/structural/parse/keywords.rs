//! Parses the schema keywords whose values are not subschemas.

use regex::Regex;
use serde_json::{Map, Value};

use super::{SchemaError, SchemaPath};
use crate::schema::structural::{
    formats,
    rules::Rule,
    schema::{Bound, JsonType, ListType, ValueConstraints},
};

/// Reads the keywords of one schema whose values are not subschemas, such as `type` and `maxLength`.
pub(super) struct KeywordReader<'a> {
    pub(super) fields: &'a Map<String, Value>,
    pub(super) place: &'a SchemaPath,
}

impl KeywordReader<'_> {
    pub(super) fn get_bool(&self, keyword: &str) -> bool {
        self.fields.get(keyword) == Some(&Value::Bool(true))
    }

    fn get_str(&self, keyword: &str) -> Option<&str> {
        let text = self.fields.get(keyword).and_then(Value::as_str);
        text.filter(|text| !text.is_empty())
    }

    fn get_u64(&self, keyword: &str) -> Option<u64> {
        self.fields.get(keyword).and_then(Value::as_u64)
    }

    fn get_f64(&self, keyword: &str) -> Option<f64> {
        self.fields.get(keyword).and_then(Value::as_f64)
    }

    fn parse_bound(&self, keyword: &str, exclusive: &str) -> Option<Bound> {
        let value = self.get_f64(keyword)?;
        let exclusive = self.get_bool(exclusive);
        Some(Bound { value, exclusive })
    }

    pub(super) fn parse_type(&self) -> Result<Option<JsonType>, SchemaError> {
        let Some(name) = self.get_str("type") else {
            return Ok(None);
        };
        let types = [
            JsonType::Array,
            JsonType::Boolean,
            JsonType::Integer,
            JsonType::Number,
            JsonType::Object,
            JsonType::String,
        ];
        match types.into_iter().find(|kind| kind.name() == name) {
            Some(kind) => Ok(Some(kind)),
            None => {
                let names = types.map(JsonType::name);
                Err(self.place.child("type").unsupported(name, &names))
            }
        }
    }

    pub(super) fn parse_list_type(&self) -> Result<ListType, SchemaError> {
        match self.get_str("x-kubernetes-list-type") {
            None | Some("atomic") => Ok(ListType::Atomic),
            Some("set") => Ok(ListType::Set),
            Some("map") => {
                let keys = self.get_strings("x-kubernetes-list-map-keys");
                if keys.is_empty() {
                    let detail = "must not be empty if x-kubernetes-list-type is map";
                    let place = self.place.child("x-kubernetes-list-map-keys");
                    return Err(place.required(detail));
                }
                Ok(ListType::Map(keys))
            }
            Some(other) => {
                let place = self.place.child("x-kubernetes-list-type");
                Err(place.unsupported(other, &["atomic", "set", "map"]))
            }
        }
    }

    fn get_strings(&self, keyword: &str) -> Vec<String> {
        let strings = self.fields.get(keyword).and_then(Value::as_array);
        let strings = strings.into_iter().flatten().filter_map(Value::as_str);
        strings.map(str::to_owned).collect()
    }

    pub(super) fn parse_constraints(&self) -> Result<ValueConstraints, SchemaError> {
        let format = self.get_str("format").map(|format| {
            let place = self.place.child("format");
            formats::find_format(format).map_err(|what| place.not_modelled(what))
        });
        Ok(ValueConstraints {
            required: self.get_strings("required"),
            one_of_values: (self.fields.get("enum"))
                .and_then(Value::as_array)
                .cloned()
                .unwrap_or_default(),
            maximum: self.parse_bound("maximum", "exclusiveMaximum"),
            minimum: self.parse_bound("minimum", "exclusiveMinimum"),
            multiple_of: self.get_f64("multipleOf"),
            max_length: self.get_u64("maxLength"),
            min_length: self.get_u64("minLength"),
            pattern: self.parse_pattern()?,
            format: format.transpose()?.flatten(),
            max_items: self.get_u64("maxItems"),
            min_items: self.get_u64("minItems"),
            max_properties: self.get_u64("maxProperties"),
            min_properties: self.get_u64("minProperties"),
        })
    }

    fn parse_pattern(&self) -> Result<Option<Regex>, SchemaError> {
        let Some(pattern) = self.get_str("pattern") else {
            return Ok(None);
        };
        Regex::new(pattern).map(Some).map_err(|error| {
            let detail = format!("must be a valid regular expression, but isn't: {error}");
            self.place.child("pattern").invalid(pattern, detail)
        })
    }

    pub(super) fn parse_rules(&self) -> Result<Vec<Rule>, SchemaError> {
        let rules = self.fields.get("x-kubernetes-validations").and_then(Value::as_array);
        let place = self.place.child("x-kubernetes-validations");
        rules
            .into_iter()
            .flatten()
            .enumerate()
            .map(|(i, rule)| Rule::parse(rule, &place.key(&i.to_string())))
            .collect()
    }
}
