//! Tests that certificate rotation works for members and clients both before and after they pick up each step.

use jiff::SignedDuration;

use super::{order::HEARD_WITHIN, *};
use crate::tls::{
    Authorities,
    authority::Holder,
    certificate::{expires, is_for_ed25519, leads_to},
    earlier,
};

fn day(number: i64) -> Timestamp {
    let first: Timestamp = "2026-12-21T00:00:00Z".parse().expect("a time");
    first + SignedDuration::from_hours(24 * number)
}

fn names() -> Vec<String> {
    vec!["demo-client.default.svc".to_owned(), "localhost".to_owned()]
}

fn wanted<'a>(
    signers: &'a Signers,
    names: &'a [String],
    members_know: bool,
    now: Timestamp,
) -> Wanted<'a> {
    Wanted { signers, own: None, names, peer_names: names, members_know, members_show: true, now }
}

/// Runs rotation steps until nothing changes, with members that apply each step immediately.
fn settle(
    mut now: Timestamp,
    from: &InUse,
    signers: &Signers,
    own: Option<&ExternalCertificate>,
) -> InUse {
    let (mut before, names) = (from.clone(), names());
    let mut members_know = true;
    for _ in 0..20 {
        let wanted = wanted(signers, &names, members_know, now);
        let after = before.next(&Wanted { own, ..wanted }).expect("a step");
        assert_all_trust_each_other(&before, &after);
        // Members restart after the step.
        members_know = after.accepted == before.accepted;
        now += HEARD_WITHIN;
        if after == before && members_know {
            return after;
        }
        before = after;
    }
    panic!("never settles");
}

/// Asserts that members and clients accept each other with any mix of the old and new certificates and CA bundles.
fn assert_all_trust_each_other(before: &InUse, after: &InUse) {
    let trusts =
        |list: &[String], pair: &Pair| list.iter().any(|it| leads_to(&pair.certificate, it));
    for (one, other) in [(before, after), (after, before), (after, after)] {
        assert!(trusts(&one.authorities, &other.server), "a client refuses a member");
        assert!(trusts(&one.accepted, &other.operator), "a member refuses the operator");
        assert!(trusts(&one.accepted, &other.user), "a member refuses a user");
        for shown in [&other.peer, &other.peer_client] {
            assert!(trusts(&one.peers_accepted, shown), "a member refuses another one");
        }
    }
}

fn begun() -> (Signers, InUse) {
    let signers = Signers::new("demo", day(0)).expect("authorities");
    let first = InUse::first(&wanted(&signers, &names(), true, day(0))).expect("certificates");
    (signers, first)
}

#[test]
fn client_and_peer_certificates_are_renewed_while_a_restart_for_new_trust_waits() {
    let (signers, first) = begun();
    let next = first.next(&wanted(&signers, &names(), false, day(250))).expect("a step");
    let pairs = |it: &InUse| [&it.operator, &it.user, &it.peer, &it.peer_client].map(Pair::clone);
    for (old, new) in pairs(&first).iter().zip(pairs(&next)) {
        assert!(
            expires(&new.certificate).expect("a date") > expires(&old.certificate).expect("a date")
        );
    }
    assert_all_trust_each_other(&first, &next);
}

#[test]
fn certificates_are_renewed_in_time_and_nothing_else_changes() {
    let (signers, first) = begun();
    assert_eq!(settle(day(200), &first, &signers, None), first);
    let renewed = settle(day(250), &first, &signers, None);
    assert_ne!(renewed.server, first.server);
    assert_ne!(renewed.operator, first.operator);
    assert_eq!(renewed.accepted, first.accepted, "no member restarts for it");
}

#[test]
fn another_authority_is_trusted_before_it_signs_and_the_old_one_is_forgotten() {
    let (_, first) = begun();
    let others = Signers::new("demo", day(1)).expect("authorities");
    let last = settle(day(1), &first, &others, None);
    let signers = [&others.clients.current, &others.clients.next].map(|it| it.certificate.clone());
    assert_eq!((&last.authorities[..], &last.accepted[..]), (&signers[..], &signers[..]));
    assert!(leads_to(&last.server.certificate, &signers[0]));
}

