//! Renders and reads a cluster's TLS resources: certificate Secrets, CA bundles, volumes and listener settings.
//!
//! Each CA bundle is an immutable ConfigMap that the pod template names. A pod therefore always starts with the
//! intended CAs, even if the kubelet's ConfigMap cache is stale.

use std::{collections::BTreeMap, net::IpAddr};

use k8s_openapi::{
    ByteString,
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{metadata_with_velero_exclude_label, owned_object_metadata};
use crate::{
    agent::protocol::{
        CA_ENV_VAR, CLIENT_CERT_ENV_VAR, CLIENT_KEY_ENV_VAR, TLS_SERVER_NAME_ENV_VAR,
    },
    api::{
        EtcdUser, IssuerReference, TlsMode,
        mounts::{CA_BUNDLE_VOLUME, TLS_VOLUME},
    },
    cluster::{
        desired::{Desired, PeerListenerTlsMode},
        identity::{CA_BUNDLE_MOUNT, CLIENT_PORT, PEER_PORT, SECURE_PEER_PORT, TLS_MOUNT},
    },
    tls::{
        ActiveCertificates, CertKeyPair, ClusterCas, ExternalCertificate, RotatingCa, TlsClient,
        read_bundle, separate_pem_blocks, split_pem_bundle,
    },
};

/// The pod annotation with the member's client TLS mode.
pub(crate) const TLS_MODE_ANNOTATION: &str = "etcd.etcd.io/tls";
/// The pod annotation with the [`PeerListenerTlsMode`] that the member started with.
pub(crate) const PEER_LISTENERS_ANNOTATION: &str = "etcd.etcd.io/peers";
/// The pod annotation with the name of the CA bundle ConfigMap that the member started with.
pub(crate) const CA_BUNDLE_NAME_ANNOTATION: &str = "etcd.etcd.io/accepted-authorities";

pub(crate) const CA_BUNDLE_KEY: &str = "ca.crt";
const CLIENT_CA_BUNDLE_KEY: &str = "client-ca.crt";
const PEER_CA_BUNDLE_KEY: &str = "peer-ca.crt";

pub(crate) fn parse_tls_mode(text: &str) -> TlsMode {
    match text {
        "Preferred" => TlsMode::Preferred,
        _ => TlsMode::Required,
    }
}

pub(crate) fn parse_peer_listener_mode(text: Option<&String>) -> PeerListenerTlsMode {
    match text.map(String::as_str) {
        None | Some("Plain") => PeerListenerTlsMode::Plain,
        Some("Both") => PeerListenerTlsMode::Both,
        Some(_) => PeerListenerTlsMode::Secure,
    }
}

pub(super) fn comma_separated_client_urls(desired: &Desired, host: &str) -> String {
    let schemes: &[&str] = match desired.tls.as_ref().map(|tls| tls.mode) {
        None | Some(TlsMode::Disabled) => &["http"],
        Some(TlsMode::Preferred) => &["https", "http"],
        Some(TlsMode::Required) => &["https"],
    };
    let urls = schemes.iter().map(|it| format!("{it}://{host}:{CLIENT_PORT}"));
    urls.collect::<Vec<_>>().join(",")
}

pub(super) fn listen_peer_urls(desired: &Desired) -> String {
    let plain = format!("http://0.0.0.0:{PEER_PORT}");
    let secure = format!("https://0.0.0.0:{SECURE_PEER_PORT}");
    match desired.peers {
        PeerListenerTlsMode::Plain => plain,
        PeerListenerTlsMode::Both => format!("{plain},{secure}"),
        PeerListenerTlsMode::Secure => secure,
    }
}

pub(super) fn tls_config_lines(desired: &Desired) -> String {
    let mut lines = String::new();
    if let Some(tls) = &desired.tls {
        lines += &format!(
            "client-transport-security:\n  cert-file: {TLS_MOUNT}/tls.crt\n  key-file: {TLS_MOUNT}/tls.key\n"
        );
        if tls.client_certificates {
            // etcd's gRPC gateway calls its own member with a separate certificate. A user-provided one may lack client
            // auth usage, and one with a common name would lend that identity to every caller.
            lines += &format!(
                "  client-cert-auth: true\n  trusted-ca-file: {CA_BUNDLE_MOUNT}/{CA_BUNDLE_KEY}\n  \
                 client-cert-file: {TLS_MOUNT}/gateway.crt\n  client-key-file: {TLS_MOUNT}/gateway.key\n"
            );
        }
    }
    if desired.peers != PeerListenerTlsMode::Plain {
        // The peer client certificate has no SANs, because etcd would resolve them and compare addresses
        // (`checkCertSAN` in its `listener_tls.go`).
        lines += &format!(
            "peer-transport-security:\n  cert-file: {TLS_MOUNT}/peer.crt\n  key-file: {TLS_MOUNT}/peer.key\n  \
             client-cert-file: {TLS_MOUNT}/peer-client.crt\n  client-key-file: {TLS_MOUNT}/peer-client.key\n  \
             client-cert-auth: true\n  trusted-ca-file: {CA_BUNDLE_MOUNT}/{PEER_CA_BUNDLE_KEY}\n"
        );
        if desired.trusts_joined_peers {
            // External members on hosts reach pods from addresses that their certificates do not name, such as that of
            // a tunnel. etcd 3.6 reads the first key, and etcd 3.5 the second.
            lines +=
                "  skip-client-san-verification: true\nPeerTLSInfo: {SkipClientSANVerify: true}\n";
        }
    }
    lines
}

/// Whether a member's config `file` makes etcd verify client certificates.
pub(crate) fn config_checks_client_certs(file: &str) -> bool {
    file.contains(&format!("trusted-ca-file: {CA_BUNDLE_MOUNT}/{CA_BUNDLE_KEY}\n"))
}

fn needs_certificates(desired: &Desired) -> bool {
    desired.tls.is_some() || desired.peers != PeerListenerTlsMode::Plain
}

pub(super) fn tls_pod_annotations(desired: &Desired) -> BTreeMap<String, String> {
    if !needs_certificates(desired) {
        return BTreeMap::new();
    }
    let mode = desired.tls.as_ref().map(|tls| format!("{:?}", tls.mode));
    let peers = format!("{:?}", desired.peers);
    let all = [
        (TLS_MODE_ANNOTATION, mode),
        (PEER_LISTENERS_ANNOTATION, Some(peers)),
        (CA_BUNDLE_NAME_ANNOTATION, desired.accepted.clone()),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// The base names of the certificates that are mounted into member pods.
const MOUNTED_CERT_BASE_NAMES: [&str; 4] = ["tls", "gateway", "peer", "peer-client"];

fn cert_and_key_file_names(name: &str) -> [String; 2] {
    [format!("{name}.crt"), format!("{name}.key")]
}

pub(super) fn tls_pod_volumes(desired: &Desired) -> Vec<Value> {
    if !needs_certificates(desired) {
        return Vec::new();
    }
    let items = MOUNTED_CERT_BASE_NAMES.iter().flat_map(|name| cert_and_key_file_names(name));
    let items: Vec<Value> = items.map(|key| json!({"key": key, "path": key})).collect();
    let secret = json!({"secretName": desired.identity.tls_secret_name(), "items": items});
    vec![
        json!({"name": TLS_VOLUME, "secret": secret}),
        json!({"name": CA_BUNDLE_VOLUME, "configMap": {"name": desired.accepted}}),
    ]
}

pub(super) fn tls_volume_mounts(desired: &Desired) -> Vec<Value> {
    if !needs_certificates(desired) {
        return Vec::new();
    }
    let mounts = [(TLS_VOLUME, TLS_MOUNT), (CA_BUNDLE_VOLUME, CA_BUNDLE_MOUNT)];
    mounts.map(|(name, path)| json!({"name": name, "mountPath": path, "readOnly": true})).into()
}

/// Renders the Secret with all active certificates. Member pods mount only the entries that etcd needs.
pub(crate) fn active_certificates_secret(
    desired: &Desired,
    active: &ActiveCertificates,
    server_name: String,
) -> Value {
    let pairs = [
        ("tls", &active.server),
        ("operator", &active.operator),
        ("client", &active.user),
        ("peer", &active.peer),
        ("peer-client", &active.peer_client),
    ];
    let gateway = active.gateway.iter().map(|pair| ("gateway", pair));
    let pairs: Vec<_> = pairs.into_iter().chain(gateway).collect();
    let more = [
        (CA_BUNDLE_KEY, active.authorities.concat()),
        (CLIENT_CA_BUNDLE_KEY, active.accepted.concat()),
        (PEER_CA_BUNDLE_KEY, active.peers_accepted.concat()),
        (SERVER_NAME_KEY, server_name),
    ];
    let mut secret = render_secret(desired, &desired.identity.tls_secret_name(), &pairs, more);
    secret["metadata"]["annotations"] =
        json!({CERTS_CHANGED_AT_ANNOTATION: active.changed.to_string()});
    secret
}

const SERVER_NAME_KEY: &str = "server-name";

/// Returns the environment variables that pass the TLS credentials in `secret` to a helper pod, such as a backup pod.
pub(super) fn agent_tls_env_vars(secret: &str) -> Vec<Value> {
    let all = [
        (CA_ENV_VAR, CA_BUNDLE_KEY),
        (CLIENT_CERT_ENV_VAR, "operator.crt"),
        (CLIENT_KEY_ENV_VAR, "operator.key"),
        (TLS_SERVER_NAME_ENV_VAR, SERVER_NAME_KEY),
    ];
    let source = |key: &str| json!({"secretKeyRef": {"name": secret, "key": key}});
    all.map(|(name, key)| json!({"name": name, "valueFrom": source(key)})).into()
}

const CERTS_CHANGED_AT_ANNOTATION: &str = "etcd.etcd.io/changed";

/// Reads the active certificates from their Secret. Returns `None` if it is incomplete or damaged.
pub(crate) fn read_active_certificates(secret: &Secret) -> Option<ActiveCertificates> {
    let changed = secret.metadata.annotations.as_ref()?.get(CERTS_CHANGED_AT_ANNOTATION)?;
    let active = ActiveCertificates {
        server: read_key_pair(secret, "tls")?,
        authorities: split_pem_bundle(&secret_text(secret, CA_BUNDLE_KEY)?),
        changed: changed.parse().ok()?,
        operator: read_key_pair(secret, "operator")?,
        user: read_key_pair(secret, "client")?,
        gateway: read_key_pair(secret, "gateway"),
        accepted: split_pem_bundle(&secret_text(secret, CLIENT_CA_BUNDLE_KEY)?),
        peer: read_key_pair(secret, "peer")?,
        peer_client: read_key_pair(secret, "peer-client")?,
        peers_accepted: split_pem_bundle(&secret_text(secret, PEER_CA_BUNDLE_KEY)?),
    };
    active.is_well_formed().then_some(active)
}

/// Reads the certificates in `secret`. Returns the operator's TLS client, built from them, and the certificates.
pub(crate) fn tls_client_and_certs_from_secret(
    secret: &Secret,
) -> Option<(TlsClient, ActiveCertificates)> {
    let active = read_active_certificates(secret)?;
    let name = secret_text(secret, SERVER_NAME_KEY)?;
    let client = TlsClient::new(&active.authorities, Some(&active.operator), &name);
    Some((client.ok()?, active))
}

/// The base name of the Secret keys `json.crt` and `json.key`, which hold a client certificate without a common name.
/// That certificate is for clients that log in with a password, such as all clients of etcd's JSON gateway.
const CERT_WITHOUT_CN_BASE_NAME: &str = "json";

/// Renders the Secret that applications use to connect to the cluster.
pub(crate) fn client_tls_secret(
    desired: &Desired,
    active: &ActiveCertificates,
    anonymous: Option<&CertKeyPair>,
) -> Value {
    let name = desired.identity.client_tls_secret_name();
    let anonymous = anonymous.map(|pair| (CERT_WITHOUT_CN_BASE_NAME, pair));
    let pairs: Vec<_> = [("tls", &active.user)].into_iter().chain(anonymous).collect();
    let more = [(CA_BUNDLE_KEY, active.authorities.concat())];
    render_secret(desired, &name, &pairs, more)
}

pub(crate) fn read_certificate_without_common_name(secret: &Secret) -> Option<CertKeyPair> {
    read_key_pair(secret, CERT_WITHOUT_CN_BASE_NAME)
}

/// Renders the Secret that holds an EtcdUser's client certificate. The EtcdUser is the Secret's owner.
pub(crate) fn etcd_user_secret(
    desired: &Desired,
    user: &EtcdUser,
    pair: &CertKeyPair,
    active: &ActiveCertificates,
) -> Value {
    let name = user_secret_name(user);
    let more = [(CA_BUNDLE_KEY, active.authorities.concat())];
    let mut secret = render_secret(desired, &name, &[("tls", pair)], more);
    // Setting `blockOwnerDeletion` requires an extra permission on the owner.
    let owner = user.controller_owner_ref(&());
    let owner = owner.map(|owner| OwnerReference { block_owner_deletion: None, ..owner });
    secret["metadata"]["ownerReferences"] = json!([owner]);
    secret
}

pub(crate) fn user_secret_name(user: &EtcdUser) -> String {
    user.name_any() + "-etcd"
}

pub(crate) fn read_user_certificate(secret: &Secret) -> Option<CertKeyPair> {
    read_key_pair(secret, "tls")
}

pub(crate) fn ca_secret(desired: &Desired, cas: &ClusterCas) -> Value {
    let ClusterCas { clients, peers } = cas;
    let pairs = [
        ("tls", &clients.current),
        ("next", &clients.next),
        ("peer", &peers.current),
        ("next-peer", &peers.next),
    ];
    render_secret(desired, &desired.identity.ca_secret_name(), &pairs, [])
}

/// Reads the cluster's CAs from their Secret. The error names the first entries that are missing or damaged.
pub(crate) fn read_cluster_cas(secret: &Secret) -> Result<ClusterCas, String> {
    let read = |name: &str| match read_key_pair(secret, name) {
        Some(pair) if pair.is_well_formed() => Ok(pair),
        Some(_) => Err(format!("{name}.crt and {name}.key are not a certificate and its key")),
        None => Err(format!("{name}.crt or {name}.key is missing")),
    };
    Ok(ClusterCas {
        clients: RotatingCa { current: read("tls")?, next: read("next")? },
        peers: RotatingCa { current: read("peer")?, next: read("next-peer")? },
    })
}

/// Reads a user-provided server certificate and its CA bundle from a Secret.
pub(crate) fn read_external_certificate(secret: &Secret) -> Option<ExternalCertificate> {
    let authorities = match read_bundle(secret_bytes(secret, CA_BUNDLE_KEY).unwrap_or_default()) {
        Ok(entries) => entries.into_iter().map(|entry| entry.pem).collect(),
        // `ExternalCertificate::validate_for_names` reports a damaged block.
        Err(_) => split_pem_bundle(&secret_text(secret, CA_BUNDLE_KEY).unwrap_or_default()),
    };
    let CertKeyPair { certificate, key } = read_key_pair(secret, "tls")?;
    let [certificate, key] = [certificate, key].map(|it| separate_pem_blocks(&it));
    Some(ExternalCertificate { server: CertKeyPair { certificate, key }, authorities })
}

/// Renders the cert-manager Certificate for the members, with `names` as SANs.
pub(crate) fn cert_manager_certificate(
    desired: &Desired,
    issuer: &IssuerReference,
    names: &[String],
) -> Value {
    let name = desired.identity.server_certificate_name();
    let (addresses, names): (Vec<&String>, Vec<&String>) =
        names.iter().partition(|it| it.parse::<IpAddr>().is_ok());
    let mut certificate = json!({
        "apiVersion": "cert-manager.io/v1",
        "kind": "Certificate",
        "metadata": owned_object_metadata(desired, &name),
        "spec": {
            "secretName": name,
            "dnsNames": names,
            "ipAddresses": addresses,
            "usages": ["digital signature", "key encipherment", "server auth", "client auth"],
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
            "issuerRef": issuer,
        },
    });
    if !desired.common_metadata.is_empty() {
        certificate["spec"]["secretTemplate"] = json!(desired.common_metadata);
    }
    // Vault and Venafi require a common name, and X.509 limits it to 64 characters.
    if let Some(name) = names.iter().find(|it| it.len() <= 64) {
        certificate["spec"]["commonName"] = json!(name);
    }
    certificate
}

/// Renders the ConfigMap with the CAs that members trust. It is immutable, so no kubelet can have a stale version.
pub(crate) fn ca_bundle_config_map(desired: &Desired, name: &str, data: &CaBundleData) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata_with_velero_exclude_label(desired, name),
        "immutable": true,
        "data": data,
    })
}

