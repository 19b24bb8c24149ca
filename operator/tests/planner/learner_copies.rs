//! Tests that the recovery advice after a quorum loss considers a learner's copy of the data.

use jiff::SignedDuration;
use operator::{
    execute::ActionOutcome,
    observe::{Membership, Observed},
    plan::plan,
    report,
    validate::Desired,
};

use super::{
    backups::with_backups,
    sketch::{NOW, read},
};

const RESTORE_FROM_LEARNER: &str = "`bootstrap: {restore: {store: {volume: {claimName: data-5f3e1c00-demo-2}}, \
                               file: 0000000000000012/member/snap/db}}`";

const VOTERS_WITHOUT_DATA: &str =
    "demo-0 voter down\n claim 0 other\n demo-1 voter down\n claim 1 other";
const ISOLATED_LEARNER: &str = "demo-2 learner started alone";

fn outage_sketch(members: &str) -> String {
    format!("want 3 on 3.5.21 bootstrapped\n unavailable 90s\n {members}")
}

/// Makes the membership known only from the status, and puts demo-2 at revision 9.
fn with_quorum_lost((desired, mut observed): (Desired, Observed)) -> (Desired, Observed) {
    let listed = report::member_statuses(&desired, &observed, NOW);
    observed.status.members.extend(listed.into_iter().filter(|it| it.name.starts_with("etcd")));
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    observed.revisions.insert(2, 9);
    (desired, observed)
}

fn cluster_in_outage(members: &str) -> (Desired, Observed) {
    with_quorum_lost(read(&outage_sketch(members)))
}

fn waiting_message((desired, observed): &(Desired, Observed)) -> String {
    plan(desired, observed, NOW).waiting.expect("a reason").to_string()
}

#[test]
fn learner_copy_is_advised_when_voters_are_lost_or_unreachable() {
    for voters in [
        VOTERS_WITHOUT_DATA,
        "demo-0 voter down\n demo-1 voter down",
        "guest\n other etcd0 voter down\n dismiss etcd0",
    ] {
        let message =
            waiting_message(&cluster_in_outage(&format!("{voters}\n {ISOLATED_LEARNER}")));
        assert!(message.contains("the data on learner demo-2 (revision 9)"), "{message}");
        assert!(message.contains(RESTORE_FROM_LEARNER), "{message}");
        assert!(!message.contains("etcd0 still has its volume"), "{message}");
    }
}

#[test]
fn removing_external_voters_is_advised_first() {
    for guest in ["guest", ""] {
        let message = waiting_message(&cluster_in_outage(&format!(
            "{guest}\n other etcd0 voter down\n {ISOLATED_LEARNER}"
        )));
        assert!(message.contains("remove-members=5f3e1c00/e0"), "{message}");
        assert!(!message.contains(RESTORE_FROM_LEARNER), "{message}");
    }
}

#[test]
fn only_a_learner_that_has_received_data_and_kept_it_has_a_copy() {
    let is_named = |learner: &str, applied: u64| {
        let mut cluster = cluster_in_outage(&format!("{VOTERS_WITHOUT_DATA}\n {learner}"));
        cluster.1.applied_index_of_starting_members.insert(2, applied);
        waiting_message(&cluster).contains(RESTORE_FROM_LEARNER)
    };
    assert!(is_named("demo-2 learner", 40));
    assert!(!is_named("demo-2 learner", 0));
    assert!(is_named("demo-2 learner started dead", 0));
    assert!(!is_named("demo-2 learner started dead\n claim 2 other", 0));
}

#[test]
fn a_learner_whose_claim_was_deleted_must_not_be_stopped() {
    let message = waiting_message(&cluster_in_outage(&format!(
        "{VOTERS_WITHOUT_DATA}\n {ISOLATED_LEARNER}\n claim 2 gone"
    )));
    assert!(message.contains("do not delete the pod") && !message.contains("scale"), "{message}");
}

