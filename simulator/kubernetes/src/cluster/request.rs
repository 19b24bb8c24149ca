//! Describes an HTTP request in the terms of RBAC: verb, resource and name.

use std::fmt;

use serde_json::Value;

use crate::{
    api::{Request, protobuf_to_json},
    object::Meta,
};

const EXEC_RESOURCE: &str = "pods/exec";

/// The verb of an API request, as RBAC names it. A server-side apply is a `Patch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    Get,
    List,
    Watch,
    Create,
    Update,
    Patch,
    Delete,
    DeleteCollection,
}

impl Verb {
    pub(super) fn is_write(self) -> bool {
        !matches!(self, Self::Get | Self::List | Self::Watch)
    }
}

/// A request that a controller made. It displays like `patch deployments/status default/web`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ApiRequest {
    pub verb: Verb,
    /// The API group; empty for the core group.
    pub group: String,
    /// The plural name with any subresource, such as `pods` or `deployments/status`.
    pub resource: String,
    /// The namespace, or `None` for a cluster-wide request.
    pub namespace: Option<String>,
    /// The object's name. `None` for a request to a collection, and for a create with `generateName`.
    pub name: Option<String>,
}

impl ApiRequest {
    /// Parses an HTTP request. Returns `None` for a non-resource request, such as API discovery.
    pub(super) fn from_http(request: &Request) -> Option<Self> {
        let segments: Vec<&str> = request.uri().path().trim_matches('/').split('/').collect();
        let (group, rest) = match segments.as_slice() {
            ["api", _, rest @ ..] => ("", rest),
            ["apis", group, _, rest @ ..] => (*group, rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            ["namespaces", _] | ["namespaces", _, "status" | "finalize"] => (None, rest),
            ["namespaces", namespace, rest @ ..] => (Some((*namespace).to_owned()), rest),
            _ => (None, rest),
        };
        let resource = match rest {
            [plural, _, subresource, ..] => format!("{plural}/{subresource}"),
            [plural, ..] => (*plural).to_owned(),
            [] => return None,
        };
        let name = rest.get(1).map(|name| (*name).to_owned());
        let verb = match (request.method().as_str(), &name) {
            // A WebSocket starts with GET.
            _ if resource == EXEC_RESOURCE => Verb::Create,
            ("GET", None) if has_query_flag(request, "watch") => Verb::Watch,
            ("GET", None) => Verb::List,
            ("GET", Some(_)) => Verb::Get,
            ("POST", _) => Verb::Create,
            ("PUT", _) => Verb::Update,
            ("PATCH", _) => Verb::Patch,
            ("DELETE", None) => Verb::DeleteCollection,
            ("DELETE", Some(_)) => Verb::Delete,
            _ => return None,
        };
        let name = name.or_else(|| name_in_body(request));
        Some(Self { verb, group: group.to_owned(), resource, namespace, name })
    }

    /// Returns the resource's name without a subresource.
    pub(super) fn plural(&self) -> &str {
        self.resource.split('/').next().unwrap_or_default()
    }

    pub(super) fn resource_id(&self) -> String {
        format!("{}.{}", self.plural(), self.group).trim_end_matches('.').to_owned()
    }

    pub(super) fn is_exec(&self) -> bool {
        self.resource == EXEC_RESOURCE
    }
}

impl fmt::Display for ApiRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", format!("{:?}", self.verb).to_lowercase(), self.resource)?;
        match (&self.namespace, &self.name) {
            (Some(namespace), Some(name)) => write!(f, " {namespace}/{name}"),
            (Some(namespace), None) => write!(f, " in {namespace}"),
            (None, Some(name)) => write!(f, " {name}"),
            (None, None) => Ok(()),
        }
    }
}

/// Whether the query sets the boolean parameter `name`.
pub(super) fn has_query_flag(request: &Request, name: &str) -> bool {
    query_values(request, name).iter().any(|it| !["false", "False", "0"].contains(&it.as_str()))
}

pub(super) fn query_values(request: &Request, name: &str) -> Vec<String> {
    let pairs = form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    pairs.filter(|(key, _)| key == name).map(|(_, value)| value.into_owned()).collect()
}

/// Formats requests as indented lines.
pub(super) fn format_request_list(requests: &[impl fmt::Display]) -> String {
    requests.iter().map(|request| format!("\n  {request}")).collect()
}

fn name_in_body(request: &Request) -> Option<String> {
    let object: Value =
        serde_json::from_slice(request.body()).ok().or_else(|| protobuf_to_json(request.body()))?;
    Some(object.name().to_owned()).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_described_as_rbac_sees_them() {
        for (method, uri, expected) in [
            ("GET", "/api/v1/pods?&watch=true", Some("watch pods")),
            ("GET", "/api/v1/namespaces", Some("list namespaces")),
            ("GET", "/api/v1/namespaces/a", Some("get namespaces a")),
            ("PUT", "/api/v1/namespaces/a/finalize", Some("update namespaces/finalize a")),
            ("DELETE", "/api/v1/namespaces/a/pods", Some("deletecollection pods in a")),
            ("PATCH", "/apis/b/v1/namespaces/a/cs/d/status", Some("patch cs/status a/d")),
            ("GET", "/apis/apps/v1", None),
            ("GET", "/version", None),
        ] {
            let request = http::Request::builder().method(method).uri(uri);
            let described = ApiRequest::from_http(&request.body(bytes::Bytes::new()).unwrap());
            assert_eq!(described.map(|it| it.to_string()).as_deref(), expected, "{uri}");
        }
    }
}