pub(crate) type CaBundleData = BTreeMap<String, String>;
/// CA bundles by ConfigMap name.
pub(crate) type CaBundles = BTreeMap<String, CaBundleData>;

/// The TLS Secret entry with copies of the previous CA bundles that pods still mount.
const PREVIOUS_CA_BUNDLES_KEY: &str = "previous-ca-bundles.json";

pub(crate) fn ca_bundle_data(active: &ActiveCertificates) -> CaBundleData {
    BTreeMap::from([
        (CA_BUNDLE_KEY.to_owned(), active.accepted.concat()),
        (PEER_CA_BUNDLE_KEY.to_owned(), active.peers_accepted.concat()),
    ])
}

/// Reads the previous CA bundles from the TLS Secret. Returns `None` if the entry is missing or damaged.
pub(crate) fn read_previous_ca_bundles(secret: &Secret) -> Option<CaBundles> {
    serde_json::from_slice(secret_bytes(secret, PREVIOUS_CA_BUNDLES_KEY)?).ok()
}

/// Stores `bundles`, the previous CA bundles that pods still mount, in the `rendered` TLS Secret. If `bundles` is
/// empty, stores it only when the `live` Secret has an earlier value to overwrite.
pub(crate) fn store_previous_ca_bundles(
    rendered: &mut Value,
    bundles: &CaBundles,
    live: Option<&Secret>,
) {
    if !bundles.is_empty() || live.and_then(read_previous_ca_bundles).is_some() {
        let bytes = ByteString(json!(bundles).to_string().into_bytes());
        rendered["data"][PREVIOUS_CA_BUNDLES_KEY] = json!(bytes);
    }
}

