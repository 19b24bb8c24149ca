//! Tests the replacement of corrupt members, and what waits during a CORRUPT alarm.

use jiff::SignedDuration;
use operator::{
    observe::{CorruptionVerdict, DroppedMemberDataRetention, Observed},
    plan::{Action, Waiting, plan},
    validate::Desired,
};

use super::{
    deleted_claims::audited_action,
    sketch::{NOW, read},
};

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

fn raise_inconclusive_alarm(observed: &mut Observed) {
    for report in observed.reports.values_mut().flatten() {
        report.errors = vec!["alarm:CORRUPT ".to_owned()];
    }
    observed.corruption = CorruptionVerdict::Unclear;
}

#[test]
fn the_volume_of_a_deleted_pvc_is_retained_while_an_alarm_blocks_its_replacement() {
    let (desired, mut observed) = with_followers(&["\n claim 1 gone"]);
    raise_inconclusive_alarm(&mut observed);
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::KeepVolume { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn a_dead_voter_can_be_scaled_away_once_the_corrupt_member_is_known() {
    let (mut desired, mut observed) = with_followers(&["corrupt", "", "", "down"]);
    desired.size = 3;
    let verdict = observed.corruption.clone();
    raise_inconclusive_alarm(&mut observed);
    assert_eq!(audited_action(&desired, &observed), None);
    observed.corruption = verdict;
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RemoveMember { ordinal: 4, .. })), "{action:?}");
}

#[test]
fn voters_are_neither_added_nor_removed_during_an_inconclusive_alarm() {
    for (size, more) in [(3, "candidate 2"), (3, "demo-2 learner started"), (1, "")] {
        let (desired, mut observed) = read(&format!(
            "want {size} on 3.5.26 bootstrapped\n demo-0 leader\n demo-1 voter\n {more}"
        ));
        assert!(audited_action(&desired, &observed).is_some(), "{size} {more}");
        raise_inconclusive_alarm(&mut observed);
        let plan = plan(&desired, &observed, NOW);
        assert_eq!(
            (plan.action, plan.waiting),
            (None, Some(Waiting::CorruptAlarm)),
            "{size} {more}"
        );
    }
}

#[test]
fn the_volume_of_a_single_differing_member_is_retained_whatever_its_age() {
    for newest in [1, 2] {
        let (desired, mut observed) = with_followers(&["corrupt", ""]);
        for (ordinal, claim) in &mut observed.claims {
            let age = SignedDuration::from_hours(if *ordinal == newest { 1 } else { 2 });
            claim.created = Some(NOW - age);
        }
        let action = audited_action(&desired, &observed).expect("an action");
        assert!(matches!(action, Action::KeepVolume { ordinal: 1, .. }), "{action}");
    }
}

#[test]
fn the_alarm_of_a_removed_member_stays_while_the_remaining_voters_could_differ() {
    use CorruptionVerdict::{Disputed, Nobody, Unclear};
    for (followers, verdict, is_disarmed) in [
        (&[""][..], Nobody, true),
        (&[""], Disputed([0x10, 0x11].into()), false),
        (&[""], Unclear, false),
        (&["", "", "down"], Unclear, true),
        (&["", "", "down"], Disputed([0x10, 0x11].into()), false),
    ] {
        let (desired, mut observed) = with_followers(followers);
        for report in observed.reports.values_mut().flatten() {
            report.errors = vec!["memberID:3054 alarm:CORRUPT ".to_owned()];
        }
        observed.corruption = verdict.clone();
        let expected = is_disarmed.then_some(Action::DisarmAlarm { id: 3054 });
        assert_eq!(audited_action(&desired, &observed), expected, "{followers:?} {verdict:?}");
    }
}

#[test]
fn the_status_names_a_fenced_voter_that_delays_a_replacement() {
    let (mut desired, observed) = with_followers(&["corrupt", "", "", "down says fenced"]);
    desired.fenced.push("demo-4".to_owned());
    let waiting = plan(&desired, &observed, NOW).waiting.expect("a reason to wait");
    assert_eq!(waiting.reason(), "QuorumAtRisk");
    let message = waiting.to_string();
    assert!(message.contains("etcd.etcd.io/fenced keeps demo-4 stopped"), "{message}");
}
