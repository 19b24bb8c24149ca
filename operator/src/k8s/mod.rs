//! Helpers for the Kubernetes API that know nothing about etcd.

pub mod concurrency_limit;
pub(crate) mod lease_guard;
pub(crate) mod object;
pub mod quantity;
pub mod timeout;
