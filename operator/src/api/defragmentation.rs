//! The type of `spec.defragmentation`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether the operator defragments members.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Defragmentation {
    /// Defragment one member at a time, when much of its database is free space or the database is almost full.
    #[default]
    Automatic,
    // Not `Off`: YAML reads that as a boolean.
    /// Never defragment members.
    Disabled,
}
