//! Validation shared by ConfigMaps and Secrets: keys, size limit and immutability.

use serde_json::{Map, Value};

use crate::api::StatusCause;

const MAX_CONFIG_MAP_OR_SECRET_BYTES: usize = 1024 * 1024;
const INVALID_DATA_KEY_MESSAGE: &str = "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')";

pub(super) fn check_data_keys(object: &Value, field_name: &str, causes: &mut Vec<StatusCause>) {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    for (key, _) in object[field_name].as_object().into_iter().flatten() {
        let at = format!("{field_name}[{key}]");
        let mut reject = |why: &str| causes.push(StatusCause::invalid_string_value(&at, key, why));
        if key.len() > 253 {
            reject("must be no more than 253 characters");
        }
        if key.is_empty() || !key.chars().all(allowed) {
            reject(INVALID_DATA_KEY_MESSAGE);
        }
        // These keys would refer to other directories when the object is mounted.
        match key.as_str() {
            "." => reject("must not be '.'"),
            ".." => reject("must not be '..'"),
            _ if key.starts_with("..") => reject("must not start with '..'"),
            _ => {}
        }
    }
}

pub(super) fn string_values(entries: &Value) -> impl Iterator<Item = &str> {
    let entries = entries.as_object().into_iter().flatten();
    entries.filter_map(|(_, value)| value.as_str())
}

pub(super) fn base64_decoded_size(entries: &Value) -> usize {
    let size =
        |text: &str| text.len() / 4 * 3 - text.bytes().rev().take(2).filter(|b| *b == b'=').count();
    string_values(entries).filter(|text| !text.is_empty()).map(size).sum()
}

pub(super) fn check_total_data_size(size: usize, field_path: &str, causes: &mut Vec<StatusCause>) {
    if size > MAX_CONFIG_MAP_OR_SECRET_BYTES {
        causes.push(StatusCause::too_long(field_path, MAX_CONFIG_MAP_OR_SECRET_BYTES));
    }
}

pub(super) fn check_immutable_data_unchanged(object: &Value, live: &Value) -> Vec<StatusCause> {
    let fields = ["immutable", "data", "binaryData"].into_iter();
    let changed =
        fields.filter(|field| live["immutable"] == true && object[*field] != live[*field]);
    let why = "field is immutable when `immutable` is set";
    changed.map(|field| StatusCause::forbidden(field, why)).collect()
}

pub(super) fn entry_count(entries: &Value) -> usize {
    entries.as_object().map_or(0, Map::len)
}
