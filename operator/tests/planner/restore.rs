//! Tests for restoring a backup, into a new cluster or in place.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    api::MemberStatus,
    cluster::{defaults::EtcdDefaultsProfile, desired::RestoreSource},
    execute::ActionOutcome,
    observe::{
        AgentPod, AgentState, DeletedClusterWithRetainedPvcs, Membership, Observed,
        PreRestoreBackupProgress, RestoreView, VolumeReachability,
    },
    plan::{Action, RestoreStep, Task, Waiting, audit::audit, plan},
    report,
    resources::member_config,
    validate::Desired,
};

use super::{
    backups::with_backups,
    sketch::{NOW, read},
};

const FETCH_RESULT_JSON: &str = r#"{"backup": {"format": 1, "name": "b", "cluster": "n/demo/u",
    "time": "2026-12-20T06:00:00Z", "revision": 42, "compactRevision": -1, "hash": 7, "size": 24608,
    "sha256": "ab", "etcdVersion": "3.5.21", "path": "x.db"}}"#;

fn cluster_with_restore(sketch: &str, state: Option<AgentState>) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    let pod = state.map(|state| AgentPod {
        name: "demo-restore".into(),
        uid: "r".into(),
        revision: "1".into(),
        created: Some(NOW - SignedDuration::from_secs(5)),
        terminating: false,
        gone_by: None,
        node: None,
        state,
    });
    let source = RestoreSource {
        store: Default::default(),
        cluster: "n/old".into(),
        backup: "latest".into(),
        ..RestoreSource::default()
    };
    observed.restore =
        Some(RestoreView { source: Ok(source), pod, first: PreRestoreBackupProgress::Done });
    (desired, observed)
}

fn failed_agent_state(seconds_ago: i64) -> Option<AgentState> {
    Some(AgentState::Failed {
        message: "no bucket".into(),
        finished: Some(NOW - SignedDuration::from_secs(seconds_ago)),
    })
}

#[test]
fn no_member_starts_before_its_data_is_restored() {
    let step = |state| {
        let (desired, observed) = cluster_with_restore("want 3 on 3.5.21\n claim 0", state);
        let plan = plan(&desired, &observed, NOW);
        assert_eq!((plan.replicas, &plan.config), (None, &None));
        assert!(matches!(plan.waiting, Some(Waiting::Restoring { .. })));
        let told = report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
        let ready = told.conditions.iter().find(|it| it.type_ == report::READY).expect("Ready");
        let normal = "the cluster is being restored from a backup".to_owned();
        let fault = plan.waiting.as_ref().filter(|it| it.is_fault());
        assert_eq!(ready.message, fault.map_or(normal, ToString::to_string));
        plan.restoring
    };
    assert_eq!(step(None), Some(RestoreStep::Fetch));
    assert_eq!(step(Some(AgentState::Running { trouble: None })), None);
    let message = FETCH_RESULT_JSON.to_owned();
    let accept = RestoreStep::Accept { claim: "u".into(), backup: "b".into() };
    assert_eq!(step(Some(AgentState::Succeeded { message })), Some(accept));
    assert_eq!(step(failed_agent_state(5)), None);
    assert_eq!(step(failed_agent_state(11)), Some(RestoreStep::CleanUp { pod: "r".into() }));
}

#[test]
fn backup_larger_than_the_quota_is_not_restored() {
    let (mut desired, mut observed) = cluster_with_restore("want 3 on 3.5.21\n claim 0", None);
    let view = observed.restore.as_mut().expect("a restore");
    let source = view.source.as_mut().expect("a source");
    source.size = Some(300 << 20);
    assert_eq!(plan(&desired, &observed, NOW).restoring, Some(RestoreStep::Fetch));
    desired.options.quota_backend_bytes = Some(256 << 20);
    desired.defaults = EtcdDefaultsProfile::Lasting;
    let refused = plan(&desired, &observed, NOW).waiting.expect("a reason");
    let told = refused.to_string();
    assert!(
        told.contains(
            "needs 300 MiB but the database quota is 256 MiB. To continue, raise spec.storage.size"
        ),
        "{told}"
    );
}

