//! The simulated Kubernetes API server.
//!
//! Owns: objects, their revisions, and what a request does to them.
//! Always holds: a request sees all earlier ones (one server, one order); what a real 1.34 server
//! would refuse is refused with the same code, reason and words; what is not modelled fails loudly.
//! Deliberately does not know: controllers, kubelets, time (it is told) and sockets.
//!
//! Reading order: [`resource`] and `kinds` (what kinds there are), `storage` (objects, their history and
//! their life), `verbs` (what a request asks for), `wire` (the forms in which it is said).

mod admission;
pub mod condition;
mod custom;
mod definitions;
mod error;
mod jsonpath;
mod kinds;
mod metadata;
mod names;
pub(crate) mod quantity;
mod registry;
pub mod resource;
mod server;
mod storage;
mod types;
mod verbs;
mod wire;

pub use admission::installed::{Installed, MESH_CONTAINER, MESH_IMAGE};
pub use admission::outage::Outage;
pub(crate) use admission::used_in;
pub use error::{ApiError, Cause};
pub(crate) use kinds::bytes;
pub use resource::Resource;
pub use server::{ApiServer, LogRequest, LogSource};
pub use storage::{
    changes::Changed,
    delete::{DeleteOptions, Propagation},
    store::Lives,
};
pub use verbs::{
    rest::Answer,
    watch::{Step, Watch},
};
pub use wire::{
    answer::{Reply, Request},
    protobuf::json_of_protobuf,
    serve::serve,
};
