//! The step of server-side apply that merges the request's object into the live object.
//!
//! Fields that the request omits are kept. The pruning step decides later whether to delete them.
//!
//! List items that are in the request are ordered as in the request. The other items are ordered as in the live object.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::{
    items::{TraversalKind, items_with_path_elements, traversal_kind_for_apply},
    path::PathElement,
};
use crate::schema::types::TypeNode;

type KeyedItems<'a> = [(PathElement, &'a Value)];
/// The indexes of a list's items, by their key. A live list can have a key several times.
type Positions<'a> = BTreeMap<&'a PathElement, Vec<usize>>;

pub(super) fn merge(live: &Value, applied: &Value, node: &TypeNode) -> Value {
    merge_value(Some(live), Some(applied), node).unwrap_or(Value::Null)
}

fn merge_value(live: Option<&Value>, applied: Option<&Value>, node: &TypeNode) -> Option<Value> {
    match traversal_kind_for_apply(node, applied.or(live)) {
        TraversalKind::Map => merge_maps(live, applied, node),
        TraversalKind::List => merge_lists(live, applied, node),
        TraversalKind::Leaf => applied.or(live).cloned(),
    }
}

fn merge_maps(live: Option<&Value>, applied: Option<&Value>, node: &TypeNode) -> Option<Value> {
    let none = Map::new();
    let old = live.and_then(Value::as_object).unwrap_or(&none);
    let new = applied.and_then(Value::as_object).unwrap_or(&none);
    if old.is_empty() && new.is_empty() {
        return applied.or(live).cloned();
    }
    let only_new = new.keys().filter(|name| !old.contains_key(*name));
    let merged = old.keys().chain(only_new).filter_map(|name| {
        let merged = match node.field_type(name) {
            Some(below) => merge_value(old.get(name), new.get(name), below),
            None => new.get(name).or(old.get(name)).cloned(),
        };
        Some((name.clone(), merged?))
    });
    Some(Value::Object(merged.collect()))
}

fn merge_lists(live: Option<&Value>, applied: Option<&Value>, node: &TypeNode) -> Option<Value> {
    let old = items_with_path_elements(node, live).unwrap_or_default();
    let new = items_with_path_elements(node, applied).unwrap_or_default();
    if old.is_empty() && new.is_empty() {
        return applied.or(live).cloned();
    }
    let item_type = node.list_item_type();
    let old_positions = positions_by_key(&old);
    let merged =
        merged_order(&old, &new, &old_positions).into_iter().filter_map(|slot| match slot {
            MergedItemSource::Live(i) => merge_value(Some(old[i].1), None, item_type),
            MergedItemSource::Applied(i) => {
                let sole_match = old_positions.get(&new[i].0).filter(|it| it.len() == 1);
                merge_value(sole_match.map(|it| old[it[0]].1), Some(new[i].1), item_type)
            }
        });
    Some(Value::Array(merged.collect()))
}

fn positions_by_key<'a>(items: &'a KeyedItems<'_>) -> Positions<'a> {
    let mut positions = Positions::new();
    for (index, (element, _)) in items.iter().enumerate() {
        positions.entry(element).or_default().push(index);
    }
    positions
}

enum MergedItemSource {
    Live(usize),
    Applied(usize),
}

/// Decides the order of a list's items after server-side apply. `old` is the live list, and `new` is the applied list.
///
/// The applied items keep their order. An item that is only in the live list stays in front of the next item that both
/// lists contain. For example, applying `[a, b]` to `[x, a]` gives `[x, a, b]`.
fn merged_order(
    old: &KeyedItems<'_>,
    new: &KeyedItems<'_>,
    old_positions: &Positions<'_>,
) -> Vec<MergedItemSource> {
    let new_positions = positions_by_key(new);
    let mut shared = new.iter().map(|(e, _)| e).filter(|e| old_positions.contains_key(*e));
    let mut next_shared = shared.next();
    let mut slots = Vec::with_capacity(old.len() + new.len());
    let (mut i, mut j) = (0, 0);
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() {
            let element = &old[i].0;
            if *element == new[j].0 {
                slots.push(MergedItemSource::Applied(j));
                (i, j) = (i + 1, j + 1);
                next_shared = shared.next();
                continue;
            }
            if new_positions.contains_key(element)
                && next_shared.is_some_and(|next| next != element)
            {
                // Skip a shared item that comes later in the configuration.
                i += 1;
                continue;
            }
        }
        if i < old.len() {
            let element = &old[i].0;
            if !new_positions.contains_key(element) {
                slots.push(MergedItemSource::Live(i));
                i += 1;
                continue;
            }
            if new_positions[element][0] < j {
                i += 1;
            }
        }
        if j < new.len() {
            slots.push(MergedItemSource::Applied(j));
            if next_shared == Some(&new[j].0) {
                next_shared = shared.next();
            }
            j += 1;
        }
    }
    slots
}