#[test]
fn the_cluster_id_is_recorded_before_the_first_member_starts() {
    let done = AgentState::Succeeded { message: FETCH_RESULT_JSON.to_owned() };
    let (desired, mut observed) = cluster_with_restore("want 3 on 3.5.21\n claim 0", Some(done));
    observed.claims.get_mut(&0).expect("a claim").restored = Some("b".into());
    let records = plan(&desired, &observed, NOW);
    assert_eq!((records.replicas, &records.config), (None, &None));
    observed.status =
        report::compute_status(&desired, &observed, &records, &ActionOutcome::Nothing, NOW);
    let (cluster, member) = desired.identity.cluster_and_member_id_after_restore("b", None);
    assert_eq!(observed.status.cluster_id, Some(format!("{cluster:x}")));

    observed.restore = None;
    let starts = plan(&desired, &observed, NOW);
    let file = &starts.config.expect("a configuration")["demo-0.yaml"];
    assert_eq!((starts.replicas, member_config::member_id(file)), (Some(1), Some(member)));
    assert!(member_config::is_config_for_existing_cluster(file));

    observed.claims.clear();
    let lost = plan(&desired, &observed, NOW);
    assert!(matches!(lost.waiting, Some(Waiting::QuorumLost { .. })), "{lost:?}");
}

#[test]
fn volume_lost_before_first_start_is_restored_again() {
    let (desired, observed) =
        cluster_with_restore("want 3 on 3.5.21\n replicas 1\n pod 0\n claim 0", None);
    let stops = plan(&desired, &observed, NOW);
    assert_eq!((stops.replicas, stops.restoring), (Some(0), None));
}

const THREE_VOTERS: &str = "
    want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

/// Returns a cluster with a pending in-place restore of the backup `b`.
pub(crate) fn with_in_place_restore(
    text: &str,
    first: PreRestoreBackupProgress,
) -> (Desired, Observed) {
    let (desired, mut observed) = cluster_with_restore(text, None);
    let view = observed.restore.as_mut().expect("a view");
    view.first = first;
    let source = view.source.as_mut().expect("a source");
    source.replaces = Some("c".into());
    source.backup = "b".into();
    (desired, observed)
}

#[test]
fn members_stop_only_after_the_pre_restore_backup() {
    let told = |first, fault| {
        let (desired, observed) = with_in_place_restore(THREE_VOTERS, first);
        let plan = plan(&desired, &observed, NOW);
        assert_eq!((plan.replicas, audit(&desired, &observed, &plan)), (Some(3), vec![]));
        assert!(
            matches!(plan.waiting, Some(Waiting::RestorePending { fault: it, .. }) if it == fault)
        );
    };
    let awaited =
        |failed| PreRestoreBackupProgress::Awaited { name: "before".into(), message: None, failed };
    told(PreRestoreBackupProgress::Make("before".into()), false);
    told(awaited(false), false);
    told(awaited(true), true);
    let (desired, observed) = with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
    let stops = plan(&desired, &observed, NOW);
    assert_eq!((stops.replicas, audit(&desired, &observed, &stops)), (Some(0), vec![]));
    // A request that names an earlier cluster ID has already been completed.
    let (desired, mut observed) =
        with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
    observed.status.cluster_id = Some("c".into());
    observed.restore.as_mut().expect("a view").source.as_mut().expect("a source").replaces =
        Some("a".into());
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(3));
}

#[test]
fn too_small_volume_is_reported_before_members_stop() {
    let (desired, mut observed) =
        with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
    let view = observed.restore.as_mut().expect("a view");
    view.source.as_mut().expect("a source").size = Some(1 << 30);
    let goes_on = plan(&desired, &observed, NOW);
    assert_eq!(goes_on.replicas, Some(3));
    let told = goes_on.waiting.expect("told").to_string();
    assert!(told.contains("set spec.storage.size to 1152Mi"), "{told}");
}

