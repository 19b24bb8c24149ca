//! Renders and reads the TLS parts of a cluster's objects: certificate Secrets, CA bundles, volumes and listener
//! settings.
//!
//! Invariants: a CA bundle ConfigMap is immutable, so a pod starts with exactly the CAs that its template names, even
//! if its kubelet lags.

use std::{collections::BTreeMap, net::IpAddr};

use k8s_openapi::{
    ByteString,
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{metadata, metadata_of_members};
use crate::{
    agent::{CA_VARIABLE, CERTIFICATE_VARIABLE, KEY_VARIABLE, NAME_VARIABLE},
    api::{EtcdUser, IssuerReference, TlsMode},
    desired::{Desired, Listeners},
    identity::{AUTHORITIES_MOUNT, CLIENT_PORT, PEER_PORT, SECURE_PEER_PORT, TLS_MOUNT},
    tls::{Authorities, ExternalCertificate, InUse, Pair, Signers, TlsClient, read_bundle, split},
};

/// The pod annotation with the member's client TLS mode.
pub(crate) const MODE: &str = "etcd.etcd.io/tls";
/// The pod annotation with the member's peer [`Listeners`].
pub(crate) const PEERS: &str = "etcd.etcd.io/peers";
/// The pod annotation with the name of the CA bundle ConfigMap that the member started with.
pub(crate) const ACCEPTED: &str = "etcd.etcd.io/accepted-authorities";

/// The key of the CA bundle in a Secret or ConfigMap.
pub(crate) const AUTHORITIES: &str = "ca.crt";
/// The key of the CA bundle that verifies client certificates.
const CLIENT_AUTHORITIES: &str = "client-ca.crt";
/// The key of the CA bundle that verifies peer certificates.
const PEER_AUTHORITIES: &str = "peer-ca.crt";

/// Parses the value of [`TLS_MODE_ANNOTATION`].
pub(crate) fn mode(text: &str) -> TlsMode {
    match text {
        "Preferred" => TlsMode::Preferred,
        _ => TlsMode::Required,
    }
}

/// Parses the value of [`PEER_LISTENERS_ANNOTATION`].
pub(crate) fn listeners(text: Option<&String>) -> Listeners {
    match text.map(String::as_str) {
        None | Some("Plain") => Listeners::Plain,
        Some("Both") => Listeners::Both,
        Some(_) => Listeners::Secure,
    }
}

/// Returns a member's comma-separated client URLs for the given host.
pub(super) fn client_urls(desired: &Desired, host: &str) -> String {
    let schemes: &[&str] = match desired.tls.as_ref().map(|tls| tls.mode) {
        None | Some(TlsMode::Disabled) => &["http"],
        Some(TlsMode::Preferred) => &["https", "http"],
        Some(TlsMode::Required) => &["https"],
    };
    let urls = schemes.iter().map(|it| format!("{it}://{host}:{CLIENT_PORT}"));
    urls.collect::<Vec<_>>().join(",")
}

/// Returns the value of etcd's `listen-peer-urls`.
pub(super) fn peer_listeners(desired: &Desired) -> String {
    let plain = format!("http://0.0.0.0:{PEER_PORT}");
    let secure = format!("https://0.0.0.0:{SECURE_PEER_PORT}");
    match desired.peers {
        Listeners::Plain => plain,
        Listeners::Both => format!("{plain},{secure}"),
        Listeners::Secure => secure,
    }
}

/// Renders the TLS sections of a member's configuration file.
pub(super) fn settings(desired: &Desired) -> String {
    let mut lines = String::new();
    if let Some(tls) = &desired.tls {
        lines += &format!(
            "client-transport-security:\n  cert-file: {TLS_MOUNT}/tls.crt\n  key-file: {TLS_MOUNT}/tls.key\n"
        );
        if tls.client_certificates {
            // etcd's gRPC gateway calls its own member with a separate certificate. A user-provided one may lack client
            // auth usage, and one with a common name would lend that identity to every caller.
            lines += &format!(
                "  client-cert-auth: true\n  trusted-ca-file: {AUTHORITIES_MOUNT}/{AUTHORITIES}\n  \
                 client-cert-file: {TLS_MOUNT}/gateway.crt\n  client-key-file: {TLS_MOUNT}/gateway.key\n"
            );
        }
    }
    if desired.peers != Listeners::Plain {
        // The peer client certificate has no SANs, because etcd would resolve them and compare addresses
        // (`checkCertSAN` in its `listener_tls.go`).
        lines += &format!(
            "peer-transport-security:\n  cert-file: {TLS_MOUNT}/peer.crt\n  key-file: {TLS_MOUNT}/peer.key\n  \
             client-cert-file: {TLS_MOUNT}/peer-client.crt\n  client-key-file: {TLS_MOUNT}/peer-client.key\n  \
             client-cert-auth: true\n  trusted-ca-file: {AUTHORITIES_MOUNT}/{PEER_AUTHORITIES}\n"
        );
    }
    lines
}

/// Whether members need certificates at all.
fn has_certificates(desired: &Desired) -> bool {
    desired.tls.is_some() || desired.peers != Listeners::Plain
}

pub(super) fn annotations(desired: &Desired) -> BTreeMap<String, String> {
    if !has_certificates(desired) {
        return BTreeMap::new();
    }
    let mode = desired.tls.as_ref().map(|tls| format!("{:?}", tls.mode));
    let peers = format!("{:?}", desired.peers);
    let all = [(MODE, mode), (PEERS, Some(peers)), (ACCEPTED, desired.accepted.clone())];
    let all = all.into_iter();
    all.filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// The base names of the certificates that are mounted into member pods.
const OF_MEMBERS: [&str; 4] = ["tls", "gateway", "peer", "peer-client"];

/// Returns the Secret keys of the named certificate and its private key.
fn keys(name: &str) -> [String; 2] {
    [format!("{name}.crt"), format!("{name}.key")]
}

pub(super) fn volumes(desired: &Desired) -> Vec<Value> {
    if !has_certificates(desired) {
        return Vec::new();
    }
    let items = OF_MEMBERS.iter().flat_map(|name| keys(name));
    let items: Vec<Value> = items.map(|key| json!({"key": key, "path": key})).collect();
    let secret = json!({"secretName": desired.identity.tls_secret(), "items": items});
    vec![
        json!({"name": "tls", "secret": secret}),
        json!({"name": "authorities", "configMap": {"name": desired.accepted}}),
    ]
}

pub(super) fn mounts(desired: &Desired) -> Vec<Value> {
    if !has_certificates(desired) {
        return Vec::new();
    }
    let mounts = [("tls", TLS_MOUNT), ("authorities", AUTHORITIES_MOUNT)];
    mounts.map(|(name, path)| json!({"name": name, "mountPath": path, "readOnly": true})).into()
}

/// Renders the Secret with all active certificates. Members mount only their own.
pub(crate) fn in_use(desired: &Desired, in_use: &InUse, server_name: String) -> Value {
    let pairs = [
        ("tls", &in_use.server),
        ("operator", &in_use.operator),
        ("client", &in_use.user),
        ("peer", &in_use.peer),
        ("peer-client", &in_use.peer_client),
    ];
    let gateway = in_use.gateway.iter().map(|pair| ("gateway", pair));
    let pairs: Vec<_> = pairs.into_iter().chain(gateway).collect();
    let more = [
        (AUTHORITIES, in_use.authorities.concat()),
        (CLIENT_AUTHORITIES, in_use.accepted.concat()),
        (PEER_AUTHORITIES, in_use.peers_accepted.concat()),
        (SERVER_NAME, server_name),
    ];
    let mut secret = secret(desired, &desired.identity.tls_secret(), &pairs, more);
    secret["metadata"]["annotations"] = json!({CHANGED: in_use.changed.to_string()});
    secret
}

/// The Secret key that holds the server name to verify in the members' certificate.
const SERVER_NAME: &str = "server-name";

/// Returns the environment variables with which an agent connects to the members over TLS.
pub(super) fn environment(secret: &str) -> Vec<Value> {
    let all = [
        (CA_VARIABLE, AUTHORITIES),
        (CERTIFICATE_VARIABLE, "operator.crt"),
        (KEY_VARIABLE, "operator.key"),
        (NAME_VARIABLE, SERVER_NAME),
    ];
    all.map(|(name, key)| {
        json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
    })
    .into()
}

/// The Secret annotation with the time of the last certificate change.
const CHANGED: &str = "etcd.etcd.io/changed";

/// Reads the active certificates from their Secret. Returns `None` if it is incomplete or damaged.
pub(crate) fn read_in_use(secret: &Secret) -> Option<InUse> {
    let changed = secret.metadata.annotations.as_ref()?.get(CHANGED)?;
    let in_use = InUse {
        server: pair(secret, "tls")?,
        authorities: split(&text(secret, AUTHORITIES)?),
        changed: changed.parse().ok()?,
        operator: pair(secret, "operator")?,
        user: pair(secret, "client")?,
        gateway: pair(secret, "gateway"),
        accepted: split(&text(secret, CLIENT_AUTHORITIES)?),
        peer: pair(secret, "peer")?,
        peer_client: pair(secret, "peer-client")?,
        peers_accepted: split(&text(secret, PEER_AUTHORITIES)?),
    };
    in_use.is_whole().then_some(in_use)
}

/// Builds the operator's TLS client from the Secret with the active certificates, and returns those too.
pub(crate) fn client(secret: &Secret) -> Option<(TlsClient, InUse)> {
    let in_use = read_in_use(secret)?;
    let name = text(secret, SERVER_NAME)?;
    let client = TlsClient::new(&in_use.authorities, Some(&in_use.operator), &name);
    Some((client.ok()?, in_use))
}

/// The base name of the client certificate without a common name. It is for clients that log in with a password, as
/// JSON gateway clients must.
const NAMELESS: &str = "json";

/// Renders the Secret that applications use to connect to the cluster.
pub(crate) fn for_clients(desired: &Desired, in_use: &InUse, nameless: Option<&Pair>) -> Value {
    let name = desired.identity.client_tls_secret();
    let nameless = nameless.map(|pair| (NAMELESS, pair));
    let pairs: Vec<_> = [("tls", &in_use.user)].into_iter().chain(nameless).collect();
    let more = [(AUTHORITIES, in_use.authorities.concat())];
    secret(desired, &name, &pairs, more)
}

/// Reads the certificate without a common name from the client Secret.
pub(crate) fn read_nameless(secret: &Secret) -> Option<Pair> {
    pair(secret, NAMELESS)
}

/// Renders the certificate Secret of an EtcdUser, which owns it.
pub(crate) fn for_user(desired: &Desired, user: &EtcdUser, pair: &Pair, in_use: &InUse) -> Value {
    let name = user_secret(user);
    let more = [(AUTHORITIES, in_use.authorities.concat())];
    let mut secret = secret(desired, &name, &[("tls", pair)], more);
    secret["metadata"]["ownerReferences"] = json!([user.controller_owner_ref(&()).map(|owner| {
        OwnerReference {
            // Setting this field requires an extra permission on the owner.
            block_owner_deletion: None,
            ..owner
        }
    })]);
    secret
}

/// Returns the name of an EtcdUser's certificate Secret.
pub(crate) fn user_secret(user: &EtcdUser) -> String {
    user.name_any() + "-etcd"
}

/// Reads the certificate and key from an EtcdUser's Secret.
pub(crate) fn read_user(secret: &Secret) -> Option<Pair> {
    pair(secret, "tls")
}

/// Renders the Secret with the cluster's CA certificates and their private keys.
pub(crate) fn signers(desired: &Desired, signers: &Signers) -> Value {
    let Signers { clients, peers } = signers;
    let pairs = [
        ("tls", &clients.current),
        ("next", &clients.next),
        ("peer", &peers.current),
        ("next-peer", &peers.next),
    ];
    secret(desired, &desired.identity.authority_secret(), &pairs, [])
}

/// Reads the cluster's CAs from their Secret. Returns `None` if it is incomplete or damaged.
pub(crate) fn read_signers(secret: &Secret) -> Option<Signers> {
    let signers = Signers {
        clients: Authorities { current: pair(secret, "tls")?, next: pair(secret, "next")? },
        peers: Authorities { current: pair(secret, "peer")?, next: pair(secret, "next-peer")? },
    };
    signers.is_whole().then_some(signers)
}

/// Reads a user-provided server certificate and its CA bundle from a Secret.
pub(crate) fn read_own(secret: &Secret) -> Option<ExternalCertificate> {
    let authorities = match read_bundle(bytes(secret, AUTHORITIES).unwrap_or_default()) {
        Ok(entries) => entries.into_iter().map(|entry| entry.pem).collect(),
        // `ExternalCertificate::check` reports a damaged block.
        Err(_) => split(&text(secret, AUTHORITIES).unwrap_or_default()),
    };
    Some(ExternalCertificate { server: pair(secret, "tls")?, authorities })
}

/// Renders the cert-manager Certificate for the members, with `names` as SANs.
pub(crate) fn certificate(desired: &Desired, issuer: &IssuerReference, names: &[String]) -> Value {
    let name = desired.identity.server_certificate();
    let (addresses, names): (Vec<&String>, Vec<&String>) =
        names.iter().partition(|it| it.parse::<IpAddr>().is_ok());
    let mut certificate = json!({
        "apiVersion": "cert-manager.io/v1",
        "kind": "Certificate",
        "metadata": metadata(desired, &name),
        "spec": {
            "secretName": name,
            "dnsNames": names,
            "ipAddresses": addresses,
            "usages": ["digital signature", "key encipherment", "server auth", "client auth"],
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
            "issuerRef": issuer,
        },
    });
    // Vault and Venafi require a common name, and X.509 limits it to 64 characters.
    if let Some(name) = names.iter().find(|it| it.len() <= 64) {
        certificate["spec"]["commonName"] = json!(name);
    }
    certificate
}

/// Renders the ConfigMap with the CAs that members trust. It is immutable, so no kubelet can have a stale version.
pub(crate) fn accepted(desired: &Desired, in_use: &InUse) -> Value {
    let name = desired.identity.accepted_authorities(&in_use.accepted_id());
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata_of_members(desired, &name),
        "immutable": true,
        "data": {AUTHORITIES: in_use.accepted.concat(), PEER_AUTHORITIES: in_use.peers_accepted.concat()},
    })
}

