//! Checks the schema constraints on a single value: length, range, pattern, format and enum.
//!
//! If a string violates both a length limit and its pattern, only one error is reported.

use serde_json::{Number, Value};

use super::ValueValidationResults;
use crate::schema::structural::{
    field_error::{ErrorKind, FieldError, FieldPath},
    schema::{NumericBound, ValueConstraints},
};

fn invalid_value_error(path: &FieldPath, value: impl Into<Value>, requirement: &str) -> FieldError {
    let detail = format!("{} in body should {requirement}", path.as_str());
    FieldError::new(path, ErrorKind::Invalid, value, detail)
}

impl ValueConstraints {
    pub(super) fn check_string(
        &self,
        text: &str,
        path: &FieldPath,
        outcome: &mut ValueValidationResults,
    ) {
        outcome.record_check_result(self.check_length_and_pattern(text, path));
        if let Some(format) = self.format {
            let error = || {
                let name = path.as_str();
                let detail = format!("{name} in body must be of type {}: {text:?}", format.name);
                FieldError::new(path, ErrorKind::TypeInvalid, text, detail)
            };
            outcome.record_check_result((!format.accepts(text)).then(error));
        }
    }

    fn check_length_and_pattern(&self, text: &str, path: &FieldPath) -> Option<FieldError> {
        let length = text.chars().count() as u64;
        if let Some(max) = self.max_length.filter(|max| length > *max) {
            let unit = if max == 1 { "byte" } else { "bytes" };
            let detail = format!("may not be more than {max} {unit}");
            return Some(FieldError::new(path, ErrorKind::TooLong, Value::Null, detail));
        }
        if let Some(min) = self.min_length.filter(|min| length < *min) {
            return Some(invalid_value_error(path, text, &format!("be at least {min} chars long")));
        }
        let pattern = self.pattern.as_ref()?;
        match pattern.matcher_for(text).map(|it| it.is_match(text)) {
            Ok(true) => None,
            Ok(false) => Some(invalid_value_error(path, text, &format!("match '{pattern}'"))),
            Err(why) => Some(FieldError::new(path, ErrorKind::Invalid, text, why.to_string())),
        }
    }

    pub(super) fn check_number(
        &self,
        number: &Number,
        path: &FieldPath,
        outcome: &mut ValueValidationResults,
    ) {
        let value = number.as_f64().unwrap_or(f64::NAN);
        let error = |what: String| invalid_value_error(path, Value::Number(number.clone()), &what);
        if let Some(factor) = self.multiple_of {
            let off = (value / factor).fract() != 0.0;
            outcome.record_check_result(off.then(|| error(format!("be a multiple of {factor}"))));
        }
        if let Some(NumericBound { value: max, exclusive }) = self.maximum {
            let above = value > max || (exclusive && value >= max);
            let or_equal = if exclusive { "" } else { " or equal to" };
            let too_large = || error(format!("be less than{or_equal} {max}"));
            outcome.record_check_result(above.then(too_large));
        }
        if let Some(NumericBound { value: min, exclusive }) = self.minimum {
            let below = value < min || (exclusive && value <= min);
            let or_equal = if exclusive { "" } else { " or equal to" };
            let too_small = || error(format!("be greater than{or_equal} {min}"));
            outcome.record_check_result(below.then(too_small));
        }
    }

    pub(super) fn check_enum(&self, value: &Value, path: &FieldPath) -> Option<FieldError> {
        let allowed = &self.one_of_values;
        if allowed.is_empty() || allowed.contains(value) {
            return None;
        }
        let quote = |value: &Value| match value {
            Value::String(text) => format!("{text:?}"),
            other => format!("{:?}", other.to_string()),
        };
        let quoted: Vec<String> = allowed.iter().map(quote).collect();
        let detail = format!("supported values: {}", quoted.join(", "));
        Some(FieldError::new(path, ErrorKind::NotSupported, value.clone(), detail))
    }
}

/// Checks the number of items of a list, or of properties of an object.
pub(super) fn check_count(
    size: usize,
    (min, max): (Option<u64>, Option<u64>),
    what: &str,
    path: &FieldPath,
    outcome: &mut ValueValidationResults,
) {
    let size = size as u64;
    if let Some(min) = min {
        let error = || invalid_value_error(path, size, &format!("have at least {min} {what}"));
        outcome.record_check_result((size < min).then(error));
    }
    if let Some(max) = max {
        outcome.record_check_result((size > max).then(|| too_many_items_error(path, size, max)));
    }
}

fn too_many_items_error(path: &FieldPath, size: u64, max: u64) -> FieldError {
    let items = if max == 1 { "item" } else { "items" };
    let detail = format!("must have at most {max} {items}");
    FieldError::new(path, ErrorKind::TooMany, size, detail)
}
