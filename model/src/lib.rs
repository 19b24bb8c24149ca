//! Model checker for the planner. It explores every interleaving of reconcile passes, faults, spec edits, and steps of
//! etcd and Kubernetes, within given bounds.
//!
//! The planner, its audit and the status code are the real ones. They run against an abstract cluster of up to five
//! members. The search uses no IO, clock or randomness, so the same bounds give the same states in the same order.
//!
//! Reading order: `world` (the state), `etcd` and `kubernetes` (transitions), `operator_view` and `translate` (the
//! planner's input), `decision` (its output), `reconcile` (the effects), `safety` and `convergence` (the properties),
//! `steps` and `search` (the exploration). [`trust`] is a separate model of certificate rotation.
//!
//! Not modelled: networks, the Kubernetes API and the executor (the simulator covers those), user-approved quorum
//! recovery, alarms, volume expansion, the individual seeding steps, lagging learners, version upgrades, late
//! configuration files, and changes between an observation and the resulting action. All timestamps in a view have the
//! same age, so an old pod never appears beside a new one.

mod compat;
mod convergence;
mod decision;
mod display;
mod etcd;
mod fingerprint_set;
mod kubernetes;
mod operator_view;
mod packed;
mod quorum;
mod reconcile;
mod safety;
mod search;
mod steps;
mod translate;
pub mod trust;
mod world;

pub use crate::compat::root::*;
pub use decision::Planner;
pub use safety::BrokenRule;
pub use search::{SearchBounds, SearchProgress, SearchReport, TracedViolation, search};
pub use world::MAX_MEMBERS;