#[test]
fn first_member_starts_a_new_cluster_once_all_pods_are_gone() {
    let stopped = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0\n claim 1";
    let (desired, mut observed) = with_in_place_restore(stopped, PreRestoreBackupProgress::Done);
    let step = |observed: &Observed| plan(&desired, observed, NOW);
    assert_eq!(step(&observed).restoring, Some(RestoreStep::Fetch));
    let claim = observed.claims.get_mut(&0).expect("a claim");
    claim.restored = Some("b".into());
    claim.replaces = Some("c".into());
    let starts = step(&observed);
    let (cluster, member) =
        desired.identity.cluster_and_member_id_after_restore("b", Some(&"c".to_owned()));
    let files = starts.config.expect("a configuration");
    let ids: Vec<_> = files.values().map(|it| member_config::member_id(it)).collect();
    assert_eq!((starts.replicas, ids), (Some(1), vec![Some(member)]));
    // Once the first member starts, the restore continues even if the annotation is removed.
    observed.config = Some(files);
    observed.restore = None;
    observed.stateful_set.as_mut().expect("a set").replicas = 1;
    assert_eq!(step(&observed).replicas, Some(1));
    observed.membership = Membership::Known { cluster_id: cluster, members: vec![] };
    let status =
        report::compute_status(&desired, &observed, &step(&observed), &ActionOutcome::Nothing, NOW);
    assert_eq!(status.cluster_id, Some(format!("{cluster:x}")));
}

#[test]
fn terminating_pods_block_a_restore_only_as_majority_or_first_member() {
    let left = |pods: &str| {
        let text = format!("{THREE_VOTERS}\n membership unknown\n replicas 0\n");
        let (desired, mut observed) = with_in_place_restore(&text, PreRestoreBackupProgress::Done);
        observed.pods.retain(|ordinal, _| pods.contains(&ordinal.to_string()));
        observed.pods.values_mut().for_each(|pod| pod.terminating = true);
        plan(&desired, &observed, NOW).restoring
    };
    assert_eq!(left("2"), Some(RestoreStep::Fetch));
    assert_eq!(left("1 2"), None);
    assert_eq!(left("0"), None, "pod 0 still mounts the volume");
}

#[test]
fn same_backup_can_be_restored_twice() {
    let stopped = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0";
    let (desired, mut observed) = with_in_place_restore(stopped, PreRestoreBackupProgress::Done);
    let claim = observed.claims.get_mut(&0).expect("a claim");
    // The same backup was already restored once, over an earlier cluster.
    claim.restored = Some("b".into());
    claim.replaces = Some("a".into());
    let step = |observed: &Observed| plan(&desired, observed, NOW).restoring;
    assert_eq!(step(&observed), Some(RestoreStep::Fetch));
    let (_, with_pod) = cluster_with_restore(
        stopped,
        Some(AgentState::Succeeded { message: FETCH_RESULT_JSON.to_owned() }),
    );
    observed.restore.as_mut().expect("a view").pod = with_pod.restore.expect("a view").pod;
    assert!(matches!(step(&observed), Some(RestoreStep::Accept { .. })));
    observed.claims.get_mut(&0).expect("a claim").replaces = Some("c".into());
    assert!(matches!(step(&observed), Some(RestoreStep::CleanUp { .. })));
}

#[test]
fn restore_is_blocked_by_volumes_of_an_earlier_cluster() {
    let (desired, mut observed) = cluster_with_restore("want 3 on 3.5.21", None);
    observed.deleted_cluster = Some(DeletedClusterWithRetainedPvcs {
        uid: "before".into(),
        claims: vec!["data-before-demo-0".into()],
    });
    let refused = plan(&desired, &observed, NOW);
    assert_eq!((refused.restoring, refused.replicas), (None, None));
    let why = refused.waiting.expect("a reason");
    assert_eq!(why.reason(), "EarlierClusterKept");
    let told = why.to_string();
    assert!(told.contains("start-empty=before") && !told.contains("delete"));
    observed.deleted_cluster = None;
    assert_eq!(plan(&desired, &observed, NOW).restoring, Some(RestoreStep::Fetch));
}

#[test]
fn restore_pod_on_a_lost_node_is_reported() {
    let told = |overdue: i64| {
        let state = AgentState::Running { trouble: None };
        let (desired, mut observed) =
            cluster_with_restore("want 3 on 3.5.21\n claim 0", Some(state));
        let pod = observed.restore.as_mut().and_then(|it| it.pod.as_mut());
        let pod = pod.expect("a pod");
        pod.terminating = true;
        pod.node = Some("node-1".into());
        pod.gone_by = Some(NOW - SignedDuration::from_secs(overdue));
        plan(&desired, &observed, NOW).waiting.expect("a reason")
    };
    assert!(!told(-20).is_fault());
    let lost = told(60);
    assert!(lost.is_fault() && lost.to_string().contains("node node-1"));
}