/// Whether a CA bundle ConfigMap contains at least one of the active client CAs and one of the active peer CAs.
pub(crate) fn shares_authorities(list: &ConfigMap, in_use: &InUse) -> bool {
    let has = |key: &str, signers: &[String]| {
        let text = list.data.as_ref().and_then(|data| data.get(key));
        text.is_some_and(|text| signers.iter().any(|signer| text.contains(signer)))
    };
    has(AUTHORITIES, &in_use.accepted) && has(PEER_AUTHORITIES, &in_use.peers_accepted)
}

fn secret<const N: usize>(
    desired: &Desired,
    name: &str,
    pairs: &[(&str, &Pair)],
    more: [(&str, String); N],
) -> Value {
    let pairs = pairs.iter().flat_map(|(name, pair)| {
        keys(name).into_iter().zip([&pair.certificate, &pair.key].map(String::clone))
    });
    let data = pairs.chain(more.map(|(key, text)| (key.to_owned(), text)));
    let data = data.map(|(key, text)| (key, ByteString(text.into_bytes())));
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": metadata_of_members(desired, name),
        "type": "Opaque",
        "data": data.collect::<BTreeMap<_, _>>(),
    })
}

fn pair(secret: &Secret, name: &str) -> Option<Pair> {
    let [certificate, key] = keys(name).map(|key| text(secret, &key));
    Some(Pair { certificate: certificate?, key: key? })
}

