//! The tower layer that applies an [`Interceptor`]'s decisions: it delays, drops, rejects or rewrites calls, or kills
//! the caller.
//!
//! Without an interceptor, calls pass through unchanged.

use std::{future::Future, pin::Pin, sync::Arc, task::Poll};

use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, BodyStream, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Body, Frame};
use tokio::sync::watch;
use tower::{BoxError, Layer, Service};

use super::interceptor::{
    CallDestination, InjectedError, InterceptDecision, Interceptor, OutgoingCall, WatchRewriter,
};

/// A callback that kills the calling process.
pub(super) type KillCallback = Arc<dyn Fn() + Send + Sync>;

/// An interceptor, together with the callback that kills the process it intercepts.
#[derive(Clone)]
pub(super) struct Interception {
    pub(super) wire: Arc<dyn Interceptor>,
    pub(super) die: KillCallback,
}

/// A tower layer that applies an interceptor to a client. Does nothing if `line` is `None`.
#[derive(Clone)]
pub(super) struct InterceptLayer {
    pub(super) line: Option<Interception>,
    pub(super) to: CallDestination,
}

impl<S> Layer<S> for InterceptLayer {
    type Service = InterceptService<S>;

    fn layer(&self, inner: S) -> InterceptService<S> {
        InterceptService { inner, layer: self.clone() }
    }
}

/// A service whose calls pass through an interceptor.
#[derive(Clone)]
pub(super) struct InterceptService<S> {
    inner: S,
    layer: InterceptLayer,
}

/// A boxed response body for both the Kubernetes and the etcd client.
pub(super) type AnyBody = UnsyncBoxBody<Bytes, BoxError>;

/// A request body that can be built from bytes.
pub(super) trait BodyFromBytes {
    /// Creates a body that contains `bytes`.
    fn of_bytes(bytes: Bytes) -> Self;
}

impl BodyFromBytes for kube::client::Body {
    fn of_bytes(bytes: Bytes) -> Self {
        bytes.into()
    }
}

impl BodyFromBytes for tonic::body::Body {
    fn of_bytes(bytes: Bytes) -> Self {
        Self::new(Full::new(bytes))
    }
}

impl<S, B, R> Service<Request<B>> for InterceptService<S>
where
    S: Service<Request<B>, Response = Response<R>> + Clone + Send + 'static,
    S::Error: Into<BoxError>,
    S::Future: Send,
    B: Body<Data = Bytes> + BodyFromBytes + Send + 'static,
    B::Error: Into<BoxError>,
    R: Body<Data = Bytes> + Send + 'static,
    R::Error: Into<BoxError>,
{
    type Response = Response<AnyBody>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<AnyBody>, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut std::task::Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        // The clone that was polled ready is the one to call.
        let ready = self.inner.clone();
        let inner = std::mem::replace(&mut self.inner, ready);
        let InterceptLayer { line, to } = self.layer.clone();
        Box::pin(async move {
            match line {
                None => call_directly(inner, request).await,
                Some(line) => call_intercepted(inner, request, line, to).await,
            }
        })
    }
}

async fn call_directly<S, B, R>(
    mut inner: S,
    request: Request<B>,
) -> Result<Response<AnyBody>, BoxError>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Error: Into<BoxError>,
    R: Body<Data = Bytes> + Send + 'static,
    R::Error: Into<BoxError>,
{
    let response = inner.call(request).await.map_err(Into::into)?;
    Ok(response.map(|body| body.map_err(Into::into).boxed_unsync()))
}

