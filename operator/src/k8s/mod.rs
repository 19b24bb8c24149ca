//! General Kubernetes API helpers that are not specific to etcd.

pub(crate) mod concurrency_limit;
pub(crate) mod indexed_store;
pub mod label_selector;
pub(crate) mod lease_guard;
pub mod lookup;
pub(crate) mod object;
pub mod quantity;
pub mod shell;
pub mod spec_filter;
pub mod time;
pub mod timeout;
