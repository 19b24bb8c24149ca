//! Finds the previous value of each part of an updated object. Only map fields and items of keyed lists can be matched.

use serde_json::Value;

use super::schema::{ListType, Schema};

pub(super) fn old_field<'a>(old: Option<&'a Value>, name: &str) -> Option<&'a Value> {
    old?.as_object()?.get(name)
}

/// Returns the old item that has the same key as `item`. Always `None` unless the list is keyed.
pub(super) fn old_item<'a>(
    old: Option<&'a Value>,
    item: &Value,
    list: &Schema,
) -> Option<&'a Value> {
    let ListType::Map(keys) = &list.list else {
        return None;
    };
    let same = |other: &&Value| keys.iter().all(|key| other.get(key) == item.get(key));
    old?.as_array()?.iter().find(same)
}
