//! Tests the replacement of members after a change of the StorageClass or a smaller size.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    api::Maintenance,
    observe::{ClaimView, DroppedMemberDataRetention, Observed},
    plan::{Action, audit::audit, plan},
    resources::stateful_set::PVC_REPLACEMENT_ALLOWED_ANNOTATION,
    validate::Desired,
};

use super::sketch::{NOW, print, read};

pub(crate) const THREE: &str =
    "want 3 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 voter\n demo-2 leader";

/// Reads a cluster whose spec and claim template name the class `fast`. Only the PVCs in `moved` have that class.
pub(crate) fn moving(sketch: &str, moved: &[u32]) -> (Desired, Observed) {
    let (mut desired, mut observed) = read(sketch);
    desired.storage_class = Some("fast".to_owned());
    desired
        .claims
        .annotations
        .insert(PVC_REPLACEMENT_ALLOWED_ANNOTATION.to_owned(), "uid".to_owned());
    for (ordinal, claim) in &mut observed.claims {
        claim.class = Some(if moved.contains(ordinal) { "fast" } else { "slow" }.to_owned());
    }
    set_template_class(&mut observed, "fast");
    (desired, observed)
}

fn set_template_class(observed: &mut Observed, class: &str) {
    let (class, created_for) = (Some(class.to_owned()), Some(format!("{class}/1Gi")));
    let set = observed.stateful_set.as_mut().expect("a StatefulSet");
    set.claim_template = Some(ClaimView { class, created_for, ..ClaimView::default() });
}

#[track_caller]
pub(crate) fn assert_step((desired, observed): &(Desired, Observed), expected: &str) {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    assert!(print(&plan).contains(expected), "{}", print(&plan));
}

#[test]
fn the_claim_template_changes_before_a_spare_member_is_added() {
    let mut state = moving(THREE, &[]);
    assert_step(&state, "nothing to do; waits: LearnerStarting");
    set_template_class(&mut state.1, "slow");
    assert_step(&state, "recreate the StatefulSet");
    assert_step(&moving(&format!("{THREE}\n demo-3 learner started"), &[3]), "promote member 3");
}

#[test]
fn followers_are_replaced_first_and_the_spare_is_removed_last() {
    let four = format!("{THREE}\n demo-3 voter");
    assert_step(&moving(&four, &[3]), "remove member 1 to add it again");
    assert_step(&moving(&four, &[0, 1, 3]), "move leadership from member 2 to member 0");
    let done = moving(&four, &[0, 1, 2, 3]);
    assert!(print(&plan(&done.0, &done.1, NOW)).ends_with("remove member 3"));
}

#[test]
fn no_member_is_removed_until_all_copies_are_current() {
    for (spare, reason) in [("down", "MemberUnhealthy"), ("unready", "ReplacingVolumes")] {
        let mut state = moving(&format!("{THREE}\n demo-3 voter {spare}"), &[3]);
        state.1.pods.get_mut(&3).expect("a pod").created = Some(NOW);
        assert_step(&state, &format!("nothing to do; waits: {reason}"));
    }
}

#[test]
fn the_replacement_waits_for_the_maintenance_window() {
    let mut state = moving(THREE, &[]);
    state.0.maintenance = Some(Maintenance { windows: Vec::new() });
    assert_step(&state, "nothing to do; waits: OutsideWindow");
}

#[test]
fn a_class_that_an_earlier_release_rejected_stays_rejected() {
    let mut state = moving(THREE, &[]);
    state.0.claims.annotations.clear();
    assert_step(&state, "nothing to do; waits: StorageClassRefused");
}

#[test]
fn a_pvc_that_a_webhook_changed_is_not_replaced_again() {
    let mut state = moving(THREE, &[0, 1]);
    state.1.claims.get_mut(&2).expect("a PVC").created_for = Some("fast/1Gi".to_owned());
    assert_step(&state, "nothing to do; waits: StorageClassRefused");
}

#[test]
fn volumes_shrink_only_if_the_database_fits() {
    let mut state = moving(THREE, &[0, 1, 2]);
    state.0.claims.annotations.insert("etcd.etcd.io/largest-spec-size".into(), "8Gi".into());
    for claim in state.1.claims.values_mut() {
        claim.requested = Some(Quantity("8Gi".into()));
    }
    for (mebibytes, step) in [(200, "waits: LearnerStarting"), (210, "waits: VolumeShrinkRefused")]
    {
        state.1.reports.get_mut(&1).expect("a member").as_mut().expect("a report").db_size =
            mebibytes << 20;
        assert_step(&state, step);
        assert_eq!(plan(&state.0, &state.1, NOW).shrinks_volumes, mebibytes == 200);
    }
}

