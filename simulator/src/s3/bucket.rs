//! An in-memory S3 bucket: objects, multipart uploads, and the request handlers that backups need.
//!
//! Invariants: writes are atomic. A multipart upload is invisible until it is completed.

use std::{collections::BTreeMap, fmt::Write as _};

use bytes::Bytes;
use http::{
    HeaderMap, Method, StatusCode, Uri,
    header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, LAST_MODIFIED, RANGE},
};
use jiff::{Timestamp, tz::TimeZone};
use sha2::{Digest, Sha256};

const MAX_LIST_KEYS: usize = 1000;

type QueryParams = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq, Eq)]
struct StoredObject {
    content: Bytes,
    modified: Timestamp,
}

/// A requirement that uploads carry a checksum or ask for encryption. Tests enable one to simulate a stricter bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadRequirement {
    /// Object Lock is enabled, so every upload and part must have a checksum.
    Retention,
    /// The bucket policy denies uploads without an `x-amz-server-side-encryption` header.
    Encryption,
}

#[derive(Clone, Debug, Default)]
pub struct Bucket {
    name: String,
    rules: Vec<UploadRequirement>,
    objects: BTreeMap<String, StoredObject>,
    /// The parts of each incomplete multipart upload, by upload ID and part number.
    uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    uploads_started: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Response {
    pub status: StatusCode,
    pub headers: Vec<(http::HeaderName, String)>,
    pub body: Bytes,
}

impl S3Response {
    fn new(status: StatusCode) -> Self {
        Self { status, headers: Vec::new(), body: Bytes::new() }
    }

    fn with_header(mut self, header: http::HeaderName, value: impl Into<String>) -> Self {
        self.headers.push((header, value.into()));
        self
    }

    fn with_xml_body(self, body: String) -> Self {
        Self { body: body.into(), ..self.with_header(CONTENT_TYPE, "application/xml") }
    }

    fn from_xml(root_element: &str, content: &str) -> Self {
        let namespace = "http://s3.amazonaws.com/doc/2006-03-01/";
        let body = format!("<{root_element} xmlns=\"{namespace}\">{content}</{root_element}>");
        Self::new(StatusCode::OK).with_xml_body(body)
    }

    #[must_use]
    pub(crate) fn from_error(status: StatusCode, code: &str, message: &str) -> Self {
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        Self::new(status).with_xml_body(body)
    }
}

impl Bucket {
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub fn set_upload_rules(&mut self, rules: &[UploadRequirement]) {
        self.rules = rules.to_vec();
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.objects.keys().map(String::as_str)
    }

    /// Returns the key and content of every object, in key order.
    pub fn objects(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.objects.iter().map(|(key, object)| (key.as_str(), &object.content))
    }

    #[must_use]
    pub fn last_modified(&self, key: &str) -> Option<Timestamp> {
        self.objects.get(key).map(|object| object.modified)
    }

    /// Removes an object directly, bypassing the S3 API, and returns its content.
    pub fn remove(&mut self, key: &str) -> Option<Bytes> {
        self.objects.remove(key).map(|object| object.content)
    }

    /// Stores an object directly, bypassing the S3 API, unless the key exists.
    pub fn insert_if_absent(&mut self, key: &str, content: Bytes, modified: Timestamp) {
        self.objects.entry(key.to_owned()).or_insert(StoredObject { content, modified });
    }

    /// Handles an S3 request for `/BUCKET/KEY`.
    pub fn handle_request(
        &mut self,
        now: Timestamp,
        (method, uri, headers): (&Method, &Uri, &HeaderMap),
        body: Bytes,
    ) -> S3Response {
        let path = percent_decode(uri.path().trim_start_matches('/'));
        let (bucket, key) = path.split_once('/').unwrap_or((&path, ""));
        if bucket != self.name {
            let message = "The specified bucket does not exist";
            return S3Response::from_error(StatusCode::NOT_FOUND, "NoSuchBucket", message);
        }
        let query = parse_query(uri);
        if let Some(rejection) = self.response_if_upload_breaks_rules(method, &query, headers) {
            return rejection;
        }
        match (method, key) {
            (&Method::GET, "") => self.list_objects(&query),
            (&Method::GET | &Method::HEAD, key) => {
                self.get_object(key, headers, method == Method::GET)
            }
            (&Method::DELETE, key) => {
                match query.get("uploadId") {
                    Some(upload) => drop(self.uploads.remove(upload)),
                    None => drop(self.objects.remove(key)),
                }
                S3Response::new(StatusCode::NO_CONTENT)
            }
            (&Method::PUT, key) => self.put_object(now, key, &query, body),
            (&Method::POST, key) => self.handle_multipart_upload(now, key, &query),
            _ => {
                let message = format!("not modelled: {method}");
                S3Response::from_error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", &message)
            }
        }
    }

