//! The stand-in for etcd, which only passes envtest's health check. The simulated API server has its own store.

use std::convert::Infallible;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;

use crate::net::{Listener, RealListener};

pub(super) async fn serve_health(mut listener: RealListener) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(
            http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(answer)),
        );
    }
}

async fn answer(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    if request.uri().path() == "/health" {
        return Ok(Response::new(r#"{"health":"true"}"#.into()));
    }
    let mut response = Response::new("not modelled: this etcd stores nothing".into());
    *response.status_mut() = StatusCode::NOT_IMPLEMENTED;
    Ok(response)
}
