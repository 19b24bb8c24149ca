//! Tests for members that respond while their pod's status still shows an earlier exit.

use operator::{
    observe::Membership,
    plan::{Action, plan},
};

use super::{
    deleted_claims::audited_action,
    sketch::{NOW, read},
};

fn sketch_with_stale_exit(cause: &str) -> String {
    format!(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter down
         demo-2 voter old says {cause}"
    )
}

#[test]
fn an_unfenced_member_that_already_responds_is_not_restarted() {
    let (desired, observed) = read(&sketch_with_stale_exit("fenced"));
    assert_eq!(audited_action(&desired, &observed), None);
}

#[test]
fn a_new_member_that_already_responds_is_not_restarted_for_its_missing_file() {
    let (desired, mut observed) = read(&sketch_with_stale_exit("no-configuration"));
    let Membership::Known { members, .. } = &mut observed.membership else {
        panic!("a member list")
    };
    members[2].client_urls.clear();
    assert_eq!(audited_action(&desired, &observed), None);
}

#[test]
fn a_new_learner_is_not_timed_out_by_the_pod_of_the_member_that_it_replaces() {
    let (desired, mut observed) = read(
        "want 3 on 3.6.16 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 learner old",
    );
    let is_removed = |observed: &_| {
        matches!(plan(&desired, observed, NOW).action, Some(Action::RemoveMember { .. }))
    };
    assert!(is_removed(&observed), "the status has listed it before");
    observed.status.members.pop();
    assert!(!is_removed(&observed));
}
