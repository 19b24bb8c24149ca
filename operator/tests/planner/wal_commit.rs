//! The steps with which a quorum recovery keeps the uncommitted entries of the survivor's log.

use jiff::SignedDuration;
use operator::{
    observe::{Observed, WalCommitProgress},
    plan::{Action, Plan, RemovalReason, RestartReason, audit::audit, plan},
    validate::Desired,
};

use crate::sketch::{NOW, read};

const ON_HOLD: &str = "the recovery is on hold";
const COMMITS: &str = "an init container commits";

fn approved(version: &str) -> (Desired, Observed) {
    read(&format!(
        "want 3 on {version} bootstrapped
         replicas 3
         demo-0 voter alone term 3 index 42
         demo-1 voter down
         claim 1 other
         demo-2 voter down
         claim 2 other
         membership unknown
         word c/1"
    ))
}

/// Plans, and writes the configuration and the pod template as the operator would.
fn reconcile(desired: &Desired, observed: &mut Observed) -> (Plan, String) {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    let file = plan.config.iter().flat_map(|it| it.values()).cloned().collect::<String>();
    observed.config.clone_from(&plan.config);
    let set = observed.stateful_set.as_mut().expect("a StatefulSet");
    set.commits_wal = file.contains(COMMITS) && !observed.lacks_agent_image;
    (plan, file)
}

/// Gives the pod template and the pod of member 0 the init container.
pub(super) fn add_init_container(observed: &mut Observed) {
    observed.stateful_set.as_mut().expect("a StatefulSet").commits_wal = true;
    observed.pods.get_mut(&0).expect("a pod").wal_commit = Some(WalCommitProgress::Normal);
}

fn restarts_survivor(plan: &Plan) -> bool {
    matches!(
        plan.action,
        Some(Action::RestartPod { ordinal: 0, why: RestartReason::ForceNewCluster, .. })
    )
}

/// Gives the survivor a pod whose init container has been in the state `progress` for `minutes`.
fn replace_pod(observed: &mut Observed, progress: WalCommitProgress, minutes: i64) {
    observed.reports.remove(&0);
    let pod = observed.pods.get_mut(&0).expect("a pod");
    (pod.uid, pod.wal_commit) = ("new".into(), Some(progress));
    (pod.running, pod.joined, pod.started) = (false, false, None);
    pod.created = Some(NOW - SignedDuration::from_mins(minutes));
}

#[test]
fn only_a_pod_with_the_init_container_can_start_with_the_flag() {
    let (desired, mut observed) = approved("3.6.18");
    let (first, file) = reconcile(&desired, &mut observed);
    assert!(file.contains(ON_HOLD) && first.action.is_none());
    let (second, file) = reconcile(&desired, &mut observed);
    assert!(file.contains(ON_HOLD) && restarts_survivor(&second));

    replace_pod(&mut observed, WalCommitProgress::FoundOnHold, 0);
    let (released, file) = reconcile(&desired, &mut observed);
    assert!(!file.contains(ON_HOLD) && file.contains(COMMITS) && released.action.is_none());
    assert!(restarts_survivor(&reconcile(&desired, &mut observed).0));
}

#[test]
fn a_failing_init_container_delays_the_recovery_by_two_minutes() {
    let (desired, mut observed) = approved("3.6.18");
    reconcile(&desired, &mut observed);
    let failed = WalCommitProgress::Failed("ImagePullBackOff".into());
    replace_pod(&mut observed, failed.clone(), 1);
    let (waiting, file) = reconcile(&desired, &mut observed);
    assert!(file.contains(COMMITS));
    assert!(waiting.waiting.expect("a reason").to_string().contains("ImagePullBackOff"));

    replace_pod(&mut observed, failed, 2);
    let (_, file) = reconcile(&desired, &mut observed);
    assert!(!file.contains(COMMITS) && !file.contains(ON_HOLD));
    assert!(restarts_survivor(&reconcile(&desired, &mut observed).0));
}

#[test]
fn a_release_that_drops_applied_entries_never_starts_without_the_step() {
    for (version, must_wait) in [("3.5.21", true), ("3.5.22", false)] {
        let (desired, mut observed) = approved(version);
        observed.lacks_agent_image = true;
        reconcile(&desired, &mut observed);
        let (plan, file) = reconcile(&desired, &mut observed);
        assert_eq!(file.contains(ON_HOLD), must_wait, "{version}");
        assert_eq!(plan.options.iter().any(|it| it.goal == "run etcd 3.5.37"), must_wait);
    }
}

#[test]
fn a_learner_that_outlasts_the_forced_start_is_removed() {
    let (desired, observed) = read(
        "want 3 on 3.5.21 bootstrapped\nrecovered 1\ndemo-0 leader recovery-1\ndemo-1 learner",
    );
    let action = plan(&desired, &observed, NOW).action;
    let why = RemovalReason::LeftByRecovery;
    assert!(matches!(action, Some(Action::RemoveMember { ordinal: 1, why: it, .. }) if it == why));
}
