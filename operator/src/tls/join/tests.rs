//! Tests of the certificates and the trusted CAs while members join an external cluster.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::*;
use crate::tls::{
    ActiveCertificates, ClusterCas, DesiredCertificates, ExternalCertificate,
    legacy_fixtures::desired_certificates,
};

/// A CA as kubeadm creates it, with an RSA key in PKCS#1. It exists only for these tests.
fn kubeadm_ca() -> CertKeyPair {
    let (certificate, key) = (include_str!("test-ca.crt"), include_str!("test-ca.key"));
    CertKeyPair { certificate: certificate.to_owned(), key: key.to_owned() }
}

fn now() -> Timestamp {
    "2030-01-01T00:00:00Z".parse().expect("a time")
}

fn parse(values: &[(&str, &str)]) -> Result<JoinCredentials, InvalidJoinSecret> {
    let values: BTreeMap<&str, &str> = values.iter().copied().collect();
    JoinCredentials::parse(|key| values.get(key).map(|it| it.as_bytes()))
}

fn kubeadm_credentials(other_ca: &str) -> JoinCredentials {
    let ca = kubeadm_ca();
    let client = ca.issue_server_certificate(&[], now()).expect("a certificate");
    let bundle = format!("{other_ca}{}", ca.certificate);
    let parsed = parse(&[
        ("ca.crt", &bundle),
        ("tls.crt", &client.certificate),
        ("tls.key", &client.key),
        ("peer-ca.crt", &bundle),
        ("peer-ca.key", &ca.key),
        ("username", "root\n"),
        ("password", " open sesame\n"),
    ]);
    parsed.expect("valid")
}

#[test]
fn an_rsa_key_in_pkcs1_signs_certificates_that_verify() {
    let (ca, names) = (kubeadm_ca(), ["192.0.2.7".to_owned()]);
    let server = ca.issue_server_certificate(&names, now()).expect("a certificate");
    let issued = ExternalCertificate { server, authorities: vec![ca.certificate] };
    issued.validate_for_names(&names, now()).expect("valid");
}

#[test]
fn only_the_ca_of_the_client_certificate_admits_clients() {
    let other = ClusterCas::new("company", now()).expect("CAs").clients.current.certificate;
    let parsed = kubeadm_credentials(&other);
    assert_eq!(parsed.client_ca_names(), ["CN=etcd-ca"]);
    assert_eq!((parsed.server_cas.len(), parsed.cas.peers.len()), (2, 2));
    assert_eq!(parsed.cas.peer_signer, Some(kubeadm_ca()));
    assert_eq!(parsed.login.as_ref().map(|it| it.password.as_str()), Some(" open sesame"));
    let printed = format!("{parsed:?}");
    assert!(!printed.contains("sesame") && !printed.contains("PRIVATE KEY"), "{printed}");
}

#[test]
fn certificates_that_only_etcd_accepts_are_rejected_with_the_real_cause() {
    let ca = kubeadm_ca();
    // Both certificates are for the key of that CA.
    let (version_1, two_dcs) =
        (include_str!("test-version-1.crt"), include_str!("test-two-dcs.crt"));
    let client =
        parse(&[("ca.crt", &ca.certificate), ("tls.crt", version_1), ("tls.key", &ca.key)]);
    assert_eq!(client, Err(InvalidJoinSecret::CertificateVersion1("tls.crt")));
    let signer = parse(&[("peer-ca.crt", two_dcs), ("peer-ca.key", &ca.key)]);
    assert_eq!(signer, Err(InvalidJoinSecret::UnsupportedPeerCaName));
    assert!(parse(&[("peer-ca.crt", two_dcs)]).is_ok(), "the advice must work");
}

#[test]
fn a_defective_secret_is_rejected_with_the_key_to_fix() {
    let ca = kubeadm_ca();
    let other = ClusterCas::new("company", now()).expect("CAs").peers.current;
    let cases: [(&[(&str, &str)], &str); 5] = [
        (&[("etcd-root-password", "sesame")], "username and password"),
        (&[("password", "sesame")], "no username"),
        (&[("tls.crt", &ca.certificate), ("tls.key", &ca.key)], "no ca.crt"),
        (&[("ca.crt", "sesame")], "ca.crt that is not"),
        (&[("peer-ca.crt", &ca.certificate), ("peer-ca.key", &other.key)], "peer-ca.key that"),
    ];
    for (values, expected) in cases {
        let message = parse(values).expect_err(expected).to_string();
        assert!(message.contains(expected) && !message.contains("sesame"), "{message}");
    }
}

