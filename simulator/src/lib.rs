//! A simulated Kubernetes and a simulated etcd, in virtual or real time.
//!
//! This crate assembles the packages in `net/`, `etcd/` and `kubernetes/`, together with an operator, into one
//! simulated world. To test your own operator in it, see [`guide`].
//!
//! Invariants: the state machines have no I/O, async code or clock. They take a request and the time, and return
//! responses and effects; only thin wrappers use sockets. None of the three packages depends on the operator.

mod compat;
pub mod guide;
pub mod runtime;
pub mod s3;
pub mod serve;
pub mod world;

pub use simulator_etcd as etcd;
pub use simulator_kubernetes as kubernetes;
pub use simulator_net as net;
pub use simulator_net::{clock, determinism, trace};
