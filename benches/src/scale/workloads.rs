//! Creates the benchmark's EtcdClusters, and mocks the StatefulSet controller and the kubelet. Each cluster starts with
//! the status and PVCs of a running cluster, so the operator does not have to bootstrap it.

use operator::{api::version::DEFAULT_VERSION, cluster::identity::ClusterIdentity};
use serde_json::{Value, json};

use super::{
    store::{Store, current_timestamp},
    world::{ClusterIndex, MEMBERS_PER_CLUSTER, ScaleBenchmarkState},
};

pub(super) const ETCD_USER_NAMES: [&str; 2] = ["billing", "search"];
const API_VERSION: &str = "etcd.etcd.io/v1alpha1";

/// Creates an EtcdCluster with its PVCs and EtcdUsers. The operator creates everything else.
pub(super) fn create_cluster(store: &mut Store, cluster: ClusterIndex) {
    let identity = cluster.identity();
    let ClusterIdentity { name, namespace, uid, .. } = &identity;
    let members = (0..MEMBERS_PER_CLUSTER).map(|ordinal| {
        let claim =
            store.put("persistentvolumeclaims", build_member_pvc(&identity, ordinal)).parse();
        json!({
            "name": identity.member_name(ordinal),
            "id": format!("{:x}", identity.bootstrap_member_id(ordinal)),
            "role": "Follower", "healthy": false, "version": DEFAULT_VERSION,
            "volume": claim["metadata"]["uid"],
        })
    });
    let members: Vec<Value> = members.collect();
    let object = json!({
        "apiVersion": API_VERSION, "kind": "EtcdCluster",
        "metadata": {"name": name, "namespace": namespace, "uid": uid},
        "spec": {
            "size": MEMBERS_PER_CLUSTER, "version": DEFAULT_VERSION, "storage": {"size": "1Gi"},
            "resources": {"limits": {"memory": "256Mi"}},
            "tls": {"mode": "Required", "clientCertificates": true},
        },
        "status": {
            "clusterID": format!("{:x}", identity.bootstrap_cluster_id(MEMBERS_PER_CLUSTER)),
            "phase": "Running", "observedGeneration": 1, "conditions": [],
            "replicas": MEMBERS_PER_CLUSTER, "readyReplicas": 0, "members": members,
            "version": DEFAULT_VERSION, "volumeSize": "1Gi", "tls": {"peers": "Secure"},
        },
    });
    store.put("etcdclusters", object);
    for user in ETCD_USER_NAMES {
        let permission = json!({"prefix": format!("/{user}/"), "access": "ReadWrite"});
        let object = json!({
            "apiVersion": API_VERSION, "kind": "EtcdUser",
            "metadata": {"name": format!("{name}-{user}"), "namespace": namespace},
            "spec": {"clusterRef": {"name": name}, "permissions": [permission]},
        });
        store.put("etcdusers", object);
    }
}

fn build_member_pvc(identity: &ClusterIdentity, ordinal: u32) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": identity.pvc_name(ordinal), "namespace": identity.namespace,
            "labels": identity.labels(), "finalizers": ["kubernetes.io/pvc-protection"],
            "annotations": {
                "pv.kubernetes.io/bind-completed": "yes",
                "pv.kubernetes.io/bound-by-controller": "yes",
                "volume.kubernetes.io/selected-node": format!("node-{ordinal}"),
            },
        },
        "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
            "storageClassName": "standard", "volumeMode": "Filesystem",
            "volumeName": format!("pvc-{}-{ordinal}", identity.uid),
        },
        "status": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "phase": "Bound"},
    })
}