async fn call_intercepted<S, B, R>(
    inner: S,
    mut request: Request<B>,
    line: Interception,
    to: CallDestination,
) -> Result<Response<AnyBody>, BoxError>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Error: Into<BoxError>,
    B: Body<Data = Bytes> + BodyFromBytes + Send + 'static,
    B::Error: Into<BoxError>,
    R: Body<Data = Bytes> + Send + 'static,
    R::Error: Into<BoxError>,
{
    let call = OutgoingCall::from_request(to, request.method(), request.uri());
    let ruling = line.wire.rule(&call);
    match &ruling {
        InterceptDecision::Late(time) => tokio::time::sleep(*time).await,
        InterceptDecision::Refuse(refusal) => return Ok(error_response(to, refusal)),
        InterceptDecision::DieBefore => return kill_caller(&line.die).await,
        InterceptDecision::Pretend => return fake_success(to, request).await,
        InterceptDecision::Pass | InterceptDecision::LoseAnswer | InterceptDecision::DieAfter => {}
    }
    if let Some(authority) = line.wire.detour(&call) {
        *request.uri_mut() = with_authority(request.uri(), &authority)?;
    }
    if call.has_replaceable_body() {
        request = rewrite_request(request, &line, &call).await?;
    }
    let response = call_directly(inner, request).await?;
    match ruling {
        // The interceptor still sees the response, so it knows whether the call succeeded.
        InterceptDecision::LoseAnswer => {
            drop(rewrite_response(response, &line, &call).await);
            let lost = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
            Err(Box::new(lost))
        }
        InterceptDecision::DieAfter => {
            drop(rewrite_response(response, &line, &call).await);
            kill_caller(&line.die).await
        }
        _ if call.watches && to == CallDestination::Etcd => Ok(response),
        _ if call.watches => {
            let response = stall_watch(response, line.wire.silence());
            Ok(rewrite_watch(response, line.wire.retell(&call)))
        }
        _ => rewrite_response(response, &line, &call).await,
    }
}

async fn fake_success<B>(
    to: CallDestination,
    request: Request<B>,
) -> Result<Response<AnyBody>, BoxError>
where
    B: Body<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let sent = request.into_body().collect().await;
    let sent = sent.map_err(Into::into)?.to_bytes();
    let (kind, bytes, trailers) = match to {
        CallDestination::Kubernetes => ("application/json", sent, None),
        CallDestination::Etcd => {
            let mut done = http::HeaderMap::new();
            done.insert("grpc-status", http::HeaderValue::from_static("0"));
            // A gRPC frame with an empty message.
            let nothing = Bytes::from_static(&[0; 5]);
            ("application/grpc", nothing, Some(Ok(done)))
        }
    };
    let body = Full::new(bytes).with_trailers(async move { trailers });
    let body = body.map_err(|never| match never {}).boxed_unsync();
    Ok(Response::builder().header("content-type", kind).body(body)?)
}

/// Kills the calling process and never returns.
async fn kill_caller<T>(die: &KillCallback) -> T {
    die();
    std::future::pending().await
}

fn with_authority(uri: &Uri, authority: &str) -> Result<Uri, BoxError> {
    let mut parts = uri.clone().into_parts();
    parts.authority = Some(authority.parse()?);
    Ok(Uri::from_parts(parts)?)
}

async fn rewrite_request<B>(
    request: Request<B>,
    line: &Interception,
    call: &OutgoingCall,
) -> Result<Request<B>, BoxError>
where
    B: Body<Data = Bytes> + BodyFromBytes + Send + 'static,
    B::Error: Into<BoxError>,
{
    let (mut head, body) = request.into_parts();
    let bytes = body.collect().await.map_err(Into::into)?.to_bytes();
    let bytes = match line.wire.request(call, &bytes) {
        Some(other) => {
            head.headers.remove(http::header::CONTENT_LENGTH);
            other
        }
        None => bytes,
    };
    Ok(Request::from_parts(head, B::of_bytes(bytes)))
}

async fn rewrite_response(
    response: Response<AnyBody>,
    line: &Interception,
    call: &OutgoingCall,
) -> Result<Response<AnyBody>, BoxError> {
    let (mut head, body) = response.into_parts();
    let collected = body.collect().await?;
    let trailers = collected.trailers().cloned();
    let bytes = collected.to_bytes();
    let bytes = match line.wire.answer(call, &bytes) {
        Some(other) => {
            head.headers.remove(http::header::CONTENT_LENGTH);
            other
        }
        None => bytes,
    };
    let trailers = async move { trailers.map(Ok) };
    let body = Full::new(bytes).with_trailers(trailers);
    let body = body.map_err(|never| match never {}).boxed_unsync();
    Ok(Response::from_parts(head, body))
}

