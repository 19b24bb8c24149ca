//! Checks that certificate rotation rejects no connection in any order of events, and that planted bugs are detected.

use jiff::SignedDuration;
use model::trust::{check, next};
use operator::tls::{InUse, Wanted};

#[test]
fn all_accept_each_other_while_people_want_other_authorities() {
    let found = check(&next, 1);
    assert_eq!(found.refused, None);
    assert!(found.worlds > 1_000, "{found:?}");
}

#[test]
fn a_certificate_that_is_shown_before_all_have_heard_of_its_signer_is_found() {
    let hurried = |in_use: &InUse, wanted: &Wanted<'_>| {
        let heard =
            InUse { changed: in_use.changed - SignedDuration::from_mins(10), ..in_use.clone() };
        next(&heard, wanted)
    };
    let (refused, steps) = check(&hurried, 1).refused.expect("a rejected connection");
    assert!(refused.contains("rejects the certificate of member"), "{refused}: {steps:?}");
}

#[test]
fn clients_that_come_with_what_members_do_not_know_are_found() {
    let blind = |in_use: &InUse, wanted: &Wanted<'_>| {
        let wanted = Wanted { members_know: true, ..*wanted };
        next(in_use, &wanted)
    };
    let (refused, steps) = check(&blind, 1).refused.expect("a rejected connection");
    assert!(refused.contains("rejected by member"), "{refused}: {steps:?}");
}

#[test]
fn an_authority_that_is_forgotten_while_a_member_still_shows_its_certificate_is_found() {
    let forgetful = |in_use: &InUse, wanted: &Wanted<'_>| {
        let wanted = Wanted { members_show: true, ..*wanted };
        next(in_use, &wanted)
    };
    let (refused, steps) = check(&forgetful, 1).refused.expect("a rejected connection");
    assert!(refused.contains("member"), "{refused}: {steps:?}");
}
