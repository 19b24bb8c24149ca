//! Compares two versions of an object field by field.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::{
    field_set::FieldSet,
    items::{TraversalKind, items_with_path_elements, traversal_kind_for_apply},
    path::PathElement,
};
use crate::schema::types::TypeNode;

/// The fields that were added, modified or removed between two versions of an object. No path is in more than one set.
#[derive(Debug, Default)]
pub(super) struct FieldDiff {
    pub(super) added: FieldSet,
    pub(super) modified: FieldSet,
    pub(super) removed: FieldSet,
}

impl FieldDiff {
    /// Drops all differences at or below the `ignored` fields.
    pub(super) fn excluding_fields(self, ignored: &FieldSet) -> Self {
        Self {
            added: self.added.recursive_difference(ignored),
            modified: self.modified.recursive_difference(ignored),
            removed: self.removed.recursive_difference(ignored),
        }
    }

    pub(super) fn added_or_modified(&self) -> FieldSet {
        self.modified.union(&self.added)
    }
}

pub(super) fn diff_fields(old: &Value, new: &Value, node: &TypeNode) -> FieldDiff {
    let mut comparer = FieldDiffBuilder::default();
    comparer.visit(Some(old), Some(new), node);
    comparer.comparison
}

#[derive(Default)]
struct FieldDiffBuilder {
    comparison: FieldDiff,
    path: Vec<PathElement>,
}

impl FieldDiffBuilder {
    fn visit(&mut self, old: Option<&Value>, new: Option<&Value>, node: &TypeNode) {
        // Fast path: most subtrees are unchanged, and an equality check is cheaper than a walk.
        if old.zip(new).is_some_and(|(old, new)| json_equal(old, new)) {
            return;
        }
        let (old_walk, new_walk) =
            (traversal_kind_for_apply(node, old), traversal_kind_for_apply(node, new));
        let leaf = match (old, new) {
            (_, None) => self.compare_map_list_or_leaf(old_walk, old, new, node),
            (Some(_), Some(_)) if old_walk != new_walk => {
                self.compare_map_list_or_leaf(old_walk, old, new, node);
                self.compare_map_list_or_leaf(new_walk, old, new, node)
            }
            _ => self.compare_map_list_or_leaf(new_walk, old, new, node),
        };
        if !leaf && old.is_none() {
            self.comparison.added.insert(&self.path);
        } else if !leaf && new.is_none() {
            self.comparison.removed.insert(&self.path);
        }
    }

    /// Records the differences between `old` and `new`. `kind` says whether to treat them as maps, lists or leaves.
    ///
    /// Returns `true` if they were compared as whole values, and `false` if their fields or items were compared.
    fn compare_map_list_or_leaf(
        &mut self,
        kind: TraversalKind,
        old: Option<&Value>,
        new: Option<&Value>,
        node: &TypeNode,
    ) -> bool {
        match kind {
            TraversalKind::Map if !(is_empty_map(old) && is_empty_map(new)) => {
                self.visit_fields(old, new, node);
                false
            }
            TraversalKind::List if !(is_empty_list(old) && is_empty_list(new)) => {
                self.visit_items(old, new, node);
                false
            }
            _ => {
                self.compare_leaf(old, new);
                true
            }
        }
    }

    fn compare_leaf(&mut self, old: Option<&Value>, new: Option<&Value>) {
        match (old, new) {
            (None, _) => self.comparison.added.insert(&self.path),
            (_, None) => self.comparison.removed.insert(&self.path),
            (Some(old), Some(new)) if !json_equal(old, new) => {
                self.comparison.modified.insert(&self.path);
            }
            _ => {}
        }
    }

    fn visit_fields(&mut self, old: Option<&Value>, new: Option<&Value>, node: &TypeNode) {
        let empty = Map::new();
        let old = old.and_then(Value::as_object).unwrap_or(&empty);
        let new = new.and_then(Value::as_object).unwrap_or(&empty);
        let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
        for name in names {
            if let Some(below) = node.field_type(name) {
                let element = PathElement::Field(name.clone());
                self.visit_child(element, old.get(name), new.get(name), below);
            }
        }
    }

    fn visit_items(&mut self, old: Option<&Value>, new: Option<&Value>, node: &TypeNode) {
        let old = items_with_path_elements(node, old).unwrap_or_default();
        let new = items_with_path_elements(node, new).unwrap_or_default();
        let elements: BTreeSet<&PathElement> =
            old.iter().chain(&new).map(|(element, _)| element).collect();
        for element in elements {
            let of = |list: &[(PathElement, &'_ Value)]| -> Vec<Value> {
                let twins = list.iter().filter(|(other, _)| other == element);
                twins.map(|(_, item)| (*item).clone()).collect()
            };
            self.visit_items_with_key(element, &of(&old), &of(&new), node.list_item_type());
        }
    }

    /// Compares the old and new versions of one list item. `element` is the item's key, such as `[port=80]`.
    ///
    /// `old` and `new` are slices because a list may have several items with the same key. Such duplicates are compared
    /// together, as one value.
    fn visit_items_with_key(
        &mut self,
        element: &PathElement,
        old: &[Value],
        new: &[Value],
        item_type: &TypeNode,
    ) {
        let mut path = self.path.clone();
        path.push(element.clone());
        match (old, new) {
            ([] | [_], [] | [_]) => {
                self.visit_child(element.clone(), old.first(), new.first(), item_type)
            }
            ([_, _, ..], [_, _, ..]) => {
                if !json_equal(&Value::from(old), &Value::from(new)) {
                    self.comparison.modified.insert(&path);
                }
            }
            ([_, _, ..], _) => {
                if let Some(new) = new.first() {
                    self.visit_child(element.clone(), None, Some(new), item_type);
                }
                self.comparison.removed.insert(&path);
            }
            (_, [_, _, ..]) => {
                if let Some(old) = old.first() {
                    self.visit_child(element.clone(), Some(old), None, item_type);
                }
                self.comparison.added.insert(&path);
            }
        }
    }

    fn visit_child(
        &mut self,
        element: PathElement,
        old: Option<&Value>,
        new: Option<&Value>,
        node: &TypeNode,
    ) {
        self.path.push(element);
        self.visit(old, new, node);
        self.path.pop();
    }
}

fn is_empty_map(value: Option<&Value>) -> bool {
    value.and_then(Value::as_object).is_none_or(Map::is_empty)
}

fn is_empty_list(value: Option<&Value>) -> bool {
    value.and_then(Value::as_array).is_none_or(Vec::is_empty)
}

/// Whether two JSON values are equal, treating 1 and 1.0 as the same number.
pub(super) fn json_equal(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a == b || a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| json_equal(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len()
                && a.iter().all(|(name, a)| b.get(name).is_some_and(|b| json_equal(a, b)))
        }
        _ => a == b,
    }
}

pub(super) fn equal_except_metadata(a: &Value, b: &Value) -> bool {
    let fields = |object| {
        let all = Value::as_object(object).into_iter().flatten();
        all.filter(|(name, _)| *name != "metadata")
    };
    fields(a).all(|(name, a)| b.get(name).is_some_and(|b| json_equal(a, b)))
        && fields(b).all(|(name, _)| a.get(name).is_some())
}
