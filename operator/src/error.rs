//! Formats errors with their causes for users, and identifies API server errors that a retry cannot fix.
//!
//! The causes include the errors that `etcd-client` wraps. Without them, every unreachable member would show only
//! "transport error". An API server error is shown as its message, not as JSON.

use std::error::Error;

use kube::core::Status;

/// Formats an error and its sources on one line.
#[must_use]
pub fn error_chain_to_string(error: &(dyn Error + 'static)) -> String {
    let error = inner_kube_or_etcd_error(error);
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next.map(inner_kube_or_etcd_error) {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        next = cause.source();
    }
    text
}

/// Shortens `text` to `max_chars` characters by replacing its middle with an ellipsis. The end is kept because it
/// usually says what to do.
pub(crate) fn abbreviate(text: &str, max_chars: usize) -> String {
    let length = text.chars().count();
    if length <= max_chars {
        return text.to_owned();
    }
    let tail = max_chars.saturating_sub(1) / 2;
    let start = text.chars().take(max_chars.saturating_sub(tail + 1));
    start.chain(['\u{2026}']).chain(text.chars().skip(length - tail)).collect()
}

fn inner_kube_or_etcd_error<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let boxed = || error.downcast_ref::<Box<etcd_client::Error>>().map(AsRef::as_ref);
    if let Some(kube::Error::Api(status)) = error.downcast_ref() {
        return &**status;
    }
    match error.downcast_ref().or_else(boxed) {
        Some(etcd_client::Error::TransportError(inside)) => inside,
        _ => error,
    }
}

/// Returns the API server's response if the request is invalid, over quota or forbidden, so that a retry cannot help.
pub(crate) fn status_if_permanently_rejected(error: &kube::Error) -> Option<&Status> {
    match error {
        kube::Error::Api(status) if [400, 403, 422].contains(&status.code) => Some(status),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("failed to reach demo-0")]
    struct Unreachable(#[source] Box<etcd_client::Error>);

    #[test]
    fn the_cause_of_a_transport_error_is_included() {
        let inside = tonic::transport::Endpoint::from_shared("").expect_err("no address");
        let expected = format!("failed to reach demo-0: {inside}");
        let error = Unreachable(Box::new(inside.into()));
        let text = error_chain_to_string(&error);
        assert!(text.starts_with(&expected), "{text}");
        assert!(!text.contains("transport error: "));
    }

    #[test]
    fn api_errors_show_their_message() {
        let status = kube::core::Status::failure("the server is busy", "ServiceUnavailable");
        let error = kube::Error::Api(Box::new(status));
        assert_eq!(error_chain_to_string(&error), "the server is busy: ServiceUnavailable");
    }

    #[test]
    fn a_long_text_loses_its_middle() {
        assert_eq!(abbreviate("abcdef", 6), "abcdef");
        assert_eq!(abbreviate("\u{e4}bcdefg", 6), "\u{e4}bc\u{2026}fg");
    }
}
