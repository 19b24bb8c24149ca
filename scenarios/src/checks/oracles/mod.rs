//! Checks (*oracles*) for unscripted scenarios. They hold for any sequence of actions, so a new feature needs no code
//! here.
//!
//! [`state`] receives each observation, and [`evidence`] is the input of the final checks.
//!
//! | module | decides |
//! |---|---|
//! | [`durability`] | whether the user asked for a loss of acknowledged writes, and whether it was avoidable |
//! | [`spec`] | whether the operator rejects a valid spec, or upgrades outside the maintenance window |
//! | [`floors`] | which writes must survive a restore or recovery |
//! | [`final_checks`] | whether the cluster recovers, converges, and applies an edit |
//! | [`advice`] | whether a step in `status.nextSteps` is needed, and loses no more than necessary |

pub(crate) mod advice;
pub(crate) mod durability;
pub(crate) mod evidence;
pub(crate) mod final_checks;
mod floors;
pub(crate) mod spec;
pub(crate) mod state;