/// Creates the missing pods of a StatefulSet and updates its status. `changed_key` names the set or one of its pods.
pub(super) fn sync_stateful_set(world: &mut ScaleBenchmarkState, changed_key: &str) {
    let name = changed_key.split_once('/').map(|(_, name)| name);
    let Some(cluster) = name.and_then(ClusterIndex::from_object_name) else { return };
    let Some(stored) = world.store.get("statefulsets", &cluster.store_key()) else { return };
    let (mut set, is_ready) = (stored.parse(), !world.is_etcd_unresponsive(cluster));
    for ordinal in 0..MEMBERS_PER_CLUSTER {
        if world.store.get("pods", &format!("{}-{ordinal}", stored.key)).is_none() {
            let mut pod = pod_from_template(&set, cluster, ordinal);
            set_readiness(&mut pod, is_ready);
            world.store.put("pods", pod);
        }
    }
    let ready = if is_ready { MEMBERS_PER_CLUSTER } else { 0 };
    let status = json!({
        "observedGeneration": set["metadata"]["generation"], "replicas": MEMBERS_PER_CLUSTER,
        "currentReplicas": MEMBERS_PER_CLUSTER, "updatedReplicas": MEMBERS_PER_CLUSTER,
        "readyReplicas": ready, "availableReplicas": ready,
    });
    if set["status"] != status {
        set["status"] = status;
        world.store.put("statefulsets", set);
    }
}

fn pod_from_template(set: &Value, cluster: ClusterIndex, ordinal: u32) -> Value {
    let (identity, mut pod) = (cluster.identity(), set["spec"]["template"].clone());
    let (name, ip, now) =
        (identity.member_name(ordinal), cluster.pod_ip(ordinal).to_string(), current_timestamp());
    let image = pod["spec"]["containers"][0]["image"].clone();
    let conditions =
        ["PodScheduled", "PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady"]
            .map(|kind| json!({"type": kind, "status": "True", "lastTransitionTime": now}));
    let owner = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "name": identity.name,
        "uid": set["metadata"]["uid"], "controller": true, "blockOwnerDeletion": true,
    });
    let container = json!({
        "name": "etcd", "image": image, "imageID": image, "restartCount": 0,
        "containerID": format!("containerd://{:064x}", cluster.0), "ready": true, "started": true,
        "state": {"running": {"startedAt": now}}, "lastState": {},
    });
    let additions = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "namespace": identity.namespace, "ownerReferences": [owner],
            "labels": {
                "apps.kubernetes.io/pod-index": ordinal.to_string(),
                "controller-revision-hash": format!("{}-7f78ccb874", identity.name),
                "statefulset.kubernetes.io/pod-name": name,
            },
        },
        "spec": {"hostname": name, "subdomain": identity.name, "nodeName": format!("node-{ordinal}")},
        "status": {
            "phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}], "startTime": now,
            "qosClass": "Burstable", "conditions": conditions, "containerStatuses": [container],
        },
    });
    json_patch::merge(&mut pod, &additions);
    if let Some(volumes) = pod["spec"]["volumes"].as_array_mut() {
        let claim = json!({"claimName": identity.pvc_name(ordinal)});
        let volume = json!({"name": identity.data_volume_name(), "persistentVolumeClaim": claim});
        volumes.insert(0, volume);
    }
    pod
}

fn set_readiness(pod: &mut Value, is_ready: bool) {
    let status = &mut pod["status"];
    status["containerStatuses"][0]["ready"] = json!(is_ready);
    for condition in status["conditions"].as_array_mut().into_iter().flatten() {
        if condition["type"] == "Ready" || condition["type"] == "ContainersReady" {
            condition["status"] = json!(if is_ready { "True" } else { "False" });
            condition["lastTransitionTime"] = json!(current_timestamp());
        }
    }
}

/// Starts an outage in 10% of the clusters: their etcd members stop responding, and their pods become unready.
pub(super) fn start_outage_in_some_clusters(world: &mut ScaleBenchmarkState, clusters: u32) {
    world.has_outage = true;
    let targets = (0..clusters).map(ClusterIndex).filter(|it| it.is_outage_target());
    for key in targets.map(ClusterIndex::store_key) {
        for ordinal in 0..MEMBERS_PER_CLUSTER {
            let Some(stored) = world.store.get("pods", &format!("{key}-{ordinal}")) else {
                continue;
            };
            let mut pod = stored.parse();
            set_readiness(&mut pod, false);
            world.store.put("pods", pod);
        }
        sync_stateful_set(world, &key);
    }
}
