//! JSON patch (RFC 6902), JSON merge patch (RFC 7386) and strategic merge patch. Field ownership is handled separately.
//!
//! Invariants: a failed patch changes nothing.

#[cfg(test)]
mod property_tests;
mod strategic;

use json_patch::{AddOperation, PatchOperation};
use serde_json::Value;

pub(crate) use strategic::strategic_merge_patch;

/// A failure to apply a patch. Displays as the real API server's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PatchError {
    /// The patch cannot be decoded (HTTP 400).
    #[error("{0}")]
    Malformed(String),
    /// A JSON patch operation failed or is unknown (HTTP 422). The real API server uses one generic message for both.
    #[error("{0}")]
    Unprocessable(String),
    /// A strategic merge patch cannot be merged (HTTP 500).
    #[error("{0}")]
    Unmergeable(String),
}

/// The real API server's generic message for any failed JSON patch.
const JSON_PATCH_FAILED_MESSAGE: &str =
    "the server rejected our request due to an error in our request";

/// How much the `copy` operations of one JSON patch may add, as in kube-apiserver.
const MAX_COPIED_BYTES: usize = 3 * 1024 * 1024;
/// The deepest nesting that a JSON patch may produce. The JSON parser has about the same limit.
const MAX_DEPTH: usize = 128;

/// Rejects an operation that would exhaust the stack or the memory.
fn check_growth(
    object: &Value,
    operation: &PatchOperation,
    copied_bytes: &mut usize,
) -> Result<(), PatchError> {
    let value = match operation {
        PatchOperation::Add(it) => Some(&it.value),
        PatchOperation::Replace(it) => Some(&it.value),
        PatchOperation::Copy(it) => object.pointer(it.from.as_str()),
        PatchOperation::Move(it) => object.pointer(it.from.as_str()),
        PatchOperation::Remove(_) | PatchOperation::Test(_) => None,
    };
    let Some(value) = value else { return Ok(()) };
    if matches!(operation, PatchOperation::Copy(_)) {
        *copied_bytes += value.to_string().len();
    }
    if *copied_bytes > MAX_COPIED_BYTES {
        return Err(PatchError::Unprocessable(JSON_PATCH_FAILED_MESSAGE.to_owned()));
    }
    if operation.path().count() + nesting_depth(value) > MAX_DEPTH {
        return Err(PatchError::Unprocessable(format!(
            "not modelled: objects that are nested more than {MAX_DEPTH} deep"
        )));
    }
    Ok(())
}

fn nesting_depth(value: &Value) -> usize {
    let fields = value.as_object().into_iter().flat_map(|it| it.values());
    fields
        .chain(value.as_array().into_iter().flatten())
        .map(|it| nesting_depth(it) + 1)
        .max()
        .unwrap_or(0)
}

/// Applies a JSON patch.
///
/// # Errors
/// When the patch is malformed or one of its operations fails.
pub(crate) fn json_patch(live: &Value, patch: &Value) -> Result<Value, PatchError> {
    if !patch.is_array() {
        let why = "error decoding patch: json: cannot unmarshal object into Go value of type \
                   []handlers.jsonPatchOp";
        return Err(PatchError::Malformed(why.to_owned()));
    }
    let rejected = || PatchError::Unprocessable(JSON_PATCH_FAILED_MESSAGE.to_owned());
    let patch: json_patch::Patch = serde_json::from_value(patch.clone()).map_err(|_| rejected())?;
    let mut patched = live.clone();
    let mut copied_bytes = 0;
    for operation in patch.0 {
        check_growth(&patched, &operation, &mut copied_bytes)?;
        if let Some(operation) = adapt_to_missing_field(&patched, operation) {
            json_patch::patch(&mut patched, &[operation]).map_err(|_| rejected())?;
        }
    }
    Ok(patched)
}

/// Rewrites a JSON patch operation so that it treats a missing field as null. Returns `None` if the operation can be
/// skipped.
///
/// This matches the real API server (`partialDoc.get` in `evanphx/json-patch`).
fn adapt_to_missing_field(object: &Value, operation: PatchOperation) -> Option<PatchOperation> {
    use PatchOperation::{Add, Copy, Replace, Test};
    let is_missing = |path: &str| {
        let (parent, field) = path.rsplit_once('/').unwrap_or_default();
        let field = field.replace("~1", "/").replace("~0", "~");
        let parent = object.pointer(parent).and_then(Value::as_object);
        parent.is_some_and(|parent| !parent.contains_key(&field))
    };
    let add = |path, value| Some(Add(AddOperation { path, value }));
    match operation {
        Copy(copy) if is_missing(copy.from.as_str()) => add(copy.path, Value::Null),
        Replace(replace) if is_missing(replace.path.as_str()) => add(replace.path, replace.value),
        // A missing field counts as null, so this test passes.
        Test(test) if test.value.is_null() && is_missing(test.path.as_str()) => None,
        other => Some(other),
    }
}

#[must_use]
pub(crate) fn merge_patch(live: &Value, patch: &Value) -> Value {
    let mut patched = live.clone();
    json_patch::merge(&mut patched, patch);
    patched
}
