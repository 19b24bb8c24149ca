//! Tests that the executor asks the API server before a step that outdated information would make unsafe.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{Arc, Mutex},
};

use http::{Request, Response};
use kube::{Client, client::Body, runtime::reflector};
use serde_json::{Value, json};
use tokio::{sync::OnceCell, time::Instant};

use super::{ActionDeferralReason, Executor};
use crate::{
    api::EtcdCluster,
    backend::{Backend, SystemClock, TcpDial},
    etcd::{Member, MemberStatusResponse},
    k8s::lease_guard::LeaderLeaseGuard,
    memory::ReconcileMemory,
    observe::{ClaimView, ConnectionPool, Membership, Observed, StatefulSetView},
    plan::{Plan, Precondition},
    validate::{Desired, validate},
};

fn cluster_json() -> Value {
    json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {"size": 1},
        "metadata": {"name": "demo", "namespace": "n", "uid": "5f3e1c00-1111"},
    })
}

fn cluster_and_desired_state() -> (EtcdCluster, Desired) {
    let cluster = serde_json::from_value(cluster_json()).expect("a cluster");
    let desired = validate(&cluster, "cluster.local").expect("a valid spec");
    (cluster, desired)
}

/// Runs `step` against an API server that answers each `METHOD PATH` with the object from `respond`.
async fn with_executor<T>(
    respond: impl Fn(String) -> Value + Send + 'static,
    step: impl AsyncFnOnce(&Executor<'_>) -> T,
) -> T {
    let server = tower::service_fn(move |request: Request<Body>| {
        let body = respond(format!("{} {}", request.method(), request.uri().path()));
        let response = Response::new(Body::from(body.to_string().into_bytes()));
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let ((cluster, desired), kube) = (cluster_and_desired_state(), Client::new(server, "n"));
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
    step(&executor).await
}

/// Returns an observation of `size` voters, whose IDs are their ordinals, and of two intact PVCs.
fn observed_voters(size: u32) -> Observed {
    let identity = cluster_and_desired_state().1.identity;
    let members = (0..size).map(|ordinal| Member {
        id: ordinal.into(),
        name: identity.member_name(ordinal),
        peer_urls: vec![identity.peer_url(ordinal)],
        client_urls: Vec::new(),
        learner: false,
    });
    let cached = ClaimView { uid: "u".to_owned(), bound: true, ..ClaimView::default() };
    Observed {
        membership: Membership::Known { cluster_id: 1, members: members.collect() },
        claims: [(0, cached.clone()), (1, cached)].into(),
        ..Observed::default()
    }
}

/// Checks `preconditions` while the PVC of member `deleted` is terminating in the API server.
async fn check_with_deleted_pvc(
    preconditions: Vec<Precondition>,
    observed: &Observed,
    deleted: u32,
) -> Result<(), ActionDeferralReason> {
    let identity = cluster_and_desired_state().1.identity;
    let claims = [0, 1].map(|ordinal| {
        let deleted_at = (ordinal == deleted).then_some("2026-01-01T00:00:00Z");
        let name = identity.pvc_name(ordinal);
        json!({"metadata": {"name": name, "uid": "u", "deletionTimestamp": deleted_at}})
    });
    let respond = move |request: String| match request.rsplit('/').next().unwrap_or_default() {
        "persistentvolumeclaims" => json!({"metadata": {}, "items": claims}),
        name if name == identity.pvc_name(0) => claims[0].clone(),
        _ => cluster_json(),
    };
    let check = async |executor: &Executor<'_>| {
        executor.check_preconditions(preconditions, Instant::now(), observed).await
    };
    with_executor(respond, check).await.expect("the API server answers")
}

#[tokio::test]
async fn no_member_is_removed_while_the_pvc_of_a_remaining_one_is_terminating() {
    let observed = observed_voters(2);
    let check =
        |deleted| check_with_deleted_pvc(vec![Precondition::IsTooMany(1)], &observed, deleted);
    assert!(matches!(check(0).await, Err(ActionDeferralReason::Stale(_))));
    assert!(check(1).await.is_ok());
}

#[tokio::test]
async fn a_removed_members_volume_is_not_released_while_the_last_voters_pvc_is_terminating() {
    let mut observed = observed_voters(1);
    observed.status.cluster_id = Some("1".to_owned());
    observed.stateful_set = Some(StatefulSetView { replicas: 2, ..StatefulSetView::default() });
    observed.reports.insert(0, Ok(MemberStatusResponse::example(0)));
    let released = observed.claims.entry(1).or_default();
    (released.terminating, released.data_of) = (true, "1/1/u/3.6.17".parse().ok());
    let plan = Plan { replicas: Some(1), ..Plan::default() };
    let preconditions =
        plan.preconditions_for_lowering_replicas(&cluster_and_desired_state().1, &observed);
    let check = |deleted| check_with_deleted_pvc(preconditions.clone(), &observed, deleted);
    assert!(matches!(check(0).await, Err(ActionDeferralReason::Stale(_))));
    assert!(check(1).await.is_ok());
}

#[tokio::test]
async fn restored_data_is_discarded_only_under_the_observed_configuration() {
    let config = Some([("demo-0.yaml".to_owned(), "old member".to_owned())].into());
    let observed = Observed { config, ..observed_voters(1) };
    for (live_file, expected) in [("old member", true), ("restored member", false)] {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&requests);
        let respond = move |request| {
            received.lock().expect("the requests").push(request);
            json!({"metadata": {}, "data": {"demo-0.yaml": live_file}})
        };
        let discard = async |it: &Executor<'_>| it.discard_restored_data("u", &observed).await;
        with_executor(respond, discard).await.expect("the API server answers");
        let is_patched =
            requests.lock().expect("the requests").iter().any(|it| it.starts_with("PATCH"));
        assert_eq!(is_patched, expected, "{live_file}");
    }
}

#[tokio::test]
async fn a_changed_request_annotation_stops_changes_but_not_status_writes() {
    for (key, is_current) in [
        ("etcd.etcd.io/fenced", false),
        ("etcd.etcd.io/maintenance-approved-at", false),
        ("etcd.etcd.io/recover-quorum", false),
        ("etcd.etcd.io/start-empty", false),
        ("etcd.etcd.io/use-volumes", false),
        ("argocd.argoproj.io/tracking-id", true),
    ] {
        let mut live = cluster_json();
        live["metadata"]["annotations"] = json!({key: "new"});
        let check = async |it: &Executor<'_>| {
            (it.is_spec_current().await.ok(), it.can_record_observations().await.ok())
        };
        let answers = with_executor(move |_| live.clone(), check).await;
        assert_eq!(answers, (Some(is_current), Some(true)), "{key}");
    }
}

#[tokio::test]
async fn the_volume_of_a_deleted_pvc_is_not_retained_while_the_cluster_is_being_deleted() {
    let mut observed = observed_voters(1);
    observed.claims.entry(0).or_default().terminating = true;
    let respond = |request: String| {
        assert!(request.starts_with("GET "), "{request}");
        let mut cluster = cluster_json();
        cluster["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        cluster
    };
    let retain = async |executor: &Executor<'_>| {
        let claim = &observed.claims[&0];
        let seen = super::ObservedVersion::new(&claim.uid, Some(&claim.revision));
        executor.retain_volume(0, seen, "pv", &observed).await
    };
    let result = with_executor(respond, retain).await.expect("the API server answers");
    assert!(matches!(result, Err(ActionDeferralReason::Stale(_))));
}
