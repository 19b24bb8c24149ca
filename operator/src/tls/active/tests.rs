//! Tests that certificate rotation works for members and clients both before and after they pick up each step.

use jiff::SignedDuration;

use super::{rotation::CA_BUNDLE_PROPAGATION_DELAY, *};
use crate::tls::{
    RotatingCa,
    ca::CertificateSubject,
    certificate::{expiry_time, has_ed25519_key, is_chain_signed_by},
    legacy_fixtures::{self, desired_certificates},
};

fn day(number: i64) -> Timestamp {
    let first: Timestamp = "2026-12-21T00:00:00Z".parse().expect("a time");
    first + SignedDuration::from_hours(24 * number)
}

fn server_names() -> Vec<String> {
    vec!["demo-client.default.svc".to_owned(), "localhost".to_owned()]
}

fn step(
    from: &ActiveCertificates,
    cas: &ClusterCas,
    members_know: bool,
    now: Timestamp,
) -> ActiveCertificates {
    from.next_rotation_step(&desired_certificates(cas, &server_names(), members_know, now))
        .expect("a step")
}

fn trusts(list: &[String], pair: &CertKeyPair) -> bool {
    list.iter().any(|it| is_chain_signed_by(&pair.certificate, it))
}

fn expiry(pair: &CertKeyPair) -> Timestamp {
    expiry_time(&pair.certificate).expect("a date")
}

/// Runs rotation steps until nothing changes, with members that apply each step immediately.
fn rotate_until_stable(
    mut now: Timestamp,
    from: &ActiveCertificates,
    signers: &ClusterCas,
    own: Option<&ExternalCertificate>,
) -> ActiveCertificates {
    let (mut before, names) = (from.clone(), server_names());
    let mut members_know = true;
    for _ in 0..20 {
        let desired = desired_certificates(signers, &names, members_know, now);
        let after =
            before.next_rotation_step(&DesiredCertificates { own, ..desired }).expect("a step");
        assert_all_trust_each_other(&before, &after);
        // Members restart after the step.
        members_know = after.accepted == before.accepted;
        now += CA_BUNDLE_PROPAGATION_DELAY;
        if after == before && members_know {
            return after;
        }
        before = after;
    }
    panic!("never settles");
}

/// Asserts that members and clients accept each other with any mix of the old and new certificates and CA bundles.
fn assert_all_trust_each_other(before: &ActiveCertificates, after: &ActiveCertificates) {
    for (one, other) in [(before, after), (after, before), (after, after)] {
        assert!(trusts(&one.authorities, &other.server), "a client refuses a member");
        assert!(trusts(&one.accepted, &other.operator), "a member refuses the operator");
        assert!(trusts(&one.accepted, &other.user), "a member refuses a user");
        for presented in [&other.peer, &other.peer_client] {
            assert!(trusts(&one.peers_accepted, presented), "a member refuses another one");
        }
    }
}

fn new_cluster_certificates() -> (ClusterCas, ActiveCertificates) {
    let signers = ClusterCas::new("demo", day(0)).expect("authorities");
    let names = server_names();
    let desired = desired_certificates(&signers, &names, true, day(0));
    let first = ActiveCertificates::issue_for_new_cluster(&desired).expect("certificates");
    (signers, first)
}

#[test]
fn client_and_peer_certificates_are_renewed_while_a_restart_for_new_trust_waits() {
    let (signers, first) = new_cluster_certificates();
    let next = step(&first, &signers, false, day(250));
    let pairs = |it: &ActiveCertificates| {
        [&it.operator, &it.user, &it.peer, &it.peer_client].map(CertKeyPair::clone)
    };
    for (old, new) in pairs(&first).iter().zip(pairs(&next)) {
        assert!(expiry(&new) > expiry(old));
    }
    assert_all_trust_each_other(&first, &next);
}

