//! Reads and stores the credentials for joining an existing etcd cluster (`spec.bootstrap.join.secretRef`).
//!
//! The operator copies them into the cluster's own TLS Secret, so that the user may delete the original Secret at any
//! time. Member pods do not mount the copied entries.

use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde_json::{Value, json};

use super::tls::{read_key_pair, secret_bytes, secret_text};
use crate::tls::{
    CaCertsOfJoinedCluster, InvalidJoinSecret, JoinCredentials, PasswordLogin, split_pem_bundle,
};

/// Reads the Secret that `spec.bootstrap.join.secretRef` names.
pub(crate) fn read_join_secret(secret: &Secret) -> Result<JoinCredentials, InvalidJoinSecret> {
    JoinCredentials::parse(|key| secret_bytes(secret, key))
}

/// Reads the credentials for joining an existing etcd cluster from their copy in the cluster's TLS Secret. The result
/// is empty if the user supplied none.
pub(crate) fn read_stored_credentials(secret: &Secret) -> JoinCredentials {
    let bundle = |key| split_pem_bundle(&secret_text(secret, key).unwrap_or_default());
    let login = secret_text(secret, "join-username").zip(secret_text(secret, "join-password"));
    JoinCredentials {
        server_cas: bundle("join-ca.crt"),
        client: read_key_pair(secret, "join-client"),
        login: login.map(|(username, password)| PasswordLogin { username, password }),
        cas: CaCertsOfJoinedCluster {
            clients: bundle("join-client-ca.crt"),
            peers: bundle("join-peer-ca.crt"),
            peer_signer: read_key_pair(secret, "join-signer"),
        },
        former_peer_cas: bundle("join-former-peer-ca.crt"),
    }
}

/// Writes `credentials` into `rendered`, the new manifest of the cluster's TLS Secret. A credential that only the
/// `live` Secret still has is set to null, which deletes it.
pub(crate) fn write_credentials_into_secret(
    rendered: &mut Value,
    credentials: &JoinCredentials,
    live: Option<&Secret>,
) {
    let bundle = |all: &[String]| (!all.is_empty()).then(|| all.concat());
    let (client, signer) = (credentials.client.as_ref(), credentials.cas.peer_signer.as_ref());
    let values = [
        ("join-ca.crt", bundle(&credentials.server_cas)),
        ("join-client.crt", client.map(|it| it.certificate.clone())),
        ("join-client.key", client.map(|it| it.key.clone())),
        ("join-username", credentials.login.as_ref().map(|it| it.username.clone())),
        ("join-password", credentials.login.as_ref().map(|it| it.password.clone())),
        ("join-client-ca.crt", bundle(&credentials.cas.clients)),
        ("join-peer-ca.crt", bundle(&credentials.cas.peers)),
        ("join-signer.crt", signer.map(|it| it.certificate.clone())),
        ("join-signer.key", signer.map(|it| it.key.clone())),
        ("join-former-peer-ca.crt", bundle(&credentials.former_peer_cas)),
    ];
    for (key, value) in values {
        if value.is_some() || live.is_some_and(|it| secret_bytes(it, key).is_some()) {
            rendered["data"][key] = json!(value.map(|it| ByteString(it.into_bytes())));
        }
    }
}