/// Whether the CA `bundle` works with the `active` certificates. It must contain the CA of the operator's client
/// certificate, at least one active client CA, and at least one active peer CA.
pub(crate) fn contains_active_cas(bundle: &ConfigMap, active: &ActiveCertificates) -> bool {
    let has = |key: &str, cas: &[String]| {
        let text = bundle.data.as_ref().and_then(|data| data.get(key));
        text.is_some_and(|text| cas.iter().any(|signer| text.contains(signer)))
    };
    // The CA of a joined cluster outlives the cluster's own CAs, but does not admit the operator.
    let mut operator_cas = active.accepted.iter().filter(|ca| active.operator.is_signed_by(ca));
    operator_cas.all(|ca| has(CA_BUNDLE_KEY, std::slice::from_ref(ca)))
        && has(CA_BUNDLE_KEY, &active.accepted)
        && has(PEER_CA_BUNDLE_KEY, &active.peers_accepted)
}

fn render_secret<const N: usize>(
    desired: &Desired,
    name: &str,
    pairs: &[(&str, &CertKeyPair)],
    extra_entries: [(&str, String); N],
) -> Value {
    let pairs = pairs.iter().flat_map(|(name, pair)| {
        cert_and_key_file_names(name).into_iter().zip([pair.certificate.clone(), pair.key.clone()])
    });
    let data = pairs.chain(extra_entries.map(|(key, text)| (key.to_owned(), text)));
    let data = data.map(|(key, text)| (key, ByteString(text.into_bytes())));
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": metadata_with_velero_exclude_label(desired, name),
        "type": "Opaque",
        "data": data.collect::<BTreeMap<_, _>>(),
    })
}

