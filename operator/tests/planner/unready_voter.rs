//! Restarts of outdated voters that see a leader but are not ready.

use operator::plan::{Action, audit::audit, plan};

use crate::sketch::{NOW, read};

fn is_unready_voter_restarted(third: &str) -> bool {
    let (desired, observed) = read(&format!(
        "want 3 on 3.5.21 bootstrapped
         unavailable 90s
         demo-0 leader
         demo-1 voter outdated withdrawn 90s
         {third}"
    ));
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(audit(&desired, &observed, &plan), []);
    matches!(plan.action, Some(Action::RestartPod { ordinal: 1, .. }))
}

#[test]
fn an_unready_voter_is_not_restarted_while_quorum_depends_on_it() {
    assert!(!is_unready_voter_restarted("demo-2 voter down"));
    assert!(is_unready_voter_restarted("demo-2 voter"));
    assert!(is_unready_voter_restarted("demo-2 voter withdrawn 90s"));
}
