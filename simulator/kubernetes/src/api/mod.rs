//! The simulated Kubernetes API server. It has no clock or sockets of its own: callers pass in the time.
//!
//! Invariants: requests are totally ordered, and each sees all earlier ones; a request that a real 1.34 server rejects
//! gets the same code, reason and message; unsupported features fail with "not modelled".
//!
//! Reading order: [`resource`] and `kinds` (the resource types), `storage` (objects, history and lifecycle), `verbs`
//! (request handling), `wire` (HTTP and encodings), `webhooks` (calls to other servers).

mod admission;
pub mod condition;
mod crds;
mod custom;
mod error;
mod initial_objects;
mod jsonpath;
mod kinds;
mod metadata;
mod names;
mod options;
pub(crate) mod quantity;
mod rbac;
mod registry;
pub mod resource;
mod server;
mod storage;
mod types;
mod verbs;
pub(crate) mod webhooks;
mod wire;

pub use admission::{
    add_ons::{AdmissionAddOns, MESH_CONTAINER, MESH_IMAGE},
    outage::WriteOutageCause,
    policies::AdmissionPolicy,
};
pub(crate) use admission::{namespace_quota_usage, usage::effective_pod_resources};
pub(crate) use error::ApiResult;
pub use error::{ApiError, StatusCause};
pub(crate) use kinds::{NOT_READY_TAINT, decode_base64, pod_qos_class};
pub use options::{AdmissionPlugin, ApiServerOptions, InvalidServiceIpRange, ServiceIpRange};
pub use rbac::ClientIdentity;
pub use resource::Resource;
pub use server::{ApiServer, LogRequest, LogSource};
pub(crate) use storage::missing_behavior::{API_SERVER_COMPONENT, NOT_MODELLED_REASON};
pub use storage::{
    changes::ObjectChange,
    delete::{DeleteOptions, Propagation},
    store::CreateDeleteCounts,
};
pub(crate) use verbs::rest::MAX_BODY_BYTES;
pub use verbs::{
    rest::ApiResponse,
    watch::{Watch, WatchPollResult},
};
pub use wire::{
    protobuf::protobuf_to_json,
    response::{Reply, Request},
    serve::{serve, serve_with_handshake},
};
