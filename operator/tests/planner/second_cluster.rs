//! Tests for a member that an earlier operator release marked as split-brained (`status.members[].beganAgain`).

use operator::{
    observe::Observed,
    plan::{Action, plan},
    validate::Desired,
};

use super::sketch::{NOW, read};

fn with_split_brain_member(more: &str) -> (Desired, Observed) {
    let members = "want 3 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 leader\n demo-2 voter";
    let (desired, mut observed) = read(&format!("{members}\n {more}"));
    observed.status.members[0].began_again = true;
    observed.discard_status_of_split_brain_member();
    (desired, observed)
}

#[test]
fn split_brain_member_is_ignored_and_replacement_is_advised() {
    let (desired, observed) = with_split_brain_member("");
    assert_eq!(observed.status_response_by_ordinal(0), None);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.action, None, "after a removal, nothing would mark its responses as invalid");
    let waiting = plan.waiting.expect("a reason").to_string();
    assert!(waiting.contains("delete its PVC and then its pod"), "{waiting}");
}

#[test]
fn split_brain_member_is_replaced_once_its_volume_is_gone() {
    let (desired, observed) = with_split_brain_member("claim 0 other");
    let action = plan(&desired, &observed, NOW).action;
    assert!(matches!(action, Some(Action::RemoveMember { ordinal: 0, .. })), "{action:?}");
}
