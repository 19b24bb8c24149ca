//! The errors of server-side apply, with the real API server's messages.
//!
//! The real server returns HTTP 500 for a type mismatch. For conflicts, it returns HTTP 409 and lists each conflict in
//! the `causes` of the `Status`.

use std::{collections::BTreeMap, fmt};

use super::{
    managers::{ManagedFieldsEntry, ManagerId, ManagerOperation},
    path::ManagedPath,
};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ApplyError {
    /// The apply would change fields that other managers own. Displays as the `Status` message.
    #[error("{}", conflict_message(.0))]
    Conflicts(Vec<Conflict>),
    /// The object in the apply request does not match the schema.
    #[error("{0}")]
    Type(TypeMismatch),
    /// The object in the apply request sets `metadata.managedFields`, which is not allowed.
    #[error("metadata.managedFields must be nil")]
    ManagedFields,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    /// The other manager as the server prints it, for example
    /// `"kubectl-edit" with subresource "status" using apps/v1`.
    pub manager: String,
    /// The field, for example `.spec.replicas`.
    pub field: String,
}

impl Conflict {
    pub(super) fn new(
        identity: &ManagerId,
        entry: &ManagedFieldsEntry,
        field: &ManagedPath,
    ) -> Self {
        Self { manager: format_manager(identity, entry), field: field.to_string() }
    }
}

fn format_manager(identity: &ManagerId, entry: &ManagedFieldsEntry) -> String {
    let mut printed = format!("{:?}", identity.manager);
    if !identity.subresource.is_empty() {
        printed += &format!(" with subresource {:?}", identity.subresource);
    }
    if identity.operation == ManagerOperation::Update {
        printed += &format!(" using {}", entry.api_version);
    }
    printed
}

fn conflict_message(conflicts: &[Conflict]) -> String {
    if let [Conflict { manager, field }] = conflicts {
        return format!("Apply failed with 1 conflict: conflict with {manager}: {field}");
    }
    let mut by_manager: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for conflict in conflicts {
        by_manager.entry(&conflict.manager).or_default().push(&conflict.field);
    }
    let mut lines = Vec::new();
    for (manager, fields) in by_manager {
        lines.push(format!("conflicts with {manager}:"));
        lines.extend(fields.iter().map(|field| format!("- {field}")));
    }
    format!("Apply failed with {} conflicts: {}", conflicts.len(), lines.join("\n"))
}

/// The error for an applied configuration that does not match its schema, with one message per violation. To match a
/// real API server's message, the caller must prepend the object's name and kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TypeMismatch(pub(super) Vec<String>);

impl fmt::Display for TypeMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [one] => f.write_str(one),
            many => write!(f, "errors:\n  {}", many.join("\n  ")),
        }
    }
}
