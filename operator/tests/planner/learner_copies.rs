//! Tests that the recovery advice after a quorum loss considers a learner's copy of the data.

use jiff::SignedDuration;
use operator::{
    execute::Outcome,
    observe::{Membership, Observed},
    plan::plan,
    report,
    validate::Desired,
};

use super::{
    backups::with_backups,
    sketch::{NOW, read},
};

const RESTORE_LEARNER: &str = "`bootstrap: {restore: {store: {volume: {claimName: data-5f3e1c00-demo-2}}, \
                               file: 0000000000000012/member/snap/db}}`";

const LOST: &str = "demo-0 voter down\n claim 0 other\n demo-1 voter down\n claim 1 other";
const LEARNER: &str = "demo-2 learner started alone";

fn sketch(members: &str) -> String {
    format!("want 3 on 3.5.21 bootstrapped\n unavailable 90s\n {members}")
}

/// Makes the membership known only from the status, and puts demo-2 at revision 9.
fn in_outage((desired, mut observed): (Desired, Observed)) -> (Desired, Observed) {
    let listed = report::member_statuses(&desired, &observed, NOW);
    observed.status.members.extend(listed.into_iter().filter(|it| it.name.starts_with("etcd")));
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    observed.revisions.insert(2, 9);
    (desired, observed)
}

fn outage(members: &str) -> (Desired, Observed) {
    in_outage(read(&sketch(members)))
}

fn message((desired, observed): &(Desired, Observed)) -> String {
    plan(desired, observed, NOW).waiting.expect("a reason").to_string()
}

#[test]
fn the_learners_copy_is_named_when_the_voters_are_lost_or_silent() {
    for voters in [
        LOST,
        "demo-0 voter down\n demo-1 voter down",
        "guest\n other etcd0 voter down\n dismiss etcd0",
    ] {
        let message = message(&outage(&format!("{voters}\n {LEARNER}")));
        assert!(message.contains("demo-2 has a copy of the data (revision 9)"), "{message}");
        assert!(message.contains(RESTORE_LEARNER), "{message}");
        assert!(!message.contains("etcd0 still has its volume"), "{message}");
    }
}

#[test]
fn external_voters_are_given_up_first() {
    for guest in ["guest", ""] {
        let message = message(&outage(&format!("{guest}\n other etcd0 voter down\n {LEARNER}")));
        assert!(message.contains("remove-members=5f3e1c00/e0"), "{message}");
        assert!(!message.contains(RESTORE_LEARNER), "{message}");
    }
}

#[test]
fn only_a_learner_that_has_received_data_and_kept_it_has_a_copy() {
    let is_named = |learner: &str, applied: u64| {
        let mut cluster = outage(&format!("{LOST}\n {learner}"));
        cluster.1.unserved.insert(2, applied);
        message(&cluster).contains(RESTORE_LEARNER)
    };
    assert!(is_named("demo-2 learner", 40));
    assert!(!is_named("demo-2 learner", 0));
    assert!(is_named("demo-2 learner started dead", 0));
    assert!(!is_named("demo-2 learner started dead\n claim 2 other", 0));
}

#[test]
fn a_learner_whose_claim_was_deleted_must_not_be_stopped() {
    let message = message(&outage(&format!("{LOST}\n {LEARNER}\n claim 2 gone")));
    assert!(message.contains("do not delete the pod") && !message.contains("scale"), "{message}");
}

#[test]
fn the_learner_comes_before_the_store_only_if_it_is_ahead() {
    let comes_first = |stored| {
        let mut cluster = in_outage(with_backups(&sketch(&format!("{LOST}\n {LEARNER}")), 3, 4));
        let latest =
            cluster.1.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("a backup");
        (latest.revision, latest.time) = (Some(stored), Some(NOW - SignedDuration::from_hours(1)));
        let message = message(&cluster);
        message.find(RESTORE_LEARNER).expect("the learner")
            < message.find("@latest").expect("the store")
    };
    assert!(comes_first(8));
    assert!(!comes_first(9));
}

#[test]
fn the_learner_comes_before_a_surviving_voter_only_if_it_is_ahead() {
    let with_survivor_at = |revision| {
        let voters = "demo-0 voter alone\n demo-1 voter down\n claim 1 other";
        let mut cluster = outage(&format!("{voters}\n {LEARNER}"));
        cluster.1.revisions.insert(0, revision);
        message(&cluster)
    };
    let message = with_survivor_at(8);
    let recovery = message.find("recover-quorum").expect("the recovery");
    assert!(message.find(RESTORE_LEARNER).expect("the learner") < recovery, "{message}");
    assert!(!with_survivor_at(9).contains("learner"));
}

#[test]
fn external_voters_that_were_given_up_block_neither_a_stop_nor_a_restore() {
    let replicas = |annotation: &str| {
        let (mut desired, observed) =
            outage(&format!("guest\n other etcd0 voter down\n {annotation}\n {LEARNER}"));
        desired.size = 0;
        (plan(&desired, &observed, NOW).replicas, observed.others_vote(&desired.identity))
    };
    assert_eq!(replicas(""), (None, true));
    assert_eq!(replicas("dismiss etcd0"), (Some(0), false));
}

#[test]
fn a_stopped_learner_has_not_moved_out() {
    let (mut desired, mut observed) =
        outage(&format!("guest\n other etcd0 voter down\n dismiss etcd0\n {LEARNER}\n replicas 0"));
    desired.size = 0;
    observed.pods.clear();
    let plan = plan(&desired, &observed, NOW);
    let status = report::status(&desired, &observed, &plan, &Outcome::Nothing, NOW);
    let available = status.conditions.iter().find(|it| it.type_ == "Available");
    assert_eq!(available.expect("the condition").reason, "Stopped");
}
