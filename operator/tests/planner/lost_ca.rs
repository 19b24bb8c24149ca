//! Tests the restarts that follow the loss of the CA, in a cluster that also has a voter down.

use operator::{
    observe::Observed,
    plan::{Action, RestartReason},
    tls::CertificatesState,
    validate::Desired,
};

use super::{deleted_claims::audited_action, sketch::read};

/// Deletes the PVCs of these members, and the Secrets with the key of the only CA that members trust.
pub(super) fn with_lost_ca(sketch: &str, deleted: &[u32]) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    observed.pods.values_mut().for_each(|pod| pod.accepted = Some("lost".to_owned()));
    let useless = ["lost".to_owned()].into();
    observed.certificates =
        Some(CertificatesState { useless, not_after: None, trouble: None, note: None });
    for ordinal in deleted {
        observed.claims.get_mut(ordinal).expect("a PVC").terminating = true;
    }
    (desired, observed)
}

/// Like [`with_lost_ca`], for members that reject the operator's new certificate.
fn unreachable_cluster(members: &str, deleted: &[u32]) -> (Desired, Observed) {
    let sketch = format!("want 3 on 3.5.21 bootstrapped\n membership unknown\n {members}");
    let (desired, mut observed) = with_lost_ca(&sketch, deleted);
    observed.reports.clear();
    (desired, observed)
}

/// Returns the member that is restarted to load the new CA. The pods in `recreated` already have that CA.
fn restarted_member(members: &str, recreated: &[u32]) -> Option<u32> {
    let (desired, mut observed) = unreachable_cluster(members, &[]);
    for ordinal in recreated {
        observed.pods.get_mut(ordinal).expect("a pod").accepted.clone_from(&desired.accepted);
    }
    match audited_action(&desired, &observed) {
        Some(Action::RestartPod { ordinal, why: RestartReason::Locked, .. }) => Some(ordinal),
        _ => None,
    }
}

#[test]
fn restarts_do_not_wait_for_a_voter_that_has_lost_its_data() {
    for cause in ["log-crc", "no-data", "database-garbled"] {
        let members = format!("demo-0 voter down says {cause}\n demo-1 leader\n demo-2 voter");
        assert_eq!(restarted_member(&members, &[0]), Some(2), "{cause}");
    }
}

#[test]
fn restarts_do_not_wait_for_a_corrupt_voter_whose_pvc_was_deleted() {
    let members = "demo-0 voter down says log-crc\n demo-1 leader\n demo-2 voter\n claim 0 gone";
    assert_eq!(restarted_member(members, &[]), Some(2));
}

#[test]
fn restarts_do_not_wait_for_a_fenced_voter() {
    let members = "demo-0 voter down says fenced\n demo-1 leader\n demo-2 voter\n fenced demo-0";
    assert_eq!(restarted_member(members, &[0]), Some(2));
}

#[test]
fn restarts_wait_for_a_voter_that_may_come_back() {
    assert_eq!(restarted_member("demo-0 voter dead\n demo-1 leader\n demo-2 voter", &[0]), None);
}

#[test]
fn the_last_survivor_of_a_lost_majority_is_not_restarted() {
    let members = "demo-0 voter down says log-crc\n demo-1 voter down says log-crc\n demo-2 voter";
    assert_eq!(restarted_member(members, &[0, 1]), None);
}

#[test]
fn restarts_continue_while_neither_ca_has_a_majority() {
    let members = "demo-0 voter down says log-crc
        demo-1 voter unready
        demo-2 voter unready
        demo-3 voter unready
        demo-4 voter unready";
    assert_eq!(restarted_member(members, &[0, 3, 4]), Some(2));
}

#[test]
fn restarts_continue_if_the_ca_bundle_changes_again() {
    let members = "demo-0 leader\n demo-1 voter\n demo-2 voter";
    let (desired, mut observed) = unreachable_cluster(members, &[]);
    let restarted = observed.pods.get_mut(&2).expect("a pod");
    (restarted.accepted, restarted.ready) = (Some("superseded".to_owned()), false);
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn restarts_do_not_wait_for_an_unready_voter_whose_pvc_was_deleted() {
    let members = "demo-0 leader\n demo-1 voter unready old\n demo-2 voter";
    let (desired, observed) = unreachable_cluster(members, &[1]);
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 2, .. })), "{action:?}");
}

#[test]
fn an_unready_member_that_sees_a_leader_is_not_restarted_beside_one_that_does_not() {
    for (members, expected) in [
        ("demo-0 voter unready alone\n demo-1 voter unready\n demo-2 leader unready", 0),
        ("demo-0 leader unready\n demo-1 voter unready alone\n demo-2 voter unready", 1),
        ("demo-0 leader unready\n demo-1 voter unready\n demo-2 voter unready", 2),
    ] {
        let sketch = format!("want 3 on 3.5.21 bootstrapped\n {members}");
        let (desired, observed) = with_lost_ca(&sketch, &[]);
        let action = audited_action(&desired, &observed);
        let is_expected =
            matches!(action, Some(Action::RestartPod { ordinal, .. }) if ordinal == expected);
        assert!(is_expected, "{members}: {action:?}");
    }
}

#[test]
fn restarts_continue_while_the_members_with_the_lost_ca_have_a_leader_but_are_unready() {
    let sketch = "want 3 on 3.5.21 bootstrapped
        demo-0 leader unready
        demo-1 voter unready
        demo-2 voter unready down";
    let (desired, mut observed) = with_lost_ca(sketch, &[]);
    observed.pods.get_mut(&2).expect("a pod").accepted.clone_from(&desired.accepted);
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn restarts_do_not_wait_for_an_unready_voter_whose_pvc_was_force_deleted() {
    let sketch = "want 3 on 3.5.21 bootstrapped
        demo-0 leader
        demo-1 voter unready alone
        demo-2 voter";
    let (desired, mut observed) = with_lost_ca(sketch, &[]);
    observed.claims.remove(&1);
    let action = audited_action(&desired, &observed);
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 2, .. })), "{action:?}");
}
