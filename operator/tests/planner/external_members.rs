//! External members that are down, that have lost their data, or whose metrics the operator cannot read.

use operator::{
    execute::ActionOutcome,
    observe::{Membership, Observed},
    plan::{Action, Waiting, audit::audit, plan},
    report,
    validate::{Desired, InvalidSpec},
};

use super::{
    check,
    others::plan_join,
    sketch::{NOW, read},
};

const EXTERNAL_VOTER_DOWN: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    other etcd0 voter down";

#[test]
fn growth_waits_for_an_external_voter_that_the_leader_does_not_reach() {
    check(
        &format!("{EXTERNAL_VOTER_DOWN}\n candidate 2"),
        "3 pods, 2 configs, add member 2 as learner",
    );

    let (desired, mut observed) = read(EXTERNAL_VOTER_DOWN);
    observed.external_members.unreached.insert(0xe0);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.action, None);
    assert_eq!(plan.approvals[0].value, "5f3e1c00/e0");
    let message = plan.waiting.expect("a reason").to_string();
    assert!(message.contains("remove-members=5f3e1c00/e0"), "{message}");
}

#[test]
fn a_dead_external_voter_is_removed_before_the_cluster_grows() {
    check(
        &format!("{EXTERNAL_VOTER_DOWN}\n dismiss etcd0"),
        "2 pods, 2 configs, remove external member etcd0 (e0), as requested by the remove-members annotation",
    );
}

#[test]
fn suggested_annotation_keeps_members_already_listed() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         guest
         other etcd0 voter down
         other etcd1 voter down
         demo-0 voter alone
         dismiss etcd0",
    );
    observed.status.members = report::member_statuses(&desired, &observed, NOW);
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    assert_eq!(plan(&desired, &observed, NOW).approvals[0].value, "5f3e1c00/e0,e1");
}

#[test]
fn a_cluster_is_not_joined_if_a_member_serves_no_metrics() {
    let plan = plan_join(|_, host| {
        let follower = host.says.get_mut(&0xe2).and_then(|it| it.as_mut().ok());
        follower.expect("a member").serves_metrics = false;
    });
    let waiting = plan.waiting.expect("a reason");
    assert_eq!(waiting.reason(), "JoinRefused");
    let message = waiting.to_string();
    assert!(
        message.contains("member etcd2 ") && message.contains("--listen-client-http-urls"),
        "{message}"
    );
}

#[test]
fn a_cluster_with_the_same_name_in_another_dns_domain_is_not_joined() {
    for (name, reason) in [("demo", "JoinRefused"), ("old", "Joining")] {
        let plan = plan_join(|desired, host| {
            let mut remote = desired.identity.clone();
            (remote.name, remote.domain) = (name.to_owned(), "east.example".to_owned());
            for (ordinal, member) in (0..).zip(&mut host.members) {
                member.peer_urls = vec![remote.peer_url(ordinal)];
            }
        });
        assert_eq!(plan.waiting.expect("a reason").reason(), reason, "{name}");
    }
}

#[test]
fn status_explains_learner_blocked_on_leader_metrics() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         guest
         other etcd0 leader
         other etcd1 voter
         demo-0 learner started old",
    );
    observed.external_members.reach_is_unknown = true;
    let message = plan(&desired, &observed, NOW).waiting.expect("a reason").to_string();
    assert!(
        message.contains("etcd0") && message.contains("--listen-client-http-urls"),
        "{message}"
    );
}

#[test]
fn only_managed_voter_transfers_leadership_before_restart() {
    let (desired, observed) = read(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader outdated
         other etcd0 voter
         other etcd1 voter",
    );
    let plan = plan(&desired, &observed, NOW);
    assert!(matches!(plan.action, Some(Action::PassLeadership { .. })), "{plan:?}");
    assert_eq!(audit(&desired, &observed, &plan), []);
}

#[test]
fn snapshot_is_advised_when_only_external_members_have_data() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         other etcd0 voter
         demo-0 voter down
         claim 0 other
         demo-1 voter down
         claim 1 other",
    );
    let own = std::mem::take(&mut observed.status.members);
    let all = report::member_statuses(&desired, &observed, NOW).into_iter();
    observed.status.members = all.filter(|it| it.name == "etcd0").chain(own).collect();
    observed.status.members.dedup_by_key(|it| it.name.clone());
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    let message = plan(&desired, &observed, NOW).waiting.expect("advice").to_string();
    assert!(
        message.contains("One external voter is up")
            && message.contains("snapshot save --endpoints="),
        "{message}"
    );
}

