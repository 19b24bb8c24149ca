//! Tests which member leaves the client Service before an action, and when it returns.

use operator::{
    observe::{Membership, Observed},
    plan::plan,
    validate::Desired,
};

use super::sketch::{NOW, print, read};

fn serving(sketch: &str) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    observed.stateful_set.as_mut().expect("a StatefulSet").has_serving_label = true;
    for pod in observed.pods.values_mut() {
        (pod.is_served, pod.serving_label) = (pod.ready, Some(true));
    }
    (desired, observed)
}

fn member_to_drain((desired, observed): &(Desired, Observed)) -> Option<u32> {
    plan(desired, observed, NOW).action.expect("an action").member_to_drain(observed)
}

const SCALE_DOWN: &str = "want 1 on 3.5.21\n demo-0 leader\n demo-1 voter\n demo-2 voter";

#[test]
fn a_serving_member_is_drained_before_its_removal_or_restart() {
    assert_eq!(member_to_drain(&serving(SCALE_DOWN)), Some(2));
    let rollout = "want 3 on 3.5.21\n demo-0 leader\n demo-1 voter outdated\n demo-2 voter";
    assert_eq!(member_to_drain(&serving(rollout)), Some(1));
}

#[test]
fn neither_the_only_member_nor_a_broken_one_is_drained() {
    assert_eq!(member_to_drain(&serving("want 1 on 3.5.21\n demo-0 leader outdated")), None);
    let broken = "want 3 on 3.5.21\n demo-0 leader\n demo-1 voter dead outdated\n demo-2 voter";
    assert_eq!(member_to_drain(&serving(broken)), None);
}

#[test]
fn no_member_is_drained_while_new_pods_would_lack_the_label() {
    let mut state = serving(SCALE_DOWN);
    state.1.stateful_set.as_mut().expect("a StatefulSet").has_serving_label = false;
    assert_eq!(member_to_drain(&state), None);
}

#[test]
fn a_drained_member_returns_if_the_edit_is_reverted() {
    let (mut desired, mut observed) = serving(SCALE_DOWN);
    observed.pods.get_mut(&2).expect("a pod").serving_label = Some(false);
    let to_undrain =
        |desired: &Desired| plan(desired, &observed, NOW).members_to_undrain(desired, &observed);
    assert_eq!(to_undrain(&desired), [0_u32; 0]);
    desired.size = 3;
    assert_eq!(to_undrain(&desired), [2]);
}

#[test]
fn the_pod_of_a_removed_member_stays_drained_when_its_replacement_is_added() {
    let (desired, mut observed) =
        serving("want 3 on 3.5.21\n demo-0 leader\n demo-1 voter\n demo-2 learner");
    let old_pod = observed.pods.get_mut(&2).expect("a pod");
    (old_pod.is_served, old_pod.serving_label) = (true, Some(false));
    assert_eq!(plan(&desired, &observed, NOW).members_to_undrain(&desired, &observed), [0_u32; 0]);
}

#[test]
fn without_a_member_list_a_drained_pod_returns_only_if_it_responds_or_no_other_pod_serves() {
    let (desired, mut observed) = serving(SCALE_DOWN);
    observed.pods.get_mut(&2).expect("a pod").serving_label = Some(false);
    observed.membership = Membership::Unknown { why: "timed out".to_owned() };
    let to_undrain = |it: &Observed| plan(&desired, it, NOW).members_to_undrain(&desired, it);
    assert_eq!(to_undrain(&observed), [2]);
    observed.reports.remove(&2);
    assert_eq!(to_undrain(&observed), [0_u32; 0]);
    observed.pods.values_mut().take(2).for_each(|pod| pod.is_served = false);
    assert_eq!(to_undrain(&observed), [2]);
}

