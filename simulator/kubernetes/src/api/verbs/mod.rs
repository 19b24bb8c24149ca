//! Routes API requests and handles them. Each verb and each special subresource has a module here. The actual writes
//! happen in the `storage` module.

mod binding;
mod delay;
mod delete;
mod eviction;
mod exec;
pub(super) mod list;
mod list_options;
mod non_resource;
pub(super) mod read;
pub(super) mod rest;
mod reviews;
mod scale;
mod selector;
mod tokens;
pub(super) mod watch;
mod write;
