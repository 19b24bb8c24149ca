//! Test fixtures with Ed25519 keys: certificates as earlier operator releases issued them, and an external CA. This key
//! type needs testing because BoringSSL and Netty do not support it.

use jiff::{SignedDuration, Timestamp};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, PKCS_ED25519};

use super::{
    ActiveCertificates, CertKeyPair, ClusterCas, DesiredCertificates, RotatingCa,
    ca::{CertificateSubject, generate_ca_with_key},
};

fn ed25519_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ED25519).expect("a key")
}

fn legacy_rotating_ca(now: Timestamp) -> RotatingCa {
    let made = |years: i64| {
        let lifetime = SignedDuration::from_hours(24 * 365 * years);
        generate_ca_with_key(&ed25519_key(), "demo", now, lifetime).expect("a CA")
    };
    RotatingCa { current: made(10), next: made(20) }
}

pub(super) fn desired_certificates<'a>(
    signers: &'a ClusterCas,
    names: &'a [String],
    members_know: bool,
    now: Timestamp,
) -> DesiredCertificates<'a> {
    DesiredCertificates {
        signers,
        own: None,
        names,
        joined: None,
        peer_names: names,
        members_know,
        members_show: true,
        now,
    }
}

/// Returns the CAs and certificates of a cluster that an earlier release created.
pub(super) fn certificates_from_earlier_release(
    names: &[String],
    now: Timestamp,
) -> (ClusterCas, ActiveCertificates) {
    let signers = ClusterCas { clients: legacy_rotating_ca(now), peers: legacy_rotating_ca(now) };
    let desired = desired_certificates(&signers, names, true, now);
    let first = ActiveCertificates::issue_for_new_cluster(&desired);
    let made = |signer: &RotatingCa, subject| {
        let issued = signer.current.issue_certificate_with_key(&ed25519_key(), &subject, now);
        issued.expect("a certificate")
    };
    let (clients, peers) = (&signers.clients, &signers.peers);
    let in_use = ActiveCertificates {
        server: made(clients, CertificateSubject::Server(names)),
        operator: made(clients, CertificateSubject::Client("root")),
        user: made(clients, CertificateSubject::Client("client")),
        gateway: None,
        peer: made(peers, CertificateSubject::Server(names)),
        peer_client: made(peers, CertificateSubject::Client("peer")),
        ..first.expect("certificates")
    };
    (signers, in_use)
}

/// Generates a CA that the operator does not recognize as its own.
pub(super) fn external_ca(now: Timestamp) -> CertKeyPair {
    let key = ed25519_key();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let later = now + SignedDuration::from_hours(24 * 3650);
    let year = |at: Timestamp| i32::from(at.to_zoned(jiff::tz::TimeZone::UTC).year());
    params.not_before = rcgen::date_time_ymd(year(now) - 1, 1, 1);
    params.not_after = rcgen::date_time_ymd(year(later), 1, 1);
    let certificate = params.self_signed(&key).expect("a CA");
    CertKeyPair { certificate: certificate.pem(), key: key.serialize_pem() }
}
