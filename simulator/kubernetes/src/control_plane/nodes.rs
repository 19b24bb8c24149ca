//! Creates the Nodes and the StorageClass of a new cluster.
//!
//! Invariants: Nodes are ready from the start, and `standard` is the default StorageClass.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::topology::{ClusterTopology, HOSTNAME_LABEL, VolumeTopology, ZONE_LABEL};
use crate::{
    api::{
        ApiServer,
        resource::{LEASES, NODES, STORAGE_CLASSES},
    },
    controllers::{
        client::ControlPlaneTraceEntry,
        node_lifecycle::{HEALTHY_NODE_CONDITIONS, SIMULATED_RUNTIME_VERSION},
        object::timestamp_to_json,
    },
};

/// The zones that nodes are spread over in a cluster with zonal volumes.
const ZONES: [&str; 3] = ["zone-a", "zone-b", "zone-c"];

const CONTROL_PLANE_ROLE_LABEL: &str = "node-role.kubernetes.io/control-plane";

/// Settings of all worker nodes, including those that join later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerNodeOptions {
    /// Whether worker nodes have the taint `dedicated=etcd:NoSchedule`.
    pub tainted: bool,
    /// The maximum offset of a worker node's clock. The offset shows in the timestamps in pod statuses.
    pub clock_skew: SignedDuration,
}

impl WorkerNodeOptions {
    /// Returns the clock offset of the `index`-th machine to join the cluster, counting from 0. Successive machines
    /// cycle through `clock_skew` multiplied by 1, -1, 0, 0.5 and -0.5.
    pub(super) fn clock_offset(self, index: usize) -> SignedDuration {
        const CLOCK_SKEW_FACTORS_IN_HALVES: [i32; 5] = [2, -2, 0, 1, -1];
        self.clock_skew * CLOCK_SKEW_FACTORS_IN_HALVES[index % CLOCK_SKEW_FACTORS_IN_HALVES.len()]
            / 2
    }
}

/// The simulated host behind a Node.
#[derive(Clone, Debug)]
pub(super) struct NodeMachine {
    pub(super) name: String,
    pub(super) ip: String,
    pub(super) zone: Option<String>,
    /// Whether this is a control plane node, which is tainted `NoSchedule`.
    pub(super) control_plane: bool,
    /// The Node that a user described. It supplies the labels, the taints and the allocatable resources.
    pub(super) template: Value,
}

impl NodeMachine {
    /// Returns the worker `node-{number}`, without a zone. Numbers start at 1.
    pub(super) fn new_worker(number: usize) -> Self {
        Self {
            name: format!("node-{number}"),
            ip: format!("172.18.0.{}", number + 1),
            zone: None,
            control_plane: false,
            template: Value::Null,
        }
    }
}

/// Returns the machines of a new cluster: `worker_count` workers and an optional control plane node.
pub(super) fn initial_machines(worker_count: usize, topology: ClusterTopology) -> Vec<NodeMachine> {
    let zone = |index: usize| ZONES[index % ZONES.len()].to_owned();
    let workers = (0..worker_count).map(|index| NodeMachine {
        zone: (topology.volumes == VolumeTopology::Zone).then(|| zone(index)),
        ..NodeMachine::new_worker(index + 1)
    });
    let control_plane = topology.control_plane.then(|| NodeMachine {
        name: "control-plane".to_owned(),
        ip: "172.18.0.254".to_owned(),
        zone: None,
        control_plane: true,
        template: Value::Null,
    });
    workers.chain(control_plane).collect()
}

pub(super) fn create_default_storage_class(
    api: &mut ApiServer,
    now: Timestamp,
    topology: VolumeTopology,
) {
    let class = json!({
        "metadata": {
            "name": "standard",
            "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
        },
        "provisioner": topology.provisioner(), "reclaimPolicy": "Delete",
        "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true,
    });
    ignore_already_exists(api.create(now, "kubectl", &STORAGE_CLASSES, class));
}

