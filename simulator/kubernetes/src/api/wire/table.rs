//! Builds the `Table` columns and rows that `kubectl get` prints. The columns of built-in kinds are defined in `kinds`.
//!
//! Invariants: a row has one cell for each column.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    api::{
        custom::PrinterColumn, jsonpath::json_to_plain_text, kind_definition::KindDefinition,
        table_cells::age,
    },
    object::Meta,
};

#[derive(Clone)]
pub(crate) enum TablePrinter {
    BuiltIn(&'static KindDefinition),
    /// Uses the name column followed by a CRD's `additionalPrinterColumns`.
    Custom(Arc<[PrinterColumn]>),
}

impl TablePrinter {
    pub(crate) fn column_definitions(&self) -> Vec<Value> {
        let name = json!({
            "name": "Name", "type": "string", "format": "name", "priority": 0,
            "description": "Name must be unique within a namespace.",
        });
        let age = json!({
            "name": "Age", "type": "date", "format": "", "priority": 0,
            "description": "CreationTimestamp is a timestamp representing the server time when this object was created.",
        });
        match self {
            Self::BuiltIn(kind) => {
                let columns = kind.columns.iter().map(|(column, priority)| match *column {
                    "Name" => name.clone(),
                    column => json!({
                        "name": column, "type": "string", "format": "", "description": "",
                        "priority": priority,
                    }),
                });
                columns.collect()
            }
            Self::Custom(columns) if columns.is_empty() => vec![name, age],
            Self::Custom(columns) => {
                let own = columns.iter().map(|column| {
                    json!({
                        "name": column.name, "type": column.kind, "format": column.format,
                        "description": column.description, "priority": column.priority,
                    })
                });
                std::iter::once(name).chain(own).collect()
            }
        }
    }

    pub(crate) fn row_cells(&self, now: Timestamp, object: &Value) -> Vec<Value> {
        // A watch bookmark has only a `resourceVersion`, so its cells are empty.
        if object.name().is_empty() {
            return vec![Value::Null; self.column_definitions().len()];
        }
        match self {
            Self::BuiltIn(kind) => (kind.cells)(now, object),
            Self::Custom(columns) if columns.is_empty() => {
                (KindDefinition::DEFAULTS.cells)(now, object)
            }
            Self::Custom(columns) => {
                let own = columns.iter().map(|column| printer_column_cell(now, column, object));
                std::iter::once(object.name().into()).chain(own).collect()
            }
        }
    }
}

fn printer_column_cell(now: Timestamp, column: &PrinterColumn, object: &Value) -> Value {
    let found = column.path.find(object);
    match (column.kind.as_str(), found.as_slice()) {
        (_, []) => Value::Null,
        ("date", [Value::String(time), ..]) => age::format_age_since(now, time).into(),
        ("integer", [Value::Number(number), ..]) => {
            number.as_i64().map_or_else(|| Value::Number(number.clone()), Value::from)
        }
        ("integer" | "number" | "boolean", [first, ..]) if !first.is_string() => (*first).clone(),
        (_, all) => {
            all.iter().copied().map(json_to_plain_text).collect::<Vec<_>>().join(" ").into()
        }
    }
}