#[test]
fn pre_restore_backup_is_created_only_when_needed_and_possible() {
    let tasks = |first, size| {
        let (mut desired, observed) = with_in_place_restore(THREE_VOTERS, first);
        desired.size = size;
        plan(&desired, &observed, NOW).tasks.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let due = "create EtcdBackup before: a backup is required before the in-place restore of b";
    assert_eq!(tasks(PreRestoreBackupProgress::Make("before".into()), 3), [due]);
    assert_eq!(
        tasks(PreRestoreBackupProgress::Make("before".into()), 0),
        [""; 0],
        "no member is running to back up"
    );
    assert_eq!(tasks(PreRestoreBackupProgress::Done, 3), [""; 0]);
    let (desired, mut observed) =
        with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Make("before".into()));
    let view = observed.restore.as_mut().expect("a view");
    view.source.as_mut().expect("a source").size = Some(1 << 40);
    assert_eq!(plan(&desired, &observed, NOW).tasks, [], "it will not be restored");
}

#[test]
fn members_keep_running_if_the_restore_pvc_is_rejected() {
    let (desired, mut observed) =
        with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(0));
    observed.refused_write = Some(("apply PersistentVolumeClaim c".into(), "too small".into()));
    let goes_on = plan(&desired, &observed, NOW);
    assert_eq!(goes_on.replicas, Some(3));
    assert!(matches!(goes_on.waiting, Some(Waiting::RestorePending { fault: true, .. })));
}

#[test]
fn a_blocked_restore_does_not_hide_an_invalid_spec() {
    let (mut desired, mut observed) =
        with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
    desired.refused = Some("spec.size is too large".into());
    observed.refused_write = Some(("apply PersistentVolumeClaim c".into(), "too small".into()));
    let plan = plan(&desired, &observed, NOW);
    assert!(matches!(plan.waiting, Some(Waiting::RestorePending { fault: true, .. })));
    let status = report::compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    let degraded = status.conditions.iter().find(|it| it.type_ == "Degraded").expect("Degraded");
    assert!(degraded.message.ends_with(". Also, spec.size is too large"), "{}", degraded.message);
}

#[test]
fn no_scheduled_backup_during_an_in_place_restore() {
    let (desired, mut observed) =
        with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
    observed.backups = with_backups(THREE_VOTERS, 8, 9).1.backups;
    let plan = plan(&desired, &observed, NOW);
    assert!(matches!(plan.waiting, Some(Waiting::Restoring { .. })), "{:?}", plan.waiting);
    assert_eq!(plan.tasks, []);
}

#[test]
fn withdrawn_request_stops_the_restore_pod() {
    let (desired, mut observed) =
        cluster_with_restore(THREE_VOTERS, Some(AgentState::Running { trouble: None }));
    observed.leftover_restore_pod = observed.restore.take().and_then(|view| view.pod);
    let tasks = plan(&desired, &observed, NOW).tasks;
    assert_eq!(tasks, [Task::StopRestore { pod: "demo-restore".into(), uid: "r".into() }]);
}

/// Returns a cluster in an in-place restore whose first member is configured to start from the restored data.
fn with_restored_first_member(text: &str) -> (Desired, Observed) {
    let text = format!("want 3 on 3.5.21 bootstrapped\n replicas 1\n claim 0\n{text}");
    let (desired, mut observed) = with_in_place_restore(&text, PreRestoreBackupProgress::Done);
    observed.status.members = (0..3)
        .map(|ordinal| MemberStatus {
            name: desired.identity.member_name(ordinal),
            id: format!("1{ordinal}"),
            ..MemberStatus::default()
        })
        .collect();
    let claim = observed.claims.get_mut(&0).expect("a claim");
    claim.restored = Some("b".into());
    claim.replaces = Some("c".into());
    let (_, member) =
        desired.identity.cluster_and_member_id_after_restore("b", Some(&"c".to_owned()));
    let files = member_config::config_files_for_existing_cluster(
        &desired,
        &[(0, member)].into(),
        &[0].into(),
    );
    observed.config = Some(files);
    (desired, observed)
}

fn fail_image_pull(observed: &mut Observed) {
    let pod = observed.pods.get_mut(&0).expect("a pod");
    pod.created = Some(NOW - SignedDuration::from_secs(90));
    pod.not_running_reason = Some("ImagePullBackOff: not found".into());
}

