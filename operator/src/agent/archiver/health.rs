//! The log archiver's `/readyz`, `/status` and `/metrics` endpoints.
//!
//! The archiver is ready while the backup store lags the cluster by at most three upload intervals. Its
//! report to the operator is stricter, because the status promises a shorter delay.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use http::StatusCode;
use jiff::Timestamp;
use prometheus_client::{
    encoding::prometheus_text,
    metrics::{counter::ConstCounter, gauge::ConstGauge},
    registry::Registry,
};
use tokio::time::Instant;

use crate::{
    agent::{
        LAST_ARCHIVED_REVISION_METRIC,
        protocol::{ARCHIVER_REPORT_PATH, ArchiverReport},
    },
    backend::http_server::{METRICS_PATH, metrics_response},
};

/// The archiver stays ready while its uploads lag by less than this, however short the upload interval is. This keeps
/// brief delays from failing the readiness probe.
const MIN_READINESS_TIMEOUT: Duration = Duration::from_secs(15);

/// How late an upload may be before the archiver reports a stall.
const LATE_UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(super) struct ArchiverHealth(Arc<Mutex<ArchiveProgress>>);

#[derive(Clone, Copy)]
struct ArchiveProgress {
    /// The upload interval.
    interval: Duration,
    /// When the backup store last had all of the cluster's writes. Initially, when the archiver started.
    at: Instant,
    /// Whether the backup store has caught up with the cluster since the archiver started. Required for readiness.
    has_saved: bool,
    revision: i64,
    bytes: u64,
    /// The time up to which the store has every write.
    stored_until: Option<Timestamp>,
    uninterrupted_since: Option<Timestamp>,
    /// The earliest restorable time, according to the last check of the store.
    window_start: Option<Timestamp>,
    /// Whether that check found that the latest writes cannot be restored.
    is_window_lost: bool,
}

impl ArchiveProgress {
    fn report(&self) -> ArchiverReport {
        let is_late = self.at.elapsed() > self.interval + LATE_UPLOAD_TIMEOUT;
        ArchiverReport {
            stalled_since: self.stored_until.filter(|_| is_late || self.is_window_lost),
            since: self.window_start,
            uninterrupted_since: self.uninterrupted_since,
        }
    }

    fn encode_metrics(&self) -> Result<String, fmt::Error> {
        let mut registry = Registry::default();
        registry.register(
            "etcd_backup_unsaved_seconds",
            "Seconds since the backup store last had all of the cluster's writes",
            ConstGauge::new(self.at.elapsed().as_secs()),
        );
        registry.register(
            LAST_ARCHIVED_REVISION_METRIC,
            "The highest revision that can be restored",
            ConstGauge::new(self.revision),
        );
        registry.register(
            "etcd_backup_stored_bytes",
            "Bytes that this archiver has uploaded",
            ConstCounter::new(self.bytes),
        );
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry)?;
        Ok(text)
    }
}

impl ArchiverHealth {
    pub(super) fn new(interval: Duration) -> Self {
        Self(Arc::new(Mutex::new(ArchiveProgress {
            interval,
            at: Instant::now(),
            has_saved: false,
            revision: 0,
            bytes: 0,
            stored_until: None,
            uninterrupted_since: None,
            window_start: None,
            is_window_lost: false,
        })))
    }

    pub(super) fn record_log_times(&self, stored_until: Timestamp, since: Option<Timestamp>) {
        let mut saved = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (saved.stored_until, saved.uninterrupted_since) = (Some(stored_until), since);
    }

    /// Records the result of a check of the store. `None` means that the latest writes cannot be restored.
    pub(super) fn record_window_start(&self, start: Option<Timestamp>) {
        let mut saved = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (saved.window_start, saved.is_window_lost) = (start, start.is_none());
    }

    /// Records that every write up to `revision` is stored. `bytes` is the total uploaded so far.
    pub(super) fn record_progress(&self, revision: i64, bytes: u64) {
        let mut saved = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *saved = ArchiveProgress { at: Instant::now(), has_saved: true, revision, bytes, ..*saved };
    }

    /// Publishes `revision` on `/metrics` as the highest revision that can be restored. Does not affect readiness.
    pub(super) fn set_restorable_revision(&self, revision: i64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).revision = revision;
    }

    pub(super) fn handle_request(&self, path: &str) -> (StatusCode, String) {
        let saved = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let unsaved = saved.at.elapsed();
        let is_ready =
            saved.has_saved && unsaved <= (saved.interval * 3).max(MIN_READINESS_TIMEOUT);
        match path {
            "/readyz" if is_ready => (StatusCode::OK, "following\n".to_owned()),
            "/readyz" => (
                StatusCode::SERVICE_UNAVAILABLE,
                format!("no writes have been backed up for {unsaved:.0?}\n"),
            ),
            ARCHIVER_REPORT_PATH => (StatusCode::OK, serde_json::json!(saved.report()).to_string()),
            METRICS_PATH => metrics_response(saved.encode_metrics()),
            _ => (
                StatusCode::NOT_FOUND,
                "not found; available paths: /readyz, /status, /metrics\n".into(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::agent::serve_http_connection;

    #[tokio::test(start_paused = true)]
    async fn ready_until_three_intervals_are_missed() {
        let health = ArchiverHealth::new(Duration::from_secs(10));
        let is_ready = || health.handle_request("/readyz").0 == StatusCode::OK;
        assert!(!is_ready());
        health.record_progress(812, 5000);
        assert!(is_ready());
        tokio::time::advance(Duration::from_secs(30)).await;
        assert!(is_ready());
        let metrics = health.handle_request("/metrics").1;
        for line in ["etcd_backup_unsaved_seconds 30\n", "etcd_backup_saved_revision 812\n"] {
            assert!(metrics.contains(line), "{metrics}");
        }
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!is_ready());
    }

    /// Prometheus 3 rejects a response without a content type.
    #[tokio::test(start_paused = true)]
    async fn metrics_are_served_with_their_types_and_content_type() {
        let health = ArchiverHealth::new(Duration::from_secs(10));
        health.record_progress(1_797_000_000_000_001, 5000);
        let (mut client, server) = tokio::io::duplex(4096);
        client.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").await.expect("a request");
        serve_http_connection(server, Arc::new(move |path| health.handle_request(path))).await;
        let mut response = String::new();
        client.read_to_string(&mut response).await.expect("a response");
        for line in [
            "content-type: text/plain; version=0.0.4; charset=utf-8",
            "# TYPE etcd_backup_saved_revision gauge",
            "etcd_backup_saved_revision 1797000000000001",
            "# TYPE etcd_backup_stored_bytes_total counter",
            "etcd_backup_stored_bytes_total 5000",
        ] {
            assert!(response.lines().any(|it| it == line), "no `{line}` in {response}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_upload_is_reported_before_the_archiver_is_unready() {
        let health = ArchiverHealth::new(Duration::from_secs(60));
        health.record_progress(812, 5000);
        health.record_log_times(Timestamp::UNIX_EPOCH, None);
        for (seconds, expected) in [(70, None), (1, Some(Timestamp::UNIX_EPOCH))] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            let report = serde_json::from_str(&health.handle_request(ARCHIVER_REPORT_PATH).1);
            let report: ArchiverReport = report.expect("a report");
            assert_eq!(report.stalled_since, expected);
        }
        assert_eq!(health.handle_request("/readyz").0, StatusCode::OK);
    }
}
