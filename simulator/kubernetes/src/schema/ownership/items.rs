//! Computes the path element that identifies a list item, such as `[port=80]` in `.spec.ports[port=80]`.
//!
//! Two items may get the same element. Callers must handle such duplicates, because applying, comparing and merging
//! each treat them differently.

use serde_json::Value;

use super::path::{ListItemKey, PathElement};
use crate::schema::types::{ListMapKey, MergeShape, TypeNode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TraversalKind {
    Leaf,
    Map,
    List,
}

/// Decides how server-side apply treats `value`: as an indivisible value, a map or a list. The schema `node` normally
/// decides. If the schema allows any content ([`MergeShape::Open`]), the JSON type of `value` decides.
pub(super) fn traversal_kind_for_apply(node: &TypeNode, value: Option<&Value>) -> TraversalKind {
    match &node.shape {
        MergeShape::Leaf | MergeShape::Scalar(_) => TraversalKind::Leaf,
        MergeShape::Map { .. } => TraversalKind::Map,
        MergeShape::Keyed { .. } | MergeShape::Set => TraversalKind::List,
        MergeShape::Open => match value {
            // Treat null as an empty map, so that it keeps the existing value instead of replacing it.
            Some(Value::Object(_) | Value::Null) => TraversalKind::Map,
            _ => TraversalKind::Leaf,
        },
    }
}

/// Pairs each item of a keyed list or set with the path element that identifies it, such as `[port=80]`. Keeps the
/// order of the list.
///
/// # Errors
/// Returns the real API server's error message for each item that cannot be identified.
pub(super) fn items_with_path_elements<'a>(
    node: &TypeNode,
    list: Option<&'a Value>,
) -> Result<Vec<(PathElement, &'a Value)>, Vec<String>> {
    let list = list.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let (mut items, mut errors) = (Vec::with_capacity(list.len()), Vec::new());
    for (i, item) in list.iter().enumerate() {
        let element = match &node.shape {
            MergeShape::Keyed { keys, .. } => path_element_for_keyed_item(keys, item),
            _ => path_element_for_set_item(item).map_err(str::to_owned),
        };
        match element {
            Ok(element) => items.push((element, item)),
            Err(error) => errors.push(format!("element {i}: {error}")),
        }
    }
    if errors.is_empty() { Ok(items) } else { Err(errors) }
}

fn path_element_for_keyed_item(keys: &[ListMapKey], item: &Value) -> Result<PathElement, String> {
    let fields = match item {
        Value::Object(fields) => fields,
        Value::Null => {
            return Err("associative list with keys may not have a null element".to_owned());
        }
        _ => return Err("associative list with keys may not have non-map elements".to_owned()),
    };
    let present = keys.iter().filter_map(|key| {
        let value = fields.get(&key.name).or(key.default.as_ref())?;
        Some((key.name.clone(), ListItemKey(value.clone())))
    });
    let mut element: Vec<_> = present.collect();
    if element.is_empty() {
        let names: Vec<_> = keys.iter().map(|key| format!("{:?}", key.name)).collect();
        return Err(format!(
            "associative list with keys has an element that omits all key fields [{}] (and doesn't have default values for any key fields)",
            names.join(" ")
        ));
    }
    element.sort();
    Ok(PathElement::Key(element))
}

fn path_element_for_set_item(item: &Value) -> Result<PathElement, &'static str> {
    match item {
        Value::Object(_) => Err("associative list without keys has an element that's a map type"),
        Value::Array(_) => Err("not supported: associative list with lists as elements"),
        Value::Null => Err("associative list without keys has an element that's an explicit null"),
        scalar => Ok(PathElement::Value(ListItemKey(scalar.clone()))),
    }
}
