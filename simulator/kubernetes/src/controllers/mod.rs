//! Simulates the parts of `kube-controller-manager` and `kube-scheduler` that etcd clusters and ordinary
//! controllers need.
//!
//! Invariants: a controller's decisions depend only on stored objects and the time. A controller keeps nothing in
//! memory except queues and timers.
//!
//! Read the shared modules [`object`], [`queue`] and [`client`] first. Most other modules implement one controller.

pub mod accounts;
pub mod cert_manager;
pub mod client;
pub(crate) mod daemon_set;
pub(crate) mod deployment;
pub mod disruption;
pub mod endpoints;
pub mod events;
pub mod garbage;
pub(crate) mod job;
pub mod namespaces;
pub mod node_lifecycle;
pub mod pods;
pub mod queue;
pub mod quotas;
pub(crate) mod replica_set;
mod revisions;
pub(crate) mod role_aggregation;
pub mod scheduler;
pub mod statefulset;
pub mod timings;
pub mod unmodelled;
pub mod volumes;
mod workload;

pub use super::{object, selector};

pub(crate) use crate::api::NOT_MODELLED_REASON;
