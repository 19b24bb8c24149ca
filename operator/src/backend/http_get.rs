//! A minimal HTTP GET over an existing connection, and a parser for Prometheus metrics.
//!
//! Invariants: every request is bounded in time and response size.

use std::time::Duration;

use http::{Request, StatusCode, header::HOST};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::{
    body::Bytes,
    client::conn::http1,
    rt::{Read, Write},
};
use tokio::time::timeout;

/// Timeout for the request and its response. A healthy member takes milliseconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum response size. etcd's metrics are about 60 KiB.
const MAX_BODY_BYTES: usize = 4 << 20;

#[derive(Debug, thiserror::Error)]
pub enum HttpGetError {
    /// The connection broke, or the peer does not speak HTTP.
    #[error("failed to GET {path}")]
    Http { path: String, source: hyper::Error },
    /// The status is not 2xx. The response may come from a proxy, such as a service mesh that denies the request.
    #[error("GET {path} returned {status}")]
    Status { path: String, status: StatusCode },
    /// The response body was truncated, too large, or not UTF-8.
    #[error("GET {0} returned no complete, readable response")]
    Body(String),
    #[error("the HTTP request got no answer within {REQUEST_TIMEOUT:?}")]
    Silent,
    #[error("failed to connect")]
    Connect(#[source] std::io::Error),
}

/// Sends a GET request for `path`, returns the body of a 2xx response and closes the connection.
pub async fn http_get<C>(connection: C, host: &str, path: &str) -> Result<String, HttpGetError>
where
    C: Read + Write + Unpin + Send + 'static,
{
    let failed = |source| HttpGetError::Http { path: path.to_owned(), source };
    let unreadable = |_| HttpGetError::Body(path.to_owned());
    let exchange = async {
        let (mut sender, connection) = http1::handshake(connection).await.map_err(failed)?;
        let request = Request::get(path).header(HOST, host).body(Empty::<Bytes>::new());
        let request = request.map_err(|_| HttpGetError::Body(path.to_owned()))?;
        let response = async move {
            let response = sender.send_request(request).await.map_err(failed)?;
            let status = response.status();
            if !status.is_success() {
                return Err(HttpGetError::Status { path: path.to_owned(), status });
            }
            let body = Limited::new(response.into_body(), MAX_BODY_BYTES).collect().await;
            let body = body.map_err(unreadable)?.to_bytes();
            String::from_utf8(body.into()).map_err(|_| HttpGetError::Body(path.to_owned()))
        };
        let (_, response) = futures::join!(connection, response);
        response
    };
    timeout(REQUEST_TIMEOUT, exchange).await.unwrap_or(Err(HttpGetError::Silent))
}

/// Parses the integer value of a metric without labels (Prometheus documentation, "Exposition formats").
#[must_use]
pub(crate) fn parse_metric(page: &str, name: &str) -> Option<u64> {
    parse_sample_value(page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?)
}

/// Returns the value of the metric `name` in `page`, from the sample that has `label` (written as `KEY="VALUE"`).
pub(crate) fn parse_labelled_metric(page: &str, name: &str, label: &str) -> Option<u64> {
    let mut lines = page.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
    lines.find_map(|line| {
        let (labels, value) = line.rsplit_once("} ")?;
        labels.split(',').any(|it| it == label).then(|| parse_sample_value(value))?
    })
}

fn parse_sample_value(value: &str) -> Option<u64> {
    let value: f64 = value.split(' ').next()?.parse().ok()?;
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    (value >= 0.0).then_some(value as u64)
}

#[cfg(test)]
mod tests {
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    async fn get_with_status(status: &str) -> Result<String, HttpGetError> {
        let (client, mut server) = duplex(1024);
        let response = format!("HTTP/1.1 {status}\r\ncontent-length: 4\r\n\r\npage");
        let serve = async {
            server.read_u8().await.expect("a request");
            server.write_all(response.as_bytes()).await.expect("the client reads");
        };
        futures::join!(http_get(TokioIo::new(client), "etcd", "/metrics"), serve).0
    }

    #[tokio::test]
    async fn an_error_page_is_not_returned_as_the_body() {
        assert_eq!(get_with_status("200 OK").await.expect("a body"), "page");
        let denied = get_with_status("403 Forbidden").await;
        assert!(matches!(denied, Err(HttpGetError::Status { status: StatusCode::FORBIDDEN, .. })));
    }

    #[test]
    fn scientific_notation_is_parsed() {
        let page = "# TYPE applied gauge\napplied 1.234567e+06\napplied_total 3\nsmall 42 1700\n";
        assert_eq!(parse_metric(page, "applied"), Some(1_234_567));
        assert_eq!(parse_metric(page, "small"), Some(42));
        assert_eq!(parse_metric(page, "other"), None);
    }

    #[test]
    fn a_value_is_found_by_its_label() {
        let page = "peers{Local=\"a\",Remote=\"b\"} 1\npeers{Local=\"a\",Remote=\"c\"} 0\n";
        let of = |member| parse_labelled_metric(page, "peers", &format!("Remote=\"{member}\""));
        assert_eq!((of("b"), of("c"), of("d")), (Some(1), Some(0), None));
    }
}
