//! A simulated Kubernetes and a simulated etcd, in virtual or real time.
//!
//! This crate combines the crates in `net/`, `etcd/` and `kubernetes/` with an operator. None of those three crates
//! depends on the operator. To test your own operator, see [`guide`].
//!
//! The core of each simulated server is a state machine without I/O, async code or a clock. It takes a request and the
//! current time, and returns responses and effects. Thin wrappers connect the state machines to sockets.

#![cfg(feature = "etcd")]

pub mod checksum;
pub mod guide;
pub mod runtime;
pub mod s3;
pub mod serve;
pub mod world;

pub use simulator_etcd as etcd;
pub use simulator_kubernetes as kubernetes;
pub use simulator_net as net;
pub use simulator_net::{clock, determinism, trace};
