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

use super::ruling::{Outgoing, Refusal, Retell, Ruling, Side, Wire};

/// A callback that kills the calling process.
pub(super) type Die = Arc<dyn Fn() + Send + Sync>;

/// An interceptor, together with the callback that kills the process it intercepts.
#[derive(Clone)]
pub(super) struct Line {
    pub(super) wire: Arc<dyn Wire>,
    pub(super) die: Die,
}

/// A tower layer that applies an interceptor to a client. Does nothing if `line` is `None`.
#[derive(Clone)]
pub(super) struct WireLayer {
    pub(super) line: Option<Line>,
    pub(super) to: Side,
}

impl<S> Layer<S> for WireLayer {
    type Service = Wired<S>;

    fn layer(&self, inner: S) -> Wired<S> {
        Wired { inner, layer: self.clone() }
    }
}

/// A service whose calls pass through an interceptor.
#[derive(Clone)]
pub(super) struct Wired<S> {
    inner: S,
    layer: WireLayer,
}

/// A boxed response body for both the Kubernetes and the etcd client.
pub(super) type AnyBody = UnsyncBoxBody<Bytes, BoxError>;

/// A request body that can be built from bytes.
pub(super) trait OfBytes {
    /// Creates a body that contains `bytes`.
    fn of_bytes(bytes: Bytes) -> Self;
}

impl OfBytes for kube::client::Body {
    fn of_bytes(bytes: Bytes) -> Self {
        bytes.into()
    }
}

impl OfBytes for tonic::body::Body {
    fn of_bytes(bytes: Bytes) -> Self {
        Self::new(Full::new(bytes))
    }
}

impl<S, B, R> Service<Request<B>> for Wired<S>
where
    S: Service<Request<B>, Response = Response<R>> + Clone + Send + 'static,
    S::Error: Into<BoxError>,
    S::Future: Send,
    B: Body<Data = Bytes> + OfBytes + Send + 'static,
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
        let WireLayer { line, to } = self.layer.clone();
        Box::pin(async move {
            match line {
                None => plain(inner, request).await,
                Some(line) => carry(inner, request, line, to).await,
            }
        })
    }
}

async fn plain<S, B, R>(mut inner: S, request: Request<B>) -> Result<Response<AnyBody>, BoxError>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Error: Into<BoxError>,
    R: Body<Data = Bytes> + Send + 'static,
    R::Error: Into<BoxError>,
{
    let response = inner.call(request).await.map_err(Into::into)?;
    Ok(response.map(|body| body.map_err(Into::into).boxed_unsync()))
}

async fn carry<S, B, R>(
    inner: S,
    mut request: Request<B>,
    line: Line,
    to: Side,
) -> Result<Response<AnyBody>, BoxError>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Error: Into<BoxError>,
    B: Body<Data = Bytes> + OfBytes + Send + 'static,
    B::Error: Into<BoxError>,
    R: Body<Data = Bytes> + Send + 'static,
    R::Error: Into<BoxError>,
{
    let call = Outgoing::of(to, request.method(), request.uri());
    let ruling = line.wire.rule(&call);
    match &ruling {
        Ruling::Late(time) => tokio::time::sleep(*time).await,
        Ruling::Refuse(refusal) => return Ok(refused(to, refusal)),
        Ruling::DieBefore => return dead(&line.die).await,
        Ruling::Pretend => return pretended(to, request).await,
        Ruling::Pass | Ruling::LoseAnswer | Ruling::DieAfter => {}
    }
    if let Some(authority) = line.wire.detour(&call) {
        *request.uri_mut() = at(request.uri(), &authority)?;
    }
    if call.has_one_message() {
        request = sent(request, &line, &call).await?;
    }
    let response = plain(inner, request).await?;
    match ruling {
        // The interceptor still sees the response, so it knows whether the call succeeded.
        Ruling::LoseAnswer => {
            drop(answered(response, &line, &call).await);
            let lost = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
            Err(Box::new(lost))
        }
        Ruling::DieAfter => {
            drop(answered(response, &line, &call).await);
            dead(&line.die).await
        }
        _ if call.watches && to == Side::Etcd => Ok(response),
        _ if call.watches => {
            let response = quiet(response, line.wire.silence());
            Ok(retold(response, line.wire.retell(&call)))
        }
        _ => answered(response, &line, &call).await,
    }
}