    /// Returns an error response if an upload lacks a checksum or encryption header that an [`UploadRequirement`] requires.
    /// See "Object Lock considerations" and "Using server-side encryption" in the Amazon S3 documentation.
    fn response_if_upload_breaks_rules(
        &self,
        method: &Method,
        query: &QueryParams,
        headers: &HeaderMap,
    ) -> Option<S3Response> {
        let has_checksum = headers.keys().any(|name| {
            name.as_str().starts_with("x-amz-checksum-") || name.as_str() == "content-md5"
        });
        let starts_upload = match *method {
            Method::PUT => !query.contains_key("uploadId"),
            Method::POST => query.contains_key("uploads"),
            _ => false,
        };
        let denied = starts_upload && !headers.contains_key("x-amz-server-side-encryption");
        let lacks_checksum = method == Method::PUT && !has_checksum;
        if self.rules.contains(&UploadRequirement::Retention) && lacks_checksum {
            let message = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters";
            let status = StatusCode::BAD_REQUEST;
            return Some(S3Response::from_error(status, "InvalidRequest", message));
        }
        (self.rules.contains(&UploadRequirement::Encryption) && denied).then(|| {
            let message = "User is not authorized to perform: s3:PutObject with an explicit deny in a resource-based policy";
            S3Response::from_error(StatusCode::FORBIDDEN, "AccessDenied", message)
        })
    }

    fn put_object(
        &mut self,
        now: Timestamp,
        key: &str,
        query: &QueryParams,
        body: Bytes,
    ) -> S3Response {
        let tag = compute_etag(&body);
        let part = query.get("partNumber").and_then(|it| it.parse().ok());
        match (query.get("uploadId"), part) {
            (Some(upload), Some(part)) => match self.uploads.get_mut(upload) {
                Some(parts) => drop(parts.insert(part, body)),
                None => return no_such_upload_response(),
            },
            _ => drop(
                self.objects.insert(key.to_owned(), StoredObject { content: body, modified: now }),
            ),
        }
        S3Response::new(StatusCode::OK).with_header(ETAG, tag)
    }

    /// Starts or completes a multipart upload. Completing uses all uploaded parts and ignores the request's part list.
    fn handle_multipart_upload(
        &mut self,
        now: Timestamp,
        key: &str,
        query: &QueryParams,
    ) -> S3Response {
        let Some(upload) = query.get("uploadId") else {
            self.uploads_started += 1;
            let upload = format!("upload-{}", self.uploads_started);
            self.uploads.insert(upload.clone(), BTreeMap::new());
            let content = format!("<Key>{}</Key><UploadId>{upload}</UploadId>", escape_xml(key));
            return S3Response::from_xml("InitiateMultipartUploadResult", &content);
        };
        let Some(parts) = self.uploads.remove(upload) else { return no_such_upload_response() };
        let content: Bytes = parts.into_values().flatten().collect::<Vec<u8>>().into();
        let etag = compute_etag(&content);
        self.objects.insert(key.to_owned(), StoredObject { content, modified: now });
        let etag = etag.replace('"', "&quot;");
        S3Response::from_xml("CompleteMultipartUploadResult", &format!("<ETag>{etag}</ETag>"))
    }