#[test]
fn spec_edits_apply_to_a_first_member_that_fails_to_start() {
    let (mut desired, mut observed) = with_restored_first_member("pod 0 dead outdated");
    fail_image_pull(&mut observed);
    let cure = plan(&desired, &observed, NOW);
    assert!(matches!(cure.action, Some(Action::RestartPod { ordinal: 0, .. })));
    assert_eq!(audit(&desired, &observed, &cure), []);
    observed.pods.get_mut(&0).expect("a pod").template = Some(desired.template_hash.clone());
    desired.storage_size = Quantity("2Gi".into());
    let grows = plan(&desired, &observed, NOW);
    assert!(matches!(grows.action, Some(Action::GrowVolume { ordinal: 0, .. })));
    let why = grows.waiting.expect("a reason");
    let told = why.to_string();
    assert!(why.is_fault() && told.contains("ImagePullBackOff"), "{told}");
    assert!(told.contains("remove the annotation etcd.etcd.io/restore"));
}

#[test]
fn rejected_pod_of_the_first_member_is_reported() {
    let (desired, mut observed) = with_restored_first_member("");
    observed.refused_pods.insert(0, "exceeded quota".into());
    let told = plan(&desired, &observed, NOW).waiting.expect("a reason");
    assert!(told.is_fault() && told.to_string().contains("exceeded quota"));
}

#[test]
fn restore_can_be_aborted_if_the_first_member_fails_to_start() {
    let (desired, mut observed) = with_restored_first_member("pod 0 dead");
    observed.restore = None;
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(1), "the member is still starting");
    fail_image_pull(&mut observed);
    let stops = plan(&desired, &observed, NOW);
    assert_eq!((stops.replicas, &stops.config), (Some(0), &None));
    // The cache may not show a newly created pod yet.
    observed.pods.clear();
    observed.membership = Membership::NotAsked;
    observed.stateful_set.as_mut().expect("a set").replicas = 0;
    let waits = plan(&desired, &observed, NOW);
    assert_eq!((waits.replicas, &waits.config), (Some(0), &None));
    observed.status =
        report::compute_status(&desired, &observed, &waits, &ActionOutcome::Nothing, NOW);
    let back = plan(&desired, &observed, NOW);
    assert_eq!(back.replicas, Some(0));
    observed.config = back.config;
    let goes_on = plan(&desired, &observed, NOW);
    assert_eq!(goes_on.replicas, Some(3));
    let files = goes_on.config.expect("a configuration");
    let ids = files.values().filter_map(|it| member_config::member_id(it));
    assert_eq!(ids.collect::<Vec<_>>(), [0x10, 0x11, 0x12]);
}

#[test]
fn another_backup_can_be_requested_if_the_first_member_fails_to_start() {
    let (desired, mut observed) = with_restored_first_member("pod 0 dead");
    fail_image_pull(&mut observed);
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(1));
    let view = observed.restore.as_mut().expect("a view");
    view.source.as_mut().expect("a source").backup = "other".into();
    assert_eq!(plan(&desired, &observed, NOW).replicas, Some(0));
}

#[test]
fn stuck_restore_pod_is_recreated_after_a_timeout() {
    let step = |seconds: i64, trouble: Option<&str>| {
        let trouble = trouble.map(str::to_owned);
        let state = AgentState::Running { trouble };
        let (desired, mut observed) =
            cluster_with_restore("want 3 on 3.5.21\n claim 0", Some(state));
        let pod = observed.restore.as_mut().and_then(|it| it.pod.as_mut());
        pod.expect("a pod").created = Some(NOW - SignedDuration::from_secs(seconds));
        plan(&desired, &observed, NOW).restoring
    };
    let again = Some(RestoreStep::CleanUp { pod: "r".into() });
    assert_eq!(step(90, Some("ImagePullBackOff")), None);
    assert_eq!(step(301, Some("ImagePullBackOff")), again);
    assert_eq!(step(301, None), None, "the pod is still restoring");
}

