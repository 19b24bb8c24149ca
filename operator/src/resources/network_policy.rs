//! Renders a cluster's NetworkPolicy, which always admits the members, the operator and the operator's helper pods.
//!
//! The policy also explicitly allows all ports that etcd does not use. A service mesh may need those ports, and a
//! NetworkPolicy blocks every port that it does not list.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde_json::{Value, json};

use super::{
    backup::agent_pod::{BACKUP_LABEL, BACKUP_SOURCE_CLUSTER_LABEL},
    owned_object_metadata,
};
use crate::{
    api::NetworkPolicyOptions,
    cluster::{
        desired::Desired,
        identity::{CLIENT_PORT, METRICS_PORT, PEER_PORT, SECURE_PEER_PORT},
    },
};

/// Renders the NetworkPolicy. It admits operator pods from `operator_namespace`, or from any namespace if that is `None`.
pub(crate) fn network_policy_admitting_operator(
    desired: &Desired,
    options: &NetworkPolicyOptions,
    operator_namespace: Option<&str>,
) -> Value {
    let identity = &desired.identity;
    let port = |port: u16| json!({"port": port, "protocol": "TCP"});
    let range = |first: u16, last: u16| json!({"port": first, "endPort": last, "protocol": "TCP"});
    let members = json!({"podSelector": {"matchLabels": identity.labels()}});
    let to = |number: u16, sources: Option<&Vec<NetworkPolicyPeer>>| match sources {
        Some(sources) => {
            json!({"from": with_operator_pods_allowed(sources, operator_namespace), "ports": [port(number)]})
        }
        None => json!({"ports": [port(number)]}),
    };
    let peers = [port(PEER_PORT), port(SECURE_PEER_PORT)];
    let rules = [
        match desired.has_others {
            // External members may connect from anywhere.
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
        "metadata": owned_object_metadata(desired, &identity.name),
        "spec": {
            "podSelector": {"matchLabels": identity.labels()},
            "policyTypes": ["Ingress"],
            "ingress": rules,
        },
    })
}

/// Returns the peers that the NetworkPolicy admits: the given `sources`, the operator, and the operator's helper
/// pods, such as backup pods.
fn with_operator_pods_allowed(
    sources: &[NetworkPolicyPeer],
    operator_namespace: Option<&str>,
) -> Vec<Value> {
    // Any tenant can put the operator's label on a pod, but the API server sets this label of a namespace.
    let named =
        operator_namespace.map(|it| json!({"matchLabels": {"kubernetes.io/metadata.name": it}}));
    let mut all = vec![
        json!({
            "namespaceSelector": named.unwrap_or(json!({})),
            "podSelector": {"matchLabels": {"app.kubernetes.io/name": "etcd-operator"}},
        }),
        json!({"podSelector": {"matchLabels": {"app.kubernetes.io/managed-by": "etcd-operator"}}}),
        // Agent pods lack the `managed-by` label if the members' anti-affinity selects it.
        json!({"podSelector": {"matchExpressions": [{"key": BACKUP_LABEL, "operator": "Exists"}]}}),
        json!({"podSelector": {"matchExpressions": [{"key": BACKUP_SOURCE_CLUSTER_LABEL, "operator": "Exists"}]}}),
    ];
    all.extend(sources.iter().map(|it| json!(it)));
    all
}
