//! The operator's `/metrics`, `/healthz` and `/readyz` endpoints.
//!
//! Liveness depends only on the process itself, because restarting the operator cannot fix an API server outage.
//! Readiness requires the operator to be leading or standing by, with its CRDs installed and its caches synced.

use http::{Method, StatusCode};
use tokio::net::TcpListener;

use crate::{
    backend::http_server::{self, METRICS_PATH, metrics_response},
    metrics::{Metrics, OperatorReadinessState},
};

/// Serves metrics and health probes until the future is dropped.
pub async fn serve(listener: TcpListener, metrics: Metrics) {
    http_server::serve(listener, move |request| match *request.method() {
        Method::GET => handle_get(request.uri().path(), &metrics),
        _ => (StatusCode::METHOD_NOT_ALLOWED, "only GET is supported\n".to_owned()),
    })
    .await;
}

fn handle_get(path: &str, metrics: &Metrics) -> (StatusCode, String) {
    match path {
        "/healthz" => (StatusCode::OK, "ok\n".to_owned()),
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
            (code, format!("{}\n{problem}", readiness_message(&state)))
        }
        METRICS_PATH => metrics_response(metrics.encode_text()),
        _ => {
            let body = "not found. The available paths are /metrics, /healthz and /readyz\n";
            (StatusCode::NOT_FOUND, body.to_owned())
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
