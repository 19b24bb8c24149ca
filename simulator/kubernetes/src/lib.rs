//! A simulated Kubernetes: API server, controllers and kubelets.
//!
//! This crate does not depend on etcd; kubelets start containers through [`runtime`].

pub mod api;
mod compat;
pub mod control_plane;
pub mod controllers;
pub mod dns;
pub mod firewall;
pub mod kubelet;
pub mod object;
pub mod proxy;
pub mod runtime;
pub mod schema;
pub mod selector;
