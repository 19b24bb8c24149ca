//! Kinds of damage that no operator can prevent or undo, and that checks have to allow for.

/// A kind of damage that limits what a scenario can expect afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamageKind {
    /// An object in a backup store is missing, so a restore or a drill may fail.
    StoreObject,
    /// A member's database differs from the others', and only a hash check shows it.
    Database,
    /// A member's volume has returned to an earlier state.
    Rollback,
    /// The API server prunes newer fields from every EtcdCluster that is written.
    Schema,
}
