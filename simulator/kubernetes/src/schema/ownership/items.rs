//! Computes the path element, such as `[port=80]`, that identifies each item of a keyed list or set. Items with the
//! same identity are not an error here, because applying, comparing and merging each handle them differently.

use serde_json::Value;

use super::path::{KeyValue, PathElement};
use crate::schema::types::{ListMapKey, Shape, TypeNode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TraversalKind {
    Leaf,
    Map,
    List,
}

/// Returns whether server-side apply treats `value` as a single value, a map or a list. This follows the schema `node`.
/// For a value without a schema ([`Shape::Open`]), it follows the JSON type.
pub(super) fn traversal_kind(node: &TypeNode, value: Option<&Value>) -> TraversalKind {
    match &node.shape {
        Shape::Leaf | Shape::Scalar(_) => TraversalKind::Leaf,
        Shape::Map { .. } => TraversalKind::Map,
        Shape::Keyed { .. } | Shape::Set => TraversalKind::List,
        Shape::Open => match value {
            // Treat null as an empty map, so that it keeps the existing value instead of replacing it.
            Some(Value::Object(_) | Value::Null) => TraversalKind::Map,
            _ => TraversalKind::Leaf,
        },
    }
}

/// Returns the items of a list in order, each with the path element that identifies it.
///
/// # Errors
///
/// Returns the real API server's message for each item that cannot be identified.
pub(super) fn identify_items<'a>(
    node: &TypeNode,
    list: Option<&'a Value>,
) -> Result<Vec<(PathElement, &'a Value)>, Vec<String>> {
    let list = list.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let (mut items, mut errors) = (Vec::with_capacity(list.len()), Vec::new());
    for (i, item) in list.iter().enumerate() {
        match item_path_element(node, item) {
            Ok(element) => items.push((element, item)),
            Err(error) => errors.push(format!("element {i}: {error}")),
        }
    }
    if errors.is_empty() { Ok(items) } else { Err(errors) }
}

fn item_path_element(node: &TypeNode, item: &Value) -> Result<PathElement, String> {
    match &node.shape {
        Shape::Keyed { keys, .. } => keyed_item_element(keys, item),
        _ => set_item_element(item).map_err(str::to_owned),
    }
}

fn keyed_item_element(keys: &[ListMapKey], item: &Value) -> Result<PathElement, String> {
    let fields = match item {
        Value::Object(fields) => fields,
        Value::Null => {
            return Err("associative list with keys may not have a null element".to_owned());
        }
        _ => return Err("associative list with keys may not have non-map elements".to_owned()),
    };
    let present = keys.iter().filter_map(|key| {
        let value = fields.get(&key.name).or(key.default.as_ref())?;
        Some((key.name.clone(), KeyValue(value.clone())))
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

fn set_item_element(item: &Value) -> Result<PathElement, &'static str> {
    match item {
        Value::Object(_) => Err("associative list without keys has an element that's a map type"),
        Value::Array(_) => Err("not supported: associative list with lists as elements"),
        Value::Null => Err("associative list without keys has an element that's an explicit null"),
        scalar => Ok(PathElement::Value(KeyValue(scalar.clone()))),
    }
}
