//! Request routing and handlers, with one module per verb and per subresource that has its own logic. `storage`
//! performs the writes.

mod binding;
mod delay;
mod delete;
mod eviction;
pub(super) mod list;
mod list_options;
pub(super) mod read;
pub(super) mod rest;
mod reviews;
mod scale;
mod selector;
pub(super) mod watch;
mod write;
