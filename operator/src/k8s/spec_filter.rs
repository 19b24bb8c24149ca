//! Removes oversized and deeply nested specs from API responses, before they are parsed.
//!
//! The CRDs accept almost any spec, so one object could break the operator. Parsing a spec can take 200 times its size
//! in memory. A spec that exceeds serde_json's recursion limit makes the whole list response unreadable.
//!
//! The filter replaces such a spec with a placeholder ([`OversizedSpec`]), so that only that object is reported as
//! invalid. `managedFields` mirror the spec's structure, so the filter reduces them to the time of a restore request.
//!
//! Invariants: the filter streams, and buffers at most [`MAX_SPEC_BYTES`] however large the response is.

use bytes::Bytes;
use http::Request;
use http_body_util::BodyExt;
use jiff::Timestamp;
use kube::{Client, client::Body};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The maximum size of a spec as JSON. It must stay below Kubernetes' limit of 256 KiB for all annotations of an
/// object, because the operator records the last valid spec in an annotation.
pub(crate) const MAX_SPEC_BYTES: usize = 240 << 10;
/// The maximum nesting depth of a spec's JSON, where the spec itself is level 1. Valid specs have up to 15 levels.
pub(crate) const MAX_SPEC_DEPTH: usize = 64;

/// The maximum total number of fields and array items in a spec, including nested ones. This limits memory use, because
/// each takes up to 300 bytes once parsed.
pub(crate) const MAX_SPEC_FIELDS_AND_ITEMS: usize = 5000;

/// How `managedFields` name the annotation that requests an in-place restore.
pub(crate) const RESTORE_REQUEST_FIELD: &str = "f:etcd.etcd.io/restore";

const API_GROUP_PATH: &str = "/apis/etcd.etcd.io/";
/// The only JSON key of the placeholder that replaces an oversized spec. Its value is an [`OversizedSpec`].
const OVERSIZED_SPEC_PLACEHOLDER_KEY: &str = "etcd.etcd.io/over-limit";

/// Describes a spec that was too large or too deep to be parsed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OversizedSpec {
    bytes: usize,
    depth: usize,
    values: usize,
    /// Whether the spec contains the string `encryption` or an age public key, a sign that backups are to be encrypted.
    pub(crate) mentions_encryption: bool,
}

/// Whether JSON from another source than a spec, such as an annotation, is as safe to parse as a spec.
pub(crate) fn is_within_spec_limits(text: &str) -> bool {
    let values = || text.bytes().filter(|it| matches!(it, b'{' | b'[' | b',')).count();
    text.len() <= MAX_SPEC_BYTES && values() <= MAX_SPEC_FIELDS_AND_ITEMS
}

impl OversizedSpec {
    /// Parses the placeholder that replaces an oversized spec in filtered API responses. Returns `None` if `spec` is a
    /// normal spec.
    pub(crate) fn from_spec(spec: &Value) -> Option<Self> {
        Self::deserialize(spec.get(OVERSIZED_SPEC_PLACEHOLDER_KEY)?).ok()
    }

    pub(crate) fn message(&self) -> String {
        let Self { bytes, depth, values, .. } = self;
        if *depth > MAX_SPEC_DEPTH {
            return format!("spec is nested {depth} levels deep: the maximum is {MAX_SPEC_DEPTH}");
        }
        if *bytes <= MAX_SPEC_BYTES {
            return format!(
                "spec has {values} JSON values: the maximum is {MAX_SPEC_FIELDS_AND_ITEMS}"
            );
        }
        let kib = MAX_SPEC_BYTES >> 10;
        format!("spec has {bytes} bytes as JSON: the maximum is {MAX_SPEC_BYTES} ({kib} KiB)")
    }

    fn is_over_limit(&self) -> bool {
        self.bytes > MAX_SPEC_BYTES
            || self.depth > MAX_SPEC_DEPTH
            || self.values > MAX_SPEC_FIELDS_AND_ITEMS
    }
}

