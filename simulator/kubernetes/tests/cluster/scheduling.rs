//! What the scheduler counts on a node, and which hand-made volumes a PVC gets.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod, ResourceQuota};
use kube::{Api, api::Patch};
use serde_json::{Value, json};
use simulator_kubernetes::Cluster;

fn pods(cluster: &Cluster) -> Api<Pod> {
    Api::default_namespaced(cluster.client())
}

/// Creates a pod for `node-1`. Returns the scheduler's message, which is empty if it has placed the pod.
async fn schedule(cluster: &Cluster, name: &str, mut container: Value) -> String {
    (container["name"], container["image"]) = (json!("c"), json!("app"));
    let spec =
        json!({"nodeSelector": {"kubernetes.io/hostname": "node-1"}, "containers": [container]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    cluster.apply_object(&pod).unwrap();
    let conditions =
        |pod: &Pod| pod.status.clone().and_then(|it| it.conditions).unwrap_or_default();
    let pod =
        cluster.wait_for(&pods(cluster), name, |it| !conditions(it).is_empty()).await.unwrap();
    let scheduled = conditions(&pod).into_iter().find(|it| it.type_ == "PodScheduled");
    scheduled.unwrap().message.unwrap_or_default()
}

#[tokio::test(start_paused = true)]
async fn every_requested_resource_counts_until_its_pod_is_gone() {
    let cluster = Cluster::start();
    let gpus = Patch::Merge(json!({"status": {"capacity": {"example.org/gpu": "1"}}}));
    let nodes = Api::<Node>::all(cluster.client());
    nodes.patch_status("node-1", &Default::default(), &gpus).await.unwrap();
    let has_gpu = |node: &Node| json!(node.status)["allocatable"]["example.org/gpu"] == "1";
    cluster.wait_for(&nodes, "node-1", has_gpu).await.unwrap();
    let limit = |resource: &str, amount: &str| json!({"resources": {"limits": {resource: amount}}});
    assert_eq!(schedule(&cluster, "first", limit("example.org/gpu", "1")).await, "");
    for (name, resource, amount) in [
        ("second", "example.org/gpu", "1"),
        ("absent", "example.org/fpga", "1"),
        ("scratch", "ephemeral-storage", "900Ti"),
    ] {
        let message = schedule(&cluster, name, limit(resource, amount)).await;
        assert!(message.contains(&format!("1 Insufficient {resource}")), "{name}: {message}");
    }
    pods(&cluster).delete("first", &Default::default()).await.unwrap();
    let has_node = |pod: &Pod| json!(pod.spec)["nodeName"] == "node-1";
    cluster.wait_for(&pods(&cluster), "second", has_node).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_host_port_is_taken_for_one_protocol_and_address() {
    let cluster = Cluster::start();
    for (name, protocol, ip, fits) in [
        ("first", "TCP", "10.0.0.1", true),
        ("same", "TCP", "10.0.0.1", false),
        ("all-addresses", "TCP", "", false),
        ("other-address", "TCP", "10.0.0.2", true),
        ("other-protocol", "UDP", "0.0.0.0", true),
        ("within-all", "UDP", "10.0.0.3", false),
    ] {
        let port =
            json!({"containerPort": 80, "hostPort": 8080, "protocol": protocol, "hostIP": ip});
        let message = schedule(&cluster, name, json!({"ports": [port]})).await;
        assert_eq!(!message.contains("didn't have free ports"), fits, "{name}: {message}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_claim_for_a_file_system_does_not_bind_a_block_volume() {
    let cluster = Cluster::start();
    let object = |kind: &str, name: &str, mut spec: Value| {
        (spec["accessModes"], spec["storageClassName"]) =
            (json!(["ReadWriteOnce"]), json!("local"));
        json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    };
    for (name, mode, size) in [("block", "Block", "1Gi"), ("files", "Filesystem", "2Gi")] {
        let spec =
            json!({"volumeMode": mode, "capacity": {"storage": size}, "hostPath": {"path": "/a"}});
        cluster.apply_object(&object("PersistentVolume", name, spec)).unwrap();
    }
    let spec = json!({"resources": {"requests": {"storage": "1Gi"}}});
    cluster.apply_object(&object("PersistentVolumeClaim", "data", spec)).unwrap();
    let volume = |claim: &PersistentVolumeClaim| json!(claim.spec)["volumeName"].take();
    let claims = Api::default_namespaced(cluster.client());
    let bound = cluster.wait_for(&claims, "data", |it| volume(it).is_string()).await.unwrap();
    assert_eq!(volume(&bound), "files");
}

#[tokio::test(start_paused = true)]
async fn the_annotated_class_of_a_pvc_counts_for_quotas_and_expansion() {
    let cluster = Cluster::start();
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "old"},
        "provisioner": "example.org/disk", "allowVolumeExpansion": true,
    });
    let quota = json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "old"},
        "spec": {"hard": {"old.storageclass.storage.k8s.io/requests.storage": "2Gi"}},
    });
    let claim = |size: &str| {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": "data", "annotations": {"volume.beta.kubernetes.io/storage-class": "old"}},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}},
        })
    };
    cluster.apply_object(&class).unwrap();
    cluster.apply_object(&claim("1Gi")).unwrap();
    cluster.apply_object(&quota).unwrap();
    let is_bound = |claim: &PersistentVolumeClaim| json!(claim.status)["phase"] == "Bound";
    cluster.wait_for(&Api::default_namespaced(cluster.client()), "data", is_bound).await.unwrap();
    let has_status = |quota: &ResourceQuota| json!(quota.status)["used"].is_object();
    cluster.wait_for(&Api::default_namespaced(cluster.client()), "old", has_status).await.unwrap();
    cluster.apply_object(&claim("2Gi")).unwrap();
    let error = cluster.apply_object(&claim("3Gi")).unwrap_err().to_string();
    assert!(error.contains("exceeded quota: old"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_a_deleted_pod_avoided_is_placed_after_five_minutes() {
    let cluster = Cluster::start();
    let create = |name: &str, affinity: Value| {
        let spec = json!({
            "nodeSelector": {"kubernetes.io/hostname": "node-1"}, "affinity": affinity,
            "containers": [{"name": "c", "image": "app"}],
        });
        let metadata = json!({"name": name, "labels": {"app": name}});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        cluster.apply_object(&pod).unwrap();
    };
    let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "avoided"}}});
    create(
        "shy",
        json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}),
    );
    let (pods, has_node) = (pods(&cluster), |pod: &Pod| json!(pod.spec)["nodeName"] == "node-1");
    cluster.wait_for(&pods, "shy", has_node).await.unwrap();
    create("avoided", json!({}));
    let was_tried = |pod: &Pod| json!(pod.status)["conditions"][0]["reason"] == "Unschedulable";
    cluster.wait_for(&pods, "avoided", was_tried).await.unwrap();
    pods.delete("shy", &Default::default()).await.unwrap();
    for (seconds, is_placed) in [(290, false), (45, true)] {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        assert_eq!(has_node(&pods.get("avoided").await.unwrap()), is_placed);
    }
}