#[test]
fn the_next_authority_follows_without_another_word() {
    let (signers, _) = begun();
    assert_eq!(signers.successors("demo", day(2900)).expect("none"), None);
    let after = signers.successors("demo", day(2930)).expect("authorities");
    let after = after.expect("successors");
    assert_eq!(after.clients.current, signers.clients.next);
    // The operator was away for years.
    let late = signers.successors("demo", day(7000)).expect("authorities");
    assert!(late.is_some_and(|it| it.clients.current != signers.clients.next));
}

#[test]
fn a_users_own_certificate_is_checked_and_comes_after_its_authority() {
    let (signers, first) = begun();
    let foreign = Authorities::new("corp", day(0)).expect("authorities");
    let made = |names: &[String], now| {
        let server = foreign.issue(&Holder::Server(names), now).expect("a certificate");
        ExternalCertificate { server, authorities: vec![foreign.current.certificate.clone()] }
    };
    let own = made(&names(), day(0));
    own.check(&names(), day(1)).expect("sound");
    let last = settle(day(1), &first, &signers, Some(&own));
    assert_eq!((&last.server, &last.authorities), (&own.server, &own.authorities));
    assert!(last.accepted.contains(&own.authorities[0]));
    assert_eq!((first.brought(&signers), last.brought(&signers)), (None, Some(own.clone())));
    assert_eq!(first.others(&signers), Others::Refused);
    assert_eq!(last.others(&signers), Others::Accepted);
    let asked_for = names();
    let wanted = Wanted { own: Some(&own), ..wanted(&signers, &asked_for, true, day(1)) };
    let for_servers = first.next_with(&wanted, Others::Refused).expect("a step");
    assert_eq!(
        for_servers.accepted, first.accepted,
        "the external CA issues certificates to any requester"
    );
    let refused =
        |own: &ExternalCertificate, now| own.check(&names(), now).expect_err("unsound").to_string();
    let other = made(&["etcd.example.org".to_owned()], day(0));
    assert!(
        refused(&other, day(1))
            .contains("it is for etcd.example.org; clients connect to demo-client")
    );
    assert!(refused(&own, day(400)).contains("expired"));
    let mut mixed = own.clone();
    mixed.server.key = other.server.key.clone();
    assert!(refused(&mixed, day(1)).contains("key"), "{}", refused(&mixed, day(1)));
    let stranger = ExternalCertificate {
        authorities: vec![signers.clients.current.certificate.clone()],
        ..own
    };
    assert!(refused(&stranger, day(1)).contains("no certificate in ca.crt has signed it"));
}

#[test]
fn a_user_gets_another_certificate_when_all_clients_do() {
    let (signers, first) = begun();
    let of_user = |in_use: &InUse, has: &Pair, signers: &Signers, day| {
        let next = in_use.of_user("billing", Some(has.clone()), signers, day);
        next.expect("a certificate").expect("a signing CA")
    };
    let has = first.of_user("billing", None, &signers, day(0));
    let has = has.expect("a certificate").expect("a signing CA");
    assert_eq!(of_user(&first, &has, &signers, day(200)), has);
    assert_ne!(of_user(&first, &has, &signers, day(250)), has, "in time");
    let others = Signers::new("demo", day(1)).expect("authorities");
    assert_eq!(of_user(&first, &has, &others, day(1)), has, "not yet");
    let none = first.of_user("new", None, &others, day(1)).expect("none");
    assert_eq!(none, None, "members do not know the next signer yet");
    let last = settle(day(1), &first, &others, None);
    let next = of_user(&last, &has, &others, day(2));
    let accepted = |it: &String| leads_to(&next.certificate, it);
    assert!(last.accepted.iter().any(accepted));
}

