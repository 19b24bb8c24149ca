//! Extracts what RBAC needs from a request, such as its verb and resource, and builds the `403 Forbidden` error.
//!
//! Invariants: only the HTTP method and the URL are used. An unauthorized request therefore gets 403, not 404, even if
//! its resource does not exist.

use http::{HeaderMap, Method};
use serde_json::json;

use crate::api::{
    ApiError, Resource,
    user::{SERVICE_ACCOUNT_PREFIX, User},
    wire::query::{Query, percent_decode},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestAttributes {
    Resource(ResourceAttributes),
    NonResource { verb: String, path: String },
}

/// The RBAC attributes of a resource request, such as its verb and namespace. Attributes that do not apply are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResourceAttributes {
    pub(crate) verb: String,
    pub(crate) group: String,
    pub(crate) resource: String,
    pub(crate) subresource: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl RequestAttributes {
    pub(crate) fn from_request(method: &Method, path: &str, query: &Query) -> Self {
        let segments: Vec<String> = path.trim_matches('/').split('/').map(percent_decode).collect();
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (group, rest) = match segments.as_slice() {
            ["api", _, rest @ ..] if !rest.is_empty() => ("", rest),
            ["apis", group, _, rest @ ..] if !rest.is_empty() => (*group, rest),
            _ => {
                let verb = method.as_str().to_lowercase();
                return Self::NonResource { verb, path: path.to_owned() };
            }
        };
        // A Namespace counts as being inside itself.
        let (namespace, rest) = match rest {
            ["namespaces", namespace] | ["namespaces", namespace, "status" | "finalize", ..] => {
                (*namespace, rest)
            }
            ["namespaces", namespace, inner @ ..] => (*namespace, inner),
            _ => ("", rest),
        };
        let segment = |index: usize| rest.get(index).copied().unwrap_or_default();
        let verb = resource_verb(method, !segment(1).is_empty(), query);
        let name = if matches!(verb, "list" | "watch") {
            name_in_field_selector(query)
        } else {
            segment(1)
        };
        Self::Resource(ResourceAttributes {
            verb: verb.to_owned(),
            group: group.to_owned(),
            resource: segment(0).to_owned(),
            subresource: segment(2).to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }

    pub(crate) fn for_object(verb: &str, resource: &Resource, namespace: &str, name: &str) -> Self {
        Self::Resource(ResourceAttributes {
            verb: verb.to_owned(),
            group: resource.group.to_string(),
            resource: resource.plural.to_string(),
            subresource: String::new(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Returns the permissions that a client needs for the impersonation headers of its request.
    pub(super) fn for_impersonation(headers: &HeaderMap) -> Vec<Self> {
        let mut needed = Vec::new();
        for (header, resource) in [("impersonate-user", "users"), ("impersonate-group", "groups")] {
            for value in headers.get_all(header) {
                let name = String::from_utf8_lossy(value.as_bytes());
                let account =
                    name.strip_prefix(SERVICE_ACCOUNT_PREFIX).and_then(|it| it.split_once(':'));
                let (resource, namespace, name) = match account.filter(|_| resource == "users") {
                    Some((namespace, name)) => ("serviceaccounts", namespace, name),
                    None => (resource, "", &*name),
                };
                needed.push(Self::Resource(ResourceAttributes {
                    verb: "impersonate".to_owned(),
                    resource: resource.to_owned(),
                    namespace: namespace.to_owned(),
                    name: name.to_owned(),
                    ..ResourceAttributes::default()
                }));
            }
        }
        needed
    }

    pub(super) fn namespace(&self) -> &str {
        match self {
            Self::Resource(request) => &request.namespace,
            Self::NonResource { .. } => "",
        }
    }

    /// Creates the 403 error for a denied request. `reason` is the authorizer's explanation, and may be empty.
    pub(super) fn to_forbidden_error(&self, user: &User, reason: &str) -> ApiError {
        let (subject, action, details) = match self {
            Self::Resource(request) => {
                let mut details = json!({"kind": request.resource});
                let mut subject = request.resource.clone();
                if !request.group.is_empty() {
                    details["group"] = request.group.as_str().into();
                    subject = format!("{subject}.{}", request.group);
                }
                if !request.name.is_empty() {
                    details["name"] = request.name.as_str().into();
                    subject = format!("{subject} {:?}", request.name);
                }
                (format!("{subject} is "), request.describe(), details)
            }
            Self::NonResource { verb, path } => {
                (String::new(), format!("{verb} path {path:?}"), json!({}))
            }
        };
        let separator = if reason.is_empty() { "" } else { ": " };
        let name = &user.name;
        let message =
            format!("{subject}forbidden: User {name:?} cannot {action}{separator}{reason}");
        ApiError::new(403, "Forbidden", message).with_details(details)
    }
}

impl ResourceAttributes {
    pub(super) fn resource_with_subresource(&self) -> String {
        let Self { resource, subresource, .. } = self;
        if subresource.is_empty() { resource.clone() } else { format!("{resource}/{subresource}") }
    }

    fn describe(&self) -> String {
        let scope = match self.namespace.as_str() {
            "" => "at the cluster scope".to_owned(),
            namespace => format!("in the namespace {namespace:?}"),
        };
        let (verb, resource) = (&self.verb, self.resource_with_subresource());
        format!("{verb} resource {resource:?} in API group {:?} {scope}", self.group)
    }
}

fn resource_verb(method: &Method, has_object_name: bool, query: &Query) -> &'static str {
    match *method {
        Method::GET | Method::HEAD if has_object_name => "get",
        Method::GET | Method::HEAD if query.is_flag_true("watch") => "watch",
        Method::GET | Method::HEAD => "list",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE if has_object_name => "delete",
        Method::DELETE => "deletecollection",
        _ => "",
    }
}

/// Returns `NAME` from a `metadata.name=NAME` field selector, or `""` if there is none. For a list or watch, RBAC
/// matches this name against a rule's `resourceNames`.
fn name_in_field_selector(query: &Query) -> &str {
    let mut terms = query.get("fieldSelector").unwrap_or_default().split(',');
    let name = terms.find_map(|term| term.strip_prefix("metadata.name="));
    name.map_or("", |name| name.strip_prefix('=').unwrap_or(name))
}