#[test]
fn the_only_endpoint_is_not_removed_before_the_remaining_member_is_ready() {
    let (desired, observed) = serving("want 1 on 3.5.21\n demo-0 leader unready\n demo-1 voter");
    let planned = plan(&desired, &observed, NOW);
    assert_eq!(planned.action, None);
    let waiting = planned.waiting.expect("a reason");
    assert!(
        waiting.to_string().contains("demo-1 is the only member behind the client Service"),
        "{waiting}"
    );
    assert!(!waiting.is_fault());
    assert_eq!(
        member_to_drain(&serving("want 1 on 3.5.21\n demo-0 leader\n demo-1 voter")),
        Some(1)
    );
}

#[test]
fn leadership_moves_to_a_member_that_stays() {
    let (desired, mut observed) =
        read("want 1 on 3.5.21\n demo-0 voter\n demo-1 voter\n demo-2 leader");
    observed.reports.get_mut(&1).expect("a member").as_mut().expect("a report").applied_index += 1;
    let planned = print(&plan(&desired, &observed, NOW));
    assert!(planned.ends_with("move leadership from member 2 to member 0"), "{planned}");
}

#[test]
fn a_member_in_its_pre_stop_hook_is_reported_as_terminating() {
    let (desired, mut observed) =
        serving("want 3 on 3.5.21\n demo-0 leader\n demo-1 voter\n demo-2 voter");
    observed.pods.get_mut(&2).expect("a pod").terminating = true;
    let message = plan(&desired, &observed, NOW).waiting.expect("a reason").to_string();
    assert!(message.contains("its pod is terminating"), "{message}");
}

#[test]
fn the_drain_of_a_newer_operator_is_undone_only_if_no_other_pod_serves() {
    let (mut desired, mut observed) = serving(SCALE_DOWN);
    desired.size = 3;
    observed.pods.get_mut(&2).expect("a pod").serving_label = Some(false);
    observed.stateful_set.as_mut().expect("a StatefulSet").rendering = u32::MAX;
    assert_eq!(plan(&desired, &observed, NOW).members_to_undrain(&desired, &observed), [0_u32; 0]);
    observed.pods.values_mut().take(2).for_each(|pod| pod.is_served = false);
    assert_eq!(plan(&desired, &observed, NOW).members_to_undrain(&desired, &observed), [2]);
}

#[test]
fn surplus_members_are_drained_together_only_while_all_remaining_members_serve() {
    let (desired, mut observed) = serving(SCALE_DOWN);
    let removal = plan(&desired, &observed, NOW).action.expect("an action");
    assert_eq!(removal.members_to_drain(&desired, &observed), [1, 2].into());
    observed.pods.get_mut(&0).expect("a pod").is_served = false;
    assert_eq!(removal.members_to_drain(&desired, &observed), [2].into());
}

#[test]
fn a_surplus_member_stays_drained_between_removals_unless_clients_need_it() {
    let (desired, mut observed) = serving("want 1 on 3.5.21\n demo-0 voter\n demo-1 leader");
    observed.pods.get_mut(&1).expect("a pod").serving_label = Some(false);
    let transfer = plan(&desired, &observed, NOW);
    assert!(print(&transfer).contains("move leadership"), "{}", print(&transfer));
    assert_eq!(transfer.members_to_undrain(&desired, &observed), [0_u32; 0]);
    observed.pods.get_mut(&0).expect("a pod").is_served = false;
    assert_eq!(transfer.members_to_undrain(&desired, &observed), [1]);
}

#[test]
fn a_ready_pod_whose_member_does_not_respond_cannot_take_all_clients() {
    let (desired, mut observed) = serving(SCALE_DOWN);
    let removal = plan(&desired, &observed, NOW).action.expect("an action");
    observed.reports.remove(&0);
    assert_eq!(removal.members_to_drain(&desired, &observed), [2].into());
}

#[test]
fn surplus_members_return_when_the_scale_down_has_to_wait() {
    let (desired, mut observed) = serving(SCALE_DOWN);
    observed.pods.values_mut().skip(1).for_each(|pod| pod.serving_label = Some(false));
    let mut planned = plan(&desired, &observed, NOW);
    assert_eq!(planned.members_to_undrain(&desired, &observed), [0_u32; 0]);
    planned.action = None;
    assert_eq!(planned.members_to_undrain(&desired, &observed), [1, 2]);
}
