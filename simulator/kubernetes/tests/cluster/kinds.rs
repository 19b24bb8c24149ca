//! DaemonSets, Nodes without a kubelet, and the kinds that are only stored.

use std::time::Duration;

use k8s_openapi::api::{
    apps::v1::DaemonSet,
    coordination::v1::Lease,
    core::v1::{Event, Node, Pod},
};
use kube::Api;
use serde_json::json;
use simulator_kubernetes::{Behavior, Cluster};

fn apply_daemon_set(cluster: &Cluster, image: &str) {
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": image}]}});
    let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
    cluster.apply_object(&json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "a"}, "spec": spec})).unwrap();
}

async fn wait_for_daemon_pods(
    cluster: &Cluster,
    generation: i64,
    (updated, available): (i64, i64),
) {
    let has_counts = |set: &DaemonSet| {
        let status = json!(set.status);
        status["observedGeneration"] == generation
            && status["updatedNumberScheduled"] == updated
            && status["numberAvailable"] == available
    };
    cluster.wait_for(&Api::default_namespaced(cluster.client()), "a", has_counts).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_daemon_set_covers_the_nodes_and_stops_a_broken_rollout() {
    let cluster = Cluster::start();
    apply_daemon_set(&cluster, "one");
    wait_for_daemon_pods(&cluster, 1, (3, 3)).await;
    let pods =
        Api::<Pod>::default_namespaced(cluster.client()).list(&Default::default()).await.unwrap();
    let mut nodes: Vec<String> = pods.into_iter().filter_map(|pod| pod.spec?.node_name).collect();
    nodes.sort();
    assert_eq!(nodes, ["node-1", "node-2", "node-3"]);

    cluster.set_image_behavior("broken", Behavior::PullError);
    apply_daemon_set(&cluster, "broken");
    tokio::time::sleep(Duration::from_secs(600)).await;
    wait_for_daemon_pods(&cluster, 2, (1, 2)).await;
    apply_daemon_set(&cluster, "two");
    wait_for_daemon_pods(&cluster, 3, (3, 3)).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_kubelet_gets_no_pod_and_becomes_unreachable() {
    let cluster = Cluster::start();
    let node = json!({"metadata": {"name": "mine", "labels": {"mine": "yes"}}, "status": {"capacity": {"pods": "9"}}});
    let nodes = Api::<Node>::all(cluster.client());
    nodes.create(&Default::default(), &serde_json::from_value(node).unwrap()).await.unwrap();
    let spec = "{nodeSelector: {mine: 'yes'}, containers: [{name: a, image: a}]}";
    cluster
        .apply(&format!("{{apiVersion: v1, kind: Pod, metadata: {{name: a}}, spec: {spec}}}"))
        .unwrap();
    cluster
        .wait_for(&nodes, "mine", |node| json!(node.spec).to_string().contains("unreachable"))
        .await
        .unwrap();
    let pod = Api::<Pod>::default_namespaced(cluster.client()).get("a").await.unwrap();
    assert_eq!(pod.spec.unwrap().node_name, None);
}

#[tokio::test(start_paused = true)]
async fn a_kind_without_behavior_gets_a_warning_and_an_event() {
    let cluster = Cluster::start();
    let class = json!({"metadata": {"name": "a"}, "handler": "h"}).to_string();
    let request =
        http::Request::post("/apis/node.k8s.io/v1/runtimeclasses").body(class.into_bytes().into());
    let response = cluster.client().send(request.unwrap()).await.unwrap();
    assert_eq!(response.status(), 201);
    assert!(response.headers()["warning"].to_str().unwrap().contains("not modelled"));
    let events =
        Api::<Event>::default_namespaced(cluster.client()).list(&Default::default()).await.unwrap();
    let event = events.iter().find(|it| it.involved_object.kind.as_deref() == Some("RuntimeClass"));
    assert_eq!(event.unwrap().reason.as_deref(), Some("NotModelled"));
}

#[tokio::test(start_paused = true)]
async fn a_simulated_node_stays_ready_without_its_lease() {
    let cluster = Cluster::start();
    Api::<Lease>::namespaced(cluster.client(), "kube-node-lease")
        .delete("node-1", &Default::default())
        .await
        .unwrap();
    cluster
        .apply("{apiVersion: v1, kind: Node, metadata: {name: node-1, labels: {a: b}}}")
        .unwrap();
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert_eq!(
        Api::<Node>::all(cluster.client()).get("node-1").await.unwrap().spec.unwrap().taints,
        None
    );
}

#[tokio::test(start_paused = true)]
async fn a_write_gets_a_warning_when_it_starts_to_use_an_unmodelled_field() {
    let cluster = Cluster::start();
    let apply = async |mut pod_spec: serde_json::Value| {
        pod_spec["containers"] = json!([{"name": "a", "image": "a", "lifecycle": {"preStop": {"exec": {"command": ["a"]}}}}]);
        let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": pod_spec});
        let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
        let object = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}, "spec": spec});
        let request = http::Request::patch(
            "/apis/apps/v1/namespaces/default/deployments/a?fieldManager=test",
        )
        .header("content-type", "application/apply-patch+yaml")
        .body(object.to_string().into_bytes().into());
        let response = cluster.client().send(request.unwrap()).await.unwrap();
        let warnings = response.headers().get_all("warning").iter();
        warnings
            .map(|it| it.to_str().unwrap().split(' ').nth(4).unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let harmless = json!({"hostNetwork": false, "hostAliases": [], "dnsPolicy": "ClusterFirst", "hostPID": true});
    assert_eq!(apply(harmless).await, ["spec.template.spec.containers[0].lifecycle.preStop.exec."]);
    assert_eq!(
        apply(json!({"dnsPolicy": "Default"})).await,
        ["spec.template.spec.dnsPolicy=Default."]
    );
}
