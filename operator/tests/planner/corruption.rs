//! Tests the replacement of several corrupt members.

use operator::{
    observe::{DroppedMemberDataRetention, Observed},
    plan::Action,
    validate::Desired,
};

use super::{deleted_claims::audited_action, sketch::read};

/// Builds a cluster with a healthy leader and followers in the given states.
fn with_followers(states: &[&str]) -> (Desired, Observed) {
    let followers = (1..).zip(states).map(|(ordinal, it)| format!("demo-{ordinal} voter {it}"));
    let (size, followers) = (states.len() + 1, followers.collect::<Vec<_>>().join("\n"));
    read(&format!("want {size} on 3.5.26 bootstrapped\n demo-0 leader\n{followers}"))
}

#[test]
fn several_corrupt_members_are_removed_after_their_volumes_are_retained() {
    let two_of_five = ["corrupt", "corrupt", "", ""];
    let three_of_seven = ["corrupt", "corrupt", "corrupt", "", "", ""];
    for (states, corrupt_count) in [(&two_of_five[..], 2), (&three_of_seven, 3)] {
        let (desired, mut observed) = with_followers(states);
        for next in 1..=corrupt_count {
            let action = audited_action(&desired, &observed);
            assert!(
                matches!(action, Some(Action::KeepVolume { ordinal, .. }) if ordinal == next),
                "{action:?}"
            );
            let claim = observed.claims.get_mut(&next).expect("a PVC");
            claim.kept = Some(DroppedMemberDataRetention::Volume);
        }
        let action = audited_action(&desired, &observed);
        assert!(matches!(action, Some(Action::RemoveMember { ordinal: 1, .. })), "{action:?}");
    }
}

#[test]
fn corrupt_members_wait_for_a_voter_that_is_down() {
    let (desired, observed) = with_followers(&["corrupt", "corrupt", "down", "", "", ""]);
    assert_eq!(audited_action(&desired, &observed), None);
}

#[test]
fn the_alarm_of_a_removed_member_stays_while_another_member_is_corrupt() {
    let (desired, mut observed) = with_followers(&["corrupt", "down", "", ""]);
    for report in observed.reports.values_mut().flatten() {
        report.errors = vec!["memberID:3054 alarm:CORRUPT ".to_owned()];
    }
    assert_eq!(audited_action(&desired, &observed), None);
}