#[test]
fn a_cluster_of_an_earlier_release_gets_keys_that_all_clients_know_and_nobody_new_to_trust() {
    let (signers, first) = earlier::begun(&names(), day(0));
    let last = settle(day(1), &first, &signers, None);
    for pair in [&last.server, &last.user, &last.operator, &last.peer] {
        assert!(!is_for_ed25519(&pair.certificate));
        assert!(pair.key.starts_with("-----BEGIN PRIVATE KEY-----"));
    }
    assert_eq!(last.accepted, first.accepted, "no member restarts for it");
    let has = first.user.clone();
    let user = last.of_user("billing", Some(has), &signers, day(1));
    let user = user.expect("a certificate").expect("a signing CA");
    assert!(!is_for_ed25519(&user.certificate));
}

#[test]
fn who_reads_his_secret_once_a_year_is_served_while_an_earlier_authority_is_succeeded() {
    let (mut signers, mut in_use) = earlier::begun(&names(), day(0));
    let mut clients = vec![in_use.clone()];
    let trusts = |list: &[String], pair: &Pair| {
        let mut list = list.iter();
        list.any(|it| leads_to(&pair.certificate, it))
    };
    for month in 0..30 {
        for look in 0..8 {
            let now = day(30 * month) + HEARD_WITHIN * look;
            let after = signers.successors("demo", now).expect("authorities");
            signers = after.unwrap_or(signers);
            let next = in_use.next(&wanted(&signers, &names(), true, now));
            let next = next.expect("a step");
            if next == in_use {
                continue;
            }
            in_use = next;
            clients.retain(|it| expires(&it.user.certificate).expect("a time") > now);
            for client in &clients {
                let is_served = trusts(&client.authorities, &in_use.server)
                    && trusts(&in_use.accepted, &client.user);
                assert!(is_served, "month {month}, reconcile {look}");
            }
        }
        clients.push(in_use.clone());
    }
    let all = [&in_use.authorities, &in_use.accepted, &in_use.peers_accepted];
    for authorities in all {
        assert_eq!(authorities.len(), 2);
        assert!(authorities.iter().all(|it| !is_for_ed25519(it)));
    }
}

#[test]
fn an_authority_that_a_user_has_put_in_place_of_the_operators_stays() {
    let (mut signers, _) = earlier::begun(&names(), day(0));
    signers.clients.current = earlier::of_a_company(day(0));
    for year in 0..3 {
        let after = signers.successors("demo", day(400 * year));
        let after = after.expect("authorities").unwrap_or_else(|| signers.clone());
        assert_eq!(after.clients.current, signers.clients.current);
        signers = after;
    }
}

#[test]
fn a_certificate_for_those_with_a_password_has_no_common_name() {
    let (signers, first) = begun();
    let made = first.nameless(None, &signers, day(0));
    let made = made.expect("a certificate").expect("a signing CA");
    let (_, pem) = x509_parser::pem::parse_x509_pem(made.certificate.as_bytes()).expect("PEM");
    let certificate = pem.parse_x509().expect("a certificate");
    assert_eq!(certificate.subject().iter_common_name().count(), 0);
    let again = first.nameless(Some(made.clone()), &signers, day(1));
    assert_eq!(again.expect("a certificate"), Some(made));
}

#[test]
fn what_has_ended_is_replaced_at_once() {
    let (signers, first) = begun();
    let next = first.next(&wanted(&signers, &names(), false, day(500))).expect("a step");
    assert!(next.server != first.server && next.operator != first.operator);
}

#[test]
fn the_first_expiry_counts_a_client_certificate_that_was_not_renewed() {
    let (signers, first) = begun();
    let renewed = first.next(&wanted(&signers, &names(), true, day(250))).expect("a step");
    let end = |pair: &Pair| expires(&pair.certificate).expect("a date");
    assert_eq!(renewed.first_expiry(day(250)).expect("a date"), end(&renewed.server));
    let overdue = InUse { user: first.user.clone(), ..renewed };
    assert_eq!(overdue.first_expiry(day(250)).expect("a date"), end(&first.user));
}
