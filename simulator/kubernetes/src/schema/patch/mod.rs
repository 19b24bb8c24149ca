//! JSON patch (RFC 6902), JSON merge patch (RFC 7386) and strategic merge patch. Field ownership is handled separately.
//!
//! Invariants: a failed patch changes nothing.

#[cfg(test)]
mod property_tests;
mod strategic;

use json_patch::{AddOperation, PatchOperation};
use serde_json::Value;

pub use strategic::strategic_merge_patch;

/// A failure to apply a patch. Displays as the real API server's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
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

/// Applies a JSON patch.
///
/// # Errors
/// When the patch is malformed or one of its operations fails.
pub fn json_patch(live: &Value, patch: &Value) -> Result<Value, PatchError> {
    if !patch.is_array() {
        let why = "error decoding patch: json: cannot unmarshal object into Go value of type \
                   []handlers.jsonPatchOp";
        return Err(PatchError::Malformed(why.to_owned()));
    }
    let rejected = || PatchError::Unprocessable(JSON_PATCH_FAILED_MESSAGE.to_owned());
    let patch: json_patch::Patch = serde_json::from_value(patch.clone()).map_err(|_| rejected())?;
    let mut patched = live.clone();
    for operation in patch.0 {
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
pub fn merge_patch(live: &Value, patch: &Value) -> Value {
    let mut patched = live.clone();
    json_patch::merge(&mut patched, patch);
    patched
}
