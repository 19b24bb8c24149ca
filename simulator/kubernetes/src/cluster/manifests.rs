//! Applies manifests, as `kubectl apply --server-side --force-conflicts` does.

use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;

use super::{Cluster, ClusterError};
use crate::{
    api::{
        ApiError, ApiResponse, ApiServer, Request, Resource, resource::CUSTOM_RESOURCE_DEFINITIONS,
    },
    object::Meta,
};

impl Cluster {
    /// Applies the objects of a YAML or JSON manifest in order, with server-side apply. An object without a namespace
    /// goes to `default`. A new CRD is established at once, so the next document can use it.
    ///
    /// # Errors
    /// If the manifest is empty or invalid, or the API server rejects an object. Earlier objects stay applied.
    pub fn apply(&self, manifest: &str) -> Result<(), ClusterError> {
        parse_manifest(manifest)?.iter().try_for_each(|object| self.apply_document(object))
    }

    /// Like [`Cluster::apply`], for one typed object such as `MyKind::crd()`.
    ///
    /// # Errors
    /// If the API server rejects the object.
    pub fn apply_object(&self, object: &impl Serialize) -> Result<(), ClusterError> {
        let object = serde_json::to_value(object).map_err(|it| ClusterError::Syntax(it.into()))?;
        let mut objects = Vec::new();
        push_objects(object, &mut objects)?;
        objects.iter().try_for_each(|object| self.apply_document(object))
    }

    /// Like [`Cluster::apply_object`], but waits for webhooks.
    #[doc(hidden)]
    pub async fn apply_and_wait(&self, object: &Value) -> Result<(), ClusterError> {
        let resource = self.resource_of(object)?;
        let request = build_apply_request(&resource, object).map_err(rejected(object))?;
        self.send(request).await.map_err(rejected(object))
    }

    /// Starts to delete an object of a manifest. Returns whether it is gone.
    #[doc(hidden)]
    pub async fn delete_and_wait(&self, object: &Value) -> Result<bool, ClusterError> {
        if self.find_live_object(object).is_some_and(|live| !live.is_terminating()) {
            let path =
                object_path(&*self.resource_of(object)?, object).map_err(rejected(object))?;
            let request = http::Request::delete(path).body(bytes::Bytes::new());
            let request =
                request.map_err(|it| rejected(object)(ApiError::bad_request(it.to_string())))?;
            self.send(request).await.map_err(rejected(object))?;
        }
        Ok(self.find_live_object(object).is_none())
    }

    /// Returns the cluster's version of an object of a manifest.
    #[doc(hidden)]
    #[must_use]
    pub fn find_live_object(&self, object: &Value) -> Option<Arc<Value>> {
        let resource = self.resource_of(object).ok()?;
        self.server.api.lock().get(&resource, namespace_of(&resource, object), object.name())
    }

    async fn send(&self, request: Request) -> Result<(), ApiError> {
        let (api, clock) = (&self.server.api, self.server.clock);
        let attempt = |api: &mut ApiServer, now| api.attempt_request(now, &request);
        check_response(ApiServer::run_with_webhooks(api, clock.now(), attempt).await)
    }

    fn resource_of(&self, object: &Value) -> Result<Arc<Resource>, ClusterError> {
        let (api_version, kind) = (object.text("/apiVersion"), object.text("/kind"));
        self.server.api.lock().resource_of_kind(api_version, kind).ok_or_else(|| {
            ClusterError::UnknownKind { api_version: api_version.to_owned(), kind: kind.to_owned() }
        })
    }

    fn apply_document(&self, object: &Value) -> Result<(), ClusterError> {
        let resource = self.resource_of(object)?;
        let (mut api, now) = (self.server.api.lock(), self.server.clock.now());
        let is_crd = resource.id == CUSTOM_RESOURCE_DEFINITIONS.id;
        if is_crd && api.get(&resource, "", object.name()).is_none() {
            return api.install_crd(now, object.clone()).map_err(rejected(object));
        }
        let request = build_apply_request(&resource, object).map_err(rejected(object))?;
        check_response(api.handle(now, &request)).map_err(rejected(object))
    }
}

