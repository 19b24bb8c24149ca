//! Orders list items after a strategic merge patch.
//!
//! Invariants: items named in the patch follow the patch's order. Items only in the live list keep their relative
//! order.

use serde_json::Value;

use crate::schema::{go_format::format_like_go, patch::PatchError};

/// Checks that the list items in `patch` appear in the same order as in `order`, the patch's `$setElementOrder` list.
pub(super) fn check_set_element_order(
    patch: &[Value],
    order: &[Value],
    key: &str,
) -> Result<(), PatchError> {
    let kept: Vec<Value> =
        patch.iter().filter(|item| item.get(super::PATCH_DIRECTIVE).is_none()).cloned().collect();
    let mut rest = order.iter();
    let in_order =
        |item: &Value| rest.any(|other| merge_key_value(other, key) == merge_key_value(item, key));
    if kept.iter().all(in_order) {
        return Ok(());
    }
    super::unmergeable_error(format!(
        "The order in patch list:\n{}\n doesn't match $setElementOrder list:\n{}\n",
        format_like_go(&Value::Array(kept.clone())),
        format_like_go(&Value::from(order)),
    ))
}

/// Returns what identifies a list item: its field named `key`, or the whole item if `key` is empty (a list of scalars).
fn merge_key_value<'a>(item: &'a Value, key: &str) -> &'a Value {
    if key.is_empty() { item } else { item.get(key).unwrap_or(&Value::Null) }
}

/// Sorts the list `merged`, which is the result of applying `patch` to `live`.
///
/// Items are sorted by their position in `order`, the `$setElementOrder` list, which defaults to `patch`. Items that
/// are not in that list are interleaved according to their position in `live`.
pub(super) fn order_merged_items(
    merged: Vec<Value>,
    live: &[Value],
    patch: &[Value],
    order: Option<&Value>,
    merge_key: &str,
) -> Vec<Value> {
    let listed = order.and_then(Value::as_array).map_or(patch, Vec::as_slice);
    let position = |list: &[Value], item: &Value| {
        list.iter()
            .position(|other| merge_key_value(other, merge_key) == merge_key_value(item, merge_key))
    };
    let (mut ranked, server_only): (Vec<Value>, Vec<Value>) =
        merged.into_iter().partition(|item| position(listed, item).is_some());
    ranked.sort_by_key(|item| position(listed, item));
    let mut sorted = Vec::with_capacity(ranked.len() + server_only.len());
    let (mut ranked, mut server_only) =
        (ranked.into_iter().peekable(), server_only.into_iter().peekable());
    loop {
        let next = match (ranked.peek(), server_only.peek()) {
            (None, None) => return sorted,
            (Some(_), None) => ranked.next(),
            (None, Some(_)) => server_only.next(),
            (Some(a), Some(b)) => match (position(live, a), position(live, b)) {
                (Some(a), Some(b)) if b < a => server_only.next(),
                _ => ranked.next(),
            },
        };
        sorted.extend(next);
    }
}