#[test]
fn learner_is_preferred_to_a_backup_only_if_ahead() {
    let comes_first = |stored| {
        let mut cluster = with_quorum_lost(with_backups(
            &outage_sketch(&format!("{VOTERS_WITHOUT_DATA}\n {ISOLATED_LEARNER}")),
            3,
            4,
        ));
        let latest =
            cluster.1.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("a backup");
        (latest.revision, latest.time) = (Some(stored), Some(NOW - SignedDuration::from_hours(1)));
        let message = waiting_message(&cluster);
        message.find(RESTORE_FROM_LEARNER).expect("the learner")
            < message.find("@latest").expect("the store")
    };
    assert!(comes_first(8));
    assert!(!comes_first(9));
}

#[test]
fn learner_is_preferred_to_a_surviving_voter_only_if_ahead() {
    let with_survivor_at = |revision| {
        let voters = "demo-0 voter alone\n demo-1 voter down\n claim 1 other";
        let mut cluster = cluster_in_outage(&format!("{voters}\n {ISOLATED_LEARNER}"));
        cluster.1.revisions.insert(0, revision);
        waiting_message(&cluster)
    };
    let message = with_survivor_at(8);
    let recovery = message.find("recover-quorum").expect("the recovery");
    assert!(message.find(RESTORE_FROM_LEARNER).expect("the learner") < recovery, "{message}");
    assert!(!with_survivor_at(9).contains("learner"));
}

#[test]
fn voters_marked_for_removal_block_neither_stop_nor_restore() {
    let replicas = |annotation: &str| {
        let (mut desired, observed) = cluster_in_outage(&format!(
            "guest\n other etcd0 voter down\n {annotation}\n {ISOLATED_LEARNER}"
        ));
        desired.size = 0;
        (plan(&desired, &observed, NOW).replicas, observed.has_external_voters(&desired.identity))
    };
    assert_eq!(replicas(""), (None, true));
    assert_eq!(replicas("dismiss etcd0"), (Some(0), false));
}

#[test]
fn learner_scaled_to_zero_is_reported_as_stopped() {
    let (mut desired, mut observed) = cluster_in_outage(&format!(
        "guest\n other etcd0 voter down\n dismiss etcd0\n {ISOLATED_LEARNER}\n replicas 0"
    ));
    desired.size = 0;
    observed.pods.clear();
    let plan = plan(&desired, &observed, NOW);
    let status = report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    let available = status.conditions.iter().find(|it| it.type_ == "Available");
    assert_eq!(available.expect("the condition").reason, "Stopped");
}

#[test]
fn the_pvc_of_a_former_member_is_advised_when_no_member_has_data() {
    let mut state = cluster_in_outage(&format!("{VOTERS_WITHOUT_DATA}\n demo-2 voter down"));
    let Observed { status, claims, .. } = &mut state.1;
    status.members.retain(|it| it.name != "demo-2");
    status.members[0].version = Some("3.5.21".to_owned());
    let cluster = status.cluster_id.clone().expect("a cluster ID");
    let claim = claims.get_mut(&2).expect("a PVC");
    claim.data_of = format!("{cluster}/12/{}/3.5.21", claim.uid).parse().ok();
    let message = waiting_message(&state);
    assert!(
        message.contains("former member demo-2") && message.ends_with(RESTORE_FROM_LEARNER),
        "{message}"
    );
    state.1.claims.get_mut(&2).expect("a PVC").terminating = true;
    assert!(!waiting_message(&state).contains("former member"));
    state.1.status.kept_volumes.push("pv-2".to_owned());
    assert!(waiting_message(&state).contains("status.keptVolumes"));
}

#[test]
fn a_member_that_missed_its_promotion_is_not_offered_for_a_quorum_recovery() {
    let mut state = cluster_in_outage(&format!("{VOTERS_WITHOUT_DATA}\n {ISOLATED_LEARNER}"));
    state.1.status.members[2].learner = false;
    let message = waiting_message(&state);
    assert!(message.contains(RESTORE_FROM_LEARNER), "{message}");
    assert!(!message.contains("recover-quorum"), "{message}");
}