/// Creates a machine's Node, with a ready status, and its Lease.
pub(super) fn register_node(
    api: &mut ApiServer,
    trace_entries: &mut Vec<ControlPlaneTraceEntry>,
    now: Timestamp,
    machine: &NodeMachine,
    workers: WorkerNodeOptions,
) {
    let mut node = node_object(machine, workers);
    node["status"] = node_status(&machine.name, &machine.ip, now);
    let allocatable = machine.template["status"]["allocatable"].as_object();
    for (resource, amount) in allocatable.into_iter().flatten() {
        node["status"]["capacity"][resource] = amount.clone();
        node["status"]["allocatable"][resource] = amount.clone();
    }
    let created = api.create(now, "kubelet", &NODES, node.clone());
    if created.is_ok() {
        // Removes the `not-ready` taint that admission has added.
        ignore_already_exists(api.update(now, "kube-controller-manager", &NODES, "", node));
        ignore_already_exists(api.create(now, "kubelet", &LEASES, node_lease(&machine.name, now)));
    }
    ignore_already_exists(created);
    trace_entries
        .push(ControlPlaneTraceEntry { who: machine.name.clone(), what: "joined".to_owned() });
}

/// Ignores `AlreadyExists`, so that a pre-populated API server keeps its objects. Panics on other errors.
fn ignore_already_exists<T>(result: Result<T, crate::api::ApiError>) {
    if let Err(error) = result
        && error.reason != "AlreadyExists"
    {
        panic!("failed to create an initial object of the cluster: {error}");
    }
}

fn node_object(machine: &NodeMachine, workers: WorkerNodeOptions) -> Value {
    let name = &machine.name;
    let mut node = json!({
        "metadata": {"name": name, "labels": {
            HOSTNAME_LABEL: name, "kubernetes.io/os": "linux",
            "kubernetes.io/arch": "amd64", "beta.kubernetes.io/os": "linux",
            "beta.kubernetes.io/arch": "amd64",
        }},
        "spec": {},
    });
    if let Some(zone) = &machine.zone {
        node["metadata"]["labels"][ZONE_LABEL] = json!(zone);
    }
    if machine.control_plane {
        node["metadata"]["labels"][CONTROL_PLANE_ROLE_LABEL] = json!("");
        node["spec"]["taints"] = json!([{"key": CONTROL_PLANE_ROLE_LABEL, "effect": "NoSchedule"}]);
    } else if workers.tainted {
        node["spec"]["taints"] =
            json!([{"key": "dedicated", "value": "etcd", "effect": "NoSchedule"}]);
    }
    for (key, value) in machine.template["metadata"]["labels"].as_object().into_iter().flatten() {
        node["metadata"]["labels"][key] = value.clone();
    }
    if machine.template["spec"].is_object() {
        node["spec"] = machine.template["spec"].clone();
    }
    node
}

fn node_status(name: &str, ip: &str, now: Timestamp) -> Value {
    let resources =
        json!({"cpu": "8", "memory": "16Gi", "pods": "110", "ephemeral-storage": "100Gi"});
    json!({
        "addresses": [
            {"type": "InternalIP", "address": ip}, {"type": "Hostname", "address": name},
        ],
        "capacity": resources, "allocatable": resources,
        "conditions": healthy_node_conditions(now),
        "nodeInfo": {
            "architecture": "amd64", "bootID": "", "containerRuntimeVersion": SIMULATED_RUNTIME_VERSION,
            "kernelVersion": "6.1.0", "kubeProxyVersion": "", "kubeletVersion": "v1.34.4",
            "machineID": "", "operatingSystem": "linux", "osImage": "Simulated", "systemUUID": "",
        },
    })
}

fn healthy_node_conditions(now: Timestamp) -> Vec<Value> {
    let at = timestamp_to_json(now);
    let conditions = HEALTHY_NODE_CONDITIONS.map(|(kind, status, reason, message)| {
        json!({
            "type": kind, "status": status, "reason": reason, "message": message,
            "lastHeartbeatTime": at, "lastTransitionTime": at,
        })
    });
    conditions.into()
}

/// Builds a node's heartbeat Lease. The Lease is never renewed, so that an idle cluster makes no writes. Instead, the
/// simulator tells the node controller directly which nodes are unreachable.
fn node_lease(name: &str, now: Timestamp) -> Value {
    let at = now.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string();
    json!({
        "metadata": {"name": name, "namespace": "kube-node-lease"},
        "spec": {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": at},
    })
}
