//! Tower layers that count a client's calls to Kubernetes and etcd. Each request is counted once when it is sent, even
//! if it fails.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    task::{Context, Poll},
};

use futures::{FutureExt, future::BoxFuture};
use http::{Method, Request, Response, Uri};
use parking_lot::Mutex;
use tower::{Layer, Service};

use super::{RbacRequestAttributes, rbac_access::is_watch};

/// The gRPC methods of etcd that count as reads. All `Alarm` calls count as reads, because the method name does not
/// show whether a call lists, raises or disarms alarms.
pub const ETCD_READ_METHODS: [&str; 7] =
    ["Range", "MemberList", "Status", "Hash", "HashKV", "Watch", "Alarm"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientCallCounts {
    /// Requests to the API server, by verb and resource: `PATCH statefulsets/scale`.
    pub kubernetes: BTreeMap<String, u64>,
    /// The number of calls to etcd members, keyed by gRPC method, such as `MemberAdd`.
    pub etcd: BTreeMap<String, u64>,
    /// Every RBAC permission that the client has needed so far.
    pub accesses: BTreeSet<RbacRequestAttributes>,
}

/// Counts the calls of one client. Clones share the same counts.
#[derive(Clone, Default)]
pub struct CallCounter(Arc<Mutex<ClientCallCounts>>);

impl CallCounter {
    #[must_use]
    pub fn counts(&self) -> ClientCallCounts {
        self.0.lock().clone()
    }

    pub(super) fn kubernetes_counting_layer(&self) -> CallCountingLayer {
        CallCountingLayer { counter: self.clone(), count: count_kubernetes_call }
    }

    pub(super) fn etcd_counting_layer(&self) -> CallCountingLayer {
        CallCountingLayer { counter: self.clone(), count: count_etcd_call }
    }
}

fn count_kubernetes_call(calls: &mut ClientCallCounts, method: &Method, uri: &Uri) {
    calls.accesses.extend(RbacRequestAttributes::from_request(method, uri));
    *calls.kubernetes.entry(kubernetes_call_name(method, uri)).or_default() += 1;
}

/// Returns the verb and resource of a request, such as `PATCH statefulsets/scale`.
pub(super) fn kubernetes_call_name(method: &Method, uri: &Uri) -> String {
    let verb = if is_watch(uri) { "WATCH" } else { method.as_str() };
    // The resource depends only on the path, and GET has an RBAC verb for every resource path.
    let access = RbacRequestAttributes::from_request(&Method::GET, uri);
    format!("{verb} {}", access.as_ref().map_or(uri.path(), |it| it.resource.as_str()))
}

/// Counts a call under its gRPC method, such as `MemberAdd` for `/etcdserverpb.Cluster/MemberAdd`.
fn count_etcd_call(calls: &mut ClientCallCounts, _: &Method, uri: &Uri) {
    let method = uri.path().rsplit('/').next().unwrap_or_default();
    *calls.etcd.entry(method.to_owned()).or_default() += 1;
}

#[derive(Clone)]
pub(super) struct CallCountingLayer {
    counter: CallCounter,
    count: fn(&mut ClientCallCounts, &Method, &Uri),
}

impl<S> Layer<S> for CallCountingLayer {
    type Service = CallCountingService<S>;

    fn layer(&self, inner: S) -> CallCountingService<S> {
        CallCountingService { inner, layer: self.clone() }
    }
}

#[derive(Clone)]
pub(super) struct CallCountingService<S> {
    inner: S,
    layer: CallCountingLayer,
}

impl<S, A, B> Service<Request<A>> for CallCountingService<S>
where
    S: Service<Request<A>, Response = Response<B>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let counter = self.layer.counter.clone();
        (self.layer.count)(&mut counter.0.lock(), request.method(), request.uri());
        let access = RbacRequestAttributes::from_request(request.method(), request.uri());
        let record_implied = move |response: &Result<Response<B>, S::Error>| {
            let (Some(access), Ok(response)) = (access, response) else { return };
            let implied = access.create_access_implied_by_patch(response.status());
            counter.0.lock().accesses.extend(implied);
        };
        self.inner.call(request).inspect(record_implied).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_key(method: Method, uri: &'static str) -> String {
        let mut calls = ClientCallCounts::default();
        count_kubernetes_call(&mut calls, &method, &Uri::from_static(uri));
        calls.kubernetes.into_keys().next().unwrap()
    }

    #[test]
    fn requests_are_named_by_verb_and_resource() {
        let apps = "/apis/apps/v1/namespaces/default/statefulsets";
        for (uri, name) in [
            ("/api/v1/pods?watch=true&resourceVersion=5", "WATCH pods"),
            ("/api/v1/namespaces/default/pods/demo-0", "GET pods"),
            ("/api/v1/namespaces/default", "GET namespaces"),
            ("/api/v1/namespaces", "GET namespaces"),
            ("/apis/apps/v1/namespaces/a/statefulsets/demo/scale", "GET statefulsets/scale"),
            ("/version", "GET /version"),
        ] {
            assert_eq!(count_key(Method::GET, uri), name);
        }
        assert_eq!(count_key(Method::PATCH, apps), "PATCH statefulsets");
    }

    #[test]
    fn etcd_calls_are_named_by_method() {
        let mut calls = ClientCallCounts::default();
        let uri = Uri::from_static("/etcdserverpb.Cluster/MemberAdd");
        count_etcd_call(&mut calls, &Method::POST, &uri);
        assert_eq!(calls.etcd.get("MemberAdd"), Some(&1));
    }
}