/// Stalls a watch while `silence` is true, then ends it with a 410 "too old resource version" error.
fn stall_watch(
    response: Response<AnyBody>,
    silence: Option<watch::Receiver<bool>>,
) -> Response<AnyBody> {
    let Some(silence) = silence else {
        return response;
    };
    response.map(|body| {
        let state = (BodyStream::new(body), silence, false);
        let frames = stream::unfold(state, |(mut frames, mut silence, over)| async move {
            if over {
                return None;
            }
            let silenced = *silence.borrow();
            let frame = if silenced {
                None
            } else {
                tokio::select! {
                    biased;
                    _ = silence.wait_for(|silenced| *silenced) => None,
                    frame = frames.next() => Some(frame?),
                }
            };
            match frame {
                Some(frame) => Some((frame, (frames, silence, false))),
                None => {
                    // A dropped sender also ends the stall.
                    let _ = silence.wait_for(|silenced| !*silenced).await;
                    Some((Ok(Frame::data(watch_expired_event())), (frames, silence, true)))
                }
            }
        });
        StreamBody::new(frames).boxed_unsync()
    })
}

/// Applies `retell` to every line of a watch response.
fn rewrite_watch(response: Response<AnyBody>, retell: Option<WatchRewriter>) -> Response<AnyBody> {
    let Some(retell) = retell else {
        return response;
    };
    response.map(|body| {
        let state = (BodyStream::new(body), Vec::new(), retell);
        let frames = stream::unfold(state, |(mut frames, mut begun, retell)| async move {
            let frame = frames.next().await?;
            let frame = frame
                .map(|it| it.map_data(|data| rewrite_complete_lines(&mut begun, &data, &retell)));
            Some((frame, (frames, begun, retell)))
        });
        StreamBody::new(frames).boxed_unsync()
    })
}

/// Appends `piece` to the buffer `begun` and returns the completed lines, rewritten. A partial line stays in the
/// buffer.
fn rewrite_complete_lines(begun: &mut Vec<u8>, piece: &[u8], retell: &WatchRewriter) -> Bytes {
    begun.extend_from_slice(piece);
    let end = begun.iter().rposition(|byte| *byte == b'\n');
    let rest = begun.split_off(end.map_or(0, |end| end + 1));
    let whole = std::mem::replace(begun, rest);
    let mut told = Vec::with_capacity(whole.len());
    for line in whole.split_inclusive(|byte| *byte == b'\n') {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        told.extend(retell(line).unwrap_or_else(|| line.to_vec()));
        told.push(b'\n');
    }
    told.into()
}

fn watch_expired_event() -> Bytes {
    let line = serde_json::json!({
        "type": "ERROR",
        "object": {
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": "too old resource version", "reason": "Expired", "code": 410,
        },
    });
    format!("{line}\n").into()
}

fn error_response(to: CallDestination, refusal: &InjectedError) -> Response<AnyBody> {
    let InjectedError { code, reason, message } = refusal;
    let (builder, body) = match to {
        CallDestination::Kubernetes => {
            let status = serde_json::json!({
                "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
                "message": message, "reason": reason, "code": code,
            });
            let builder = Response::builder().status(*code);
            let builder = builder.header("content-type", "application/json");
            let builder = match code {
                429 => builder.header("retry-after", "1"),
                _ => builder,
            };
            (builder, Bytes::from(status.to_string()))
        }
        CallDestination::Etcd => {
            let builder = Response::builder().header("content-type", "application/grpc");
            let builder = builder.header("grpc-status", "14");
            let plain: String = message.chars().filter(|c| (' '..='~').contains(c)).collect();
            (builder.header("grpc-message", plain), Bytes::new())
        }
    };
    let body = Full::new(body).map_err(|never| match never {}).boxed_unsync();
    builder.body(body).expect("the injected status code and headers are valid")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watch_lines_are_rewritten_across_chunks() {
        let retell: WatchRewriter = Box::new(|line| (line == b"one").then(|| b"two".to_vec()));
        let mut begun = Vec::new();
        let mut told = |piece: &[u8]| rewrite_complete_lines(&mut begun, piece, &retell).to_vec();
        assert_eq!(told(b"on"), b"");
        assert_eq!(told(b"e\nother\non"), b"two\nother\n");
        assert_eq!(told(b"e\n"), b"two\n");
    }

    #[test]
    fn a_redirect_keeps_path_and_query() {
        let uri = Uri::from_static("http://k:6443/api/v1/pods?limit=1");
        let there = with_authority(&uri, "stale:6443").expect("a valid host:port");
        assert_eq!(there, "http://stale:6443/api/v1/pods?limit=1");
    }
}
