//! Field paths as they appear in `managedFields` and conflict messages (`.spec.ports[port=80]`).
//!
//! Invariants: list keys are compared by value, so `[port=1]` and `[port=1.0]` select the same item.

use std::{cmp::Ordering, fmt};

use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathElement {
    Field(String),
    /// Selects an item of a keyed list by its key fields, sorted by name.
    Key(Vec<(String, ListItemKey)>),
    /// Selects an item of a set by its value.
    Value(ListItemKey),
    /// Selects a list item by index. API servers do not write this form, but old entries may contain it.
    Index(i64),
}

/// A JSON value that identifies a list item. Wrapped to implement `Ord`, so that it can be a key in a sorted map.
#[derive(Clone, Debug)]
pub(super) struct ListItemKey(pub(super) Value);

impl ListItemKey {
    fn json_type_sort_order(&self) -> u8 {
        match &self.0 {
            Value::Number(_) => 0,
            Value::String(_) => 1,
            Value::Bool(_) => 2,
            Value::Array(_) => 3,
            Value::Object(_) => 4,
            Value::Null => 5,
        }
    }
}

impl Ord for ListItemKey {
    fn cmp(&self, other: &Self) -> Ordering {
        match (&self.0, &other.0) {
            (Value::Number(a), Value::Number(b)) => match (a.as_i64(), b.as_i64()) {
                (Some(a), Some(b)) => a.cmp(&b),
                _ => (a.as_f64().unwrap_or(f64::NAN)).total_cmp(&b.as_f64().unwrap_or(f64::NAN)),
            },
            (Value::String(a), Value::String(b)) => a.cmp(b),
            (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
            (a, b) => (self.json_type_sort_order(), a.to_string())
                .cmp(&(other.json_type_sort_order(), b.to_string())),
        }
    }
}

impl PartialOrd for ListItemKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ListItemKey {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for ListItemKey {}

impl fmt::Display for PathElement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field(name) => write!(f, ".{name}"),
            Self::Key(fields) => {
                f.write_str("[")?;
                for (i, (name, ListItemKey(value))) in fields.iter().enumerate() {
                    let comma = if i == 0 { "" } else { "," };
                    write!(f, "{comma}{name}={value}")?;
                }
                f.write_str("]")
            }
            Self::Value(ListItemKey(value)) => write!(f, "[={value}]"),
            Self::Index(index) => write!(f, "[{index}]"),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ManagedPath(pub(super) Vec<PathElement>);

impl fmt::Display for ManagedPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|element| element.fmt(f))
    }
}

impl ManagedPath {
    pub(super) fn child(&self, element: PathElement) -> Self {
        Self(self.0.iter().cloned().chain([element]).collect())
    }

    pub(super) fn from_fields(fields: &[&str]) -> Self {
        let field = |name: &&str| PathElement::Field((*name).to_owned());
        Self(fields.iter().map(field).collect())
    }
}
