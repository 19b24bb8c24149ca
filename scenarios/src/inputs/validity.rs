//! Decides whether a spec is valid from the values and rules in `table.yaml`, without using the operator's validation.

use chaos::json_path;
use serde_json::Value;

use self::SpecValidity::{Invalid, Unknown, Valid};
use super::{ScenarioInputTable, TestValuesForSpecField, placeholder};

/// Whether a spec is valid according to the values listed in `table.yaml`. The variants are ordered from best to worst.
/// A whole spec gets the worst result of any of its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SpecValidity {
    /// Every value is listed as valid, and every rule between fields holds.
    Valid,
    /// The spec has a value, or a combination of values, that `table.yaml` lists as neither valid nor invalid.
    Unknown,
    /// Some value or combination is listed as invalid.
    Invalid,
}

impl ScenarioInputTable {
    pub(crate) fn validity_of_spec(&self, spec: &Value) -> SpecValidity {
        let is_set = |path: &String| json_path::get(spec, path).is_some();
        let breaks_rule = self
            .fields_set_in_spec(spec)
            .any(|(_, field)| !field.needs.iter().all(is_set) || field.excludes.iter().any(is_set));
        let has_conflict = self.conflicts.iter().any(|values| {
            values.iter().all(|(path, value)| json_path::get(spec, path) == Some(value))
        });
        let of_rules = match (has_conflict, breaks_rule) {
            (true, _) => Invalid,
            (_, true) => Unknown,
            _ => Valid,
        };
        of_rules.max(self.validity_of_subfields(spec, "", spec))
    }

    fn validity_of_subfields(&self, spec: &Value, prefix: &str, object: &Value) -> SpecValidity {
        let children = object.as_object().into_iter().flatten();
        let each =
            children.map(|(key, it)| self.validity_of_field(spec, &format!("{prefix}{key}"), it));
        each.max().unwrap_or(Unknown)
    }

    fn validity_of_field(&self, spec: &Value, path: &str, value: &Value) -> SpecValidity {
        if let Some(prescribed) = self.value_forced_by_other_field(spec, path) {
            return if prescribed == value { Valid } else { Unknown };
        }
        let is_group = self.fields_under(path).any(|(row, _)| row != path);
        if is_group && value.as_object().is_some_and(|it| !it.is_empty()) {
            return self.validity_of_subfields(spec, &format!("{path}."), value);
        }
        self.fields.get(path).map_or(Unknown, |field| field.validity_of_value(spec, value))
    }
}

impl TestValuesForSpecField {
    fn validity_of_value(&self, spec: &Value, value: &Value) -> SpecValidity {
        let copied = self.copies.as_ref().and_then(|path| json_path::get(spec, path));
        let matches = |valid: &Value| match (valid.as_str(), value.as_str()) {
            (Some(template), Some(text)) => placeholder::matches_template(template, text),
            _ => valid == value,
        };
        if self.invalid.contains(value) {
            Invalid
        } else if copied == Some(value) || self.valid.iter().any(matches) {
            Valid
        } else {
            Unknown
        }
    }
}