/// Wraps `client` so that oversized specs of the operator's custom resources are replaced with a placeholder before
/// they are parsed. Also reduces the `managedFields` of those resources.
#[must_use]
pub fn with_oversized_spec_filter(client: &Client) -> Client {
    let inner = client.clone();
    let filtered = move |request: Request<Body>| {
        let inner = inner.clone();
        async move {
            let mut filter =
                request.uri().path().starts_with(API_GROUP_PATH).then(OversizedSpecFilter::default);
            let response = inner.send(request).await?;
            Ok::<_, kube::Error>(response.map(move |body| {
                body.map_frame(move |frame| match &mut filter {
                    Some(filter) => frame.map_data(|chunk| filter.filter_chunk(&chunk)),
                    None => frame,
                })
            }))
        }
    };
    Client::new(tower::service_fn(filtered), client.default_namespace())
}

/// A JSON key that the filter must recognize to find `spec` and `metadata.managedFields` in an API response. `Other`
/// stands for any other key, and for values without a key (the root and array elements).
#[derive(Clone, Copy, Default)]
enum JsonKey {
    Items,
    Object,
    Metadata,
    ManagedFields,
    Spec,
    #[default]
    Other,
}

impl JsonKey {
    fn from_name(name: &[u8]) -> Self {
        match name {
            b"items" => Self::Items,
            b"object" => Self::Object,
            b"metadata" => Self::Metadata,
            b"managedFields" => Self::ManagedFields,
            b"spec" => Self::Spec,
            _ => Self::Other,
        }
    }
}

/// Scans JSON byte by byte. Tracks whether the current byte is inside a string, and keeps the first bytes of the latest
/// string.
#[derive(Default)]
struct JsonStringScanner {
    is_open: bool,
    is_escaped: bool,
    start: Vec<u8>,
}

impl JsonStringScanner {
    /// How many bytes of each JSON string are kept. This is longer than any key or time that the filter looks for.
    const MAX_STRING_PREFIX_BYTES: usize = 24;

    /// Advances the scanner by one byte of JSON text. Returns whether that byte is part of a string literal, counting
    /// the literal's quotes.
    fn scan_byte_and_check_in_string(&mut self, byte: u8) -> bool {
        if !self.is_open {
            self.is_open = byte == b'"';
            if self.is_open {
                self.start.clear();
            }
            return self.is_open;
        }
        self.is_open = self.is_escaped || byte != b'"';
        self.is_escaped = !self.is_escaped && byte == b'\\';
        if self.is_open && self.start.len() < Self::MAX_STRING_PREFIX_BYTES {
            self.start.push(byte);
        }
        true
    }

    fn is_last_string_an_encryption_hint(&self) -> bool {
        let text = &self.start;
        !self.is_open && (text.starts_with(b"age1") || text.eq_ignore_ascii_case(b"encryption"))
    }
}

/// A spec or `managedFields` value that is being read. It is buffered until its end, when its size is known.
#[derive(Default)]
struct BufferedJsonValue {
    is_spec: bool,
    text: Vec<u8>,
    depth: usize,
    measured: OversizedSpec,
    request: RestoreRequestTime,
}

/// Finds the last time in the entries of `managedFields` that own the restore annotation.
#[derive(Default)]
struct RestoreRequestTime {
    time_of_entry: Option<Timestamp>,
    is_owned_by_entry: bool,
    latest: Option<Timestamp>,
}

impl RestoreRequestTime {
    /// The depth of an entry's own fields.
    const ENTRY_DEPTH: usize = 2;

    fn read_string(&mut self, text: &[u8], depth: usize) {
        self.is_owned_by_entry |= text == RESTORE_REQUEST_FIELD.as_bytes();
        let time = (depth == Self::ENTRY_DEPTH).then(|| str::from_utf8(text).ok()?.parse().ok());
        self.time_of_entry = time.flatten().or(self.time_of_entry);
    }

