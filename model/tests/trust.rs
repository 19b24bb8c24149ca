//! Checks that certificate rotation rejects no connection in any order of events, and that planted bugs are detected.

use jiff::SignedDuration;
use model::trust::{check_certificate_rotation, next_rotation_step};
use operator::tls::{ActiveCertificates, DesiredCertificates};

#[test]
fn no_connection_is_rejected_while_cas_are_replaced() {
    let found = check_certificate_rotation(&next_rotation_step, 1);
    assert_eq!(found.refused, None);
    assert!(found.worlds > 1_000, "{found:?}");
}

#[test]
fn detects_certificate_served_before_its_ca_has_propagated() {
    let hurried = |in_use: &ActiveCertificates, wanted: &DesiredCertificates<'_>| {
        let heard = ActiveCertificates {
            changed: in_use.changed - SignedDuration::from_mins(10),
            ..in_use.clone()
        };
        next_rotation_step(&heard, wanted)
    };
    let (refused, steps) =
        check_certificate_rotation(&hurried, 1).refused.expect("a rejected connection");
    assert!(refused.contains("rejects the certificate of member"), "{refused}: {steps:?}");
}

#[test]
fn detects_client_certificate_that_members_do_not_trust_yet() {
    let blind = |in_use: &ActiveCertificates, wanted: &DesiredCertificates<'_>| {
        let wanted = DesiredCertificates { members_know: true, ..*wanted };
        next_rotation_step(in_use, &wanted)
    };
    let (refused, steps) =
        check_certificate_rotation(&blind, 1).refused.expect("a rejected connection");
    assert!(refused.contains("rejected by member"), "{refused}: {steps:?}");
}

#[test]
fn detects_ca_dropped_while_a_member_still_serves_its_certificate() {
    let forgetful = |in_use: &ActiveCertificates, wanted: &DesiredCertificates<'_>| {
        let wanted = DesiredCertificates { members_show: true, ..*wanted };
        next_rotation_step(in_use, &wanted)
    };
    let (refused, steps) =
        check_certificate_rotation(&forgetful, 1).refused.expect("a rejected connection");
    assert!(refused.contains("member"), "{refused}: {steps:?}");
}
