//! Rewrites an object so that the order of its lists' items no longer counts where Kubernetes ignores it.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::{MergeShape, TypeNode, TypeSchema};
use crate::{
    object::Meta,
    variable_references::{TextPart, split_references},
};

impl TypeSchema {
    /// Turns each list with merge keys into a map, whose keys look like `name=web`, and sorts each set. Conditions
    /// count as such a list even if the schema does not say so.
    pub(crate) fn lists_to_maps(&self, object: Value) -> Value {
        convert(object, "", Some(&self.root))
    }
}

fn convert(value: Value, field: &str, node: Option<&TypeNode>) -> Value {
    match value {
        Value::Object(fields) => {
            let convert_field = |(name, value): (String, Value)| {
                let node = node.and_then(|it| it.field_type(&name)).map(AsRef::as_ref);
                let value = convert(value, &name, node);
                (name, value)
            };
            fields.into_iter().map(convert_field).collect()
        }
        Value::Array(mut items) => {
            if node.is_some_and(|it| matches!(it.shape, MergeShape::Set)) {
                items.sort_by_cached_key(Value::to_string);
            }
            if field == "env" {
                mark_unresolved_references(&mut items);
            }
            let item_type = node.map(|it| it.list_item_type().as_ref());
            let items = items.into_iter().map(|item| convert(item, "", item_type));
            match merge_keys(field, node).as_slice() {
                [] => items.collect(),
                keys => items_by_key(items, keys).into(),
            }
        }
        other => other,
    }
}

/// The kubelet expands `$(NAME)` only if `NAME` comes earlier in the list, so that much of the order counts.
fn mark_unresolved_references(variables: &mut [Value]) {
    let mut later = BTreeSet::new();
    for variable in variables.iter_mut().rev() {
        let unresolved = split_references(variable.text("/value")).filter_map(|part| match part {
            TextPart::Reference(name) if later.contains(name) => Some(name),
            _ => None,
        });
        let unresolved: Vec<&str> = unresolved.collect();
        if !unresolved.is_empty() {
            variable["referencesToLaterVariables"] = unresolved.join(", ").into();
        }
        later.insert(variable.text("/name").to_owned());
    }
}

fn merge_keys<'a>(field: &str, node: Option<&'a TypeNode>) -> Vec<&'a str> {
    match node.map(|it| &it.shape) {
        // Init containers run in order.
        _ if field == "initContainers" => Vec::new(),
        Some(MergeShape::Keyed { keys, .. }) => keys.iter().map(|it| it.name.as_str()).collect(),
        _ if field == "conditions" => vec!["type"],
        _ => Vec::new(),
    }
}

fn items_by_key(items: impl Iterator<Item = Value>, keys: &[&str]) -> Map<String, Value> {
    let mut map = Map::new();
    for item in items {
        let describe = |key: &&str| match &item[key] {
            Value::String(text) => format!("{key}={text}"),
            other => format!("{key}={other}"),
        };
        let mut name = keys.iter().map(describe).collect::<Vec<_>>().join(",");
        // Only server-side apply rejects duplicate keys.
        while map.contains_key(&name) {
            name.push('\'');
        }
        map.insert(name, item);
    }
    map
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_escaped_reference_does_not_depend_on_the_order() {
        let mut variables =
            [json!({"value": "$$(A) $(B)"}), json!({"name": "A"}), json!({"name": "B"})];
        mark_unresolved_references(&mut variables);
        assert_eq!(variables[0]["referencesToLaterVariables"], "B");
    }
}
