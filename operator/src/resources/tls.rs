//! What TLS adds to a cluster's objects.
//!
//! Owns: the Secrets with certificates, how members are told of them, and which port serves what.
//! Always holds: a pod starts with exactly the list of authorities that its template names, however late its
//! kubelet is: the list never changes under its name.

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

/// The annotation of a pod that serves clients over TLS, with the mode.
pub(crate) const MODE: &str = "etcd.etcd.io/tls";
/// The one of a pod whose member listens for the others over TLS, with [`Listeners`].
pub(crate) const PEERS: &str = "etcd.etcd.io/peers";
/// The one beside them, with the name of the list of authorities that it started with.
pub(crate) const ACCEPTED: &str = "etcd.etcd.io/accepted-authorities";

/// Key of the authorities' certificates in a Secret or ConfigMap.
pub(crate) const AUTHORITIES: &str = "ca.crt";
/// The same for those who sign for clients.
const CLIENT_AUTHORITIES: &str = "client-ca.crt";
/// The same for those who sign for members among themselves.
const PEER_AUTHORITIES: &str = "peer-ca.crt";

/// The mode that an annotation tells.
pub(crate) fn mode(text: &str) -> TlsMode {
    match text {
        "Preferred" => TlsMode::Preferred,
        _ => TlsMode::Required,
    }
}

/// What that annotation of a pod tells.
pub(crate) fn listeners(text: Option<&String>) -> Listeners {
    match text.map(String::as_str) {
        None | Some("Plain") => Listeners::Plain,
        Some("Both") => Listeners::Both,
        Some(_) => Listeners::Secure,
    }
}

/// URLs of a member for clients, with this host.
pub(super) fn client_urls(desired: &Desired, host: &str) -> String {
    let schemes: &[&str] = match desired.tls.as_ref().map(|tls| tls.mode) {
        None | Some(TlsMode::Disabled) => &["http"],
        Some(TlsMode::Preferred) => &["https", "http"],
        Some(TlsMode::Required) => &["https"],
    };
    let urls = schemes.iter().map(|it| format!("{it}://{host}:{CLIENT_PORT}"));
    urls.collect::<Vec<_>>().join(",")
}

/// URLs at which a member listens for the others.
pub(super) fn peer_listeners(desired: &Desired) -> String {
    let plain = format!("http://0.0.0.0:{PEER_PORT}");
    let secure = format!("https://0.0.0.0:{SECURE_PEER_PORT}");
    match desired.peers {
        Listeners::Plain => plain,
        Listeners::Both => format!("{plain},{secure}"),
        Listeners::Secure => secure,
    }
}

/// The lines in a member's configuration file.
pub(super) fn settings(desired: &Desired) -> String {
    let mut lines = String::new();
    if let Some(tls) = &desired.tls {
        lines += &format!(
            "client-transport-security:\n  cert-file: {TLS_MOUNT}/tls.crt\n  key-file: {TLS_MOUNT}/tls.key\n"
        );
        if tls.client_certificates {
            // With the second certificate etcd's gateway for JSON calls the member itself: that of a user may be for
            // servers only, and one with a name would lend it to whoever asks.
            lines += &format!(
                "  client-cert-auth: true\n  trusted-ca-file: {AUTHORITIES_MOUNT}/{AUTHORITIES}\n  \
                 client-cert-file: {TLS_MOUNT}/gateway.crt\n  client-key-file: {TLS_MOUNT}/gateway.key\n"
            );
        }
    }
    if desired.peers != Listeners::Plain {
        // What a member shows when it dials has no names, else etcd looks them up in DNS and compares addresses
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

/// Names of the certificates that members need.
const OF_MEMBERS: [&str; 4] = ["tls", "gateway", "peer", "peer-client"];

/// Under which keys of a Secret a certificate of this name is, and its key.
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

/// The Secret with all that is in use. Members see no more of it than their own certificates.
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

/// Key of a name that the members' certificate has.
const SERVER_NAME: &str = "server-name";

/// Environment variables by which a program in a pod connects over TLS.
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

/// When the certificates were changed last.
const CHANGED: &str = "etcd.etcd.io/changed";

/// Reads it back. One that somebody has damaged says nothing.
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

/// With what the operator connects, as that Secret says.
pub(crate) fn client(secret: &Secret) -> Option<(TlsClient, InUse)> {
    let in_use = read_in_use(secret)?;
    let name = text(secret, SERVER_NAME)?;
    let client = TlsClient::new(&in_use.authorities, Some(&in_use.operator), &name);
    Some((client.ok()?, in_use))
}

/// The name of the certificate for clients that log in with a password, as those have to that speak JSON.
const NAMELESS: &str = "json";

/// The Secret for users.
pub(crate) fn for_clients(desired: &Desired, in_use: &InUse, nameless: Option<&Pair>) -> Value {
    let name = desired.identity.client_tls_secret();
    let nameless = nameless.map(|pair| (NAMELESS, pair));
    let pairs: Vec<_> = [("tls", &in_use.user)].into_iter().chain(nameless).collect();
    let more = [(AUTHORITIES, in_use.authorities.concat())];
    secret(desired, &name, &pairs, more)
}

/// The second certificate in it.
pub(crate) fn read_nameless(secret: &Secret) -> Option<Pair> {
    pair(secret, NAMELESS)
}

/// The Secret of one user, which goes with its EtcdUser.
pub(crate) fn for_user(desired: &Desired, user: &EtcdUser, pair: &Pair, in_use: &InUse) -> Value {
    let name = user_secret(user);
    let more = [(AUTHORITIES, in_use.authorities.concat())];
    let mut secret = secret(desired, &name, &[("tls", pair)], more);
    secret["metadata"]["ownerReferences"] = json!([user.controller_owner_ref(&()).map(|owner| {
        OwnerReference {
            // Whoever sets it needs a right on the owner.
            block_owner_deletion: None,
            ..owner
        }
    })]);
    secret
}

/// What that one is called.
pub(crate) fn user_secret(user: &EtcdUser) -> String {
    user.name_any() + "-etcd"
}

/// What a user has already.
pub(crate) fn read_user(secret: &Secret) -> Option<Pair> {
    pair(secret, "tls")
}

/// The Secret of those who sign.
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

/// Reads it back.
pub(crate) fn read_signers(secret: &Secret) -> Option<Signers> {
    let signers = Signers {
        clients: Authorities { current: pair(secret, "tls")?, next: pair(secret, "next")? },
        peers: Authorities { current: pair(secret, "peer")?, next: pair(secret, "next-peer")? },
    };
    signers.is_whole().then_some(signers)
}

/// A certificate that a user brings.
pub(crate) fn read_own(secret: &Secret) -> Option<ExternalCertificate> {
    let authorities = match read_bundle(bytes(secret, AUTHORITIES).unwrap_or_default()) {
        Ok(entries) => entries.into_iter().map(|entry| entry.pem).collect(),
        // `ExternalCertificate::check` reports a damaged block.
        Err(_) => split(&text(secret, AUTHORITIES).unwrap_or_default()),
    };
    Some(ExternalCertificate { server: pair(secret, "tls")?, authorities })
}

/// What cert-manager is to have signed for the members, under these names.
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
    // Vault and Venafi sign none without, and X.509 has room for no longer one.
    if let Some(name) = names.iter().find(|it| it.len() <= 64) {
        certificate["spec"]["commonName"] = json!(name);
    }
    certificate
}

/// The list of those whom members trust. It never changes, so no kubelet has an old one.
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

/// Whether somebody is in such a list who signs now, for clients and for members.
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

/// PEM blocks are ASCII, but the comments around them may be in any encoding.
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
