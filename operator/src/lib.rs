//! A Kubernetes operator for etcd. Each reconcile observes, validates, plans, executes and reports.
//!
//! The planner is a pure function of the observed state, the desired state and the time. It keeps no state between
//! calls, so a crash between any two writes is harmless. All I/O goes through a [`Backend`], and the operator cannot
//! tell whether that is real or simulated.
//!
//! Suggested reading order: [`api`] (the custom resources), [`observe`] (current state), [`plan`] (decisions),
//! [`execute`], [`report`], and [`controller`], which runs them in sequence.

pub mod agent;
#[allow(unreachable_pub, reason = "the derive of KubeSchema copies each struct into a function")]
pub mod api;
pub mod backend;
pub mod backup;
pub mod cluster;
pub mod controller;
pub mod error;
pub mod etcd;
pub mod execute;
pub mod explain;
pub mod k8s;
pub mod manager;
pub mod memory;
pub mod metrics;
pub mod observe;
pub mod plan;
pub mod report;
pub mod resources;
mod restorable;
pub mod tls;
pub mod validate;

pub use crate::controller::leader_election::LeaderElectionConfig;
pub use api::{EtcdCluster, cluster_crd};
pub use backend::{Backend, Clock, Dial};
pub use controller::{Options, run};
pub use etcd_database as database;
pub use metrics::Metrics;
