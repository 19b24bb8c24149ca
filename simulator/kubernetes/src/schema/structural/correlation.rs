//! Finds the old value of each field and list item in an updated object, so that validation can compare old and new.
//! List items are matched by their key fields, so the items of a list without keys have no old value.

use serde_json::Value;

use super::schema::{ListType, Schema};

pub(super) fn find_old_field<'a>(old: Option<&'a Value>, name: &str) -> Option<&'a Value> {
    old?.as_object()?.get(name)
}

/// Finds the previous version of `item` in the `old` list, by its key fields. `None` if the list has no keys.
pub(super) fn find_old_list_item<'a>(
    old: Option<&'a Value>,
    item: &Value,
    list: &Schema,
) -> Option<&'a Value> {
    let ListType::Map(keys) = &list.list else { return None };
    let same = |other: &&Value| keys.iter().all(|key| other.get(key) == item.get(key));
    old?.as_array()?.iter().find(same)
}