#[test]
fn failed_restore_message_explains_how_to_abort() {
    let stopped = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0";
    let (desired, mut observed) = with_in_place_restore(stopped, PreRestoreBackupProgress::Done);
    let (_, with_pod) = cluster_with_restore(stopped, failed_agent_state(5));
    observed.restore.as_mut().expect("a view").pod = with_pod.restore.expect("a view").pod;
    let told = |observed: &mut Observed| {
        let step = plan(&desired, observed, NOW);
        observed.status =
            report::compute_status(&desired, observed, &step, &ActionOutcome::Nothing, NOW);
        step.waiting.expect("a reason").to_string()
    };
    let first = told(&mut observed);
    assert!(
        first.contains(
            "no bucket. To cancel the restore and restart with the previous data, remove"
        )
    );
    // The message stays the same while the next attempt starts.
    observed.restore.as_mut().expect("a view").pod = None;
    assert_eq!(told(&mut observed), first);
}

#[test]
fn pod_stuck_terminating_during_a_restore_is_a_fault() {
    let told = |since: &str| {
        let text =
            format!("{THREE_VOTERS}\n membership unknown\n replicas 0\n unavailable {since}");
        let (desired, mut observed) = with_in_place_restore(&text, PreRestoreBackupProgress::Done);
        let pods = observed.pods.values_mut();
        pods.for_each(|pod| pod.terminating = true);
        plan(&desired, &observed, NOW).waiting.expect("a reason")
    };
    assert!(!told("60s").is_fault());
    let stuck = told("400s");
    assert!(stuck.is_fault() && stuck.to_string().contains("waiting for pod demo-0 to be deleted"));
}

#[test]
fn api_error_reading_the_backup_does_not_restart_stopped_members() {
    let pods = |text: &str, why: &str| {
        let (desired, mut observed) = with_in_place_restore(text, PreRestoreBackupProgress::Done);
        observed.restore.as_mut().expect("a view").source = Err(why.to_owned());
        plan(&desired, &observed, NOW).replicas
    };
    let stopped = format!("{THREE_VOTERS}\n membership unknown\n replicas 0");
    let unanswered = "failed to read EtcdBackup b: timeout";
    assert_eq!(pods(&stopped, unanswered), None);
    assert_eq!(pods(THREE_VOTERS, unanswered), Some(3), "the cluster is still serving");
    assert_eq!(pods(&stopped, "there is no EtcdBackup named b"), Some(3));
}

#[test]
fn deleting_the_first_pvc_is_advised_only_if_its_node_is_gone() {
    let stopped = "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0";
    let (desired, mut observed) = with_in_place_restore(stopped, PreRestoreBackupProgress::Done);
    let trouble = Some("Unschedulable: 2 node(s) had volume node affinity conflict.".to_owned());
    let (_, with_pod) = cluster_with_restore(stopped, Some(AgentState::Running { trouble }));
    let mut pod = with_pod.restore.expect("a view").pod.expect("a pod");
    pod.created = Some(NOW - SignedDuration::from_secs(90));
    observed.restore.as_mut().expect("a view").pod = Some(pod);
    let command = format!("`kubectl delete pvc {} -n ", desired.identity.pvc_name(0));
    for home in [VolumeReachability::Unknown, VolumeReachability::There, VolumeReachability::Gone] {
        observed.claims.get_mut(&0).expect("a claim").home = home;
        let waits = plan(&desired, &observed, NOW);
        assert!(waits.action.is_none(), "{waits:?}");
        observed.status =
            report::compute_status(&desired, &observed, &waits, &ActionOutcome::Nothing, NOW);
        let message = waits.waiting.expect("a reason").to_string();
        assert_eq!(message.contains(&command), home == VolumeReachability::Gone, "{message}");
    }

    // Deleting the PVC starts a new attempt, which must not repeat the advice for the new PVC.
    observed.claims.clear();
    let clean_up = RestoreStep::CleanUp { pod: "r".into() };
    assert_eq!(plan(&desired, &observed, NOW).restoring, Some(clean_up));
    observed.restore.as_mut().expect("a view").pod = None;
    let retries = plan(&desired, &observed, NOW);
    assert_eq!(retries.restoring, Some(RestoreStep::Fetch));
    assert!(!retries.waiting.expect("a reason").to_string().contains(&command));
}

#[test]
fn the_version_that_restored_the_data_is_recorded_with_the_cluster_id() {
    let done = AgentState::Succeeded { message: FETCH_RESULT_JSON.to_owned() };
    let (desired, mut observed) = cluster_with_restore("want 3 on 3.6.17\n claim 0", Some(done));
    let next_status = |observed: &Observed| {
        let step = plan(&desired, observed, NOW);
        report::compute_status(&desired, observed, &step, &ActionOutcome::Nothing, NOW)
    };
    assert_eq!(next_status(&observed).version, None);
    observed.claims.get_mut(&0).expect("a claim").restored = Some("b".into());
    observed.status = next_status(&observed);
    assert_eq!(observed.status.version.as_deref(), Some("3.6.17"));
    observed.restore = None;
    assert_eq!(next_status(&observed).version.as_deref(), Some("3.6.17"));
}

