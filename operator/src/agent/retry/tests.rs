//! Tests of downloads from a store whose connections keep breaking.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use futures::TryStreamExt;
use http::{Response, header::RANGE};
use http_body_util::StreamBody;
use hyper::body::Frame;
use object_store::{
    aws::AmazonS3Builder,
    client::{
        HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
        HttpService,
    },
};

use super::*;
use crate::agent::http::SharedClientConnector;

const CONTENT: &[u8] = b"what was written a long time ago, and takes long to come";

#[derive(Debug, thiserror::Error)]
#[error("connection reset")]
struct ConnectionReset;

/// A fake S3 server that resets each connection after `after` bytes. It sends no ETag, so `object_store` does not
/// resume by itself.
#[derive(Debug)]
struct FlakyStore {
    after: usize,
    requests: Arc<AtomicUsize>,
}

#[async_trait]
impl HttpService for FlakyStore {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let from = request.headers().get(RANGE).map_or(0, |range| {
            let range = range.to_str().expect("text");
            let from = range.strip_prefix("bytes=").expect("bytes");
            from.trim_end_matches('-').parse().expect("a number")
        });
        let size = CONTENT.len();
        let to = (from + self.after).min(size);
        let mut frames = vec![Ok(Frame::data(Bytes::from_static(&CONTENT[from..to])))];
        if to < size || self.after == 0 {
            frames.push(Err(HttpError::new(HttpErrorKind::Interrupted, ConnectionReset)));
        }
        let range = format!("bytes {from}-{}/{size}", size - 1);
        let response = Response::builder()
            .status(if from > 0 { 206 } else { 200 })
            .header("content-length", size - from)
            .header("content-range", range);
        let body = HttpResponseBody::new(StreamBody::new(stream::iter(frames)));
        Ok(response.body(body).expect("an answer"))
    }
}

async fn read_all(after: usize) -> (Result<Vec<Bytes>>, usize) {
    let requests = Arc::new(AtomicUsize::new(0));
    let service = FlakyStore { after, requests: Arc::clone(&requests) };
    let store = AmazonS3Builder::new()
        .with_bucket_name("b")
        .with_access_key_id("a")
        .with_secret_access_key("b")
        .with_http_connector(SharedClientConnector(HttpClient::new(service)))
        .build();
    let store: Arc<dyn ObjectStore> = Arc::new(store.expect("a store"));
    let read = read_resumable(&store, &Path::from("a")).try_collect().await;
    (read, requests.load(Ordering::Relaxed))
}

#[tokio::test]
async fn download_resumes_after_every_connection_reset() {
    let (chunks, requests) = read_all(10).await;
    assert_eq!(chunks.expect("a file").concat(), CONTENT);
    assert_eq!(requests, CONTENT.len().div_ceil(10));
}

#[tokio::test]
async fn download_without_progress_fails() {
    let (chunks, requests) = read_all(0).await;
    assert!(chunks.is_err());
    assert_eq!(requests, 1);
}

#[test]
fn retries_are_limited_by_time_not_count() {
    let rule = retry_config(STORE_RETRY_TIMEOUT);
    let least = rule.backoff.init_backoff * u32::try_from(rule.max_retries).expect("a number");
    assert!(least > rule.retry_timeout, "the retry count must not run out before the timeout");
}
