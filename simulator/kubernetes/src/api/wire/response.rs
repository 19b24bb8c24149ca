//! Non-streaming HTTP responses, and negotiation of the response format.

use bytes::Bytes;
use serde_json::Value;

use crate::api::ApiError;

/// A request: method, path with query, headers, and the whole body.
pub type Request = http::Request<Bytes>;

/// A complete, non-streaming HTTP response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// HTTP status code.
    pub code: u16,
    /// Media type of the body.
    pub content_type: &'static str,
    /// The encoded response body.
    pub body: Bytes,
    /// Texts for `Warning` headers.
    pub warnings: Vec<String>,
    /// Seconds for a `Retry-After` header.
    pub retry_after: Option<u64>,
}

impl Reply {
    /// Creates a response with a JSON body.
    #[must_use]
    pub fn json(code: u16, body: &Value) -> Self {
        Self::from_bytes(code, "application/json", encode_json(body))
    }

    /// Creates a response with a plain text body.
    #[must_use]
    pub fn text(code: u16, body: impl Into<String>) -> Self {
        Self::from_bytes(code, "text/plain; charset=utf-8", Bytes::from(body.into()))
    }

    pub(crate) fn from_bytes(code: u16, content_type: &'static str, body: Bytes) -> Self {
        Self { code, content_type, body, warnings: Vec::new(), retry_after: None }
    }

    /// Parses the body as JSON. Returns `null` if it is not JSON.
    #[must_use]
    pub fn value(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

impl From<ApiError> for Reply {
    fn from(refusal: ApiError) -> Self {
        if refusal.is_page_not_found() {
            return Self::text(404, "404 page not found\n");
        }
        let retry = refusal.details().and_then(|details| details["retryAfterSeconds"].as_u64());
        Self {
            retry_after: retry,
            warnings: refusal.warnings.clone(),
            ..Self::json(refusal.code, &refusal.to_status())
        }
    }
}

/// Serializes a value as JSON.
pub(crate) fn encode_json(value: &Value) -> Bytes {
    serde_json::to_vec(value).expect("a JSON value can always be serialized").into()
}

/// The representation of objects that a client requests with `Accept`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseFormat {
    /// Complete objects.
    Whole,
    /// Metadata only, as `PartialObjectMetadata`.
    Metadata,
    /// A `Table`, whose rows include the given part of each object.
    Table(IncludeObject),
}

/// The `includeObject` option: how much of its object each table row contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IncludeObject {
    Nothing,
    Metadata,
    Object,
}

impl ResponseFormat {
    /// Returns the first supported format in an `Accept` header.
    pub(crate) fn negotiate(accept: &str, include: Option<&str>) -> Result<Self, ApiError> {
        let included = match include {
            Some("None") => IncludeObject::Nothing,
            Some("Object") => IncludeObject::Object,
            _ => IncludeObject::Metadata,
        };
        if accept.trim().is_empty() {
            return Ok(Self::Whole);
        }
        let forms = accept.split(',').filter_map(|range| Self::from_media_range(range, included));
        forms.into_iter().next().ok_or_else(|| {
            if accept.starts_with("application/json") {
                let message = "only the following media types are accepted: application/json, application/yaml, application/vnd.kubernetes.protobuf";
                return ApiError::new(406, "NotAcceptable", message);
            }
            let message = "406: Not Acceptable\n\nAvailable representations: application/json, application/yaml, application/vnd.kubernetes.protobuf, application/json;stream=watch, application/vnd.kubernetes.protobuf;stream=watch";
            ApiError::new(406, "NotAcceptable", message).with_details(serde_json::json!({}))
        })
    }

    fn from_media_range(range: &str, included: IncludeObject) -> Option<Self> {
        let mut parts = range.split(';').map(str::trim);
        if !matches!(parts.next()?, "application/json" | "*/*" | "application/*") {
            return None;
        }
        let (mut form, mut version) = (Some(Self::Whole), "v1");
        for (name, value) in parts.filter_map(|part| part.split_once('=')) {
            match (name, value) {
                ("as", "Table") => form = Some(Self::Table(included)),
                ("as", "PartialObjectMetadata" | "PartialObjectMetadataList") => {
                    form = Some(Self::Metadata);
                }
                ("as", _) => form = None,
                ("v", wanted) => version = wanted,
                _ => {}
            }
        }
        form.filter(|_| version == "v1")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_supported_format_is_chosen() {
        let table = ResponseFormat::Table(IncludeObject::Metadata);
        for (accept, expected) in [
            ("", Some(ResponseFormat::Whole)),
            ("*/*", Some(ResponseFormat::Whole)),
            ("application/json", Some(ResponseFormat::Whole)),
            ("application/vnd.kubernetes.protobuf,application/json", Some(ResponseFormat::Whole)),
            ("application/json;as=Table;v=v1;g=meta.k8s.io,application/json", Some(table)),
            (
                "application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json",
                Some(ResponseFormat::Whole),
            ),
            (
                "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
                Some(ResponseFormat::Metadata),
            ),
            ("application/vnd.kubernetes.protobuf", None),
            ("text/html", None),
        ] {
            assert_eq!(ResponseFormat::negotiate(accept, None).ok(), expected, "{accept}");
        }
    }
}
