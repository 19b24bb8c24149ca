//! Simulations of `kube-controller-manager` and `kube-scheduler`, as far as etcd clusters need them.
//!
//! Invariants: a controller's decisions depend only on stored objects and the time. It keeps only queues and timers in
//! memory.
//!
//! Read [`object`], [`queue`] and [`client`] first. The other modules build on them, mostly one per controller.

pub mod accounts;
pub mod cert_manager;
pub mod client;
pub mod disruption;
pub mod endpoints;
pub mod events;
pub mod garbage;
pub mod namespaces;
pub mod node_lifecycle;
pub mod pods;
pub mod queue;
pub mod quotas;
pub mod scheduler;
pub mod statefulset;
pub mod timings;
pub mod unmodelled;
pub mod volumes;

pub use super::{object, selector};
pub use crate::compat::controllers::*;
