//! Model checker for the planner, the function that decides the operator's next action. Within given bounds, it
//! explores every interleaving of reconcile passes, faults, spec edits, and steps of etcd and Kubernetes.
//!
//! The operator's real code plans each action, checks its safety and computes the status. The cluster is abstract, with
//! up to five members. The search uses no IO, clock or randomness, so the same bounds give the same states in the same
//! order.
//!
//! Reading order: `world` (the state), `etcd` and `kubernetes` (transitions), `operator_view` and `translate` (the
//! planner's input), `decision` (its output), `reconcile` (the effects), `safety` and `convergence` (the properties),
//! `steps` and `search` (the exploration). [`placement`] and [`trust`] are separate models, of nodes and zones
//! and of certificate rotation.
//!
//! Not modelled:
//!
//! - Networks, the Kubernetes API and the code that executes a plan. The simulator covers those.
//! - User-approved quorum recovery, alarms, volume expansion and version upgrades.
//! - Retaining the PersistentVolume of a deleted PVC.
//! - The individual steps that create the initial members' data directories.
//! - With five members, the deletion of a mounted PVC, after which the operator adds a sixth member.
//! - Lagging learners, and configuration files that reach a pod late.
//! - Changes between an observation and the resulting action.
//! - Objects of different ages. The planner never sees an old pod beside a new one.

mod convergence;
mod decision;
mod display;
mod etcd;
mod fingerprint_set;
mod kubernetes;
mod operator_view;
mod packed;
pub mod placement;
mod quorum;
mod reconcile;
mod safety;
mod search;
mod steps;
mod translate;
pub mod trust;
mod world;

pub use decision::Planner;
pub use safety::OperatorRuleViolation;
pub use search::{SearchBounds, SearchProgress, SearchReport, ViolationWithTrace, search};
pub use translate::default_desired_state;
pub use world::MAX_MEMBERS;
