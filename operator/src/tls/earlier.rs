//! Test fixtures with Ed25519 keys, which BoringSSL and Netty do not support: the certificates of earlier releases, and
//! an external CA.

use jiff::{SignedDuration, Timestamp};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, PKCS_ED25519};

use super::{
    Authorities, InUse, Pair, Signers, Wanted,
    authority::{Holder, authority_with},
};

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ED25519).expect("a key")
}

fn authorities(now: Timestamp) -> Authorities {
    let made = |years: i64| {
        let lives = SignedDuration::from_hours(24 * 365 * years);
        authority_with(&key(), "demo", now, lives).expect("a CA")
    };
    Authorities { current: made(10), next: made(20) }
}

/// Returns the CAs and certificates of a cluster that an earlier release created.
pub(super) fn begun(names: &[String], now: Timestamp) -> (Signers, InUse) {
    let signers = Signers { clients: authorities(now), peers: authorities(now) };
    let first = InUse::first(&Wanted {
        signers: &signers,
        own: None,
        names,
        peer_names: names,
        members_know: true,
        members_show: true,
        now,
    });
    let made = |signer: &Authorities, holder| {
        let made = signer.current.issue_for(&key(), &holder, now);
        made.expect("a certificate")
    };
    let (clients, peers) = (&signers.clients, &signers.peers);
    let in_use = InUse {
        server: made(clients, Holder::Server(names)),
        operator: made(clients, Holder::Client("root")),
        user: made(clients, Holder::Client("client")),
        gateway: None,
        peer: made(peers, Holder::Server(names)),
        peer_client: made(peers, Holder::Client("peer")),
        ..first.expect("certificates")
    };
    (signers, in_use)
}

/// Generates a CA that the operator does not recognize as its own.
pub(super) fn of_a_company(now: Timestamp) -> Pair {
    let key = key();
    let mut wanted = CertificateParams::default();
    wanted.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let later = now + SignedDuration::from_hours(24 * 3650);
    let year = |at: Timestamp| i32::from(at.to_zoned(jiff::tz::TimeZone::UTC).year());
    wanted.not_before = rcgen::date_time_ymd(year(now) - 1, 1, 1);
    wanted.not_after = rcgen::date_time_ymd(year(later), 1, 1);
    let certificate = wanted.self_signed(&key).expect("a CA");
    Pair { certificate: certificate.pem(), key: key.serialize_pem() }
}
