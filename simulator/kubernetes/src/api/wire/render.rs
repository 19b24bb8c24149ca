//! Serializes objects, lists and watch events as the client requested: in full, as metadata only, or as a table. The
//! stored objects are not modified.

use bytes::Bytes;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    response::{IncludeObject, ResponseFormat, encode_json},
    table::TablePrinter,
};
use crate::{
    api::{ApiError, Resource, types::encode::AsGoType},
    object::Meta,
};

#[derive(Clone, Debug, Default)]
pub(crate) struct ListMeta {
    pub(crate) revision: u64,
    pub(crate) next: Option<String>,
    pub(crate) remaining: Option<usize>,
}

impl ListMeta {
    fn to_json(&self) -> Value {
        let mut meta = json!({"resourceVersion": self.revision.to_string()});
        if let Some(next) = &self.next {
            meta["continue"] = next.as_str().into();
        }
        if let Some(remaining) = self.remaining {
            meta["remainingItemCount"] = remaining.into();
        }
        meta
    }
}

#[derive(Clone)]
pub(crate) struct ResponseRenderer {
    pub(crate) form: ResponseFormat,
    pub(crate) printer: TablePrinter,
}

impl ResponseRenderer {
    pub(crate) fn render_object(&self, now: Timestamp, object: &Value) -> Bytes {
        match self.form {
            ResponseFormat::Whole => encode_json(object),
            ResponseFormat::Metadata => encode_json(&partial_object_metadata(object)),
            ResponseFormat::Table(included) => {
                let meta = json!({"resourceVersion": object.resource_version()});
                encode_json(&self.render_table(now, included, meta, [object].into_iter()))
            }
        }
    }

    pub(crate) fn render_list<'a>(
        &self,
        now: Timestamp,
        r: &Resource,
        meta: &ListMeta,
        objects: impl Iterator<Item = &'a Value>,
    ) -> Bytes {
        match self.form {
            ResponseFormat::Table(included) => {
                encode_json(&self.render_table(now, included, meta.to_json(), objects))
            }
            ResponseFormat::Metadata => encode_json(&json!({
                "kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1",
                "metadata": meta.to_json(), "items": objects.map(partial_object_metadata).collect::<Vec<_>>(),
            })),
            ResponseFormat::Whole => {
                let list = ObjectList {
                    kind: format!("{}List", r.kind),
                    api_version: r.api_version(),
                    metadata: meta.to_json(),
                    items: objects.map(AsGoType::list_item).collect(),
                };
                serde_json::to_vec(&list).expect("JSON values can always be serialized").into()
            }
        }
    }

    /// Serializes a watch event as one line of JSON.
    pub(crate) fn render_event(&self, now: Timestamp, event_type: &str, object: &Value) -> Bytes {
        let mut line = format!("{{\"type\":\"{event_type}\",\"object\":").into_bytes();
        line.extend_from_slice(&self.render_object(now, object));
        line.extend_from_slice(b"}\n");
        line.into()
    }

    pub(crate) fn render_error_event(&self, error: &ApiError) -> Bytes {
        let whole = Self { form: ResponseFormat::Whole, printer: self.printer.clone() };
        whole.render_event(Timestamp::UNIX_EPOCH, "ERROR", &error.to_status())
    }

    fn render_table<'a>(
        &self,
        now: Timestamp,
        include_object: IncludeObject,
        meta: Value,
        objects: impl Iterator<Item = &'a Value>,
    ) -> Value {
        let mut rows = Vec::new();
        for object in objects {
            let mut row = json!({"cells": self.printer.row_cells(now, object)});
            match include_object {
                IncludeObject::Nothing => {}
                IncludeObject::Metadata => row["object"] = partial_object_metadata(object),
                IncludeObject::Object => row["object"] = object.clone(),
            }
            rows.push(row);
        }
        json!({
            "kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": meta,
            "columnDefinitions": self.printer.column_definitions(), "rows": rows,
        })
    }
}

fn partial_object_metadata(object: &Value) -> Value {
    json!({
        "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1",
        "metadata": object["metadata"],
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectList<'a> {
    kind: String,
    api_version: String,
    metadata: Value,
    items: Vec<AsGoType<'a>>,
}
