//! Tests that the executor reads from the API server before a step that a stale cache would make unsafe.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc};

use http::{Request, Response};
use kube::{Client, client::Body, runtime::reflector};
use serde_json::json;
use tokio::{sync::OnceCell, time::Instant};

use super::{ActionDeferralReason, Executor};
use crate::{
    api::EtcdCluster,
    backend::{Backend, SystemClock, TcpDial},
    etcd::Member,
    k8s::lease_guard::LeaderLeaseGuard,
    memory::ReconcileMemory,
    observe::{ClaimView, ConnectionPool, Membership, Observed},
    plan::Precondition,
    validate::validate,
};

/// Runs the scale-down check for removing member 1 from a two-member cluster. The PVC of member `deleted` is
/// terminating in the API server, but the cache still shows it as intact.
async fn may_scale_down(deleted: u32) -> Result<(), ActionDeferralReason> {
    let object = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {"size": 1},
        "metadata": {"name": "demo", "namespace": "n", "uid": "5f3e1c00-1111"},
    });
    let cluster: EtcdCluster = serde_json::from_value(object.clone()).expect("a cluster");
    let desired = validate(&cluster, "cluster.local").expect("a valid spec");
    let claims = [0, 1].map(|ordinal| {
        let deleted_at = (ordinal == deleted).then_some("2026-01-01T00:00:00Z");
        let name = desired.identity.pvc_name(ordinal);
        json!({"metadata": {"name": name, "uid": "u", "deletionTimestamp": deleted_at}})
    });
    let list = json!({"metadata": {}, "items": claims});
    let server = tower::service_fn(move |request: Request<Body>| {
        let is_list = request.uri().path().ends_with("persistentvolumeclaims");
        let body = if is_list { list.to_string() } else { object.to_string() };
        std::future::ready(Ok::<_, Infallible>(Response::new(Body::from(body.into_bytes()))))
    });
    let members = [0, 1].map(|ordinal| Member {
        id: ordinal.into(),
        name: desired.identity.member_name(ordinal),
        peer_urls: vec![desired.identity.peer_url(ordinal)],
        client_urls: Vec::new(),
        learner: false,
    });
    let cached = ClaimView { uid: "u".to_owned(), ..ClaimView::default() };
    let observed = Observed {
        membership: Membership::Known { cluster_id: 1, members: members.into() },
        claims: [(0, cached.clone()), (1, cached)].into(),
        ..Observed::default()
    };
    let kube = Client::new(server, "n");
    let executor = Executor {
        backend: &Backend { kube, etcd: Arc::new(TcpDial), clock: Arc::new(SystemClock) },
        connections: &ConnectionPool::default(),
        memory: &ReconcileMemory::new(reflector::store().0),
        cluster: &cluster,
        desired: &desired,
        latest: &OnceCell::new(),
        lease: &LeaderLeaseGuard::disabled(),
        operator_namespace: None,
        agent_image: None,
        agent_pull_policy: None,
        agent_variables: &BTreeMap::new(),
        taken_out: OnceCell::new(),
    };
    let answer =
        executor.check_preconditions([Precondition::IsTooMany(1)], Instant::now(), &observed).await;
    answer.expect("the API server answers")
}

#[tokio::test]
async fn no_member_is_removed_while_the_pvc_of_a_remaining_one_is_terminating() {
    assert!(matches!(may_scale_down(0).await, Err(ActionDeferralReason::Stale(_))));
    assert!(may_scale_down(1).await.is_ok());
}
