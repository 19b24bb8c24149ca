//! Schema-aware operations of the API server: JSON, merge and strategic merge patches; server-side apply with
//! `managedFields`; and defaulting, pruning and validation by a CRD's structural schema.
//!
//! Invariants: all functions are pure. The time is passed as an argument.

mod go_format;
mod ownership;
mod patch;
#[cfg(test)]
mod recorded;
mod structural;
mod types;

pub(crate) use ownership::{
    ApplyError, Conflict, Manager, ScaleFieldOwnership, apply, keep_timestamps_if_unchanged,
    track_update,
};
pub(crate) use patch::{PatchError, json_patch, merge_patch, strategic_merge_patch};
pub(crate) use structural::CelCondition;
pub(crate) use structural::{SchemaError, StructuralSchema};
pub(crate) use types::TypeSchema;
pub(crate) use types::{builtin_openapi_schemas, referenced_schema_name};
