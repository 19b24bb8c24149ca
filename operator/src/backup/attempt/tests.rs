//! Tests of the backup state machine for each pod outcome.

use serde_json::json;

use super::*;
use crate::observe::PRE_RESTORE_BACKUP_ANNOTATION;

fn backup(status: serde_json::Value) -> EtcdBackup {
    let backup = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": "b", "creationTimestamp": "2026-12-20T06:00:00Z"},
        "spec": {"clusterRef": {"name": "demo"}},
        "status": status,
    });
    serde_json::from_value(backup).expect("a backup")
}

fn cluster() -> EtcdCluster {
    let member =
        |name: &str, role: &str| json!({"name": name, "id": "1", "role": role, "healthy": true});
    let cluster = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
        "metadata": {"name": "demo"},
        "spec": {"backup": {"store": {"volume": {"claimName": "backups"}}}},
        "status": {"members": [member("demo-0", "Leader"), member("demo-1", "Follower")]},
    });
    serde_json::from_value(cluster).expect("a cluster")
}

fn at(minute: u32) -> Timestamp {
    let now = format!("2026-12-20T{:02}:{:02}:00Z", 6 + minute / 60, minute % 60);
    now.parse().expect("a time")
}

fn decide(
    status: serde_json::Value,
    state: Option<AgentState>,
    minute: u32,
) -> BackupReconcilePlan {
    with_observed_backup(&backup(status), state, "c1", |seen| next_backup_step(seen, at(minute)))
}