#[test]
fn a_scheduled_restore_pod_whose_pvc_is_gone_is_replaced() {
    let step = |change: fn(&mut Observed)| {
        let state = AgentState::Running { trouble: None };
        let (desired, mut observed) =
            cluster_with_restore("want 3 on 3.5.21\n claim 0", Some(state));
        let pod = observed.restore.as_mut().and_then(|it| it.pod.as_mut()).expect("a pod");
        (pod.node, pod.created) = (Some("node-1".into()), Some(NOW - SignedDuration::from_mins(2)));
        change(&mut observed);
        plan(&desired, &observed, NOW).restoring
    };
    let again = Some(RestoreStep::CleanUp { pod: "r".into() });
    assert_eq!(step(|_| {}), None);
    assert_eq!(step(|it| it.claims.clear()), again);
    assert_eq!(step(|it| it.claims.values_mut().for_each(|it| it.bound = false)), again);
}

/// Returns the name of the pod that the plan force-deletes.
fn force_deleted_pod(desired: &Desired, observed: &Observed) -> Option<String> {
    match plan(desired, observed, NOW).restoring? {
        RestoreStep::ForceDelete { name, .. } => Some(name),
        _ => None,
    }
}

fn strand_pods(observed: &mut Observed) {
    let gone_by = Some(NOW - SignedDuration::from_mins(1));
    for pod in observed.pods.values_mut() {
        (pod.terminating, pod.gone_by, pod.node) = (true, gone_by, Some("dead".into()));
    }
    for pod in observed.restore.iter_mut().flat_map(|it| &mut it.pod) {
        (pod.terminating, pod.gone_by, pod.node) = (true, gone_by, Some("dead".into()));
    }
}

#[test]
fn a_pod_on_a_dead_node_blocks_a_restore_only_while_its_pvc_exists() {
    let stopped = format!("{THREE_VOTERS}\n membership unknown\n replicas 0");
    let majority = with_in_place_restore(&stopped, PreRestoreBackupProgress::Done);
    let mut first = majority.clone();
    first.1.pods.retain(|ordinal, _| *ordinal == 0);
    let running = Some(AgentState::Running { trouble: None });
    for ((desired, mut observed), expected) in [
        (first, Some("demo-0")),
        (majority, None),
        (with_restored_first_member("pod 0"), Some("demo-0")),
        (cluster_with_restore("want 3 on 3.5.21\n claim 0", running), Some("demo-restore")),
    ] {
        strand_pods(&mut observed);
        assert_eq!(force_deleted_pod(&desired, &observed), None, "the pod may still write");
        observed.claims.remove(&0);
        assert_eq!(force_deleted_pod(&desired, &observed).as_deref(), expected);
    }
}

#[test]
fn serving_members_keep_running_if_the_restore_pod_could_not_run() {
    for (quorum, replicas) in [("", 3), ("membership unknown", 0)] {
        let text = format!("{THREE_VOTERS}\n{quorum}");
        let (desired, mut observed) = with_in_place_restore(&text, PreRestoreBackupProgress::Done);
        observed.restore_pod_obstacle = Some("no node".into());
        assert_eq!(plan(&desired, &observed, NOW).replicas, Some(replicas));
    }
}

#[test]
fn serving_members_keep_running_if_the_replayed_log_may_not_fit() {
    for (backup, size, replicas) in
        [("b", Some(1 << 20), 0), ("@latest", Some(1 << 20), 3), ("@latest", None, 3)]
    {
        let (desired, mut observed) =
            with_in_place_restore(THREE_VOTERS, PreRestoreBackupProgress::Done);
        observed.status.members[0].db_size = Some(500 << 20);
        let view = observed.restore.as_mut().expect("a view");
        let source = view.source.as_mut().expect("a source");
        (source.backup, source.size) = (backup.into(), size);
        assert_eq!(plan(&desired, &observed, NOW).replicas, Some(replicas), "{backup} {size:?}");
    }
}
