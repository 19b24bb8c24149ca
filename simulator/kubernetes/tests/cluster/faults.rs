//! Each fault, as a client sees it.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, WatchEvent},
    runtime::{WatchStreamExt, reflector, watcher},
};
use serde_json::json;
use simulator_kubernetes::{Cluster, Requests, Verb};
use tokio::time::{Instant, sleep, timeout};

use crate::fixtures::{config_map, config_maps, error_code};

type Events = BoxStream<'static, kube::Result<WatchEvent<ConfigMap>>>;

async fn create(client: Client, name: &str) -> kube::Result<ConfigMap> {
    config_maps(client).create(&Default::default(), &config_map(name, "")).await
}

async fn exists(cluster: &Cluster, name: &str) -> bool {
    config_maps(cluster.client()).get_opt(name).await.unwrap().is_some()
}

async fn current_version(cluster: &Cluster) -> String {
    let list = config_maps(cluster.client()).list(&Default::default()).await.unwrap();
    list.metadata.resource_version.unwrap()
}

async fn watch(client: Client, version: &str) -> Events {
    config_maps(client).watch(&Default::default(), version).await.unwrap().boxed()
}

/// Returns the name of the next added object, the code of an error, or "nothing" after ten seconds.
async fn next_event(events: &mut Events) -> String {
    match timeout(Duration::from_secs(10), events.try_next()).await.map(Result::unwrap) {
        Ok(Some(WatchEvent::Added(map))) => map.name_any(),
        Ok(Some(WatchEvent::Error(status))) => status.code.to_string(),
        Ok(other) => format!("{other:?}"),
        Err(_) => "nothing".to_owned(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_hits_only_the_chosen_requests_of_the_controller() {
    let cluster = Cluster::start();
    let fault = cluster.fail(Requests::new(Verb::Create, "configmaps").named("a").times(2), 409);
    let maps = config_maps(cluster.controller_client());
    create(cluster.controller_client(), "other").await.unwrap();
    create(cluster.client(), "a").await.unwrap();
    maps.delete("a", &Default::default()).await.unwrap();
    assert_eq!(fault.fired(), 0);
    for _ in 0..2 {
        let error = create(cluster.controller_client(), "a").await.unwrap_err();
        assert!(
            matches!(error, kube::Error::Api(it) if it.code == 409 && it.reason == "AlreadyExists")
        );
        assert!(!exists(&cluster, "a").await);
    }
    create(cluster.controller_client(), "a").await.unwrap();
    assert_eq!(fault.fired(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_fault_can_skip_requests_and_last_until_it_is_healed() {
    let cluster = Cluster::start();
    let fault = cluster.fail(Requests::writes().skip(1).times(usize::MAX), 503);
    let maps = config_maps(cluster.controller_client());
    create(cluster.controller_client(), "a").await.unwrap();
    assert_eq!(error_code(create(cluster.controller_client(), "b").await), 503);
    assert_eq!(error_code(maps.delete("a", &Default::default()).await), 503);
    maps.get("a").await.unwrap();
    fault.heal();
    create(cluster.controller_client(), "b").await.unwrap();
    assert_eq!(fault.fired(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_subresource_is_selected_by_its_own_name() {
    let cluster = Cluster::start();
    let namespaces = Api::<Namespace>::all(cluster.controller_client());
    let (params, patch) = (Default::default(), Patch::Merge(json!({})));
    let status = cluster.fail(Requests::new(Verb::Patch, "namespaces/status"), 500);
    namespaces.patch("default", &params, &patch).await.unwrap();
    let main = cluster.fail(Requests::new(Verb::Patch, "namespaces"), 429);
    assert_eq!(error_code(namespaces.patch_status("default", &params, &patch).await), 500);
    namespaces.patch_status("default", &params, &patch).await.unwrap();
    assert_eq!((status.fired(), main.fired()), (1, 0));
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "200 is not an HTTP error code")]
async fn a_failure_needs_an_error_code() {
    let _ = Cluster::start().fail(Requests::writes(), 200);
}

#[tokio::test(start_paused = true)]
async fn a_delayed_request_can_be_overtaken() {
    let cluster = Cluster::start();
    let delay = Duration::from_secs(30);
    let fault = cluster.delay(Requests::new(Verb::Create, "configmaps"), delay);
    let start = Instant::now();
    let slow = tokio::spawn(create(cluster.controller_client(), "a"));
    cluster.wait_until("the delay", async || fault.fired() == 1).await.unwrap();
    create(cluster.client(), "a").await.unwrap();
    assert_eq!(error_code(slow.await.unwrap()), 409);
    assert!(start.elapsed() >= delay);
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_reply_is_lost_is_applied() {
    let cluster = Cluster::start();
    let fault = cluster.lose_reply(Requests::writes());
    assert_eq!(error_code(create(cluster.controller_client(), "Invalid").await), 422);
    assert_eq!(fault.fired(), 0);
    let lost = create(cluster.controller_client(), "a").await;
    assert!(matches!(lost, Err(kube::Error::Service(_))), "{lost:?}");
    assert!(exists(&cluster, "a").await);
    assert_eq!(error_code(create(cluster.controller_client(), "a").await), 409);
    assert_eq!(fault.fired(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_watch_catches_up_when_it_is_healed() {
    let cluster = Cluster::start();
    let version = current_version(&cluster).await;
    let mut stale = watch(cluster.controller_client(), &version).await;
    let mut own = watch(cluster.client(), &version).await;
    let (fault, unrelated) = (cluster.stall_watches("configmaps"), cluster.stall_watches("pods"));
    assert_eq!(next_event(&mut stale).await, "nothing");
    assert_eq!(fault.fired(), 0);
    for name in ["a", "b"] {
        create(cluster.client(), name).await.unwrap();
        assert_eq!(next_event(&mut own).await, name);
        assert_eq!(next_event(&mut stale).await, "nothing");
    }
    assert_eq!((fault.fired(), unrelated.fired()), (2, 0));
    fault.heal();
    assert_eq!([next_event(&mut stale).await, next_event(&mut stale).await], ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn an_expired_version_ends_open_and_resumed_watches() {
    let cluster = Cluster::start();
    let old = current_version(&cluster).await;
    create(cluster.client(), "a").await.unwrap();
    let current = current_version(&cluster).await;
    let mut open = watch(cluster.controller_client(), &current).await;
    let fault = cluster.expire_watches("configmaps");
    assert_eq!([next_event(&mut open).await, next_event(&mut open).await], ["410", "None"]);
    assert_eq!(next_event(&mut watch(cluster.controller_client(), &old).await).await, "410");
    assert_eq!(next_event(&mut watch(cluster.client(), &old).await).await, "a");
    let mut relisted = watch(cluster.controller_client(), &current).await;
    create(cluster.client(), "b").await.unwrap();
    assert_eq!(next_event(&mut relisted).await, "b");
    assert_eq!(fault.fired(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_cache_stays_stale_across_reconnects_and_recovers_by_listing() {
    let cluster = Cluster::start();
    create(cluster.client(), "a").await.unwrap();
    let (cache, writer) = reflector::store();
    let config = watcher::Config::default().fields("metadata.name=a");
    let events = watcher(config_maps(cluster.controller_client()), config).default_backoff();
    tokio::spawn(events.reflect(writer).for_each(async |_| ()));
    cache.wait_until_ready().await.unwrap();

    let stall = cluster.stall_watches("configmaps");
    config_maps(cluster.client()).delete("a", &Default::default()).await.unwrap();
    // Long enough for the watch to time out and resume twice.
    sleep(Duration::from_secs(600)).await;
    assert!(stall.fired() > 0);
    assert_eq!(cache.len(), 1);
    let expiry = cluster.expire_watches("configmaps");
    cluster.wait_until("the new list", async || cache.is_empty()).await.unwrap();
    assert_eq!(expiry.fired(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_delayed_write_is_applied_after_the_caller_gave_up() {
    let cluster = Cluster::start();
    let fault = cluster.delay(Requests::writes(), Duration::from_secs(30));
    timeout(Duration::from_secs(5), create(cluster.controller_client(), "a")).await.unwrap_err();
    assert_eq!((exists(&cluster, "a").await, fault.fired()), (false, 1));
    cluster.wait_until("the late write", async || exists(&cluster, "a").await).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_resource_name_that_can_never_match_panics() {
    let cluster = Cluster::start();
    for name in ["Deployment", "deployments.apps", "deployment", "deploy/status", ""] {
        let inject = std::panic::AssertUnwindSafe(|| cluster.stall_watches(name));
        assert!(std::panic::catch_unwind(inject).is_err(), "{name}");
    }
    assert_eq!(cluster.stall_watches("notyetinstalleds").fired(), 0);
}
