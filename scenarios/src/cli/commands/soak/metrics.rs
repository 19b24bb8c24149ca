//! The Prometheus endpoint of a soak run.
//!
//! Invariant: the server runs on its own thread, so that scrapes do not affect the simulation's determinism.

use std::{convert::Infallible, fmt, io, net::SocketAddr, sync::Arc, thread, time::Duration};

use futures::StreamExt;
use hyper::{
    Response, StatusCode,
    header::{CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use prometheus_client::{
    encoding::text::encode,
    metrics::{counter::ConstCounter, gauge::ConstGauge},
    registry::Registry,
};
use tokio::{
    net::{TcpListener, TcpStream},
    runtime,
    time::{sleep, timeout},
};

use super::checkpoint::SoakCheckpoint;
use crate::cli::memory_usage::memory_kib;

/// The maximum number of concurrent connections. Further ones wait.
const MAX_CONNECTIONS: usize = 16;

/// How long one metrics connection may stay open. The server also pauses this long after a failed `accept`.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

const OPEN_METRICS_CONTENT_TYPE: &str =
    "application/openmetrics-text; version=1.0.0; charset=utf-8";

const NOT_FOUND_MESSAGE: &str = "not found; the metrics are at /metrics\n";

/// The latest soak totals and database size, shared with the metrics server.
#[derive(Clone, Default)]
pub(super) struct SoakMetrics(Arc<Mutex<(SoakCheckpoint, i64)>>);

impl SoakMetrics {
    pub(super) fn update(&self, totals: &SoakCheckpoint, database_bytes: i64) {
        *self.0.lock() = (totals.clone(), database_bytes);
    }

    /// Starts the metrics server on a background thread and returns its bound address.
    pub(super) fn serve(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = runtime.block_on(TcpListener::bind(address))?;
        let (address, metrics) = (listener.local_addr()?, self.clone());
        thread::spawn(move || {
            let accepted =
                futures::stream::poll_fn(|context| listener.poll_accept(context).map(Some));
            runtime.block_on(
                accepted.for_each_concurrent(MAX_CONNECTIONS, |it| metrics.serve_connection(it)),
            );
        });
        Ok(address)
    }

    async fn serve_connection(&self, accepted: io::Result<(TcpStream, SocketAddr)>) {
        // `accept` usually fails because file descriptors ran out. Back off until some are free.
        let Ok((stream, _)) = accepted else { return sleep(CONNECTION_TIMEOUT).await };
        let answer = service_fn(|request| {
            std::future::ready(Ok::<_, Infallible>(self.handle_request(request.uri().path())))
        });
        let connection =
            http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), answer);
        // Ignore errors: the scraper will retry.
        let _ = timeout(CONNECTION_TIMEOUT, connection).await;
    }

    fn handle_request(&self, path: &str) -> Response<String> {
        let (status, kind, body) = match (path == "/metrics").then(|| self.encode_metrics()) {
            Some(Ok(text)) => (StatusCode::OK, OPEN_METRICS_CONTENT_TYPE, text),
            Some(Err(why)) => (StatusCode::INTERNAL_SERVER_ERROR, "text/plain", why.to_string()),
            None => (StatusCode::NOT_FOUND, "text/plain", NOT_FOUND_MESSAGE.to_owned()),
        };
        let mut response = Response::new(body);
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        response
    }

    fn encode_metrics(&self) -> Result<String, fmt::Error> {
        let (reached, database) = self.0.lock().clone();
        let (mut registry, clients) = (Registry::with_prefix("soak"), reached.clients);
        let (seconds, unknown) = (reached.world.as_secs(), clients.unknown);
        for (name, help, count) in [
            (
                "world_seconds",
                "Elapsed seconds of the soak run (simulated time with --world sim). The value \
                 advances in steps, not continuously",
                seconds,
            ),
            (
                "episodes",
                "Completed episodes (rounds of cluster changes and faults)",
                reached.episodes,
            ),
            ("faults", "Faults that were injected", reached.faults),
            ("drills", "Backups that were restored and verified", reached.drills),
            ("acknowledged_writes", "Writes that etcd has acknowledged", clients.acknowledged),
            ("unknown_writes", "Writes without a response, whose outcome is unknown", unknown),
            ("reads", "Successful reads", clients.reads),
            ("failed_reads", "Reads that failed or timed out", clients.failed_reads),
        ] {
            registry.register(name, help, ConstCounter::new(count));
        }
        let gap = clients.longest_stall_ms as f64 / 1000.0;
        let (failed, bytes) = (f64::from(reached.failed.is_some()), database as f64);
        let gauges = [
            ("failed", "Whether the soak run has found a failure", failed),
            ("longest_write_gap_seconds", "Longest time between two acknowledged writes", gap),
            ("database_bytes", "Size of the largest member database in the latest sample", bytes),
        ];
        let memory = memory_kib("self", "VmRSS:").map(|kib| (kib * 1024) as f64);
        let memory =
            memory.map(|bytes| ("resident_memory_bytes", "Resident memory of this process", bytes));
        for (name, help, value) in gauges.into_iter().chain(memory) {
            registry.register(name, help, ConstGauge::new(value));
        }
        let mut text = String::new();
        encode(&mut text, &registry).map(|()| text)
    }
}
