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
        "a document in the manifest is missing apiVersion or kind. If you passed a file path to \
         `Cluster::apply`, pass the contents of the file instead"
    )]
    MissingKind,
    /// The cluster does not serve an object's kind.
    #[error(
        "the cluster has no kind {kind:?} in apiVersion {api_version:?}. For a custom resource, \
         apply its CRD first. Otherwise, check the spelling. The simulator has only the \
         stable versions of Kubernetes 1.34"
    )]
    UnknownKind { api_version: String, kind: String },
    /// The API server rejected an object.
    #[error("cannot apply {kind} {name:?}: {source}")]
    Rejected { kind: String, name: String, source: Box<ApiError> },
    /// A wait timed out. `details` lists the requests that RBAC denied, and the cluster's most recent actions.
    #[error("timed out after {timeout:?} waiting for {what}\n{details}")]
    Timeout { what: String, timeout: Duration, details: String },
}

impl fmt::Debug for ClusterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
