//! Strategic merge patches, which merge keyed lists item by item. As on a real API server, they apply only to built-in
//! kinds.
//!
//! Supports the directives `$patch`, `$retainKeys`, `$setElementOrder/…` and `$deleteFromPrimitiveList/…`. No directive
//! is left in the result.

mod order;

use serde_json::{Map, Value};

use self::order::{check_set_element_order, order_merged_items};
use super::PatchError;
use crate::schema::{
    go_format::format_like_go,
    types::{PatchStrategy, TypeNode, TypeSchema},
};

type JsonObject = Map<String, Value>;

const PATCH_DIRECTIVE: &str = "$patch";
const RETAIN_KEYS_DIRECTIVE: &str = "$retainKeys";
const SET_ORDER_PREFIX: &str = "$setElementOrder/";
const DELETE_FROM_LIST_PREFIX: &str = "$deleteFromPrimitiveList/";

/// Applies a strategic merge patch to an object of a built-in kind.
///
/// # Errors
/// When a directive is unknown or the patch's lists do not have their merge keys.
pub(crate) fn strategic_merge_patch(
    live: &Value,
    patch: &Value,
    schema: &TypeSchema,
) -> Result<Value, PatchError> {
    let (Some(live), Some(patch)) = (live.as_object(), patch.as_object()) else {
        return unmergeable_error("a strategic merge patch and its object must be maps");
    };
    merge_map(live, patch, &schema.root, &schema.root.patch).map(Value::Object)
}

fn unmergeable_error<T>(message: impl Into<String>) -> Result<T, PatchError> {
    Err(PatchError::Unmergeable(message.into()))
}

fn unknown_directive_message(directive: &str, patch: &JsonObject) -> String {
    let patch = format_like_go(&Value::Object(patch.clone()));
    format!("unknown patch type: {directive} in map: {patch}")
}

fn merge_map(
    live: &JsonObject,
    patch: &JsonObject,
    node: &TypeNode,
    strategy: &PatchStrategy,
) -> Result<JsonObject, PatchError> {
    match patch.get(PATCH_DIRECTIVE).map(|directive| directive.as_str().unwrap_or_default()) {
        None | Some("merge") => {}
        Some("replace") => return Ok(without_directives(patch)),
        Some("delete") => return Ok(Map::new()),
        Some(other) => return unmergeable_error(unknown_directive_message(other, patch)),
    }
    let mut merged = apply_retain_keys(live, patch, strategy)?;
    for (name, value) in patch {
        if name == PATCH_DIRECTIVE || name == RETAIN_KEYS_DIRECTIVE {
            continue;
        }
        if let Some(field) = name.strip_prefix(DELETE_FROM_LIST_PREFIX) {
            delete_from_list(&mut merged, field, value);
        } else if let Some(field) = name.strip_prefix(SET_ORDER_PREFIX) {
            if !patch.contains_key(field) {
                reorder_list_field(&mut merged, field, value, node);
            }
        } else {
            let order = patch.get(&format!("{SET_ORDER_PREFIX}{name}"));
            merge_field(&mut merged, name, value, order, node)?;
        }
    }
    Ok(merged)
}

/// Keeps only the fields of `live` that the patch lists in `$retainKeys`. Fails if the patch sets any other field.
fn apply_retain_keys(
    live: &JsonObject,
    patch: &JsonObject,
    strategy: &PatchStrategy,
) -> Result<JsonObject, PatchError> {
    let Some(keys) = patch.get(RETAIN_KEYS_DIRECTIVE) else { return Ok(live.clone()) };
    let Some(keys) = keys.as_array() else {
        return unmergeable_error("invalid patch format of retain keys");
    };
    if !strategy.retain_keys {
        return Ok(live.clone());
    }
    let listed = |name: &String| keys.iter().any(|key| key.as_str() == Some(name));
    let set = |(name, value): (&String, &Value)| {
        !name.starts_with('$') && !value.is_null() && !listed(name)
    };
    if patch.iter().any(set) {
        return unmergeable_error("patch fields not present in all retain keys");
    }
    let kept = live.iter().filter(|(name, _)| listed(name));
    Ok(kept.map(|(name, value)| (name.clone(), value.clone())).collect())
}

