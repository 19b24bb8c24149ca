//! Derives the RBAC permission that an API request needs from its method and path, as the real authorizer does.
//!
//! A server-side apply that creates an object needs `create` as well as `patch`.

use http::{Method, StatusCode, Uri};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RbacRequestAttributes {
    pub verb: &'static str,
    /// API group; empty for the core group.
    pub group: String,
    /// The resource, including any subresource, such as `etcdclusters/status`.
    pub resource: String,
    /// The namespace, or `None` for a cluster-wide request.
    pub namespace: Option<String>,
}

impl RbacRequestAttributes {
    /// Returns the access that a request needs, or `None` for a non-resource request.
    pub(super) fn from_request(method: &Method, uri: &Uri) -> Option<Self> {
        let segments: Vec<&str> = uri.path().split('/').filter(|it| !it.is_empty()).collect();
        let (group, rest) = match segments.as_slice() {
            ["api", _, rest @ ..] => ("", rest),
            ["apis", group, _, rest @ ..] => (*group, rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            rest => (None, rest),
        };
        let resource = match rest {
            [resource, _, subresource, ..] => format!("{resource}/{subresource}"),
            [resource, ..] => (*resource).to_owned(),
            [] => return None,
        };
        let is_named = rest.len() > 1;
        let verb = match (method.as_str(), is_named) {
            ("GET", _) if is_watch(uri) => "watch",
            ("GET", true) => "get",
            ("GET", false) => "list",
            ("POST", _) => "create",
            ("PUT", _) => "update",
            ("PATCH", _) => "patch",
            ("DELETE", true) => "delete",
            ("DELETE", false) => "deletecollection",
            _ => return None,
        };
        let namespace = namespace.map(str::to_owned);
        Some(Self { verb, group: group.to_owned(), resource, namespace })
    }

    /// Returns the additional `create` permission that a patch needs when it creates its object. Returns `None` unless
    /// this request is a `patch` that was answered with 201 Created.
    pub(super) fn create_access_implied_by_patch(&self, status: StatusCode) -> Option<Self> {
        (self.verb == "patch" && status == StatusCode::CREATED)
            .then(|| Self { verb: "create", ..self.clone() })
    }
}

pub(super) fn is_watch(uri: &Uri) -> bool {
    uri.query().unwrap_or_default().split('&').any(|pair| pair == "watch=true" || pair == "watch=1")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_access(method: Method, uri: &'static str) -> String {
        let access = RbacRequestAttributes::from_request(&method, &Uri::from_static(uri)).unwrap();
        format!("{} {}.{}", access.verb, access.resource, access.group)
    }

    #[test]
    fn requests_map_to_rbac_verbs_and_resources() {
        let sets = "/apis/apps/v1/namespaces/a/statefulsets";
        assert_eq!(describe_access(Method::POST, sets), "create statefulsets.apps");
        assert_eq!(describe_access(Method::GET, sets), "list statefulsets.apps");
        assert_eq!(describe_access(Method::DELETE, sets), "deletecollection statefulsets.apps");
        let status = "/apis/etcd.etcd.io/v1alpha1/namespaces/a/etcdclusters/b/status";
        for (method, uri, expected) in [
            (Method::GET, "/api/v1/pods?watch=1&limit=5", "watch pods."),
            (Method::GET, "/api/v1/namespaces/a/pods/b", "get pods."),
            (Method::GET, "/api/v1/namespaces/a", "get namespaces."),
            (Method::PATCH, status, "patch etcdclusters/status.etcd.etcd.io"),
        ] {
            assert_eq!(describe_access(method, uri), expected);
        }
    }

    #[test]
    fn an_apply_that_creates_needs_create() {
        let uri = Uri::from_static("/api/v1/namespaces/a/configmaps/b");
        let patch = RbacRequestAttributes::from_request(&Method::PATCH, &uri).unwrap();
        assert_eq!(patch.create_access_implied_by_patch(StatusCode::OK), None);
        let implied = patch.create_access_implied_by_patch(StatusCode::CREATED);
        assert_eq!(implied.unwrap().verb, "create");
    }
}
