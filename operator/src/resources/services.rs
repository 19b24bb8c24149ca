//! Renders the headless peer Service and the client Service of a cluster.
//!
//! Invariants: members resolve each other before they are ready (`publishNotReadyAddresses`). Clients reach only
//! voters, because a learner's pod is never ready.

use serde_json::{Value, json};
use sha1::{Digest, Sha1};

use super::{add, metadata};
use crate::{
    desired::Desired,
    hex,
    identity::{CLIENT_PORT, PEER_PORT},
};

/// The annotation with the hash of the user's customization of the client Service.
pub(crate) const CUSTOMIZED: &str = "etcd.etcd.io/customized";

/// The headless Service behind the members' DNS names.
#[must_use]
pub fn peer(desired: &Desired) -> Value {
    let identity = &desired.identity;
    let mut ports = vec![
        json!({"name": "client", "port": CLIENT_PORT, "protocol": "TCP", "targetPort": CLIENT_PORT}),
        json!({"name": "peer", "port": PEER_PORT, "protocol": "TCP", "targetPort": PEER_PORT}),
    ];
    ports.extend(discovery(desired));
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": metadata(desired, &identity.peer_service()),
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": identity.labels(),
            "ports": ports,
        },
    })
}

/// Returns the named ports that create the SRV records for `etcdctl --discovery-srv`. A headless Service uses only
/// `targetPort`; the port numbers just have to be unique.
fn discovery(desired: &Desired) -> impl Iterator<Item = Value> {
    let plain = desired.serves_plain().then_some(("etcd-client", 12379));
    let secure = desired.tls.as_ref().map(|_| ("etcd-client-ssl", 12380));
    let ports = plain.into_iter().chain(secure);
    ports.map(|(name, port)| {
        json!({"name": name, "port": port, "protocol": "TCP", "targetPort": CLIENT_PORT})
    })
}

/// Renders the client Service, with the user's customization.
#[must_use]
pub fn client(desired: &Desired) -> Value {
    let (identity, user) = (&desired.identity, &desired.client_service);
    let mut metadata = metadata(desired, &identity.client_service());
    add(&mut metadata, &user.metadata);
    if !user.is_usual() {
        let hash = Sha1::digest(json!(user).to_string());
        metadata["annotations"][CUSTOMIZED] = json!(hex::encoded(&hash[..8]));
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
