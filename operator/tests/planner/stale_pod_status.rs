//! Tests for members that respond while their pod's status still shows an earlier exit.

use operator::observe::Membership;

use super::{deleted_claims::audited_action, sketch::read};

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