#[test]
fn a_missing_member_is_added_before_the_claim_template_changes() {
    let mut state = moving("want 3 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 leader", &[]);
    set_template_class(&mut state.1, "slow");
    assert_step(&state, "nothing to do; waits: LearnerStarting");
}

#[test]
fn a_spare_whose_pod_is_being_deleted_is_not_promoted() {
    let state = moving(&format!("{THREE}\n demo-3 learner started terminating"), &[3]);
    assert_step(&state, "nothing to do; waits: LearnerStarting");
}

#[test]
fn only_a_migrated_spare_member_waits_for_the_claim_template() {
    let mut state = moving(&format!("{THREE}\n demo-3 voter"), &[]);
    set_template_class(&mut state.1, "slow");
    assert_step(&state, "remove member 3");
    state.1.claims.get_mut(&3).expect("a PVC").class = Some("fast".to_owned());
    assert_step(&state, "recreate the StatefulSet");
}

#[test]
fn a_pvc_that_was_enlarged_by_hand_does_not_keep_a_shrink_from_finishing() {
    let (mut desired, mut observed) = moving(THREE, &[0, 1, 2]);
    let large = Quantity("2Gi".into());
    desired.claims.annotations.insert("etcd.etcd.io/largest-spec-size".into(), large.0.clone());
    let claim = observed.claims.get_mut(&0).expect("a PVC");
    (claim.requested, claim.capacity) = (Some(large.clone()), Some(large.clone()));
    claim.created_for = Some("fast/1Gi".to_owned());
    assert!(plan(&desired, &observed, NOW).shrinks_volumes, "new PVCs get the size in the spec");
    desired.storage_size = large;
    let action = plan(&desired, &observed, NOW).action;
    assert!(matches!(action, Some(Action::GrowVolume { ordinal: 0, .. })), "{action:?}");
}

#[test]
fn a_member_on_a_retained_pvc_is_not_replaced() {
    let mut state = moving(THREE, &[1, 2]);
    state.1.claims.get_mut(&0).expect("a PVC").kept = Some(DroppedMemberDataRetention::Claim);
    assert_step(&state, "nothing to do; waits: StorageClassRefused");
}

#[test]
fn a_volume_is_retained_if_a_restore_left_data_on_it_that_has_no_backup() {
    for backed_up in [None, Some("10".to_owned())] {
        let (desired, mut observed) =
            moving("want 1 on 3.5.21 bootstrapped\n pod 0\n claim 0\n demo-1 leader", &[1]);
        let claim = observed.claims.get_mut(&0).expect("a PVC");
        (claim.replaces, claim.backed_up) = (Some("b".to_owned()), backed_up.clone());
        let action = plan(&desired, &observed, NOW).action.expect("an action");
        assert_eq!(action.name(), if backed_up.is_some() { "DeleteClaim" } else { "KeepVolume" });
    }
}

#[test]
fn a_full_disk_is_expanded_although_a_new_member_or_storage_class_is_pending() {
    let sketch = THREE.replace("demo-0 voter", "demo-0 voter down crashes 1");
    for mut state in [read(&sketch.replace("want 3", "want 5")), moving(&sketch, &[])] {
        let exit = state.1.pods.get_mut(&0).and_then(|pod| pod.last_exit.as_mut());
        exit.expect("a crash").message = "write: no space left on device".to_owned();
        let claim = state.1.claims.get_mut(&0).expect("a PVC");
        (claim.requested, claim.capacity) =
            (Some(Quantity("1Gi".into())), Some(Quantity("1Gi".into())));
        state.0.storage_size = Quantity("2Gi".into());
        let template = state.1.stateful_set.as_mut().and_then(|it| it.claim_template.as_mut());
        if let Some(template) = template {
            template.created_for = Some("fast/2Gi".to_owned());
        }
        let plan = plan(&state.0, &state.1, NOW);
        let expansion = plan.fallback_action.or(plan.action).expect("an action");
        assert_eq!(expansion.to_string(), "grow the volume of member 0 to 2Gi");
    }
}

#[test]
fn a_full_disk_is_expanded_before_the_other_volumes() {
    let (mut desired, mut observed) =
        read(&THREE.replace("demo-1 voter", "demo-1 voter down crashes 1"));
    let exit = observed.pods.get_mut(&1).and_then(|pod| pod.last_exit.as_mut());
    exit.expect("a crash").message = "write: no space left on device".to_owned();
    desired.storage_size = Quantity("2Gi".into());
    assert_step(&(desired, observed), "grow the volume of member 1 to 2Gi");
}
