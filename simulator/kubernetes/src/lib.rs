//! A simulated Kubernetes: API server, controllers and kubelets.
//!
//! To test a `kube` controller, start a [`Cluster`]. [`RestartCheck`] restarts the controller after each of its writes.
//! Such a test needs only the types at the crate root. The modules implement the cluster's components.
//!
//! This crate does not depend on etcd; kubelets start containers through [`runtime`].

pub mod api;
pub mod cel;
mod cluster;
pub mod control_plane;
pub mod controllers;
pub mod dns;
pub mod firewall;
mod go_regex;
mod key_pair;
pub mod kubelet;
pub mod object;
mod object_keys;
pub mod proxy;
pub mod runtime;
mod schema;
pub mod selector;
mod timestamp;
#[cfg(feature = "tls")]
pub mod tls;
mod variable_references;

pub use cluster::{
    ApiRequest, ApiService, Behavior, Cluster, ClusterError, Fault, LoopbackServer, Requests,
    RestartCheck, RestartError, RestartFailure, Verb,
};
#[doc(hidden)]
pub use cluster::{ClusterTemplate, ResolvedContainer, parse_manifest, search};
#[cfg(feature = "determinism")]
pub use simulator_net::determinism;
