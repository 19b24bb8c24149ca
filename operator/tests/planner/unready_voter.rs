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

#[test]
fn a_follower_whose_kubelet_is_unresponsive_is_restarted_after_the_other_followers() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader outdated
         demo-1 voter outdated
         demo-2 voter outdated",
    );
    observed.pods.iter_mut().for_each(|(ordinal, pod)| pod.is_served = *ordinal != 2);
    let action = plan(&desired, &observed, NOW).action;
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 1, .. })), "{action:?}");
}

#[test]
fn two_unready_outdated_voters_of_five_are_restarted_one_at_a_time() {
    for (state, expected) in [("outdated", Some(3)), ("", None)] {
        let (desired, observed) = read(&format!(
            "want 5 on 3.5.21 bootstrapped
             demo-0 leader
             demo-1 voter
             demo-2 voter
             demo-3 voter {state} withdrawn 90s
             demo-4 voter outdated withdrawn 90s"
        ));
        let plan = plan(&desired, &observed, NOW);
        assert_eq!(audit(&desired, &observed, &plan), []);
        assert_eq!(plan.action.and_then(|it| it.ordinal()), expected, "{state}");
    }
}