    fn get_object(&self, key: &str, headers: &HeaderMap, with_body: bool) -> S3Response {
        let Some(object) = self.objects.get(key) else {
            return no_such_key_response(key, with_body);
        };
        let total = object.content.len();
        let range = headers.get(RANGE).and_then(|range| range.to_str().ok());
        let range = range.and_then(|range| parse_range(range, total));
        let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
        let (from, to) = range.unwrap_or((0, total));
        let content = object.content.slice(from..to);
        let modified = object.modified.to_zoned(TimeZone::UTC);
        let mut response = S3Response::new(status)
            .with_header(ETAG, compute_etag(&object.content))
            .with_header(CONTENT_LENGTH, content.len().to_string())
            .with_header(LAST_MODIFIED, modified.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string());
        if range.is_some() {
            let range = format!("bytes {from}-{}/{total}", to.saturating_sub(1));
            response = response.with_header(CONTENT_RANGE, range);
        }
        if with_body {
            response.body = content;
        }
        response
    }

    fn list_objects(&self, query: &QueryParams) -> S3Response {
        let text = |name: &str| query.get(name).map(String::as_str).unwrap_or_default();
        let (prefix, after) = (text("prefix"), text("continuation-token"));
        let mut found =
            self.objects.iter().filter(|(key, _)| key.starts_with(prefix) && key.as_str() > after);
        let (mut content, mut last) = (String::new(), "");
        for (key, object) in found.by_ref().take(MAX_LIST_KEYS) {
            let etag = compute_etag(&object.content).replace('"', "&quot;");
            // Writing to a string cannot fail.
            let _ = write!(
                content,
                "<Contents><Key>{}</Key><LastModified>{}</LastModified><ETag>{etag}</ETag><Size>{}</Size></Contents>",
                escape_xml(key),
                object.modified,
                object.content.len()
            );
            last = key;
        }
        let more = found.next().is_some();
        let _ = write!(content, "<IsTruncated>{more}</IsTruncated>");
        if more {
            let token = escape_xml(last);
            let _ = write!(content, "<NextContinuationToken>{token}</NextContinuationToken>");
        }
        S3Response::from_xml("ListBucketResult", &content)
    }
}

/// Builds a 404 `NoSuchKey` response. Responses to HEAD have no body.
fn no_such_key_response(key: &str, with_body: bool) -> S3Response {
    let mut response = S3Response::new(StatusCode::NOT_FOUND);
    if with_body {
        let (code, key) = ("<Code>NoSuchKey</Code>", escape_xml(key));
        let message = "<Message>The specified key does not exist.</Message>";
        response.body = format!("<Error>{code}{message}<Key>{key}</Key></Error>").into();
    }
    response
}

fn no_such_upload_response() -> S3Response {
    let message = "The specified multipart upload does not exist.";
    S3Response::from_error(StatusCode::NOT_FOUND, "NoSuchUpload", message)
}

/// Returns an ETag for `content`: a truncated SHA-256, rather than S3's MD5.
fn compute_etag(content: &[u8]) -> String {
    let digest = Sha256::digest(content);
    let hex = digest.iter().take(16).map(|byte| format!("{byte:02x}"));
    format!("\"{}\"", hex.collect::<String>())
}

/// Parses a `Range` header of the form `bytes=FROM-TO` or `bytes=FROM-` into a half-open range.
fn parse_range(range: &str, object_size: usize) -> Option<(usize, usize)> {
    let (from, to) = range.strip_prefix("bytes=")?.split_once('-')?;
    let from = from.parse::<usize>().ok()?;
    let to = to.parse::<usize>().map_or(object_size, |to| to + 1).min(object_size);
    (from <= to).then_some((from, to))
}

fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

fn parse_query(uri: &Uri) -> QueryParams {
    let pairs = uri.query().into_iter().flat_map(|query| query.split('&'));
    pairs
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        // In a query, but not in a path, S3 reads `+` as a space.
        .map(|(name, value)| (percent_decode(name), percent_decode(&value.replace('+', " "))))
        .collect()
}

fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plus_in_a_query_is_a_space() {
        let uri = Uri::from_static("/backups?prefix=a+b%2Bc");
        assert_eq!(parse_query(&uri)["prefix"], "a b+c");
    }
}
