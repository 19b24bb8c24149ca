//! HTTP server for `/metrics`, `/healthz` and `/readyz`.
//!
//! Liveness depends only on the process itself, because restarting the operator cannot fix an API server outage.
//! Readiness requires the operator to be leading or standing by, with its CRDs installed and its caches synced.

use std::{collections::VecDeque, convert::Infallible, time::Duration};

use http::{Method, Request, Response, StatusCode, header};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::{sleep, timeout},
};
use tracing::{debug, warn};

use crate::{
    error::error_chain_to_string,
    metrics::{Metrics, OperatorReadinessState, PROMETHEUS_CONTENT_TYPE},
};

/// Maximum concurrent connections; enough for a few scrapers and the kubelet.
const MAX_CONNECTIONS: usize = 32;
/// Time limit for a connection, which serves a single request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves metrics and health probes until the future is dropped.
pub async fn serve(listener: TcpListener, metrics: Metrics) {
    let mut connections: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                connections.retain(|it| !it.is_finished());
                // Close the oldest connection, so that idle clients cannot make the kubelet's probes fail.
                if connections.len() >= MAX_CONNECTIONS {
                    connections.pop_front().inspect(|oldest| oldest.abort());
                }
                connections.push_back(tokio::spawn(serve_connection(stream, metrics.clone())));
            }
            Err(error) => {
                // Usually out of file descriptors, which takes a while to clear.
                warn!(%error, "failed to accept an HTTP connection");
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

async fn serve_connection(stream: TcpStream, metrics: Metrics) {
    let answer = service_fn(move |request| {
        let answer = respond(&request, &metrics);
        async move { Ok::<_, Infallible>(answer) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .timer(TokioTimer::new())
        .serve_connection(TokioIo::new(stream), answer);
    match timeout(CONNECTION_TIMEOUT, connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(error = error_chain_to_string(&error), "connection ended"),
        Err(_) => debug!("an HTTP connection to the metrics and health server timed out"),
    }
}

fn respond(request: &Request<Incoming>, metrics: &Metrics) -> Response<String> {
    let (code, kind, body) = if request.method() == Method::GET {
        handle_get(request.uri().path(), metrics)
    } else {
        (StatusCode::METHOD_NOT_ALLOWED, TEXT_CONTENT_TYPE, "only GET is supported\n".to_owned())
    };
    let mut response = Response::new(body);
    *response.status_mut() = code;
    let kind = header::HeaderValue::from_static(kind);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

const TEXT_CONTENT_TYPE: &str = "text/plain; charset=utf-8";

fn handle_get(path: &str, metrics: &Metrics) -> (StatusCode, &'static str, String) {
    match path {
        "/healthz" => (StatusCode::OK, TEXT_CONTENT_TYPE, "ok\n".to_owned()),
        "/readyz" => {
            let (mut state, problem) = (metrics.operator_state(), metrics.crd_problem());
            let unsynced = metrics.unsynced_caches().join(", ");
            if state.is_ready() && !unsynced.is_empty() {
                state = OperatorReadinessState::Unable(format!(
                    "waiting for the list of {unsynced} from the API server"
                ));
            }
            let has_crds = problem.as_ref().is_none_or(|it| !it.is_missing);
            let is_ready = state.is_ready() && has_crds;
            let code = if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
            let problem = problem.map(|it| format!("{}\n", it.why)).unwrap_or_default();
            (code, TEXT_CONTENT_TYPE, format!("{}\n{problem}", readiness_message(&state)))
        }
        "/metrics" => match metrics.encode_text() {
            Ok(text) => (StatusCode::OK, PROMETHEUS_CONTENT_TYPE, text),
            Err(error) => {
                let body = format!("failed to write the metrics: {error}\n");
                (StatusCode::INTERNAL_SERVER_ERROR, TEXT_CONTENT_TYPE, body)
            }
        },
        _ => {
            let body = "not found. The available paths are /metrics, /healthz and /readyz\n";
            (StatusCode::NOT_FOUND, TEXT_CONTENT_TYPE, body.to_owned())
        }
    }
}

fn readiness_message(state: &OperatorReadinessState) -> String {
    use OperatorReadinessState::{Leading, StandingBy, Starting, Unable};
    match state {
        Starting => "starting".to_owned(),
        StandingBy => "ok: standing by, another operator is the leader".to_owned(),
        Leading => "ok: leading".to_owned(),
        Unable(why) => format!("not ready: {why}"),
    }
}
