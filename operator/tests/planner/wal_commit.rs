//! The steps with which a quorum recovery keeps the uncommitted entries of the survivor's log.

use jiff::SignedDuration;
use operator::{
    api::StepLoss,
    observe::{
        DroppedMemberDataRetention, Membership, Observed, PodView, StatefulSetView,
        WalCommitProgress,
    },
    plan::{Action, Plan, RemovalReason, RestartReason, audit::audit, plan},
    resources::member_config,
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

/// Takes the step that gives up the init container, which the plan must offer last and as a loss.
fn approve_skipping(desired: &mut Desired, plan: &Plan) {
    let losses: Vec<_> = plan.options.iter().map(|it| it.loses).collect();
    assert_eq!(losses, [StepLoss::Nothing, StepLoss::RecentWrites]);
    assert_eq!(plan.approvals[0].value, "c/1/anyway");
    desired.recovery_token = Some(plan.approvals[0].value.clone());
}

#[test]
fn only_the_user_lets_a_recovery_continue_without_its_failing_init_container() {
    let (mut desired, mut observed) = approved("3.6.18");
    reconcile(&desired, &mut observed, 0);
    replace_pod(&mut observed, failed());
    for (minutes, may_skip) in [(10, false), (11, false), (12, true), (600, true)] {
        let (waiting, file) = reconcile(&desired, &mut observed, minutes);
        assert!(file.contains(COMMITS), "after {minutes} minutes");
        assert_eq!(!waiting.approvals.is_empty(), may_skip);
        let message = waiting.waiting.expect("a reason").to_string();
        assert!(message.contains("ImagePullBackOff"), "{message}");
        assert_eq!(message.contains("recover-quorum=c/1/anyway`"), may_skip, "{message}");
    }
    let (offer, _) = reconcile(&desired, &mut observed, 600);
    approve_skipping(&mut desired, &offer);
    let (_, file) = reconcile(&desired, &mut observed, 600);
    assert!(!file.contains(COMMITS) && !file.contains(ON_HOLD) && sets_flag(&file));
    assert!(restarts_survivor(&reconcile(&desired, &mut observed, 600).0));
}

#[test]
fn an_init_container_that_cannot_be_created_also_needs_the_users_decision() {
    let reject_pod = |it: &mut Observed| {
        it.pods.remove(&0);
        it.reports.remove(&0);
        it.refused_pods.insert(0, "the image is not allowed".into());
    };
    let reject_template = |it: &mut Observed| stateful_set(it).wal_commit_image = None;
    for reject in [reject_pod, reject_template] {
        let (mut desired, mut observed) = approved("3.6.18");
        reconcile(&desired, &mut observed, 0);
        for (minutes, is_on_hold) in [(0, true), (2, true), (3, false)] {
            reject(&mut observed);
            let (plan, file) = reconcile(&desired, &mut observed, minutes);
            assert_eq!(file.contains(ON_HOLD), is_on_hold);
            if minutes == 2 {
                approve_skipping(&mut desired, &plan);
            }
        }
    }
}

#[test]
fn an_operator_without_an_image_names_the_loss_before_the_approval() {
    let (mut desired, mut observed) = approved("3.6.18");
    observed.lacks_agent_image = true;
    let approval = desired.recovery_token.take();
    let advice = plan(&desired, &observed, NOW).waiting.expect("advice").to_string();
    assert!(advice.contains("may also lose the survivor's last writes"), "{advice}");
    desired.recovery_token = approval;
    assert!(!reconcile(&desired, &mut observed, 0).1.contains(ON_HOLD));
}

/// Returns a recovery whose init container may run.
fn released() -> (Desired, Observed) {
    let (desired, mut observed) = approved("3.6.18");
    reconcile(&desired, &mut observed, 0);
    replace_pod(&mut observed, WalCommitProgress::Pending);
    assert!(!reconcile(&desired, &mut observed, 0).1.contains(ON_HOLD));
    (desired, observed)
}

#[test]
fn a_survivor_whose_database_is_ahead_of_its_log_is_restored_and_never_started() {
    let (mut desired, mut observed) = released();
    replace_pod(&mut observed, WalCommitProgress::BehindDatabase);
    desired.recovery_token = Some("c/1/anyway".into());
    for minutes in [0, 600] {
        let (plan, file) = reconcile(&desired, &mut observed, minutes);
        assert!(!sets_flag(&file) && plan.approvals.is_empty() && plan.options.len() == 1);
        let message = plan.waiting.expect("a reason").to_string();
        assert!(message.contains("member/snap/db"), "{message}");
    }
}

fn sets_flag(file: &str) -> bool {
    file.lines().any(|it| it.starts_with("force-new-cluster"))
}

#[test]
fn a_restart_of_the_survivors_container_cannot_force_a_new_cluster_again() {
    let file = released().1.config.expect("files").into_values().collect::<String>();
    assert!(member_config::forces_new_cluster(&file) && !sets_flag(&file), "{file}");
}

#[test]
fn a_survivor_whose_log_may_be_changed_is_replaced_if_the_others_regain_quorum() {
    let config = released().1.config;
    let others = "want 3 on 3.6.18 bootstrapped\n demo-1 leader\n demo-2 voter";
    let (desired, mut observed) = read(&format!("{others}\n demo-0 voter dead"));
    observed.config.clone_from(&config);
    let (retains, file) = reconcile(&desired, &mut observed.clone(), 0);
    assert!(matches!(retains.action, Some(Action::KeepVolume { ordinal: 0, .. })), "{retains:?}");
    assert_eq!(file, "", "the survivor must not get an ordinary file");
    observed.claims.get_mut(&0).expect("a PVC").kept = Some(DroppedMemberDataRetention::Volume);
    let (removes, file) = reconcile(&desired, &mut observed, 0);
    assert!(
        matches!(removes.action, Some(Action::RemoveMember { ordinal: 0, .. })) && file.is_empty()
    );

    let (_, mut stopping) = read(&format!("{others} terminating\n demo-0 voter dead"));
    stopping.config.clone_from(&config);
    let (waits, file) = reconcile(&desired, &mut stopping, 0);
    assert!(waits.action.is_none() && file.is_empty(), "the recovery may yet continue");

    let (desired, mut rejoined) = read(&format!("{others}\n demo-0 voter"));
    rejoined.config = config;
    let (continues, file) = reconcile(&desired, &mut rejoined, 0);
    assert!(continues.action.is_none() && file.contains("name: demo-0\n"), "{continues:?}");
}

#[test]
fn a_removed_survivor_is_not_followed_into_its_own_cluster() {
    let (desired, mut observed) =
        read("want 3 on 3.6.18 bootstrapped\n demo-0 leader recovery-1\n demo-1 voter");
    let Membership::Known { members, .. } = &mut observed.membership else { unreachable!() };
    members.truncate(1);
    observed.status.members.remove(0);
    assert!(observed.discard_status_of_survivor_in_own_cluster(&desired.identity));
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
    let (mut old, mut observed) = approved("3.5.21");
    let image = |version: &str| Some(format!("etcd:v{version}"));
    observed.lacks_agent_image = true;
    (stateful_set(&mut observed).image, survivor(&mut observed).image) =
        (image("3.5.21"), image("3.5.21"));
    let (waiting, file) = reconcile(&old, &mut observed, 0);
    assert!(file.contains(ON_HOLD) && waiting.options[0].goal == "run etcd 3.5.37");
    old.recovery_token = Some("c/1/anyway".into());
    let (refused, file) = reconcile(&old, &mut observed, 5);
    assert!(file.contains(ON_HOLD) && refused.approvals.is_empty());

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