    fn end_entry(&mut self) {
        let time = self.time_of_entry.filter(|_| self.is_owned_by_entry);
        *self = Self { latest: self.latest.max(time), ..Self::default() };
    }

    fn to_managed_fields(&self) -> Value {
        let fields = json!({"f:metadata": {"f:annotations": {RESTORE_REQUEST_FIELD: {}}}});
        self.latest.iter().map(|time| json!({"time": time, "fieldsV1": fields})).collect()
    }
}

impl BufferedJsonValue {
    fn push(&mut self, byte: u8, is_in_string: bool) {
        match byte {
            b'{' | b'[' if !is_in_string => self.depth += 1,
            b'}' | b']' if !is_in_string => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        if !is_in_string && self.depth < RestoreRequestTime::ENTRY_DEPTH {
            self.request.end_entry();
        }
        // Each value in an object or array follows either the opening bracket or a comma.
        self.measured.values += usize::from(!is_in_string && matches!(byte, b'{' | b'[' | b','));
        self.measured.bytes += 1;
        self.measured.depth = self.measured.depth.max(self.depth);
        if self.is_spec && !self.measured.is_over_limit() {
            self.text.push(byte);
        }
    }

    fn into_filtered_json(self) -> Vec<u8> {
        match (self.is_spec, self.measured.is_over_limit()) {
            (false, _) => self.request.to_managed_fields().to_string().into_bytes(),
            (true, true) => {
                json!({OVERSIZED_SPEC_PLACEHOLDER_KEY: self.measured}).to_string().into_bytes()
            }
            (true, false) => self.text,
        }
    }
}

/// Removes oversized specs from one API response: an object, a list, or a stream of watch events.
#[derive(Default)]
struct OversizedSpecFilter {
    strings: JsonStringScanner,
    /// The JSON path from the root to the current position, with one key per enclosing object or array.
    path: Vec<JsonKey>,
    /// The key of the value that is being read.
    key: JsonKey,
    held: Option<BufferedJsonValue>,
}

impl OversizedSpecFilter {
    fn filter_chunk(&mut self, chunk: &[u8]) -> Bytes {
        let mut output = Vec::with_capacity(chunk.len());
        for &byte in chunk {
            let is_in_string = self.strings.scan_byte_and_check_in_string(byte);
            let ends_value = !is_in_string && matches!(byte, b',' | b'}');
            if let Some(held) = self.held.take_if(|held| ends_value && held.depth == 0) {
                output.extend(held.into_filtered_json());
            }
            if let Some(held) = &mut self.held {
                held.push(byte, is_in_string);
                if !held.is_spec && is_in_string && !self.strings.is_open {
                    held.request.read_string(&self.strings.start, held.depth);
                }
                held.measured.mentions_encryption |=
                    is_in_string && self.strings.is_last_string_an_encryption_hint();
                continue;
            }
            output.push(byte);
            if !is_in_string {
                self.track_json_path(byte);
            }
        }
        output.into()
    }

    fn track_json_path(&mut self, byte: u8) {
        match byte {
            b'{' | b'[' => self.path.push(std::mem::take(&mut self.key)),
            b'}' | b']' => {
                self.path.pop();
                self.key = JsonKey::Other;
            }
            b':' => {
                self.key = JsonKey::from_name(&self.strings.start);
                let is_spec = matches!(self.key, JsonKey::Spec);
                self.held = self
                    .is_spec_or_managed_fields()
                    .then(|| BufferedJsonValue { is_spec, ..BufferedJsonValue::default() });
            }
            _ => {}
        }
    }

