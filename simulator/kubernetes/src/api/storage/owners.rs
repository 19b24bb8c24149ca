//! Removes duplicate owner references. Two references are duplicates only if all their fields are equal.

use serde_json::Value;

use crate::api::write_options::WriteContext;

/// Removes duplicate entries from `ownerReferences`, and returns a warning if there were any.
pub(crate) fn dedup_owner_references(writer: &WriteContext, object: &mut Value) -> Option<String> {
    let owners = object["metadata"].get_mut("ownerReferences")?.as_array_mut()?;
    let (mut kept, mut duplicates) = (Vec::with_capacity(owners.len()), Vec::new());
    for owner in owners.drain(..) {
        if kept.contains(&owner) {
            duplicates.push(owner["uid"].as_str().unwrap_or_default().to_owned());
        } else {
            kept.push(owner);
        }
    }
    *owners = kept;
    if duplicates.is_empty() {
        return None;
    }
    let when = if writer.patches { " after mutating admission happens" } else { "" };
    Some(format!(
        ".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in 1.20+, and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: {}",
        duplicates.join(", ")
    ))
}
