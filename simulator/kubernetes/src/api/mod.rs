//! The simulated Kubernetes API server. It has no clock or sockets of its own: callers pass in the time.
//!
//! Invariants: requests are totally ordered, and each sees all earlier ones; a request that a real 1.34 server rejects
//! gets the same code, reason and message; unsupported features fail with "not modelled".
//!
//! This file defines the server's state, and the modules add its methods. From the bottom up:
//!
//! | layer | modules |
//! |---|---|
//! | plain data and errors | `error`, `options`, `user`, `write_options`, `amounts`, `quantity`, `names`, `metadata` |
//! | what describes a resource type | `kind_definition`, `resource_type`, `object_errors` |
//! | the resource types and their admission | `kinds`, [`resource`], `admission`, `custom`, `registry`, `field_support` |
//! | encodings and documents | `wire` |
//! | authorization, and calls to other servers | `rbac`, `tokens`, `web_pages`, `webhooks` |
//! | objects, history and lifecycle | `storage`, `crds` |
//! | request handling | `verbs` |
//! | connections | `http_server` |

mod admission;
mod amounts;
mod binary_data;
pub(crate) mod condition;
mod crd_status;
mod crds;
mod custom;
mod error;
mod field_support;
mod http_server;
mod initial_objects;
mod jsonpath;
mod kind_definition;
mod kinds;
mod metadata;
mod names;
mod object_errors;
mod options;
pub(crate) mod quantity;
mod rbac;
mod registry;
pub mod resource;
mod resource_type;
mod server;
mod storage;
mod table_cells;
mod tokens;
mod types;
mod user;
mod verbs;
mod web_pages;
pub(crate) mod webhooks;
mod wire;
mod write_options;

use std::collections::BTreeMap;

use rand::rngs::SmallRng;

use self::{
    crds::queue::CrdQueue, rbac::RbacState, registry::ResourceTypeRegistry, storage::store::Store,
    webhooks::Webhooks,
};
pub(crate) use admission::namespace_quota_usage;
pub use admission::{
    add_ons::{AdmissionAddOns, MESH_IMAGE},
    outage::WriteOutageCause,
    policies::AdmissionPolicy,
};

pub(crate) use amounts::{all_containers, effective_pod_resources};
pub(crate) use binary_data::decode_base64;
pub use error::ApiError;
pub(crate) use error::ApiResult;
pub(crate) use error::StatusCause;
pub use http_server::{ACCEPT_RETRY_DELAY, is_transient_accept_error, serve, serve_with_handshake};
pub(crate) use kinds::{NOT_READY_TAINT, pod_qos_class};
pub use options::{AdmissionPlugin, ApiServerOptions, InvalidServiceIpRange, ServiceIpRange};
pub use resource_type::Resource;
pub use server::{LogRequest, LogSource};
pub(crate) use storage::changes::ObjectChange;
pub(crate) use storage::index_term::IndexTerm;
pub(crate) use storage::missing_behavior::{API_SERVER_COMPONENT, NOT_MODELLED_REASON};
pub use storage::store::CreateDeleteCounts;
pub use user::ClientIdentity;
pub use verbs::{
    rest::ApiResponse,
    watch::{Watch, WatchPollResult},
};
pub use web_pages::reject_web_page;
pub(crate) use wire::request::MAX_BODY_BYTES;
pub use wire::{protobuf::protobuf_to_json, request::Request, response::Reply};
pub use write_options::{DeleteOptions, Propagation};

/// A simulated Kubernetes API server, implemented as a synchronous state machine.
pub struct ApiServer {
    options: ApiServerOptions,
    store: Store,
    registry: ResourceTypeRegistry,
    seed: u64,
    rng: SmallRng,
    logs: Option<LogSource>,
    crd_queue: CrdQueue,
    add_ons: AdmissionAddOns,
    policies: Vec<AdmissionPolicy>,
    outages: Vec<WriteOutageCause>,
    rbac: RbacState,
    webhooks: Webhooks,
    calls: BTreeMap<(String, String), u64>,
    /// `Some` during an attempt that must change nothing.
    has_withheld_change: Option<bool>,
}
