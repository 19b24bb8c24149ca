//! Parses the schema keywords that contain no nested schema, such as `type`, `pattern` and `maximum`.

use std::sync::Arc;

use serde_json::{Map, Value};

use super::{SchemaPath, SchemaResult};
use crate::{
    go_regex::GoRegex,
    schema::structural::{
        formats,
        rules::Rule,
        schema::{JsonType, ListType, NumericBound, ValueConstraints},
    },
};

pub(super) struct KeywordReader<'a> {
    pub(super) fields: &'a Map<String, Value>,
    pub(super) path: &'a SchemaPath,
}

impl KeywordReader<'_> {
    pub(super) fn get_bool(&self, keyword: &str) -> bool {
        self.fields.get(keyword) == Some(&Value::Bool(true))
    }

    fn get_str(&self, keyword: &str) -> Option<&str> {
        self.fields.get(keyword).and_then(Value::as_str).filter(|text| !text.is_empty())
    }

    fn get_u64(&self, keyword: &str) -> Option<u64> {
        self.fields.get(keyword).and_then(Value::as_u64)
    }

    fn get_f64(&self, keyword: &str) -> Option<f64> {
        self.fields.get(keyword).and_then(Value::as_f64)
    }

    fn parse_bound(&self, keyword: &str, exclusive_keyword: &str) -> Option<NumericBound> {
        let exclusive = self.get_bool(exclusive_keyword);
        Some(NumericBound { value: self.get_f64(keyword)?, exclusive })
    }

    pub(super) fn parse_type(&self) -> SchemaResult<Option<JsonType>> {
        use JsonType::{Array, Boolean, Integer, Number, Object};
        let Some(name) = self.get_str("type") else { return Ok(None) };
        let types = [Array, Boolean, Integer, Number, Object, JsonType::String];
        let kind = types.into_iter().find(|kind| kind.name() == name);
        let path = self.path.child_field("type");
        kind.map(Some).ok_or_else(|| path.unsupported_value_error(name, &types.map(JsonType::name)))
    }

    pub(super) fn parse_list_type(&self) -> SchemaResult<ListType> {
        match self.get_str("x-kubernetes-list-type") {
            None | Some("atomic") => Ok(ListType::Atomic),
            Some("set") => Ok(ListType::Set),
            Some("map") => {
                let keys = self.get_strings("x-kubernetes-list-map-keys");
                if keys.is_empty() {
                    let detail = "must not be empty if x-kubernetes-list-type is map";
                    let path = self.path.child_field("x-kubernetes-list-map-keys");
                    return Err(path.required_field_error(detail));
                }
                Ok(ListType::Map(keys))
            }
            Some(other) => {
                let path = self.path.child_field("x-kubernetes-list-type");
                Err(path.unsupported_value_error(other, &["atomic", "set", "map"]))
            }
        }
    }

    pub(super) fn get_list(&self, keyword: &str) -> &[Value] {
        self.fields.get(keyword).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    fn get_strings(&self, keyword: &str) -> Vec<String> {
        self.get_list(keyword).iter().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    pub(super) fn parse_constraints(&self) -> SchemaResult<ValueConstraints> {
        let format = self.get_str("format").map(|format| {
            let path = self.path.child_field("format");
            formats::find_format(format).map_err(|what| path.not_modelled_error(what))
        });
        Ok(ValueConstraints {
            required: self.get_strings("required"),
            one_of_values: self.get_list("enum").to_vec(),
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

    fn parse_pattern(&self) -> SchemaResult<Option<Arc<GoRegex>>> {
        let Some(pattern) = self.get_str("pattern") else { return Ok(None) };
        GoRegex::compile(pattern).map(Some).map_err(|error| {
            let detail = format!("must be a valid regular expression, but isn't: {error}");
            self.path.child_field("pattern").invalid_value_error(pattern, detail)
        })
    }

    pub(super) fn parse_rules(&self) -> SchemaResult<Vec<Rule>> {
        let rules = self.get_list("x-kubernetes-validations").iter().enumerate();
        let path = self.path.child_field("x-kubernetes-validations");
        rules.map(|(i, rule)| Rule::parse(rule, &path.child_key(&i.to_string()))).collect()
    }
}