/// Returns the objects of a YAML or JSON manifest, with the items of a `List` in its place.
///
/// # Errors
/// If the manifest is invalid or empty, or has a document that is not an object.
pub fn parse_manifest(manifest: &str) -> Result<Vec<Value>, ClusterError> {
    // Kubernetes reads YAML 1.1, in which a file mode such as 0644 is an octal number.
    let options = serde_saphyr::options! {
        legacy_octal_numbers: true,
        // The CRDs of some operators take several MiB.
        budget: serde_saphyr::budget! { max_nodes: 5_000_000, max_events: 10_000_000, max_documents: 100_000 },
    };
    let mut documents: Vec<Value> = serde_saphyr::from_multiple_with_options(manifest, options)
        .map_err(|error| ClusterError::Syntax(error.to_string().into()))?;
    documents.retain(|document| !document.is_null());
    if documents.is_empty() {
        return Err(ClusterError::EmptyManifest);
    }
    let mut objects = Vec::new();
    documents.into_iter().try_for_each(|document| push_objects(document, &mut objects))?;
    Ok(objects)
}

fn push_objects(mut document: Value, objects: &mut Vec<Value>) -> Result<(), ClusterError> {
    match (document.text("/apiVersion"), document.text("/kind")) {
        ("", _) | (_, "") => return Err(ClusterError::MissingKind),
        ("v1", "List") => {
            let items = document["items"].as_array_mut().map(std::mem::take).unwrap_or_default();
            items.into_iter().try_for_each(|item| push_objects(item, objects))?;
        }
        _ => objects.push(document),
    }
    Ok(())
}

pub(super) fn rejected(object: &Value) -> impl Fn(ApiError) -> ClusterError {
    |source| {
        let (kind, name) = (object.text("/kind").to_owned(), object.name().to_owned());
        ClusterError::Rejected { kind, name, source: Box::new(source) }
    }
}

fn check_response(response: ApiResponse) -> Result<(), ApiError> {
    match response {
        ApiResponse::Reply(reply) if reply.code >= 300 => {
            let status = reply.json_body();
            let reason = if status["reason"] == "InternalError" { "InternalError" } else { "" };
            Err(ApiError::new(reply.code, reason, status.text("/message")))
        }
        _ => Ok(()),
    }
}

fn namespace_of<'a>(resource: &Resource, object: &'a Value) -> &'a str {
    match (resource.namespaced, object.namespace()) {
        (false, _) => "",
        (true, "") => "default",
        (true, namespace) => namespace,
    }
}

fn object_path(resource: &Resource, object: &Value) -> Result<String, ApiError> {
    let is_path_segment = |text: &str| !text.contains(['/', '?', '#', '%']);
    let (namespace, name) = (object.namespace(), object.name());
    if name.is_empty() || !is_path_segment(name) || !is_path_segment(namespace) {
        return Err(ApiError::bad_request(
            "metadata.name must be set, and the name and namespace \
            must not contain '/', '?', '#' or '%'",
        ));
    }
    let scope = match namespace_of(resource, object) {
        "" => String::new(),
        namespace => format!("/namespaces/{namespace}"),
    };
    Ok(format!("{}{scope}/{}/{name}", resource.api_path(), resource.plural))
}

fn build_apply_request(resource: &Resource, object: &Value) -> Result<Request, ApiError> {
    http::Request::patch(object_path(resource, object)? + "?fieldManager=kubectl&force=true")
        .header(http::header::CONTENT_TYPE, "application/apply-patch+yaml")
        .body(object.to_string().into())
        .map_err(|error| ApiError::bad_request(format!("invalid name or namespace: {error}")))
}
