//! The steps with which a quorum recovery keeps the uncommitted entries of the survivor's log.

use jiff::SignedDuration;
use operator::{
    observe::{Observed, PodView, StatefulSetView, WalCommitProgress},
    plan::{Action, Plan, RemovalReason, RestartReason, audit::audit, plan},
    validate::Desired,
};

use crate::sketch::{NOW, read};

const ON_HOLD: &str = "the recovery is on hold";
const COMMITS: &str = "an init container commits";
const AGENT_IMAGE: &str = "operator:1";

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

fn stateful_set(observed: &mut Observed) -> &mut StatefulSetView {
    observed.stateful_set.as_mut().expect("a StatefulSet")
}

fn survivor(observed: &mut Observed) -> &mut PodView {
    observed.pods.get_mut(&0).expect("a pod")
}

/// Plans `minutes` from now, and writes the configuration and the pod template as the operator would.
fn reconcile(desired: &Desired, observed: &mut Observed, minutes: i64) -> (Plan, String) {
    let plan = plan(desired, observed, NOW + SignedDuration::from_mins(minutes));
    assert_eq!(audit(desired, observed, &plan), []);
    let file = plan.config.iter().flat_map(|it| it.values()).cloned().collect::<String>();
    observed.config.clone_from(&plan.config);
    let commits = file.contains(COMMITS) && !observed.lacks_agent_image;
    stateful_set(observed).wal_commit_image = commits.then(|| AGENT_IMAGE.into());
    (plan, file)
}

/// Gives the pod template and the pod of member 0 the init container.
pub(super) fn add_init_container(observed: &mut Observed) {
    stateful_set(observed).wal_commit_image = Some(AGENT_IMAGE.into());
    survivor(observed).wal_commit_image = Some(AGENT_IMAGE.into());
}

fn restarts_survivor(plan: &Plan) -> bool {
    matches!(
        plan.action,
        Some(Action::RestartPod { ordinal: 0, why: RestartReason::ForceNewCluster, .. })
    )
}

fn replace_pod(observed: &mut Observed, progress: WalCommitProgress) {
    observed.reports.remove(&0);
    add_init_container(observed);
    let pod = survivor(observed);
    (pod.uid, pod.wal_commit) = ("new".into(), progress);
    (pod.running, pod.joined, pod.started) = (false, false, None);
}

fn failed() -> WalCommitProgress {
    WalCommitProgress::Failed("ImagePullBackOff".into())
}

#[test]
fn only_a_pod_whose_init_container_has_yet_to_run_can_start_with_the_flag() {
    let (desired, mut observed) = approved("3.6.18");
    let (first, file) = reconcile(&desired, &mut observed, 0);
    assert!(file.contains(ON_HOLD) && first.action.is_none());
    let (second, file) = reconcile(&desired, &mut observed, 0);
    assert!(file.contains(ON_HOLD) && restarts_survivor(&second));

    replace_pod(&mut observed, WalCommitProgress::Succeeded);
    let (too_early, file) = reconcile(&desired, &mut observed, 0);
    assert!(file.contains(ON_HOLD) && restarts_survivor(&too_early));

    replace_pod(&mut observed, WalCommitProgress::FoundOnHold);
    let (released, file) = reconcile(&desired, &mut observed, 0);
    assert!(!file.contains(ON_HOLD) && file.contains(COMMITS) && released.action.is_none());
    assert!(restarts_survivor(&reconcile(&desired, &mut observed, 0).0));
}

#[test]
fn a_failing_init_container_delays_the_recovery_by_two_minutes_from_its_first_failure() {
    let (desired, mut observed) = approved("3.6.18");
    reconcile(&desired, &mut observed, 0);
    replace_pod(&mut observed, failed());
    for minutes in [10, 11] {
        let (waiting, file) = reconcile(&desired, &mut observed, minutes);
        assert!(file.contains(COMMITS));
        assert!(waiting.waiting.expect("a reason").to_string().contains("ImagePullBackOff"));
    }
    let (_, file) = reconcile(&desired, &mut observed, 12);
    assert!(!file.contains(COMMITS) && !file.contains(ON_HOLD));
    assert!(restarts_survivor(&reconcile(&desired, &mut observed, 12).0));
}

#[test]
fn a_policy_that_rejects_the_init_container_does_not_block_the_recovery() {
    let reject_pod = |it: &mut Observed| {
        it.pods.remove(&0);
        it.reports.remove(&0);
        it.refused_pods.insert(0, "the image is not allowed".into());
    };
    let reject_template = |it: &mut Observed| stateful_set(it).wal_commit_image = None;
    for reject in [reject_pod, reject_template] {
        let (desired, mut observed) = approved("3.6.18");
        reconcile(&desired, &mut observed, 0);
        for (minutes, is_on_hold) in [(0, true), (2, false)] {
            reject(&mut observed);
            assert_eq!(reconcile(&desired, &mut observed, minutes).1.contains(ON_HOLD), is_on_hold);
        }
    }
}

#[test]
fn a_pod_with_a_wrong_agent_image_is_replaced_once_that_is_corrected() {
    let (desired, mut observed) = approved("3.5.21");
    reconcile(&desired, &mut observed, 0);
    replace_pod(&mut observed, failed());
    reconcile(&desired, &mut observed, 0);
    assert!(!restarts_survivor(&reconcile(&desired, &mut observed, 5).0));
    survivor(&mut observed).wal_commit_image = Some("typo".into());
    assert!(restarts_survivor(&reconcile(&desired, &mut observed, 5).0));
}

#[test]
fn a_release_that_drops_applied_entries_never_starts_without_the_step() {
    let (old, mut observed) = approved("3.5.21");
    let image = |version: &str| Some(format!("etcd:v{version}"));
    observed.lacks_agent_image = true;
    (stateful_set(&mut observed).image, survivor(&mut observed).image) =
        (image("3.5.21"), image("3.5.21"));
    let (waiting, file) = reconcile(&old, &mut observed, 0);
    assert!(file.contains(ON_HOLD) && waiting.options[0].goal == "run etcd 3.5.37");

    let (new, _) = approved("3.5.37");
    let (edited, file) = reconcile(&new, &mut observed, 5);
    assert!(file.contains(ON_HOLD) && !edited.keeps_template);
    stateful_set(&mut observed).image = image("3.5.37");
    let (applied, file) = reconcile(&new, &mut observed, 5);
    assert!(file.contains(ON_HOLD) && restarts_survivor(&applied));
    survivor(&mut observed).image = image("3.5.37");
    assert!(!reconcile(&new, &mut observed, 5).1.contains(ON_HOLD));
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
