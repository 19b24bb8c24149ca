//! Reads the HTTP reply of a webhook, whether it runs in this process or behind HTTPS.

use bytes::Bytes;
use http::Response;
use http_body_util::{BodyExt, Limited};
use hyper::body::Body;
use tower::BoxError;

use crate::api::MAX_BODY_BYTES;

/// The size limit of a webhook's reply, which leaves room for a base64-encoded patch that replaces a whole object.
const MAX_REPLY_BYTES: usize = 4 * MAX_BODY_BYTES;
pub(super) const TIMEOUT_MESSAGE: &str = "context deadline exceeded";

pub(super) type HttpResult = Result<Response<Bytes>, BoxError>;

/// Reads the whole body of a webhook's reply.
pub(crate) async fn collect_reply<B: Body<Error: Into<BoxError>>>(
    reply: Response<B>,
) -> HttpResult {
    let (head, body) = reply.into_parts();
    Ok(Response::from_parts(head, Limited::new(body, MAX_REPLY_BYTES).collect().await?.to_bytes()))
}
