//! A stand-in for the Kubernetes API server, with only what the operator uses, over plain HTTP.
//!
//! It does not validate objects, add defaults or track field managers. A server-side apply to the `status` subresource
//! replaces the whole status. Any other apply is treated as a merge patch.

use std::{collections::BTreeMap, convert::Infallible, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, Method, Request, Response, StatusCode, header, request::Parts};
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    time::{Instant, timeout_at},
};

use super::{
    store::{Store, StoredObject, object_key, str_or_empty},
    workloads,
    world::{ScaleBenchmarkState, SharedWorld},
};

/// The maximum number of events per chunk of a watch response. Keeps a long backlog from delaying other requests.
const EVENTS_PER_CHUNK: usize = 64;

type Body = UnsyncBoxBody<Bytes, Infallible>;

/// The code and reason of a Kubernetes `Status`.
struct ApiErrorStatus(StatusCode, &'static str);

const NOT_FOUND: ApiErrorStatus = ApiErrorStatus(StatusCode::NOT_FOUND, "NotFound");

struct ApiRequest {
    method: Method,
    resource: String,
    namespace: String,
    name: String,
    subresource: String,
    query: BTreeMap<String, String>,
    is_apply: bool,
    wants_metadata: bool,
}

impl ApiRequest {
    fn parse(head: &Parts) -> Self {
        let path = head.uri.path();
        let prefix_length = if path.starts_with("/api/") { 3 } else { 4 };
        let segments: Vec<&str> = path.split('/').skip(prefix_length).collect();
        let (namespace, rest) = match segments.as_slice() {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            rest => ("", rest),
        };
        let segment = |index: usize| rest.get(index).copied().unwrap_or_default().to_owned();
        let pairs = head.uri.query().unwrap_or_default().split('&');
        let pairs = pairs.filter_map(|pair| pair.split_once('='));
        let header_has = |name: header::HeaderName, part: &str| {
            let value = head.headers.get(name).and_then(|it| it.to_str().ok());
            value.is_some_and(|it| it.contains(part))
        };
        Self {
            method: head.method.clone(),
            resource: segment(0),
            namespace: namespace.to_owned(),
            name: segment(1),
            subresource: segment(2),
            query: pairs.map(|(key, value)| (key.to_owned(), percent_decode(value))).collect(),
            is_apply: header_has(header::CONTENT_TYPE, "apply-patch"),
            wants_metadata: header_has(header::ACCEPT, "as=PartialObjectMetadata"),
        }
    }

    fn query_parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    fn is_watch(&self) -> bool {
        self.query_parameter("watch") == "true"
    }

    fn store_key(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    /// Returns the prefix of the store keys (`NAMESPACE/NAME`) that this list or watch request covers.
    fn store_key_prefix(&self) -> String {
        if self.namespace.is_empty() { String::new() } else { format!("{}/", self.namespace) }
    }

    fn response_json<'a>(&self, object: &'a StoredObject) -> &'a str {
        if self.wants_metadata { &object.metadata_json } else { &object.json }
    }
}

fn percent_decode(encoded: &str) -> String {
    percent_encoding::percent_decode_str(encoded).decode_utf8_lossy().into_owned()
}

/// Serves requests until accepting a connection fails.
pub(super) async fn serve(listener: TcpListener, world: SharedWorld) -> io::Result<Infallible> {
    loop {
        let (connection, _) = listener.accept().await?;
        connection.set_nodelay(true)?;
        let world = Arc::clone(&world);
        let service = service_fn(move |request| respond(Arc::clone(&world), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(connection), service));
    }
}

async fn respond(world: SharedWorld, request: Request<Incoming>) -> hyper::Result<Response<Body>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let request = ApiRequest::parse(&head);
    let verb = if request.is_watch() { "WATCH" } else { request.method.as_str() };
    world.lock().record_request(verb, &request.resource, &request.name);
    if request.is_watch() {
        return Ok(Response::new(watch(world, request)));
    }
    let result = execute_request(&mut world.lock(), &request, &body);
    let (code, json) = match result {
        Ok(json) => (StatusCode::OK, json),
        Err(ApiErrorStatus(code, reason)) => {
            let status = json!({
                "apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code.as_u16(),
                "reason": reason, "message": format!("{reason}: {} {}", request.resource, request.store_key()),
            });
            (code, status.to_string())
        }
    };
    let mut response = Response::new(Full::new(Bytes::from(json)).boxed_unsync());
    *response.status_mut() = code;
    let content_type = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    Ok(response)
}

fn execute_request(
    world: &mut ScaleBenchmarkState,
    request: &ApiRequest,
    body: &[u8],
) -> Result<String, ApiErrorStatus> {
    let (store, resource) = (&mut world.store, request.resource.as_str());
    let object = match request.method.as_str() {
        "GET" if request.name.is_empty() => return Ok(list(store, request)),
        "GET" => store.get(resource, &request.store_key()).ok_or(NOT_FOUND)?,
        "DELETE" => store.delete(resource, &request.store_key()).ok_or(NOT_FOUND)?,
        _ => {
            let sent = serde_json::from_slice::<Value>(body).ok().filter(Value::is_object);
            let sent = sent.ok_or(ApiErrorStatus(StatusCode::BAD_REQUEST, "BadRequest"))?;
            if !request.query_parameter("dryRun").is_empty() {
                return Ok(sent.to_string());
            }
            match store.get(resource, &request.store_key()) {
                Some(before) => update(store, request, before, sent)?,
                None => create(store, request, &sent)?,
            }
        }
    };
    if request.method != Method::GET && matches!(resource, "statefulsets" | "pods") {
        workloads::sync_stateful_set(world, &object.key);
    }
    Ok(request.response_json(&object).to_owned())
}