#[test]
fn certificates_are_renewed_in_time_and_nothing_else_changes() {
    let (signers, first) = new_cluster_certificates();
    assert_eq!(rotate_until_stable(day(200), &first, &signers, None), first);
    let renewed = rotate_until_stable(day(250), &first, &signers, None);
    assert_ne!(renewed.server, first.server);
    assert_ne!(renewed.operator, first.operator);
    assert_eq!(renewed.accepted, first.accepted, "no member restarts for it");
}

#[test]
fn new_ca_is_trusted_before_it_signs_and_old_ca_is_dropped() {
    let (_, first) = new_cluster_certificates();
    let new_cas = ClusterCas::new("demo", day(1)).expect("authorities");
    let last = rotate_until_stable(day(1), &first, &new_cas, None);
    let signers =
        [&new_cas.clients.current, &new_cas.clients.next].map(|it| it.certificate.clone());
    assert_eq!((&last.authorities[..], &last.accepted[..]), (&signers[..], &signers[..]));
    assert!(is_chain_signed_by(&last.server.certificate, &signers[0]));
}

#[test]
fn next_ca_takes_over_automatically() {
    let (signers, _) = new_cluster_certificates();
    assert_eq!(signers.rotate_if_due("demo", day(2900)).expect("none"), None);
    let after = signers.rotate_if_due("demo", day(2930)).expect("authorities");
    let after = after.expect("successors");
    assert_eq!(after.clients.current, signers.clients.next);
    // The operator was away for years.
    let late = signers.rotate_if_due("demo", day(7000)).expect("authorities");
    assert!(late.is_some_and(|it| it.clients.current != signers.clients.next));
}

#[test]
fn external_certificate_is_validated_and_used_after_its_ca_is_trusted() {
    let (signers, first) = new_cluster_certificates();
    let foreign = RotatingCa::new("corp", day(0)).expect("authorities");
    let made = |names: &[String], now| {
        let server = foreign.issue(&CertificateSubject::Server(names), now).expect("a certificate");
        ExternalCertificate { server, authorities: vec![foreign.current.certificate.clone()] }
    };
    let own = made(&server_names(), day(0));
    own.validate_for_names(&server_names(), day(1)).expect("sound");
    let last = rotate_until_stable(day(1), &first, &signers, Some(&own));
    assert_eq!((&last.server, &last.authorities), (&own.server, &own.authorities));
    assert!(last.accepted.contains(&own.authorities[0]));
    assert_eq!(first.externally_signed_server_cert(&signers), None);
    assert_eq!(last.externally_signed_server_cert(&signers), Some(own.clone()));
    assert_eq!(first.external_ca_policy(&signers), ExternalCaClientCertPolicy::Refused);
    assert_eq!(last.external_ca_policy(&signers), ExternalCaClientCertPolicy::Accepted);
    let asked_for = server_names();
    let desired = desired_certificates(&signers, &asked_for, true, day(1));
    let desired = DesiredCertificates { own: Some(&own), ..desired };
    let for_servers = first
        .next_rotation_step_with_ca_policy(&desired, ExternalCaClientCertPolicy::Refused)
        .expect("a step");
    assert_eq!(for_servers.accepted, first.accepted, "the external CA signs for any requester");
    let refused = |own: &ExternalCertificate, now| {
        own.validate_for_names(&server_names(), now).expect_err("unsound").to_string()
    };
    let other = made(&["etcd.example.org".to_owned()], day(0));
    let expected = "certificate is valid for etcd.example.org, but clients connect to demo-client";
    assert!(refused(&other, day(1)).contains(expected));
    assert!(refused(&own, day(400)).contains("expired"));
    let mut mixed = own.clone();
    mixed.server.key = other.server.key.clone();
    assert!(refused(&mixed, day(1)).contains("key"), "{}", refused(&mixed, day(1)));
    let authorities = vec![signers.clients.current.certificate.clone()];
    let untrusted = ExternalCertificate { authorities, ..own };
    assert!(refused(&untrusted, day(1)).contains("no certificate in ca.crt has signed tls.crt"));
}

