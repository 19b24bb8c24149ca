//! The NetworkPolicy of a cluster.
//!
//! Owns: which ports are open to whom.
//! Always holds: members reach each other, and the operator and its pods reach them. Ports that are not etcd's stay
//! open: a service mesh may have some, and whoever leaves a port of a pod out of a policy closes it.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde_json::{Value, json};

use super::{
    agent_pod::{BACKUP_LABEL, CLUSTER_LABEL},
    metadata,
};
use crate::{
    api::NetworkPolicyOptions,
    desired::Desired,
    identity::{CLIENT_PORT, METRICS_PORT, PEER_PORT, SECURE_PEER_PORT},
};

/// Who may open connections to members.
#[must_use]
pub fn network_policy(desired: &Desired, options: &NetworkPolicyOptions) -> Value {
    let identity = &desired.identity;
    let port = |port: u16| json!({"port": port, "protocol": "TCP"});
    let range = |first: u16, last: u16| json!({"port": first, "endPort": last, "protocol": "TCP"});
    let members = json!({"podSelector": {"matchLabels": identity.labels()}});
    let to = |number: u16, others: Option<&Vec<NetworkPolicyPeer>>| match others {
        Some(others) => json!({"from": besides_the_operator(others), "ports": [port(number)]}),
        None => json!({"ports": [port(number)]}),
    };
    let peers = [port(PEER_PORT), port(SECURE_PEER_PORT)];
    let rules = [
        match desired.has_others {
            // Wherever they are.
            true => json!({"ports": peers}),
            false => json!({"from": [members], "ports": peers}),
        },
        to(CLIENT_PORT, options.clients_from.as_ref()),
        to(METRICS_PORT, options.metrics_from.as_ref()),
        json!({"ports": [range(1, CLIENT_PORT - 1), range(SECURE_PEER_PORT + 1, u16::MAX)]}),
    ];
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": metadata(desired, &identity.name),
        "spec": {
            "podSelector": {"matchLabels": identity.labels()},
            "policyTypes": ["Ingress"],
            "ingress": rules,
        },
    })
}

/// Those, the operator wherever it runs, and its pods for backups.
fn besides_the_operator(others: &[NetworkPolicyPeer]) -> Vec<Value> {
    let mut all = vec![
        json!({
            "namespaceSelector": {},
            "podSelector": {"matchLabels": {"app.kubernetes.io/name": "etcd-operator"}},
        }),
        json!({"podSelector": {"matchLabels": {"app.kubernetes.io/managed-by": "etcd-operator"}}}),
        // Without that label where members have to keep away from it.
        json!({"podSelector": {"matchExpressions": [{"key": BACKUP_LABEL, "operator": "Exists"}]}}),
        json!({"podSelector": {"matchExpressions": [{"key": CLUSTER_LABEL, "operator": "Exists"}]}}),
    ];
    all.extend(others.iter().map(|it| json!(it)));
    all
}
