//! Kinds of damage from injected faults that no operator can prevent or undo. Checks must not blame the operator.

/// Harm from an injected fault that the operator cannot prevent. Later checks are relaxed to allow for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultDamageKind {
    /// An object is missing from a backup store, so restores and restore tests may fail.
    StoreObject,
    /// A member's database differs from the others', and only a hash check shows it.
    Database,
    /// A member's volume has returned to an earlier state.
    Rollback,
    /// An older CRD is installed, so the API server prunes the newer fields whenever an EtcdCluster is written.
    Schema,
}