fn with_observed_backup(
    backup: &EtcdBackup,
    state: Option<AgentState>,
    cluster_id: &str,
    decide: impl Fn(&ObservedBackup<'_>) -> BackupReconcilePlan,
) -> BackupReconcilePlan {
    let cluster = cluster();
    let cluster_id = cluster_id.to_owned();
    let pod = state.map(|state| AgentPod {
        name: "b-1".to_owned(),
        uid: "u".to_owned(),
        revision: "1".to_owned(),
        created: Some(at(5)),
        terminating: false,
        gone_by: None,
        node: None,
        state,
    });
    let (cluster, cluster_id) = (Some(&cluster), Some(&cluster_id));
    decide(&ObservedBackup {
        backup,
        cluster,
        cluster_id,
        pod: pod.as_ref(),
        pod_lost_at: None,
        has_image: true,
    })
}

fn failed_pod_state(minute: u32) -> Option<AgentState> {
    let finished = format!("2026-12-20T06:{minute:02}:00Z").parse().ok();
    Some(AgentState::Failed { message: "no bucket".to_owned(), finished })
}

#[test]
fn a_follower_is_read_first_and_another_member_next() {
    let member = |step: BackupReconcilePlan| step.start.map(|it| (it.number, it.member));
    let first = decide(json!({}), None, 0);
    assert_eq!(first.status.phase, BackupPhase::Running);
    assert_eq!(member(first), Some((1, "demo-1".to_owned())));
    let again = decide(json!({"phase": "Running", "attempts": 1}), failed_pod_state(1), 2);
    assert_eq!(member(again), Some((2, "demo-0".to_owned())));
}

#[test]
fn an_invalid_store_blocks_the_backup() {
    let mut cluster = cluster();
    let bucket = json!({"s3": {"bucket": "b", "endpoint": {"host": "minio"}}});
    cluster.spec = serde_json::from_value(json!({"backup": {"store": bucket}})).expect("a spec");
    let try_start = |backup: &EtcdBackup| {
        let cluster = Some(&cluster);
        let seen = ObservedBackup {
            backup,
            cluster,
            cluster_id: None,
            pod: None,
            pod_lost_at: None,
            has_image: true,
        };
        let step = next_backup_step(&seen, at(0));
        (step.start.is_some(), step.status.message.unwrap_or_default())
    };
    let mut backup = backup(json!({}));
    let (started, message) = try_start(&backup);
    assert!(!started && message.contains("spec.backup.store.s3.endpoint"), "{message}");
    let own = json!({"clusterRef": {"name": "demo"}, "store": {"volume": {"claimName": "b"}}});
    backup.spec = serde_json::from_value(own).expect("a spec");
    assert!(try_start(&backup).0, "the backup has its own store");
}

#[test]
fn a_failed_pod_is_retried_with_backoff_until_the_timeout() {
    let running = json!({"phase": "Running", "attempts": 4});
    let soon = decide(running.clone(), failed_pod_state(10), 11);
    assert_eq!(soon.start, None);
    assert_eq!(soon.status.message.as_deref(), Some("attempt 4 failed: no bucket"));
    assert!(decide(running.clone(), failed_pod_state(10), 12).start.is_some());
    let late = decide(running, failed_pod_state(10), 60);
    assert_eq!((late.status.phase, late.again), (BackupPhase::Failed, None));
}

#[test]
fn a_lost_pod_is_retried_with_backoff_until_the_timeout() {
    let running = backup(json!({"phase": "Running", "attempts": 4}));
    let step = |lost_at: Option<u32>, minute| {
        with_observed_backup(&running, None, "c1", |seen| {
            next_backup_step(&ObservedBackup { pod_lost_at: lost_at.map(at), ..*seen }, at(minute))
        })
    };
    assert_eq!(step(None, 12).start, None, "the pod is only missing from the cache");
    assert_eq!(step(Some(10), 11).start, None);
    assert!(step(Some(10), 12).start.is_some());
    assert_eq!(step(Some(60), 60).status.phase, BackupPhase::Failed);
}

#[test]
fn the_result_is_recorded_before_the_pod_is_deleted() {
    let done = json!({"backup": {
        "format": 1, "name": "b", "cluster": "n/demo/u", "time": "2026-12-20T06:00:00Z",
        "revision": 42, "compactRevision": -1, "hash": 7, "size": 24608, "sha256": "ab",
        "etcdVersion": "3.5.21", "path": "n/demo/u/x.db",
    }});
    let state = AgentState::Succeeded { message: done.to_string() };
    let store = json!({"volume": {"claimName": "backups"}});
    let running = json!({"phase": "Running", "attempts": 1, "store": store});
    let step = decide(running, Some(state), 1);
    assert_eq!(step.status.phase, BackupPhase::Completed);
    assert_eq!(step.status.location.as_deref(), Some("pvc://backups/n/demo/u/x.db"));
    assert!(!step.clean_up && step.start.is_none());
    assert_eq!(step.status.message, None);
    let known = decide(json!({"phase": "Completed", "attempts": 1}), failed_pod_state(1), 2);
    assert!(known.clean_up && known.start.is_none());
}

#[test]
fn only_a_pod_that_never_starts_times_out() {
    let running = json!({"phase": "Running", "attempts": 1});
    let state = |why: Option<&str>| Some(AgentState::Running { trouble: why.map(str::to_owned) });
    let unschedulable = state(Some("Unschedulable: 0/3 nodes are available"));
    let soon = decide(running.clone(), unschedulable.clone(), 59);
    assert_eq!(soon.status.phase, BackupPhase::Running);
    let late = decide(running.clone(), unschedulable, 60);
    assert_eq!((late.status.phase, late.clean_up), (BackupPhase::Failed, true));
    let works = decide(running, state(None), 300);
    assert_eq!(works.status.phase, BackupPhase::Running);
}

#[test]
fn the_pod_of_a_long_queued_backup_may_start_slowly() {
    let mut backup = backup(json!({"phase": "Running", "attempts": 1}));
    backup.metadata.creation_timestamp = Some(Time(at(0) - BACKUP_RETRY_TIMEOUT));
    let phase_at = |minute| {
        let stalled = Some(AgentState::Running { trouble: Some("no container".to_owned()) });
        let decide = |seen: &ObservedBackup<'_>| next_backup_step(seen, at(minute));
        with_observed_backup(&backup, stalled, "c1", decide).status.phase
    };
    assert_eq!((phase_at(14), phase_at(15)), (BackupPhase::Running, BackupPhase::Failed));
}

#[test]
fn a_rejected_pod_is_reported_and_times_out() {
    let backup = backup(json!({}));
    let blocked = |why: &str, is_refused: bool, minute: u32| {
        with_observed_backup(&backup, None, "c1", |seen| {
            step_for_blocked_backup(seen, why.to_owned(), is_refused, at(minute))
        })
    };
    let refused = |minute| blocked("exceeded quota", true, minute);
    let rejected = refused(1);
    assert_eq!(rejected.status.message.as_deref(), Some("exceeded quota"));
    assert_eq!(rejected.status.phase, BackupPhase::Pending);
    assert!(rejected.again.is_some());
    assert_eq!(refused(60).status.phase, BackupPhase::Failed);
    // A backup that is queued behind others does not time out.
    let waits = blocked("after b2", false, 90);
    assert_eq!(waits.status.phase, BackupPhase::Pending);
    assert!(waits.again < rejected.again, "the other backup may end within seconds");
}

#[test]
fn a_copy_from_another_cluster_is_only_looked_up() {
    let only_found = |before: &str| {
        let mut copy = backup(json!({}));
        let value = format!("{before}/b");
        copy.metadata.annotations =
            Some([(PRE_RESTORE_BACKUP_ANNOTATION.to_owned(), value)].into());
        let step = with_observed_backup(&copy, None, "c1", |seen| next_backup_step(seen, at(1)));
        step.start.map(|it| it.only_found)
    };
    assert_eq!((only_found("c0"), only_found("c1")), (Some(true), Some(false)));
}

#[test]
fn a_pre_restore_backup_uses_the_store_that_the_restore_will_read() {
    let volume = |name: &str| -> Option<Store> {
        Some(serde_json::from_value(json!({"volume": {"claimName": name}})).expect("a store"))
    };
    let store_for = |restore: &str| {
        let mut backup = backup(json!({}));
        backup.spec.store = volume("old");
        let annotations = backup.annotations_mut();
        annotations.insert(PRE_RESTORE_BACKUP_ANNOTATION.to_owned(), restore.to_owned());
        let step = with_observed_backup(&backup, None, "c1", |seen| next_backup_step(seen, at(1)));
        step.start.map(|it| it.store)
    };
    assert_eq!(store_for("c1/@latest"), volume("backups"));
    assert_eq!(store_for("c1/nightly"), volume("old"), "a named backup has not moved");
    assert_eq!(store_for("c0/@latest"), volume("old"), "a copy refers to an existing backup");
}

#[test]
fn a_backup_fails_if_the_cluster_id_changes() {
    let pending = backup(json!({"phase": "Pending", "clusterID": "c1"}));
    let step = with_observed_backup(&pending, None, "c2", |seen| next_backup_step(seen, at(1)));
    assert_eq!((step.status.phase, step.start), (BackupPhase::Failed, None));
    let recorded = decide(json!({}), None, 1).status.cluster_id;
    assert_eq!(recorded.as_deref(), Some("c1"));
}

#[test]
fn a_failed_pod_is_deleted_if_no_retry_can_start() {
    let backup = backup(json!({"phase": "Running", "attempts": 1, "clusterID": "c1"}));
    let step = with_observed_backup(&backup, failed_pod_state(10), "c1", |seen| {
        next_backup_step(&ObservedBackup { cluster: None, cluster_id: None, ..*seen }, at(20))
    });
    assert!(step.clean_up && step.start.is_none() && step.again.is_some(), "{step:?}");
}

#[test]
fn a_pod_that_cannot_start_is_deleted_with_its_cluster_and_one_that_runs_may_finish() {
    let backup = backup(json!({"phase": "Running", "attempts": 1, "clusterID": "c1"}));
    let is_deleted = |trouble: Option<&str>| {
        let state = AgentState::Running { trouble: trouble.map(str::to_owned) };
        let without_cluster = |seen: &ObservedBackup<'_>| {
            next_backup_step(&ObservedBackup { cluster: None, cluster_id: None, ..*seen }, at(6))
        };
        with_observed_backup(&backup, Some(state), "c1", without_cluster).clean_up
    };
    assert!(is_deleted(Some("CreateContainerConfigError")));
    assert!(!is_deleted(None));
}

#[test]
fn a_restore_supersedes_only_the_failed_backup_before_an_upgrade() {
    let superseded = |phase: &str, annotation: &str, id: &str| {
        let mut backup = backup(json!({"phase": phase, "clusterID": "c1"}));
        backup.annotations_mut().insert(annotation.to_owned(), "3.6.16".to_owned());
        let id = id.to_owned();
        let (backup, cluster_id) = (&backup, Some(&id));
        let seen = ObservedBackup {
            backup,
            cluster: None,
            cluster_id,
            pod: None,
            pod_lost_at: None,
            has_image: true,
        };
        is_obsolete_upgrade_backup(&seen)
    };
    assert!(superseded("Failed", PRE_UPGRADE_BACKUP_ANNOTATION, "c2"));
    assert!(!superseded("Failed", PRE_UPGRADE_BACKUP_ANNOTATION, "c1"));
    assert!(!superseded("Completed", PRE_UPGRADE_BACKUP_ANNOTATION, "c2"));
    assert!(!superseded("Failed", SCHEDULED_BACKUP_ANNOTATION, "c2"));
}
