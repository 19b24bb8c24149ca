//! Tests for a member that an earlier operator release marked as split-brained (`status.members[].beganAgain`).

use operator::{
    observe::Observed,
    plan::{Action, plan},
    validate::Desired,
};

use super::sketch::{NOW, read};

fn marked(more: &str) -> (Desired, Observed) {
    let members = "want 3 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 leader\n demo-2 voter";
    let (desired, mut observed) = read(&format!("{members}\n {more}"));
    observed.status.members[0].began_again = true;
    observed.recall_first_member();
    (desired, observed)
}

#[test]
fn the_marked_member_is_ignored_and_the_user_is_told_how_to_replace_it() {
    let (desired, observed) = marked("");
    assert_eq!(observed.answer_of(0), None);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.action, None, "after a removal, nothing would mark its responses as invalid");
    let waiting = plan.waiting.expect("a reason").to_string();
    assert!(waiting.contains("delete its PVC and then its pod"), "{waiting}");
}

#[test]
fn it_is_replaced_once_its_volume_is_gone() {
    let (desired, observed) = marked("claim 0 other");
    let action = plan(&desired, &observed, NOW).action;
    assert!(matches!(action, Some(Action::RemoveMember { ordinal: 0, .. })), "{action:?}");
}
