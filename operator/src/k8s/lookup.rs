//! Reads an object by a name that a user wrote.
//!
//! kube puts a name into the request path without escaping it. A name such as `?watch=true` would turn the read into a
//! watch that never ends, and block a reconcile worker that all namespaces share.

use std::fmt::Debug;

use kube::Api;
use serde::de::DeserializeOwned;

const MAX_NAME_LENGTH: usize = 253;

/// Returns the object called `name`, if there is one. Sends no request if no object can have that name.
///
/// # Errors
/// If the request fails.
pub async fn find_by_name<K>(api: &Api<K>, name: &str) -> kube::Result<Option<K>>
where
    K: Clone + DeserializeOwned + Debug,
{
    if is_url_safe_object_name(name) { api.get_opt(name).await } else { Ok(None) }
}

/// Whether `name` has only the characters of a DNS name, so that it is safe in a request path.
#[must_use]
pub fn is_url_safe_object_name(name: &str) -> bool {
    name.len() <= MAX_NAME_LENGTH
        && name.starts_with(|it: char| it.is_ascii_alphanumeric())
        && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '-' || it == '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_would_change_a_request_path_is_no_name() {
        assert!(is_url_safe_object_name("demo-2026.12"));
        for text in ["", "..", "a/status", "?watch=true", "a#b", "2026-12-20 10:03 UTC"] {
            assert!(!is_url_safe_object_name(text), "{text}");
        }
    }
}