#[test]
fn a_user_gets_another_certificate_when_all_clients_do() {
    let (signers, first) = new_cluster_certificates();
    let of_user = |in_use: &ActiveCertificates, has: &CertKeyPair, signers: &ClusterCas, day| {
        let next =
            in_use.issue_or_renew_user_certificate("billing", Some(has.clone()), signers, day);
        next.expect("a certificate").expect("a signing CA")
    };
    let has = first.issue_or_renew_user_certificate("billing", None, &signers, day(0));
    let has = has.expect("a certificate").expect("a signing CA");
    assert_eq!(of_user(&first, &has, &signers, day(200)), has);
    assert_ne!(of_user(&first, &has, &signers, day(250)), has, "in time");
    let new_cas = ClusterCas::new("demo", day(1)).expect("authorities");
    assert_eq!(of_user(&first, &has, &new_cas, day(1)), has, "not yet");
    let none = first.issue_or_renew_user_certificate("new", None, &new_cas, day(1)).expect("none");
    assert_eq!(none, None, "members do not know the next signer yet");
    let last = rotate_until_stable(day(1), &first, &new_cas, None);
    let next = of_user(&last, &has, &new_cas, day(2));
    assert!(trusts(&last.accepted, &next));
}

#[test]
fn legacy_ed25519_keys_are_replaced_without_a_new_ca() {
    let (signers, first) =
        legacy_fixtures::certificates_from_earlier_release(&server_names(), day(0));
    let last = rotate_until_stable(day(1), &first, &signers, None);
    for pair in [&last.server, &last.user, &last.operator, &last.peer] {
        assert!(!has_ed25519_key(&pair.certificate));
        assert!(pair.key.starts_with("-----BEGIN PRIVATE KEY-----"));
    }
    assert_eq!(last.accepted, first.accepted, "no member restarts for it");
    let has = first.user.clone();
    let user = last.issue_or_renew_user_certificate("billing", Some(has), &signers, day(1));
    let user = user.expect("a certificate").expect("a signing CA");
    assert!(!has_ed25519_key(&user.certificate));
}

#[test]
fn client_that_reloads_yearly_survives_legacy_ca_rotation() {
    let (mut signers, mut in_use) =
        legacy_fixtures::certificates_from_earlier_release(&server_names(), day(0));
    let mut clients = vec![in_use.clone()];
    for month in 0..30 {
        for round in 0..8 {
            let now = day(30 * month) + CA_BUNDLE_PROPAGATION_DELAY * round;
            let after = signers.rotate_if_due("demo", now).expect("authorities");
            signers = after.unwrap_or(signers);
            let next = step(&in_use, &signers, true, now);
            if next == in_use {
                continue;
            }
            in_use = next;
            clients.retain(|it| expiry(&it.user) > now);
            for client in &clients {
                let is_served = trusts(&client.authorities, &in_use.server)
                    && trusts(&in_use.accepted, &client.user);
                assert!(is_served, "month {month}, reconcile {round}");
            }
        }
        clients.push(in_use.clone());
    }
    for authorities in [&in_use.authorities, &in_use.accepted, &in_use.peers_accepted] {
        assert_eq!(authorities.len(), 2);
        assert!(authorities.iter().all(|it| !has_ed25519_key(it)));
    }
}

#[test]
fn user_supplied_ca_is_not_rotated() {
    let (mut signers, _) =
        legacy_fixtures::certificates_from_earlier_release(&server_names(), day(0));
    signers.clients.current = legacy_fixtures::external_ca(day(0));
    for year in 0..3 {
        let after = signers.rotate_if_due("demo", day(400 * year));
        let after = after.expect("authorities").unwrap_or_else(|| signers.clone());
        assert_eq!(after.clients.current, signers.clients.current);
        signers = after;
    }
}

#[test]
fn certificate_for_password_clients_has_no_common_name() {
    let (signers, first) = new_cluster_certificates();
    let made = first.client_cert_without_common_name(None, &signers, day(0));
    let made = made.expect("a certificate").expect("a signing CA");
    let (_, pem) = x509_parser::pem::parse_x509_pem(made.certificate.as_bytes()).expect("PEM");
    let certificate = pem.parse_x509().expect("a certificate");
    assert_eq!(certificate.subject().iter_common_name().count(), 0);
    let again = first.client_cert_without_common_name(Some(made.clone()), &signers, day(1));
    assert_eq!(again.expect("a certificate"), Some(made));
}

