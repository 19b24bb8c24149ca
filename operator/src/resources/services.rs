//! Renders the headless peer Service and the client Service of a cluster.
//!
//! Invariants: members resolve each other before they are ready (`publishNotReadyAddresses`). Clients reach only
//! voters, because a learner's pod is never ready.

use serde_json::{Value, json};
use sha1::{Digest, Sha1};

use super::{add_user_labels_and_annotations, owned_object_metadata, pod::IN_CLIENT_SERVICE_LABEL};
use crate::{
    cluster::{
        desired::Desired,
        identity::{CLIENT_PORT, PEER_PORT},
    },
    tls::hex,
};

/// The annotation with the hash of the user's customization of the client Service.
pub(crate) const SERVICE_OVERRIDES_HASH_ANNOTATION: &str = "etcd.etcd.io/customized";

/// The headless Service behind the members' DNS names.
#[must_use]
pub fn peer_service(desired: &Desired) -> Value {
    let identity = &desired.identity;
    let mut ports = vec![
        json!({"name": "client", "port": CLIENT_PORT, "protocol": "TCP", "targetPort": CLIENT_PORT}),
        json!({"name": "peer", "port": PEER_PORT, "protocol": "TCP", "targetPort": PEER_PORT}),
    ];
    ports.extend(srv_discovery_ports(desired));
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": owned_object_metadata(desired, &identity.peer_service_name()),
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": identity.labels(),
            "ports": ports,
        },
    })
}

/// Returns the named Service ports from which Kubernetes creates SRV records for `etcdctl --discovery-srv`.
fn srv_discovery_ports(desired: &Desired) -> impl Iterator<Item = Value> {
    // These port numbers only have to be unique, because the SRV records of a headless Service contain `targetPort`.
    let plain = desired.allows_plaintext().then_some(("etcd-client", 12379));
    let secure = desired.tls.as_ref().map(|_| ("etcd-client-ssl", 12380));
    let ports = plain.into_iter().chain(secure);
    ports.map(|(name, port)| {
        json!({"name": name, "port": port, "protocol": "TCP", "targetPort": CLIENT_PORT})
    })
}

/// Renders the client Service, with the user's customization.
#[must_use]
pub fn client_service(desired: &Desired) -> Value {
    let (identity, user) = (&desired.identity, &desired.client_service);
    let mut metadata = owned_object_metadata(desired, &identity.client_service_name());
    add_user_labels_and_annotations(&mut metadata, &user.metadata);
    if !user.is_default() {
        let hash = Sha1::digest(json!(user).to_string());
        metadata["annotations"][SERVICE_OVERRIDES_HASH_ANNOTATION] = json!(hex::encode(&hash[..8]));
    }
    let mut service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": metadata,
        "spec": {
            "type": "ClusterIP",
            "selector": identity.labels(),
            "ports": [
                {"name": "client", "port": CLIENT_PORT, "protocol": "TCP", "targetPort": CLIENT_PORT},
            ],
        },
    });
    if let Some(spec) = service["spec"].as_object_mut() {
        spec.extend(user.spec.clone());
    }
    super::drift::remove_unset_fields(&mut service["spec"]);
    service
}

/// Renders the client Service with a selector that excludes the pods that the operator is draining.
pub(crate) fn client_service_without_draining_pods(desired: &Desired) -> Value {
    let mut service = client_service(desired);
    service["spec"]["selector"][IN_CLIENT_SERVICE_LABEL] = json!("true");
    service
}
