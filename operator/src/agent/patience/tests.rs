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
use crate::agent::http::Given;

const CONTENT: &[u8] = b"what was written a long time ago, and takes long to come";

#[derive(Debug, thiserror::Error)]
#[error("connection reset")]
struct Reset;

/// A fake S3 server that resets each connection after `after` bytes. It sends no ETag, so `object_store` does not
/// resume by itself.
#[derive(Debug)]
struct Breaking {
    after: usize,
    asked: Arc<AtomicUsize>,
}

#[async_trait]
impl HttpService for Breaking {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        let from = request.headers().get(RANGE).map_or(0, |range| {
            let range = range.to_str().expect("text");
            let from = range.strip_prefix("bytes=").expect("bytes");
            from.trim_end_matches('-').parse().expect("a number")
        });
        let size = CONTENT.len();
        let to = (from + self.after).min(size);
        let mut frames = vec![Ok(Frame::data(Bytes::from_static(&CONTENT[from..to])))];
        if to < size || self.after == 0 {
            frames.push(Err(HttpError::new(HttpErrorKind::Interrupted, Reset)));
        }
        let range = format!("bytes {from}-{}/{size}", size - 1);
        let answer = Response::builder()
            .status(if from > 0 { 206 } else { 200 })
            .header("content-length", size - from)
            .header("content-range", range);
        let body = HttpResponseBody::new(StreamBody::new(stream::iter(frames)));
        Ok(answer.body(body).expect("an answer"))
    }
}

async fn read_all(after: usize) -> (Result<Vec<Bytes>>, usize) {
    let asked = Arc::new(AtomicUsize::new(0));
    let service = Breaking { after, asked: Arc::clone(&asked) };
    let store = AmazonS3Builder::new()
        .with_bucket_name("b")
        .with_access_key_id("a")
        .with_secret_access_key("b")
        .with_http_connector(Given(HttpClient::new(service)))
        .build();
    let store: Arc<dyn ObjectStore> = Arc::new(store.expect("a store"));
    let read = read(&store, &Path::from("a")).try_collect().await;
    (read, asked.load(Ordering::Relaxed))
}

#[tokio::test]
async fn a_file_comes_whole_however_often_its_connection_breaks() {
    let (pieces, asked) = read_all(10).await;
    assert_eq!(pieces.expect("a file").concat(), CONTENT);
    assert_eq!(asked, CONTENT.len().div_ceil(10));
}

#[tokio::test]
async fn a_store_that_sends_nothing_is_given_up() {
    let (pieces, asked) = read_all(0).await;
    assert!(pieces.is_err());
    assert_eq!(asked, 1);
}

#[test]
fn time_decides_how_often_a_request_is_tried() {
    let rule = retries(PATIENCE);
    let least = rule.backoff.init_backoff * u32::try_from(rule.max_retries).expect("a number");
    assert!(least > rule.retry_timeout, "the retry count must not run out before the timeout");
}