#[test]
fn expired_certificates_are_replaced_immediately() {
    let (signers, first) = new_cluster_certificates();
    let next = step(&first, &signers, false, day(500));
    assert!(next.server != first.server && next.operator != first.operator);
}

#[test]
fn the_first_expiry_counts_a_client_certificate_that_was_not_renewed() {
    let (signers, first) = new_cluster_certificates();
    let renewed = step(&first, &signers, true, day(250));
    assert_eq!(renewed.earliest_expiry(day(250)).expect("a date"), expiry(&renewed.server));
    let overdue = ActiveCertificates { user: first.user.clone(), ..renewed };
    assert_eq!(overdue.earliest_expiry(day(250)).expect("a date"), expiry(&first.user));
}

#[test]
fn only_the_start_of_an_overlong_chain_is_checked() {
    let RotatingCa { current, next } = RotatingCa::new("demo", day(0)).expect("CAs");
    let chain = |padding| current.certificate.repeat(padding) + &next.certificate;
    assert!(is_chain_signed_by(&chain(15), &next.certificate));
    assert!(!is_chain_signed_by(&chain(16), &next.certificate));
}

#[test]
fn the_first_expiry_counts_a_ca_that_expires_before_the_server_certificate() {
    let (_, first) = new_cluster_certificates();
    let RotatingCa { current: ca, next } = RotatingCa::new("corp", day(-3620)).expect("CAs");
    let server = ca.issue_server_certificate(&server_names(), day(0)).expect("a certificate");
    let mut active =
        ActiveCertificates { server, authorities: vec![ca.certificate.clone()], ..first };
    assert_eq!(active.earliest_expiry(day(1)).expect("a date"), expiry(&ca));

    // An old CA that remains in the bundle does not count.
    active.server = next.issue_server_certificate(&server_names(), day(0)).expect("a certificate");
    active.authorities.push(next.certificate);
    assert_eq!(active.earliest_expiry(day(1)).expect("a date"), expiry(&active.server));
}

#[test]
fn a_held_rotation_renews_certificates_but_switches_only_the_peer_ca() {
    let (signers, first) = new_cluster_certificates();
    let names = server_names();
    let held_step = |from: &ActiveCertificates, cas: &ClusterCas, now: Timestamp| {
        let desired = desired_certificates(cas, &names, true, now);
        let policy = ExternalCaClientCertPolicy::Refused;
        from.next_step_without_ca_switch(&desired, policy).expect("a step")
    };
    let renewed = held_step(&first, &signers, day(250));
    assert!(expiry(&renewed.server) > day(600) && expiry(&renewed.peer) > day(600));

    let replaced = ClusterCas::new("demo", day(1)).expect("authorities");
    let trusting = step(&first, &replaced, true, day(1));
    let switched = step(&trusting, &replaced, true, day(2));
    let held = held_step(&trusting, &replaced, day(2));
    assert!(held.peer.is_signed_by(&replaced.peers.current.certificate));
    assert_eq!((held.server, held.user), (trusting.server, trusting.user));
    assert_eq!(held_step(&switched, &replaced, day(3)), switched);
}

#[test]
fn renewal_from_the_same_cas_uses_the_joined_signer_and_never_a_new_ca() {
    let (signers, first) = new_cluster_certificates();
    let replaced = ClusterCas::new("demo", day(1)).expect("authorities");
    let joined = Some(&signers.peers.current);
    let next = first.renew_from_same_cas(Some(&replaced), joined, day(250)).expect("renewed");
    for pair in [&next.peer, &next.peer_client] {
        assert!(expiry(pair) > day(600) && trusts(&first.peers_accepted, pair));
    }
    assert_eq!((next.server, next.operator), (first.server, first.operator));
}