fn merge_field(
    merged: &mut JsonObject,
    name: &str,
    patch: &Value,
    order: Option<&Value>,
    node: &TypeNode,
) -> Result<(), PatchError> {
    if patch.is_null() {
        merged.remove(name);
        return Ok(());
    }
    let open = TypeNode::schemaless();
    let below = node.field_type(name).unwrap_or(&open);
    let strategy = &below.patch;
    let value = match (merged.get(name), patch) {
        (Some(Value::Object(_)), Value::Object(patch)) if strategy.replace => {
            Value::Object(without_directives(patch))
        }
        (Some(Value::Object(live)), Value::Object(patch)) => {
            Value::Object(merge_map(live, patch, below, strategy)?)
        }
        (_, Value::Object(patch)) => {
            if patch.get(PATCH_DIRECTIVE) == Some(&Value::from("delete")) {
                merged.remove(name);
                return Ok(());
            }
            Value::Object(merge_map(&Map::new(), patch, below, &PatchStrategy::default())?)
        }
        (live, Value::Array(patch)) => {
            let live = live.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
            Value::Array(merge_list(live, patch, order, below)?)
        }
        (_, scalar) => scalar.clone(),
    };
    merged.insert(name.to_owned(), value);
    Ok(())
}

fn merge_list(
    live: &[Value],
    patch: &[Value],
    order: Option<&Value>,
    node: &TypeNode,
) -> Result<Vec<Value>, PatchError> {
    if let (Some(order), Some(key)) = (order.and_then(Value::as_array), &node.patch.merge_key) {
        check_set_element_order(patch, order, key)?;
    }
    match node.patch.merge_key.as_deref() {
        None => Ok(patch.to_vec()),
        Some("") => {
            let new = patch.iter().filter(|item| !live.contains(item));
            let merged = live.iter().chain(new).cloned().collect();
            Ok(order_merged_items(merged, live, patch, order, ""))
        }
        Some(key) => merge_items(live, patch, order, key, node),
    }
}

fn merge_items(
    live: &[Value],
    patch: &[Value],
    order: Option<&Value>,
    merge_key: &str,
    node: &TypeNode,
) -> Result<Vec<Value>, PatchError> {
    let without = |directive: &str| -> Vec<Value> {
        patch.iter().filter(|item| item[PATCH_DIRECTIVE] != directive).cloned().collect()
    };
    if patch.iter().any(|item| item[PATCH_DIRECTIVE] == "replace") {
        return Ok(without("replace"));
    }
    let mut merged = live.to_vec();
    for item in patch {
        let Some(fields) = item.as_object() else {
            return unmergeable_error("expected a map in a list that is merged by key");
        };
        let Some(value) = fields.get(merge_key) else {
            let item = format_like_go(item);
            let why = format!("map: {item} does not contain declared merge key: {merge_key}");
            return unmergeable_error(why);
        };
        let position = merged.iter().position(|other| other.get(merge_key) == Some(value));
        match (fields.get(PATCH_DIRECTIVE).and_then(Value::as_str), position) {
            (Some("delete"), _) => merged.retain(|other| other.get(merge_key) != Some(value)),
            (None | Some("merge"), Some(at)) => {
                let live = merged[at].as_object().cloned().unwrap_or_default();
                let item = merge_map(&live, fields, node.list_item_type(), &node.patch)?;
                merged[at] = Value::Object(item);
            }
            (None | Some("merge"), None) => {
                let strategy = PatchStrategy::default();
                let item = merge_map(&Map::new(), fields, node.list_item_type(), &strategy)?;
                merged.push(Value::Object(item));
            }
            (Some(other), _) => return unmergeable_error(unknown_directive_message(other, fields)),
        }
    }
    Ok(order_merged_items(merged, live, &without("delete"), order, merge_key))
}

fn reorder_list_field(merged: &mut JsonObject, field: &str, order: &Value, node: &TypeNode) {
    let key = node.field_type(field).and_then(|node| node.patch.merge_key.as_deref());
    if let (Some(Value::Array(items)), Some(key)) = (merged.get_mut(field), key) {
        let live = items.clone();
        *items = order_merged_items(std::mem::take(items), &live, &[], Some(order), key);
    }
}

fn delete_from_list(merged: &mut JsonObject, field: &str, to_delete: &Value) {
    let to_delete = to_delete.as_array().map_or(&[][..], Vec::as_slice);
    if let Some(Value::Array(items)) = merged.get_mut(field) {
        items.retain(|item| !to_delete.contains(item));
    }
}

fn without_directives(patch: &JsonObject) -> JsonObject {
    let kept = patch.iter().filter(|(name, _)| !name.starts_with('$'));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}
