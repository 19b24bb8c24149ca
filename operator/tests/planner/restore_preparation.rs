//! An in-place restore fills the first member's volume while the members serve.

use jiff::SignedDuration;
use operator::{
    cluster::desired::RestoreSource,
    observe::{
        AgentPod, AgentState, InPlaceRestoreRequest, Observed, PreRestoreBackupProgress,
        PreparedData, RestorePreparation, RestoreView,
    },
    plan::{Plan, RestoreStep, Task, Waiting, plan},
    validate::Desired,
};

use super::sketch::{NOW, read};

const SERVING: &str = "want 3 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 voter";
const STOPPED: &str = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0";

fn pod(state: AgentState, age_in_seconds: i64) -> AgentPod {
    AgentPod {
        name: "demo-restore".into(),
        uid: "r".into(),
        revision: "1".into(),
        created: Some(NOW - SignedDuration::from_secs(age_in_seconds)),
        terminating: false,
        gone_by: None,
        node: Some("node-1".into()),
        state,
    }
}

fn succeeded() -> AgentPod {
    pod(AgentState::Succeeded { message: String::new() }, 5)
}

fn unschedulable(why: &str) -> AgentPod {
    AgentPod { node: None, ..pod(AgentState::Running { trouble: Some(why.into()) }, 90) }
}

fn restoring(sketch: &str, pod: Option<(AgentPod, PreparedData)>) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    let (pod, data) = pod.unzip();
    let source =
        RestoreSource { backup: "b".into(), replaces: Some("c".into()), ..Default::default() };
    observed.restore =
        Some(RestoreView { source: Ok(source), pod, first: PreRestoreBackupProgress::Done });
    let preparation = RestorePreparation { is_possible: true, data, ..Default::default() };
    observed.restore_request =
        Some(InPlaceRestoreRequest { value: "c/b".into(), preparation, ..Default::default() });
    (desired, observed)
}

fn plan_for(sketch: &str, pod: Option<(AgentPod, PreparedData)>) -> Plan {
    let (desired, observed) = restoring(sketch, pod);
    plan(&desired, &observed, NOW)
}

#[test]
fn serving_members_stop_only_once_the_volume_is_filled_or_the_pod_needs_their_room() {
    let running = pod(AgentState::Running { trouble: None }, 600);
    let failed = pod(AgentState::Failed { message: "disk full".into(), finished: Some(NOW) }, 5);
    let no_image = pod(AgentState::Running { trouble: Some("ErrImagePull".into()) }, 90);
    let elsewhere = unschedulable("1 node(s) didn't match PersistentVolume's node affinity");
    for (pod, replicas, is_fault) in [
        (running, 3, false),
        (failed, 3, true),
        (no_image, 3, true),
        (elsewhere, 3, true),
        (unschedulable("1 Insufficient memory"), 0, false),
        (succeeded(), 0, false),
    ] {
        let case = format!("{:?}", pod.state);
        let plan = plan_for(SERVING, Some((pod, PreparedData::Usable)));
        assert_eq!(plan.replicas, Some(replicas), "{case}");
        assert_eq!(plan.waiting.as_ref().map(Waiting::is_fault), Some(is_fault), "{case}");
        assert_eq!(plan.tasks, [], "{case}");
    }
}

#[test]
fn the_pod_is_created_and_an_outdated_one_is_replaced_before_the_members_stop() {
    let create = Task::PrepareRestore { pod: "demo-restore".into() };
    let delete = Task::StopRestore { pod: "demo-restore".into(), uid: "r".into() };
    for (pod, task) in [(None, create), (Some((succeeded(), PreparedData::Outdated)), delete)] {
        let plan = plan_for(SERVING, pod);
        assert_eq!((plan.replicas, plan.tasks), (Some(3), vec![task]));
    }
}

#[test]
fn a_safety_backup_is_repeated_only_after_a_slow_preparation() {
    let running = pod(AgentState::Running { trouble: None }, 600);
    for (pod, backups) in [(running, 0), (succeeded(), 1)] {
        let (desired, mut observed) = restoring(SERVING, Some((pod, PreparedData::Usable)));
        observed.restore.as_mut().expect("a view").first =
            PreRestoreBackupProgress::Make("s".into());
        let plan = plan(&desired, &observed, NOW);
        assert_eq!((plan.replicas, plan.tasks.len()), (Some(3), backups));
    }
}

#[test]
fn after_the_stop_only_usable_data_is_accepted() {
    let step = |data| plan_for(STOPPED, Some((succeeded(), data))).restoring;
    assert!(matches!(step(PreparedData::Usable), Some(RestoreStep::Accept { .. })));
    for data in [PreparedData::Rehearsal, PreparedData::Outdated] {
        assert_eq!(step(data), Some(RestoreStep::CleanUp { pod: "r".into() }), "{data:?}");
    }
}

#[test]
fn the_restored_member_waits_for_the_markers_but_not_for_long() {
    for (age, replicas) in [(5, None), (31, Some(1))] {
        let (desired, mut observed) = restoring(STOPPED, None);
        let claim = observed.claims.get_mut(&0).expect("a PVC");
        (claim.restored, claim.replaces) = (Some("b".into()), Some("c".into()));
        observed.marker_pods = vec![pod(AgentState::Running { trouble: None }, age)];
        assert_eq!(plan(&desired, &observed, NOW).replicas, replicas, "{age}");
    }
}