/// Returns a joined cluster whose status records `demo-0`, while the external members no longer list it.
fn with_unlisted_member(state: &str) -> (Desired, Observed) {
    let (desired, mut observed) = read(&format!(
        "want 1 on 3.5.21 bootstrapped
         guest
         other etcd0 leader
         other etcd1 voter
         demo-0 {state}
         replicas 1"
    ));
    observed.status.members = report::member_statuses(&desired, &observed, NOW);
    let Membership::Known { members, .. } = &mut observed.membership else { panic!("{state}") };
    members.retain(|it| it.name != "demo-0");
    (desired, observed)
}

/// Plans and updates the status. Returns whether the plan waits because of a split brain.
fn reconcile_finds_split_brain(desired: &Desired, observed: &mut Observed) -> bool {
    let plan = plan(desired, observed, NOW);
    observed.status =
        report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, NOW);
    matches!(plan.waiting, Some(Waiting::ExternalClusterRecreated))
}

#[test]
fn split_brain_is_remembered_until_the_pvc_is_deleted() {
    for (state, rounds) in [("voter alone index 5000", 1), ("learner started index 5000", 2)] {
        let (desired, mut observed) = with_unlisted_member(state);
        for _ in 0..rounds {
            assert!(reconcile_finds_split_brain(&desired, &mut observed), "{state}");
        }
        for answer in observed.external_members.answers.values_mut().flatten() {
            answer.raft_index = 9_000;
        }
        assert!(reconcile_finds_split_brain(&desired, &mut observed), "overtaken: {state}");
        observed.reports.clear();
        assert!(reconcile_finds_split_brain(&desired, &mut observed), "silent: {state}");

        let unknown = Membership::Unknown { why: "no leader".to_owned() };
        let known = std::mem::replace(&mut observed.membership, unknown);
        assert!(!reconcile_finds_split_brain(&desired, &mut observed), "{state}");
        observed.status =
            report::status_for_invalid_spec(&observed.status, &InvalidSpec::BootstrapPruned, NOW);
        observed.membership = known;
        assert!(reconcile_finds_split_brain(&desired, &mut observed), "interrupted: {state}");

        observed.claims.get_mut(&0).expect("a PVC").terminating = true;
        assert!(!reconcile_finds_split_brain(&desired, &mut observed), "{state}");
        assert!(observed.status.conditions.iter().all(|it| it.type_ != "SplitBrain"));
    }
}

#[test]
fn quorum_recovery_ends_a_split_brain() {
    let (desired, mut observed) = with_unlisted_member("voter alone index 5000");
    assert!(reconcile_finds_split_brain(&desired, &mut observed));
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    observed.external_members.answers.clear();
    observed.external_members.dismissed.extend([0xe0, 0xe1]);
    assert!(!reconcile_finds_split_brain(&desired, &mut observed));
    let later = plan(&desired, &observed, NOW + jiff::SignedDuration::from_mins(2));
    assert!(later.approvals.iter().any(|it| it.value == "c/1"), "{later:?}");

    let (_, mut recovered) = read("want 1 on 3.5.21 bootstrapped\n demo-0 leader recovery-1");
    recovered.status = observed.status;
    assert!(!reconcile_finds_split_brain(&desired, &mut recovered));
    assert!(recovered.status.conditions.iter().all(|it| it.type_ != "SplitBrain"));
}

#[test]
fn a_removed_member_that_was_briefly_ahead_is_forgotten() {
    let (desired, mut observed) = with_unlisted_member("voter index 101");
    assert!(reconcile_finds_split_brain(&desired, &mut observed));
    observed.reports.insert(0, Err("timed out".to_owned()));
    assert!(reconcile_finds_split_brain(&desired, &mut observed), "the member is still running");
    observed.pods.get_mut(&0).expect("a pod").running = false;
    assert!(!reconcile_finds_split_brain(&desired, &mut observed));
    assert!(observed.status.members.iter().all(|it| it.name != "demo-0"));
}
