//! Checks (*oracles*) for unscripted scenarios. They hold for any sequence of actions, so a new feature needs no code
//! here.
//!
//! These modules are pure: the runner observes the cluster and passes in what it saw.
//!
//! | module | decides |
//! |---|---|
//! | [`ledger`] | which acknowledged writes the cluster has lost |
//! | [`durability`] | whether the user asked for that loss, and whether it was avoidable |
//! | [`store`] | which revisions the backup store holds |
//! | [`spec`] | whether the operator rejects a valid spec, or upgrades outside the maintenance window |
//! | [`facts`] | whether the conditions are true, and the operator keeps three general rules; also for scripted scenarios |
//! | [`objects`] | whether two clusters consist of the same Kubernetes objects |
//! | [`advice`] | which commands the conditions recommend |

pub(crate) mod advice;
pub(crate) mod durability;
pub(crate) mod facts;
pub(crate) mod ledger;
pub(crate) mod objects;
pub(crate) mod spec;
pub(crate) mod store;