    fn is_spec_or_managed_fields(&self) -> bool {
        let within_resource = match self.path.as_slice() {
            [_, JsonKey::Items, _, rest @ ..]
            | [_, JsonKey::Object, rest @ ..]
            | [_, rest @ ..] => rest,
            [] => return false,
        };
        matches!(
            (within_resource, self.key),
            ([], JsonKey::Spec) | ([JsonKey::Metadata], JsonKey::ManagedFields)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter_in_chunks(text: &str, chunk_size: usize) -> String {
        let mut filter = OversizedSpecFilter::default();
        let chunks = text.as_bytes().chunks(chunk_size);
        String::from_utf8(chunks.flat_map(|it| filter.filter_chunk(it)).collect()).unwrap()
    }

    fn filtered_spec(spec: &str) -> Value {
        let text = filter_in_chunks(&format!(r#"{{"spec":{spec},"status":{{}}}}"#), 4096);
        serde_json::from_str::<Value>(&text).unwrap()["spec"].take()
    }

    fn nested(depth: usize) -> String {
        format!("{}1{}", r#"{"a":"#.repeat(depth), "}".repeat(depth))
    }

    #[test]
    fn objects_within_the_limits_pass_unchanged_wherever_a_chunk_ends() {
        let metadata = json!({"annotations": {"spec": "\\\"spec\":{[", "managedFields": "}"}});
        let object = json!({"metadata": metadata, "spec": {"a": ["},\\", {"spec": 1}]}});
        let event = json!({"type": "ADDED", "object": object});
        let list = json!({"items": [object, object]});
        let text = format!("{object}{list:#}{event}\n{event}\nnot JSON }}");
        for chunk_size in 1..40 {
            assert_eq!(filter_in_chunks(&text, chunk_size), text);
        }
    }

    #[test]
    fn a_deep_object_is_replaced_in_a_list_and_in_a_watch_event() {
        let deep = nested(5000);
        let bad =
            format!(r#"{{"metadata":{{"managedFields":[{deep}],"name":"a"}},"spec":{deep}}}"#);
        let list = format!(r#"{{"items":[{bad},{{"spec":{{"size":3}}}}]}}"#);
        let list: Value = serde_json::from_str(&filter_in_chunks(&list, 7)).unwrap();
        let event = format!(r#"{{"type":"ADDED","object":{bad}}}"#);
        let event: Value = serde_json::from_str(&filter_in_chunks(&event, 7)).unwrap();
        assert_eq!(list["items"][1], json!({"spec": {"size": 3}}));
        for object in [&list["items"][0], &event["object"]] {
            assert_eq!(object["metadata"], json!({"managedFields": [], "name": "a"}));
            let message = OversizedSpec::from_spec(&object["spec"]).unwrap().message();
            assert_eq!(message, "spec is nested 5000 levels deep: the maximum is 64");
        }
    }

    #[test]
    fn the_limits_are_exact() {
        let is_replaced = |spec: String| OversizedSpec::from_spec(&filtered_spec(&spec)).is_some();
        let of_size = |bytes: usize| format!(r#"{{"a":"{}"}}"#, "x".repeat(bytes - 8));
        assert!(!is_replaced(of_size(MAX_SPEC_BYTES)) && is_replaced(of_size(MAX_SPEC_BYTES + 1)));
        assert!(!is_replaced(nested(MAX_SPEC_DEPTH)) && is_replaced(nested(MAX_SPEC_DEPTH + 1)));
        let of_values = |count: usize| json!({"a": vec![1; count - 1]}).to_string();
        assert!(!is_replaced(of_values(MAX_SPEC_FIELDS_AND_ITEMS)));
        assert!(is_replaced(of_values(MAX_SPEC_FIELDS_AND_ITEMS + 1)));
    }

    #[test]
    fn a_request_for_encryption_survives_the_replacement() {
        let mentions = |backup: &str| {
            let spec = filtered_spec(&format!(r#"{{"a":{},"backup":{backup}}}"#, nested(100)));
            OversizedSpec::from_spec(&spec).unwrap().mentions_encryption
        };
        assert!(mentions(r#"{"encryption":{}}"#) && mentions(r#"{"encrypt":"age1abc"}"#));
        assert!(!mentions(r#"{"schedule":"@daily"}"#));
    }
}