fn bytes<'a>(secret: &'a Secret, key: &str) -> Option<&'a [u8]> {
    Some(&secret.data.as_ref()?.get(key)?.0)
}

/// Returns a Secret value as text, decoded lossily: PEM blocks are ASCII, but the comments around them may be in any
/// encoding.
fn text(secret: &Secret, key: &str) -> Option<String> {
    Some(String::from_utf8_lossy(bytes(secret, key)?).into_owned())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertifiedKey, generate_simple_self_signed};

    use super::*;

    const NAME: &str = "demo-client";

    fn read(ca: &[u8], certificate: &[u8], key: &[u8]) -> ExternalCertificate {
        let data = [(AUTHORITIES, ca), ("tls.crt", certificate), ("tls.key", key)];
        let data = data.map(|(name, bytes)| (name.to_owned(), ByteString(bytes.to_vec())));
        read_own(&Secret { data: Some(data.into()), ..Secret::default() }).expect("a certificate")
    }

    fn check(certificate: &ExternalCertificate) -> Result<(), String> {
        let now = "2026-12-20T00:00:00Z".parse().expect("a time");
        certificate.check(&[NAME.to_owned()], now).map_err(|error| error.to_string())
    }

    #[test]
    fn a_users_secret_is_read_however_its_files_were_saved() {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed([NAME.to_owned()]).expect("a certificate");
        let latin1 = |pem: &str| [b"friendlyName: Autorit\xe9\n", pem.as_bytes()].concat();
        let (pem, key) = (cert.pem(), latin1(&signing_key.serialize_pem()));
        for ca in [latin1(&pem), pem.replace('\n', " ").into_bytes(), cert.der().to_vec()] {
            let certificate = read(&ca, &latin1(&pem), &key);
            assert_eq!(certificate.authorities, std::slice::from_ref(&pem));
            assert_eq!(check(&certificate), Ok(()));
        }
        let windows = pem.replace('\n', "\r\n");
        let authorities = read(windows.as_bytes(), pem.as_bytes(), &key).authorities;
        assert_eq!(authorities, split(&windows), "other bytes would restart the members");
    }

    #[test]
    fn a_certificate_without_subject_alternative_names_is_reported_as_such() {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed(Vec::new()).expect("a certificate");
        let (pem, key) = (cert.pem(), signing_key.serialize_pem());
        let error = check(&read(pem.as_bytes(), pem.as_bytes(), key.as_bytes())).unwrap_err();
        assert!(error.contains("subject alternative names") && error.ends_with(NAME), "{error}");
    }
}
