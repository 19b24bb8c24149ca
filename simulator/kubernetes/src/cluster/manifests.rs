//! Applies manifests, as `kubectl apply --server-side --force-conflicts` does.

use serde::Serialize;
use serde_json::Value;

use super::{Cluster, ClusterError};
use crate::{
    api::{ApiError, ApiResponse, Request, Resource, resource::CUSTOM_RESOURCE_DEFINITIONS},
    object::Meta,
};

impl Cluster {
    /// Applies the objects of a YAML or JSON manifest in order, with server-side apply. An object without a namespace
    /// goes to `default`. A new CRD is established at once, so the next document can use it.
    ///
    /// # Errors
    /// If the manifest is empty or invalid, or the API server rejects an object. Earlier objects stay applied.
    pub fn apply(&self, manifest: &str) -> Result<(), ClusterError> {
        // Kubernetes reads YAML 1.1, in which a file mode such as 0644 is an octal number.
        let options = serde_saphyr::options! { legacy_octal_numbers: true };
        let mut documents: Vec<Value> = serde_saphyr::from_multiple_with_options(manifest, options)
            .map_err(|error| ClusterError::Syntax(error.to_string().into()))?;
        documents.retain(|document| !document.is_null());
        if documents.is_empty() {
            return Err(ClusterError::EmptyManifest);
        }
        documents.iter().try_for_each(|document| self.apply_document(document))
    }

    /// Like [`Cluster::apply`], for one typed object such as `MyKind::crd()`.
    ///
    /// # Errors
    /// If the API server rejects the object.
    pub fn apply_object(&self, object: &impl Serialize) -> Result<(), ClusterError> {
        let object = serde_json::to_value(object).map_err(|it| ClusterError::Syntax(it.into()))?;
        self.apply_document(&object)
    }

    fn apply_document(&self, object: &Value) -> Result<(), ClusterError> {
        let (api_version, kind) = (object.text("/apiVersion"), object.text("/kind"));
        if api_version.is_empty() || kind.is_empty() {
            return Err(ClusterError::MissingKind);
        }
        if (api_version, kind) == ("v1", "List") {
            return object.items("/items").iter().try_for_each(|item| self.apply_document(item));
        }
        let mut api = self.server.api.lock();
        let now = self.server.clock.now();
        let Some(resource) = api.resource_of_kind(api_version, kind) else {
            let (api_version, kind) = (api_version.to_owned(), kind.to_owned());
            return Err(ClusterError::UnknownKind { api_version, kind });
        };
        let rejected = |source: ApiError| {
            let (kind, name) = (kind.to_owned(), object.name().to_owned());
            ClusterError::Rejected { kind, name, source: Box::new(source) }
        };
        let is_crd = resource.id == CUSTOM_RESOURCE_DEFINITIONS.id;
        if is_crd && api.get(&resource, "", object.name()).is_none() {
            return api.install_crd(now, object.clone()).map_err(rejected);
        }
        let request = build_apply_request(&resource, object).map_err(rejected)?;
        match api.handle(now, &request) {
            ApiResponse::Reply(reply) if reply.code >= 300 => {
                let status = reply.json_body();
                Err(rejected(ApiError::new(reply.code, "", status.text("/message"))))
            }
            _ => Ok(()),
        }
    }
}

fn build_apply_request(resource: &Resource, object: &Value) -> Result<Request, ApiError> {
    let is_path_segment = |text: &str| !text.contains(['/', '?', '#', '%']);
    let (namespace, name) = (object.namespace(), object.name());
    if name.is_empty() || !is_path_segment(name) || !is_path_segment(namespace) {
        return Err(ApiError::bad_request(
            "metadata.name must be set, and the name and namespace \
            must not contain '/', '?', '#' or '%'",
        ));
    }
    let scope = match (resource.namespaced, namespace) {
        (false, _) => String::new(),
        (true, "") => "/namespaces/default".to_owned(),
        (true, namespace) => format!("/namespaces/{namespace}"),
    };
    let (root, plural) = (resource.api_path(), &resource.plural);
    http::Request::patch(format!("{root}{scope}/{plural}/{name}?fieldManager=kubectl&force=true"))
        .header(http::header::CONTENT_TYPE, "application/apply-patch+yaml")
        .body(object.to_string().into())
        .map_err(|error| ApiError::bad_request(format!("invalid name or namespace: {error}")))
}
