//! Members whose PVC is deleted before the status has recorded it, or before their pod has started.

use jiff::SignedDuration;
use operator::{
    api::EtcdClusterStatus,
    execute::Outcome,
    observe::{ClaimView, Observed},
    plan::{Action, Question, Restart, audit::audit, plan},
    report,
    validate::Desired,
};

use crate::sketch::{NOW, read};

const THREE: &str = "want 3 on 3.5.21 bootstrapped
                     demo-0 leader
                     demo-1 voter
                     demo-2 voter old";

fn action(desired: &Desired, observed: &Observed) -> Option<Action> {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    plan.action
}

fn status(desired: &Desired, observed: &Observed) -> EtcdClusterStatus {
    report::status(desired, observed, &plan(desired, observed, NOW), &Outcome::Nothing, NOW)
}

/// A recreated PVC that waits for its first consumer.
fn pending_claim() -> ClaimView {
    ClaimView { uid: "v".into(), created: Some(NOW), ..ClaimView::default() }
}

/// Force-deletes the PVC of member 1 before the status has recorded it.
fn force_delete(observed: &mut Observed, is_recreated: bool) {
    observed.status.members[1].volume = None;
    observed.claims.remove(&1);
    observed.claims.extend(is_recreated.then(|| (1, pending_claim())));
}

#[test]
fn the_claim_is_recorded_although_the_node_clock_is_behind() {
    for recorded in [None, Some("earlier".to_owned())] {
        let (desired, mut observed) = read(THREE);
        let pod = observed.pods.get_mut(&1).expect("a pod");
        (pod.created, pod.started) = (Some(NOW), Some(NOW - SignedDuration::from_mins(2)));
        // The StatefulSet controller may create the first PVC after the pod.
        let delay = SignedDuration::from_secs(i64::from(recorded.is_none()));
        observed.claims.get_mut(&1).expect("a claim").created = Some(NOW + delay);
        observed.status.members[1].volume = recorded;
        assert_eq!(status(&desired, &observed).members[1].volume.as_deref(), Some("u"));
    }
}

#[test]
fn a_member_without_a_usable_claim_gets_a_replacement_once_the_api_server_confirms_it() {
    for is_recreated in [false, true] {
        let (desired, mut observed) = read(THREE);
        force_delete(&mut observed, is_recreated);
        let action = action(&desired, &observed).expect("an action");
        assert_eq!(action, Action::AddLearner { ordinal: 3 });
        assert_eq!(action.asked_before(&observed), [Question::LacksClaim(1)]);
        assert_eq!(status(&desired, &observed).members[1].volume, None);
    }
}

#[test]
fn the_member_without_a_usable_claim_is_removed_and_not_the_highest_ordinal() {
    for is_recreated in [false, true] {
        let (desired, mut observed) = read(&format!("{THREE}\n demo-3 voter"));
        force_delete(&mut observed, is_recreated);
        let action = action(&desired, &observed);
        assert!(matches!(action, Some(Action::RemoveMember { ordinal: 1, .. })), "{action:?}");
    }
}

#[test]
fn a_cluster_is_not_ready_while_a_member_with_a_deleted_claim_waits_for_its_replacement() {
    let (desired, mut observed) = read(THREE);
    observed.status = status(&desired, &observed);
    observed.claims.remove(&2);
    let status = status(&desired, &observed);
    let ready = status.conditions.iter().find(|it| it.type_ == report::READY).expect("Ready");
    assert_eq!((&*ready.status, &*ready.reason), ("False", "VolumeClaimTerminating"));
}

#[test]
fn a_scheduled_pod_is_recreated_once_if_its_claim_was_recreated_after_it() {
    let (desired, mut observed) = read(&format!("{THREE} down"));
    observed.status.members[2].volume = None;
    observed.claims.insert(2, pending_claim());
    let pod = observed.pods.get_mut(&2).expect("a pod");
    (pod.running, pod.ready, pod.started) = (false, false, None);
    assert_eq!(action(&desired, &observed), None, "the scheduler still triggers provisioning");

    observed.pods.get_mut(&2).expect("a pod").node = Some("node-1".into());
    let restart = Action::RestartPod { ordinal: 2, uid: "p".into(), why: Restart::VolumeGone };
    assert_eq!(action(&desired, &observed), Some(restart));

    let claim = observed.claims.get_mut(&2).expect("a claim");
    claim.created = Some(NOW - SignedDuration::from_hours(1));
    assert_eq!(action(&desired, &observed), None, "the pod is newer than the PVC");
}

#[test]
fn a_member_that_answers_keeps_its_pod_although_the_kubelet_has_not_reported_it_running() {
    let (desired, mut observed) = read(THREE);
    observed.claims.remove(&2);
    observed.pods.get_mut(&2).expect("a pod").running = false;
    assert_eq!(action(&desired, &observed), None);
}
