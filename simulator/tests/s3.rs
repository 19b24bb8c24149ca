//! Compares the simulated S3 server with the responses of moto 5.2.5, recorded in `tests/s3/recorded.txt`.
//!
//! To record them again, start a server with an empty bucket named `backups` and run `RECORD=127.0.0.1:5000 cargo test
//! --workspace --test integration s3::`.

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Uri, header::RANGE};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use simulator::s3::Bucket;
use tokio::net::TcpStream;

const RECORDING_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/s3/recorded.txt");

/// An S3 request as (method, path, `Range` header, body).
type S3Request = (&'static str, &'static str, &'static str, &'static str);

/// The requests that backups make, and some invalid ones. `UPLOAD` is replaced by the latest upload ID.
const REQUESTS: [S3Request; 20] = [
    ("PUT", "/backups/a/b/1.db", "", "hello world"),
    ("PUT", "/backups/a/b/1.json", "", "{}"),
    ("PUT", "/backups/a/c/1.json", "", "{ }"),
    ("HEAD", "/backups/a/b/1.db", "", ""),
    ("GET", "/backups/a/b/1.db", "", ""),
    ("GET", "/backups/a/b/1.db", "bytes=6-", ""),
    ("GET", "/backups/a/b/1.db", "bytes=0-4", ""),
    ("GET", "/backups?list-type=2&prefix=a%2Fb%2F", "", ""),
    ("GET", "/backups?list-type=2&prefix=nothing", "", ""),
    ("POST", "/backups/big?uploads=", "", ""),
    ("PUT", "/backups/big?partNumber=1&uploadId=UPLOAD", "", "one part"),
    ("GET", "/backups/big", "", ""),
    ("DELETE", "/backups/big?uploadId=UPLOAD", "", ""),
    ("GET", "/backups/big", "", ""),
    ("HEAD", "/backups/nothing", "", ""),
    ("DELETE", "/backups/a/b/1.db", "", ""),
    ("GET", "/backups/a/b/1.db", "", ""),
    ("DELETE", "/backups/a/b/1.db", "", ""),
    ("GET", "/nobody?list-type=2&prefix=a", "", ""),
    ("GET", "/backups?list-type=2&prefix=a", "", ""),
];

/// Summarizes a response as its status and either its body or the XML error code, keys, sizes and truncation flag.
fn summarize_response(status: u16, body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let between = |tag: &str| {
        let (open, close) = (format!("<{tag}>"), format!("</{tag}>"));
        let parts = text.split(&open).skip(1);
        let found = parts.filter_map(|rest| rest.split(&close).next());
        found.map(|it| format!(" {tag}={it}")).collect::<String>()
    };
    if text.contains('<') {
        let told = ["Code", "Key", "Size", "IsTruncated"].map(between).concat();
        format!("{status}{told}")
    } else {
        format!("{status} {text}")
    }
}

fn parse_upload_id(body: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(body).into_owned();
    let upload = text.split("<UploadId>").nth(1)?;
    Some(upload.split('<').next()?.to_owned())
}

async fn send_to_real_server(
    address: &str,
    (method, path, range, body): S3Request,
    upload: &str,
) -> (u16, Bytes) {
    let stream = TcpStream::connect(address).await.expect("a server");
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP");
    tokio::spawn(connection);
    let mut request = Request::builder()
        .method(method)
        .uri(path.replace("UPLOAD", upload))
        .header("host", address)
        .header(
            "authorization",
            "AWS4-HMAC-SHA256 Credential=a/20260101/us-east-1/s3/aws4_request",
        );
    if !range.is_empty() {
        request = request.header(RANGE, range);
    }
    let request = request.body(Full::new(Bytes::from(body))).expect("a request");
    let answer = sender.send_request(request).await.expect("an answer");
    let status = answer.status().as_u16();
    (status, answer.into_body().collect().await.expect("a body").to_bytes())
}

fn send_to_simulator(
    bucket: &mut Bucket,
    (method, path, range, body): S3Request,
    upload: &str,
) -> (u16, Bytes) {
    let uri: Uri = path.replace("UPLOAD", upload).parse().expect("a path");
    let method: Method = method.parse().expect("a method");
    let mut headers = HeaderMap::new();
    if !range.is_empty() {
        headers.insert(RANGE, range.parse().expect("a header"));
    }
    let now = Timestamp::UNIX_EPOCH;
    let answer = bucket.handle_request(now, (&method, &uri, &headers), Bytes::from(body));
    (answer.status.as_u16(), answer.body)
}

fn format_exchange((method, path, range, _): S3Request, gist: &str) -> String {
    let range = if range.is_empty() { String::new() } else { format!(" {range}") };
    format!("{method} {path}{range}\n    {}\n", gist.trim_end())
}

#[tokio::test]
async fn simulated_s3_matches_recorded_responses() {
    let mut bucket = Bucket::new("backups");
    let (mut told, mut upload) = (String::new(), String::new());
    let server = std::env::var("RECORD").ok();
    for ask in REQUESTS {
        let (status, body) = match &server {
            Some(address) => send_to_real_server(address, ask, &upload).await,
            None => send_to_simulator(&mut bucket, ask, &upload),
        };
        upload = parse_upload_id(&body).unwrap_or(upload);
        told += &format_exchange(ask, &summarize_response(status, &body));
    }
    if server.is_some() {
        std::fs::write(RECORDING_PATH, told).expect("the recording is writable");
        return;
    }
    let recorded = std::fs::read_to_string(RECORDING_PATH).expect("the recording is readable");
    assert_eq!(told, recorded);
}
