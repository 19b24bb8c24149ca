//! What everybody can read of a cluster, with kubectl and an etcd client in hand.
//!
//! Owns: a cluster's resource, pods and volume claims, and the way to its members.
//! Always holds: nothing here comes from the operator's code.

mod adapted;
pub(crate) mod claims;
mod keys;
pub(crate) mod pods;
pub(crate) mod status;

pub(crate) use self::{
    keys::Keys,
    pods::Addressed,
    status::{WayIn, api as cluster_api},
};
use crate::world::WorldFailed;

/// What is gone or has been replaced needs no deletion.
pub(crate) fn unless_gone(result: Result<(), kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => Ok(()),
        other => other,
    }
}

pub(crate) fn failed(doing: &str, error: impl std::error::Error) -> WorldFailed {
    WorldFailed::Kubernetes { doing: doing.to_owned(), why: chain(&error) }
}

/// An error with everything that caused it.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        // Many libraries repeat the cause in their own text.
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}
