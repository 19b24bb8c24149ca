//! Removes a set of field paths from an object.
//!
//! If all entries of a map or list are removed, the map or list becomes null. To remove the map or list itself, include
//! its own path in the set.

use serde_json::{Map, Value};

use super::{
    field_set::FieldSet,
    items::{TraversalKind, items_with_path_elements, traversal_kind_for_apply},
    path::PathElement,
};
use crate::schema::types::TypeNode;

pub(super) fn remove_field_set(value: &Value, to_remove: &FieldSet, node: &TypeNode) -> Value {
    match traversal_kind_for_apply(node, Some(value)) {
        TraversalKind::Map => remove_map_fields(value, to_remove, node),
        TraversalKind::List => remove_items(value, to_remove, node),
        // Removing part of an atomic value removes all of it. Scalars have no parts.
        TraversalKind::Leaf if value.is_object() || value.is_array() => Value::Null,
        TraversalKind::Leaf => value.clone(),
    }
}

fn remove_map_fields(value: &Value, to_remove: &FieldSet, node: &TypeNode) -> Value {
    let mut kept = Map::new();
    for (name, value) in value.as_object().into_iter().flatten() {
        let below = to_remove.children.get(&PathElement::Field(name.clone()));
        let value = match (below, node.field_type(name)) {
            (Some(below), _) if below.member => continue,
            (Some(below), Some(node)) => remove_field_set(value, below, node),
            _ => value.clone(),
        };
        kept.insert(name.clone(), value);
    }
    if kept.is_empty() { Value::Null } else { Value::Object(kept) }
}

fn remove_items(value: &Value, to_remove: &FieldSet, node: &TypeNode) -> Value {
    let Ok(items) = items_with_path_elements(node, Some(value)) else { return value.clone() };
    let kept =
        items.into_iter().filter_map(|(element, item)| match to_remove.children.get(&element) {
            None => Some(item.clone()),
            Some(below) if below.member => None,
            Some(below) => Some(remove_field_set(item, below, node.list_item_type())),
        });
    let kept: Vec<Value> = kept.collect();
    if kept.is_empty() { Value::Null } else { Value::Array(kept) }
}
