//! Checks (*oracles*) for unscripted scenarios. They hold for any sequence of actions, so a new feature needs no code
//! here.
//!
//! These modules are pure: the runner observes the cluster and passes in what it saw.
//!
//! | module | decides |
//! |---|---|
//! | [`durability`] | whether the user asked for a loss of acknowledged writes, and whether it was avoidable |
//! | [`spec`] | whether the operator rejects a valid spec, or upgrades outside the maintenance window |

pub(crate) mod durability;
pub(crate) mod spec;
