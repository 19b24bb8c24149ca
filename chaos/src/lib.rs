//! Chaos testing primitives: fault targeting, client traffic, history checkers and cluster invariants.
//!
//! Checks use recorded facts only, and never guess an unknown outcome. This crate is independent of worlds, scenarios
//! and the operator's planner.
//!
//! Reading order: [`fault`] (targets and triggers), [`history`] and [`traffic`] (clients), [`observation`],
//! [`destructive_call`], [`invariants`] and [`rest`] (the cluster), [`violation`] (the result of a failed check).

pub mod adapter;
mod compat;
pub mod destructive_call;
pub mod faults;
pub mod history;
pub mod idle_budget;
pub mod inspect;
pub mod invariants;
pub mod json_path;
pub mod mutants;
pub mod observation;
pub mod recorder;
mod settled;
pub mod span;
pub mod targeting;
pub mod text;
pub mod traffic;
pub mod violation;
pub mod world;

pub use crate::compat::root::*;
pub use observation::Observation;
pub use span::Span;
pub use violation::Violation;
