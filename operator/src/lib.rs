//! A Kubernetes operator for etcd. Each reconcile observes, validates, plans, executes and reports.
//!
//! The planner is a pure function of the observed state, the desired state and the time. It keeps no state between
//! calls, so a crash between any two writes is harmless. All I/O goes through a [`Backend`], and the operator cannot
//! tell whether that is real or simulated.
//!
//! Suggested reading order: [`api`] (the custom resources), [`observe`] (current state), [`plan`] (decisions),
//! [`execute`], [`report`], and [`controller`], which runs them in sequence.

pub mod agent;
pub mod api;
pub mod at_once;
pub mod backend;
pub mod backup;
pub mod broken_pipe;
pub mod causes;
pub mod client;
pub mod controller;
pub mod deadline;
pub mod defaults;
pub mod definition;
pub mod desired;
pub mod etcd;
pub mod execute;
pub mod explain;
pub mod heap;
mod hex;
pub mod http;
pub mod identity;
pub mod last_words;
pub mod lease;
mod lease_guard;
mod legacy;
pub mod memory;
pub mod metrics;
pub mod moment;
mod mounts;
mod object;
pub mod observe;
pub mod own_pod;
pub mod page;
pub mod plan;
pub mod quantity;
pub mod quorum;
pub mod report;
pub mod resources;
mod restorable;
mod schedule;
pub mod server_clock;
pub mod tls;
pub mod users;
pub mod validate;
pub mod version;

pub use api::{EtcdCluster, crd};
pub use backend::{Backend, Clock, Dial};
pub use controller::{Options, run};
pub use etcd_database as database;
pub use lease::LeaderElectionConfig;
pub use metrics::Metrics;
