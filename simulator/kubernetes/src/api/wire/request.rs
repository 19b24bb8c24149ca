//! An HTTP request to the API server.

use bytes::Bytes;

/// The maximum size of a request body: 3 MiB, as in kube-apiserver.
pub(crate) const MAX_BODY_BYTES: usize = 3 * 1024 * 1024;

/// An HTTP request whose body has been read completely.
pub type Request = http::Request<Bytes>;

/// Returns the client's name: its `User-Agent` up to the first `/`, or "unknown".
pub(crate) fn client_name_from_user_agent(request: &Request) -> &str {
    let value = request.headers().get(http::header::USER_AGENT);
    let value = value.and_then(|value| value.to_str().ok()).unwrap_or_default();
    value.split('/').next().filter(|name| !name.is_empty()).unwrap_or("unknown")
}