#[test]
fn the_old_peer_ca_is_rotated_out_once_its_members_have_left() {
    let (joined, old) = (kubeadm_credentials(""), kubeadm_ca().certificate);
    let (signers, names) = (ClusterCas::new("demo", now()).expect("CAs"), ["demo".to_owned()]);
    let desired = desired_certificates(&signers, &names, true, now());
    let desired = DesiredCertificates { joined: Some(&joined.cas), ..desired };
    let step = |active: &ActiveCertificates, joined, minutes| {
        let now = now() + SignedDuration::from_mins(minutes);
        let desired = DesiredCertificates { joined: Some(joined), now, ..desired };
        active.next_rotation_step(&desired).expect("a step")
    };
    let first = ActiveCertificates::issue_for_new_cluster(&desired).expect("certificates");
    assert!(first.peer.is_signed_by(&old) && first.peer_client.is_signed_by(&old));
    assert_eq!(step(&first, &joined.cas, 60), first);

    let left = joined.without_keys_and_password(&first.peers_accepted);
    assert_eq!((&left.client, &left.login, &left.cas.peer_signer), (&None, &None, &None));
    let reissued = step(&first, &left.cas, 60);
    assert!(reissued.peer.is_signed_by(&signers.peers.current.certificate));
    assert_eq!(reissued.ca_bundle_hash(), first.ca_bundle_hash(), "no restart yet");
    assert!(left.is_any_peer_ca_trusted(&reissued));
    let rotated = step(&reissued, &left.cas, 70);
    assert!(!left.is_any_peer_ca_trusted(&rotated) && rotated.accepted.contains(&old));
    let none = CaCertsOfJoinedCluster::default();
    assert!(!step(&rotated, &none, 80).accepted.contains(&old));
}

#[test]
fn a_forgotten_secret_does_not_bring_back_the_old_peer_ca() {
    let joined = kubeadm_credentials("");
    let moving_out =
        joined.without_keys_and_password(&[]).merged_with_edited_secret(joined.clone());
    assert_eq!((moving_out.cas.peers.len(), moving_out.cas.peer_signer), (0, None));
    assert_eq!(moving_out.login, joined.login);
}

#[test]
fn a_client_certificate_needs_its_ca_in_the_secret() {
    let client = kubeadm_ca().issue_server_certificate(&[], now()).expect("a certificate");
    let other = ClusterCas::new("company", now()).expect("CAs").clients.current;
    let parsed = parse(&[
        ("ca.crt", &other.certificate),
        ("tls.crt", &client.certificate),
        ("tls.key", &client.key),
    ]);
    assert_eq!(parsed, Err(InvalidJoinSecret::UnknownClientCa));
}

#[test]
fn an_oversized_bundle_is_rejected() {
    let ca = kubeadm_ca().certificate;
    let parse_cas = |bundle: String| parse(&[("ca.crt", bundle.as_str())]).map(drop);
    let too_large = Err(InvalidJoinSecret::BundleTooLarge("ca.crt"));
    assert_eq!(parse_cas(ca.repeat(MAX_BUNDLE_CERTIFICATES)), Ok(()));
    assert_eq!(parse_cas(ca.repeat(MAX_BUNDLE_CERTIFICATES + 1)), too_large);
    assert_eq!(parse_cas(format!("{ca}{}", " ".repeat(MAX_CERTIFICATE_BUNDLE_BYTES))), too_large);
}

#[test]
fn edits_of_the_secret_do_not_accumulate_cas_without_limit() {
    let joined = kubeadm_credentials("");
    let many: Vec<String> = (0..MAX_BUNDLE_CERTIFICATES).map(|it| format!("CA {it}")).collect();
    let last = many.last().cloned().expect("a CA");
    let peer_signer = Some(CertKeyPair { certificate: last, key: String::new() });
    let cas = CaCertsOfJoinedCluster { clients: many.clone(), peers: many, peer_signer };
    let updated =
        joined.merged_with_edited_secret(JoinCredentials { cas, ..JoinCredentials::default() }).cas;
    assert_eq!(updated.clients.len(), MAX_BUNDLE_CERTIFICATES);
    assert_eq!(updated.peers.len(), MAX_BUNDLE_CERTIFICATES);
    assert_eq!(updated.peers[0], joined.cas.peers[0]);
    assert_eq!(updated.peer_signer, joined.cas.peer_signer, "members would not trust the new one");
}
