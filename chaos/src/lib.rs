//! Chaos testing primitives: fault targeting, client traffic, history checkers and cluster invariants.
//!
//! Checks use recorded facts only, and never guess an unknown outcome. This crate is independent of worlds, scenarios
//! and the operator's planner.
//!
//! Reading order: [`fault`] (targets and triggers), [`history`] and [`traffic`] (clients), [`observation`],
//! [`destructive_call`], [`invariants`] and [`rest`] (the cluster), [`violation`] (the result of a failed check).

pub mod destructive_call;
pub mod fault;
pub mod history;
pub mod invariants;
pub mod observation;
pub mod rest;
mod settled;
pub mod span;
pub mod traffic;
pub mod violation;

pub use observation::Observation;
pub use span::Span;
pub use violation::Violation;