async fn pretended<B>(to: Side, request: Request<B>) -> Result<Response<AnyBody>, BoxError>
where
    B: Body<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let sent = request.into_body().collect().await;
    let sent = sent.map_err(Into::into)?.to_bytes();
    let (kind, bytes, trailers) = match to {
        Side::Kubernetes => ("application/json", sent, None),
        Side::Etcd => {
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
async fn dead<T>(die: &Die) -> T {
    die();
    std::future::pending().await
}

fn at(uri: &Uri, authority: &str) -> Result<Uri, BoxError> {
    let mut parts = uri.clone().into_parts();
    parts.authority = Some(authority.parse()?);
    Ok(Uri::from_parts(parts)?)
}

async fn sent<B>(request: Request<B>, line: &Line, call: &Outgoing) -> Result<Request<B>, BoxError>
where
    B: Body<Data = Bytes> + OfBytes + Send + 'static,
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

async fn answered(
    response: Response<AnyBody>,
    line: &Line,
    call: &Outgoing,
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
fn quiet(response: Response<AnyBody>, silence: Option<watch::Receiver<bool>>) -> Response<AnyBody> {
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
                    Some((Ok(Frame::data(expired())), (frames, silence, true)))
                }
            }
        });
        StreamBody::new(frames).boxed_unsync()
    })
}

/// Applies `retell` to every line of a watch response.
fn retold(response: Response<AnyBody>, retell: Option<Retell>) -> Response<AnyBody> {
    let Some(retell) = retell else {
        return response;
    };
    response.map(|body| {
        let state = (BodyStream::new(body), Vec::new(), retell);
        let frames = stream::unfold(state, |(mut frames, mut begun, retell)| async move {
            let frame = frames.next().await?;
            let frame = frame.map(|it| it.map_data(|data| lines(&mut begun, &data, &retell)));
            Some((frame, (frames, begun, retell)))
        });
        StreamBody::new(frames).boxed_unsync()
    })
}

/// Appends `piece` to the buffer `begun` and returns the completed lines, rewritten. A partial line stays in the
/// buffer.
fn lines(begun: &mut Vec<u8>, piece: &[u8], retell: &Retell) -> Bytes {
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

fn expired() -> Bytes {
    let line = serde_json::json!({
        "type": "ERROR",
        "object": {
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": "too old resource version", "reason": "Expired", "code": 410,
        },
    });
    format!("{line}\n").into()
}

fn refused(to: Side, refusal: &Refusal) -> Response<AnyBody> {
    let Refusal { code, reason, message } = refusal;
    let (builder, body) = match to {
        Side::Kubernetes => {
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
        Side::Etcd => {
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
    fn a_watch_is_retold_line_by_line_however_it_is_cut() {
        let retell: Retell = Box::new(|line| (line == b"one").then(|| b"two".to_vec()));
        let mut begun = Vec::new();
        let mut told = |piece: &[u8]| lines(&mut begun, piece, &retell).to_vec();
        assert_eq!(told(b"on"), b"");
        assert_eq!(told(b"e\nother\non"), b"two\nother\n");
        assert_eq!(told(b"e\n"), b"two\n");
    }

    #[test]
    fn a_detour_keeps_path_and_query() {
        let uri = Uri::from_static("http://k:6443/api/v1/pods?limit=1");
        let there = at(&uri, "stale:6443").expect("a valid host:port");
        assert_eq!(there, "http://stale:6443/api/v1/pods?limit=1");
    }
}