pub(super) fn read_key_pair(secret: &Secret, name: &str) -> Option<CertKeyPair> {
    let [certificate, key] = cert_and_key_file_names(name).map(|key| secret_text(secret, &key));
    Some(CertKeyPair { certificate: certificate?, key: key? })
}

pub(super) fn secret_bytes<'a>(secret: &'a Secret, key: &str) -> Option<&'a [u8]> {
    Some(&secret.data.as_ref()?.get(key)?.0)
}

/// Returns the value of `key` in `secret` as text. Invalid UTF-8 is replaced rather than rejected, because the comments
/// around PEM blocks may be in any encoding. The blocks themselves are ASCII.
pub(super) fn secret_text(secret: &Secret, key: &str) -> Option<String> {
    Some(String::from_utf8_lossy(secret_bytes(secret, key)?).into_owned())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertifiedKey, generate_simple_self_signed};

    use super::*;

    const SERVER_DNS_NAME: &str = "demo-client";

    fn read_from_files(ca: &[u8], certificate: &[u8], key: &[u8]) -> ExternalCertificate {
        let data = [(CA_BUNDLE_KEY, ca), ("tls.crt", certificate), ("tls.key", key)];
        let data = data.map(|(name, bytes)| (name.to_owned(), ByteString(bytes.to_vec())));
        read_external_certificate(&Secret { data: Some(data.into()), ..Secret::default() })
            .expect("a certificate")
    }

    #[test]
    fn previous_ca_bundles_are_stored_and_cleared() {
        let store = |bundles: &CaBundles, live: Option<&Secret>| -> Secret {
            let mut rendered = json!(Secret::default());
            store_previous_ca_bundles(&mut rendered, bundles, live);
            serde_json::from_value(rendered).expect("a Secret")
        };
        let data = CaBundleData::from([(CA_BUNDLE_KEY.to_owned(), "pem\n".to_owned())]);
        let bundles = CaBundles::from([("demo-ca-1".to_owned(), data)]);
        let (live, empty) = (store(&bundles, None), CaBundles::new());
        assert_eq!(read_previous_ca_bundles(&live), Some(bundles));
        assert_eq!(read_previous_ca_bundles(&store(&empty, None)), None);
        let cleared = store(&empty, Some(&live));
        assert_eq!(read_previous_ca_bundles(&cleared), Some(empty));
    }

    fn check_certificate(certificate: &ExternalCertificate) -> Result<(), String> {
        let now = "2026-12-20T00:00:00Z".parse().expect("a time");
        let names = [SERVER_DNS_NAME.to_owned()];
        certificate.validate_for_names(&names, now).map_err(|error| error.to_string())
    }

    #[test]
    fn reads_user_secret_in_any_encoding() {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed([SERVER_DNS_NAME.to_owned()]).expect("a certificate");
        let latin1 = |pem: &str| [b"friendlyName: Autorit\xe9\n", pem.as_bytes()].concat();
        let (pem, key) = (cert.pem(), latin1(&signing_key.serialize_pem()));
        for ca in [latin1(&pem), pem.replace('\n', " ").into_bytes(), cert.der().to_vec()] {
            let certificate = read_from_files(&ca, &latin1(&pem), &key);
            assert_eq!(certificate.authorities, std::slice::from_ref(&pem));
            assert_eq!(check_certificate(&certificate), Ok(()));
        }
        let windows = pem.replace('\n', "\r\n");
        let authorities = read_from_files(windows.as_bytes(), pem.as_bytes(), &key).authorities;
        assert_eq!(authorities, split_pem_bundle(&windows), "a change would restart the members");
    }

    #[test]
    fn a_certificate_without_subject_alternative_names_is_reported_as_such() {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed(Vec::new()).expect("a certificate");
        let (pem, key) = (cert.pem(), signing_key.serialize_pem());
        let certificate = read_from_files(pem.as_bytes(), pem.as_bytes(), key.as_bytes());
        let error = check_certificate(&certificate).unwrap_err();
        assert!(error.contains("subject alternative names"), "{error}");
        assert!(error.ends_with(SERVER_DNS_NAME), "{error}");
    }

    #[test]
    fn concatenated_files_reach_etcd_as_separate_pem_blocks() {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed([SERVER_DNS_NAME.to_owned()]).expect("a certificate");
        let (pem, key) = (cert.pem(), signing_key.serialize_pem());
        let windows = pem.replace('\n', "\r\n");
        for (saved, expected) in [
            (format!("{}{pem}", pem.trim_end()), pem.repeat(2)),
            (format!("\u{feff}{pem}").repeat(2), pem.repeat(2)),
            (windows.clone(), windows),
        ] {
            let pasted_key = format!("{}%", key.trim_end());
            let read = read_from_files(pem.as_bytes(), saved.as_bytes(), pasted_key.as_bytes());
            assert_eq!(check_certificate(&read), Ok(()));
            assert_eq!((read.server.certificate, read.server.key), (expected, format!("{key}%")));
        }
    }
}
