//! Observes a cluster's custom resource, pods, PVCs and client endpoints, as a user with kubectl and an etcd client
//! would.
//!
//! Invariant: this module does not reuse the code with which the operator observes the cluster.

pub mod claims;
mod copied_settings;
mod member_dialer;
pub mod pods;
pub mod status;
mod third_party;

use kube::core::Status;
pub use member_dialer::MemberDialer;

pub use self::{
    pods::PodWithAddress,
    status::{ClientEndpoint, dynamic_api_for_clusters as cluster_api},
};
use crate::world::WorldOperationError;

/// Treats 404 Not Found and 409 Conflict as success, since a deleted or replaced object needs no deletion.
pub fn ignore_not_found_or_conflict(result: Result<(), kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => Ok(()),
        other => other,
    }
}

pub fn kubernetes_error(operation: &str, error: impl std::error::Error) -> WorldOperationError {
    WorldOperationError::Kubernetes { doing: operation.to_owned(), why: format_error_chain(&error) }
}

/// Formats an error with its chain of sources, omitting repeated text.
pub fn format_error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let mut cause_text = cause.to_string();
        let boxed = cause.downcast_ref::<Box<Status>>().map(|status| &**status);
        if let Some(status) = boxed.or_else(|| cause.downcast_ref()) {
            // kube's text for a rejection includes the Debug output of the whole response.
            let verbose = kube::Error::Api(Box::new(status.clone())).to_string();
            cause_text = api_server_error_message(status);
            text = text.replace(&verbose, &cause_text);
        }
        // Many libraries repeat the cause in their own text.
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}

fn api_server_error_message(status: &Status) -> String {
    if status.message.is_empty() {
        return format!("the API server answered with status {}", status.code);
    }
    status.message.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("failed to watch: {0}")]
    struct WrapperError(#[source] kube::Error);

    fn rejection(message: &str) -> kube::Error {
        let (message, reason) = (message.to_owned(), "Invalid".to_owned());
        kube::Error::Api(Box::new(Status { message, reason, code: 422, ..Status::default() }))
    }

    #[test]
    fn a_rejection_is_shown_as_the_message_of_the_api_server() {
        assert_eq!(format_error_chain(&rejection("size is invalid")), "size is invalid");
        let wrapped = WrapperError(rejection("size is invalid"));
        assert_eq!(format_error_chain(&wrapped), "failed to watch: size is invalid");
        assert_eq!(format_error_chain(&rejection("")), "the API server answered with status 422");
    }
}
