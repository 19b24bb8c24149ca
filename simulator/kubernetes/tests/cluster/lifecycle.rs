//! Starting, dropping and isolating clusters, and waiting in them.

use std::{sync::Barrier, thread, time::Duration};

use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{Node, ServiceAccount};
use kube::{Api, Resource, ResourceExt, api::WatchEvent};
use simulator_kubernetes::{Cluster, ClusterError, Requests};
use tokio::runtime::{Builder, Handle};

use crate::fixtures::{config_map, config_maps, error_code, value};

/// Uses a watch and the garbage collector.
async fn watch_a_dependent_being_collected() {
    let cluster = Cluster::start();
    let maps = config_maps(cluster.controller_client());
    let owner = maps.create(&Default::default(), &config_map("owner", "")).await.unwrap();
    let version = owner.resource_version().unwrap();
    let events = maps.watch(&Default::default(), &version).await.unwrap();
    let mut dependent = config_map("dependent", "");
    dependent.owner_references_mut().extend(owner.owner_ref(&()));
    maps.create(&Default::default(), &dependent).await.unwrap();
    maps.delete("owner", &Default::default()).await.unwrap();
    let events = events.take(3).map_ok(|event| match event {
        WatchEvent::Added(map) => format!("+{}", map.name_any()),
        WatchEvent::Deleted(map) => format!("-{}", map.name_any()),
        other => format!("{other:?}"),
    });
    let events: Vec<String> = events.try_collect().await.unwrap();
    assert_eq!(events, ["+dependent", "-owner", "-dependent"]);
}

#[tokio::test]
async fn runs_on_the_current_thread() {
    watch_a_dependent_being_collected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_on_several_threads() {
    tokio::spawn(watch_a_dependent_being_collected()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn runs_in_paused_time() {
    watch_a_dependent_being_collected().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_has_nodes_and_a_default_service_account() {
    let cluster = Cluster::start();
    let accounts = Api::<ServiceAccount>::default_namespaced(cluster.client());
    assert!(accounts.get_opt("default").await.unwrap().is_some());
    let nodes = Api::<Node>::all(cluster.client()).list(&Default::default()).await.unwrap();
    assert_eq!(nodes.items.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn dropping_a_cluster_ends_its_tasks_watches_and_requests() {
    let cluster = Cluster::start();
    let maps = config_maps(cluster.client());
    let version = maps.list(&Default::default()).await.unwrap().metadata.resource_version.unwrap();
    let events = maps.watch(&Default::default(), &version).await.unwrap();
    let before = tokio::time::Instant::now();
    drop(cluster);
    assert_eq!(events.count().await, 0);
    assert_eq!(before.elapsed(), Duration::ZERO, "the watch ran until its timeout");
    assert!(matches!(maps.get("a").await, Err(kube::Error::Service(_))));
    drop(maps);
    // A paused clock advances only once every task is idle or gone.
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
}

#[test]
fn a_hundred_parallel_clusters_do_not_interfere() {
    const CLUSTERS: usize = 100;
    let barrier = Barrier::new(CLUSTERS);
    let run = |number: usize| {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.unwrap();
        let cluster = runtime.block_on(async { Cluster::start() });
        let fault = cluster.fail(Requests::writes().times(number % 3), 500);
        // All clusters and faults exist before the first write.
        barrier.wait();
        runtime.block_on(async {
            let maps = config_maps(cluster.controller_client());
            let own = config_map("same-name", &number.to_string());
            for _ in 0..number % 3 {
                assert_eq!(error_code(maps.create(&Default::default(), &own).await), 500);
            }
            maps.create(&Default::default(), &own).await.unwrap();
            assert_eq!(value(&maps.get("same-name").await.unwrap()), number.to_string());
        });
        assert_eq!(fault.fired(), number % 3);
    };
    thread::scope(|scope| {
        for number in 0..CLUSTERS {
            scope.spawn(move || run(number));
        }
    });
}

#[tokio::test(start_paused = true)]
async fn a_wait_that_times_out_shows_the_last_state_and_actions() {
    let mut cluster = Cluster::start();
    cluster.set_wait_timeout(Duration::from_secs(5));
    let maps = config_maps(cluster.client());
    let missing = cluster.wait_for(&maps, "a", |_| true).await.unwrap_err();
    assert!(missing.to_string().contains(r#"last error: configmaps "a" not found"#), "{missing}");

    let controller = config_maps(cluster.controller_client());
    controller.create(&Default::default(), &config_map("a", "old")).await.unwrap();
    let error = cluster.wait_for(&maps, "a", |map| value(map) == "new").await.unwrap_err();
    for part in ["timed out after 5s", "value: old", "create configmaps default/a → 201"] {
        assert!(format!("{error:?}").contains(part), "{error}");
    }
    let stuck = cluster.wait_until("nothing", async || std::future::pending().await).await;
    assert!(matches!(stuck, Err(ClusterError::Timeout { what, .. }) if what == "nothing"));
}
