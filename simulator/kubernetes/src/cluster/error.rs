//! The errors of a [`Cluster`](super::Cluster).

use std::{fmt, time::Duration};

use crate::api::ApiError;

/// The reason that applying a manifest or waiting failed. `Debug` prints the message, so that `unwrap` is readable.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The manifest is not valid YAML, or the object cannot be serialized.
    #[error("cannot parse the manifest: {0}")]
    Syntax(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The manifest has no documents.
    #[error("the manifest contains no objects")]
    EmptyManifest,
    /// A document is not a Kubernetes object.
    #[error(
        "a document in the manifest has no apiVersion or no kind. Note that `Cluster::apply` \
         takes YAML text, not a path"
    )]
    MissingKind,
    /// The cluster does not serve an object's kind.
    #[error(
        "the cluster has no kind {kind:?} in apiVersion {api_version:?}. If it is a custom kind, apply \
         its CRD first. If it is a built-in kind, the simulator does not model it in that apiVersion"
    )]
    UnknownKind { api_version: String, kind: String },
    /// The API server rejected an object.
    #[error("cannot apply {kind} {name:?}: {source}")]
    Rejected { kind: String, name: String, source: Box<ApiError> },
    /// A condition did not become true. `details` has the denied requests and the cluster's last actions.
    #[error("timed out after {timeout:?} waiting for {what}\n{details}")]
    Timeout { what: String, timeout: Duration, details: String },
}

impl fmt::Debug for ClusterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