fn create(
    store: &mut Store,
    request: &ApiRequest,
    request_body: &Value,
) -> Result<Arc<StoredObject>, ApiErrorStatus> {
    let may_create = request.method == Method::POST || request.is_apply;
    if !may_create || !request.subresource.is_empty() {
        return Err(NOT_FOUND);
    }
    let mut object = json!({});
    json_patch::merge(&mut object, request_body);
    let metadata = &mut object["metadata"];
    if !request.namespace.is_empty() {
        metadata["namespace"] = json!(request.namespace);
    }
    if metadata["name"].is_null() {
        let prefix = str_or_empty(&metadata["generateName"]).to_owned();
        metadata["name"] = json!(format!("{prefix}{}", store.latest_resource_version()));
    }
    if store.get(&request.resource, &object_key(&object)).is_some() {
        return Err(ApiErrorStatus(StatusCode::CONFLICT, "AlreadyExists"));
    }
    Ok(store.put(&request.resource, object))
}

fn update(
    store: &mut Store,
    request: &ApiRequest,
    stored: Arc<StoredObject>,
    mut request_body: Value,
) -> Result<Arc<StoredObject>, ApiErrorStatus> {
    let before = stored.parse();
    for field in ["uid", "resourceVersion"] {
        let expected = &request_body["metadata"][field];
        if !expected.is_null() && *expected != before["metadata"][field] {
            return Err(ApiErrorStatus(StatusCode::CONFLICT, "Conflict"));
        }
        // A null in the patch would remove the field.
        request_body["metadata"][field] = before["metadata"][field].clone();
    }
    let mut after = before.clone();
    if request.subresource == "status" {
        if request.is_apply {
            after["status"] = Value::Null;
        }
        json_patch::merge(&mut after["status"], &request_body["status"]);
    } else if request.method == Method::PUT {
        after = request_body;
    } else {
        json_patch::merge(&mut after, &request_body);
    }
    if after == before {
        return Ok(stored);
    }
    if after["spec"] != before["spec"] {
        let generation = before["metadata"]["generation"].as_u64().unwrap_or_default();
        after["metadata"]["generation"] = json!(generation + 1);
    }
    Ok(store.put(&request.resource, after))
}

/// Returns one page of a list response. Every page reports the resource version of the first page, so a watch that
/// starts from that version also sees the changes made between pages.
fn list(store: &Store, request: &ApiRequest) -> String {
    let (prefix, current) =
        (request.store_key_prefix(), store.latest_resource_version().to_string());
    // The token is `VERSION:KEY`: the first page's resource version and the last key returned.
    let token = request.query_parameter("continue").split_once(':');
    let (version, last_key) = token.unwrap_or((current.as_str(), prefix.as_str()));
    let limit = request.query_parameter("limit").parse().unwrap_or(usize::MAX);
    let selector = request.query_parameter("labelSelector");
    let mut objects = store
        .objects_after_key(&request.resource, last_key)
        .take_while(|it| it.key.starts_with(&prefix))
        .filter(|it| it.matches(selector));
    let page: Vec<_> = objects.by_ref().take(limit).collect();
    let mut metadata = json!({"resourceVersion": version});
    if let Some(last) = page.last().filter(|_| page.len() == limit && objects.next().is_some()) {
        metadata["continue"] = json!(format!("{version}:{}", last.key));
    }
    let items = page.iter().map(|it| request.response_json(it)).collect::<Vec<_>>().join(",");
    format!(r#"{{"apiVersion":"v1","kind":"List","metadata":{metadata},"items":[{items}]}}"#)
}

struct Watch {
    world: SharedWorld,
    request: ApiRequest,
    /// The resource version of the last event that this watch has sent or filtered out.
    version: u64,
    changed: tokio::sync::watch::Receiver<()>,
    deadline: Instant,
}

impl Watch {
    async fn next_chunk(&mut self) -> Option<Bytes> {
        while Instant::now() < self.deadline {
            let events = self.take_events();
            if !events.is_empty() {
                return Some(events.into());
            }
            timeout_at(self.deadline, self.changed.changed()).await.ok()?.ok()?;
        }
        None
    }

    fn take_events(&mut self) -> String {
        let (world, request) = (self.world.lock(), &self.request);
        let (prefix, selector) =
            (request.store_key_prefix(), request.query_parameter("labelSelector"));
        let mut events = Vec::new();
        for (kind, object) in world.store.changes_after(&request.resource, self.version) {
            if events.len() == EVENTS_PER_CHUNK {
                break;
            }
            self.version = object.version;
            if object.key.starts_with(&prefix) && object.matches(selector) {
                let json = request.response_json(object);
                events.push(format!("{{\"type\":\"{kind}\",\"object\":{json}}}\n"));
            }
        }
        events.concat()
    }
}

fn watch(world: SharedWorld, request: ApiRequest) -> Body {
    let changed = world.lock().store.subscribe(&request.resource);
    let version = request.query_parameter("resourceVersion").parse().unwrap_or(0);
    let seconds = request.query_parameter("timeoutSeconds").parse().unwrap_or(300);
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let watch = Watch { world, request, version, changed, deadline };
    let chunks = stream::unfold(watch, |mut watch| async move {
        let chunk = watch.next_chunk().await?;
        Some((Ok::<_, Infallible>(Frame::data(chunk)), watch))
    });
    StreamBody::new(chunks).boxed_unsync()
}
