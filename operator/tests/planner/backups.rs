//! Tests the planner's tasks for backups, restore drills and the log archiver.

use jiff::{SignedDuration, Timestamp};
use operator::{
    api::{BackupOptions, BackupStatus, Continuous},
    observe::{
        DrillCluster, LatestBackup, LogArchiverPodView, Observed, ObservedBackupState,
        PreUpgradeBackup,
    },
    plan::plan,
    validate::Desired,
};

use crate::sketch::{NOW, read};

/// Sketch of three healthy, up-to-date members.
pub(crate) const HEALTHY_CLUSTER: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

/// Builds a cluster with a daily backup and drill at the given hours. The test clock reads 08:00.
pub(crate) fn with_backups(sketch: &str, backup_at: u8, drill_at: u8) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    observed.backups = Some(ObservedBackupState {
        options: BackupOptions {
            schedule: Some(format!("0 {backup_at} * * *")),
            drill: Some(format!("0 {drill_at} * * *")),
            ..BackupOptions::default()
        },
        since: Some(NOW - SignedDuration::from_mins(1)),
        latest: Some(LatestBackup { name: Some("b".into()), ..LatestBackup::default() }),
        ..ObservedBackupState::default()
    });
    (desired, observed)
}

fn planned_tasks(desired: &Desired, observed: &Observed) -> Vec<String> {
    plan(desired, observed, NOW).tasks.iter().map(ToString::to_string).collect()
}

fn drill_cluster(created: Timestamp) -> DrillCluster {
    DrillCluster {
        uid: "d".into(),
        backup: "b".into(),
        created,
        terminating: false,
        compared: None,
        trouble: None,
    }
}

#[test]
fn scheduled_backup_is_created_once() {
    let (mut desired, mut observed) = with_backups(HEALTHY_CLUSTER, 8, 9);
    let due = "create EtcdBackup demo-20270115-0800: it is scheduled for 2027-01-15T08:00:00Z";
    assert_eq!(planned_tasks(&desired, &observed), [due]);
    desired.deleting = true;
    assert_eq!(planned_tasks(&desired, &observed), [""; 0]);
    desired.deleting = false;
    observed.backups.as_mut().expect("backups").scheduled = Some(NOW);
    assert_eq!(planned_tasks(&desired, &observed), [""; 0]);
    let (desired, observed) = with_backups("want 3 on 3.5.21", 8, 9);
    assert_eq!(planned_tasks(&desired, &observed), [""; 0], "there is nothing to back up yet");
}

#[test]
fn a_failed_backup_after_a_restore_is_repeated_with_a_growing_delay() {
    let ago = |hours| NOW - SignedDuration::from_hours(hours);
    for (restored, failed, suffix) in
        [(1, 1, ":"), (2, 2, "-2701150600:"), (8, 3, ":"), (8, 4, "-2701150400:"), (1, 9, ":")]
    {
        let (desired, mut observed) = with_backups(HEALTHY_CLUSTER, 9, 9);
        let restore = serde_json::json!({"request": "1/b", "phase": "Completed", "requestedAt": ago(restored)});
        observed.status.restore = Some(serde_json::from_value(restore).expect("a status"));
        let backups = observed.backups.as_mut().expect("backups");
        backups.latest.as_mut().expect("a backup").failing =
            Some((ago(failed), "no bucket".into()));
        let id = observed.status.cluster_id.as_ref().expect("an ID");
        let expected = format!("create EtcdBackup demo-restored-{id:.8}{suffix}");
        let tasks = planned_tasks(&desired, &observed);
        assert!(tasks.iter().any(|it| it.starts_with(&expected)), "{expected} {tasks:?}");
    }
}

#[test]
fn upgrade_creates_its_pre_upgrade_backup() {
    let (desired, mut observed) = with_backups(HEALTHY_CLUSTER, 9, 9);
    let backups = observed.backups.as_mut().expect("backups");
    backups.before_upgrade = Some("up".into());
    let due = "create EtcdBackup up: a backup is required before etcd's minor version changes";
    assert_eq!(planned_tasks(&desired, &observed), [due]);
    let made = PreUpgradeBackup { created: NOW, is_complete: false };
    let backups = observed.backups.as_mut().expect("backups");
    backups.latest.as_mut().expect("one").upgrades.insert("up".into(), made);
    assert_eq!(planned_tasks(&desired, &observed), [""; 0]);
}

#[test]
fn drill_starts_once_members_are_up_to_date() {
    let begin = "create EtcdCluster demo-drill, to prove that EtcdBackup b can be restored";
    let (desired, observed) = with_backups(HEALTHY_CLUSTER, 9, 8);
    assert_eq!(planned_tasks(&desired, &observed), [begin]);
    let outdated = HEALTHY_CLUSTER.replace("demo-2 voter", "demo-2 voter outdated");
    let (desired, observed) = with_backups(&outdated, 9, 8);
    assert_eq!(planned_tasks(&desired, &observed), [""; 0]);
}

#[test]
fn drill_result_is_recorded_before_its_cluster_is_deleted() {
    let (desired, mut observed) = with_backups(HEALTHY_CLUSTER, 9, 8);
    observed.drill = Some(DrillCluster { compared: Some(Ok(None)), ..drill_cluster(NOW) });
    let planned = plan(&desired, &observed, NOW).tasks;
    let [operator::plan::Task::RecordDrill(status)] = &planned[..] else {
        panic!("{planned:?}");
    };
    assert_eq!((status.passed, status.backup.as_deref()), (Some(true), Some("b")));
    observed.backups.as_mut().expect("backups").drill = status.clone();
    let end = "delete EtcdCluster demo-drill: the restore test that used it has finished";
    assert_eq!(planned_tasks(&desired, &observed), [end]);
    // The user disables backups.
    observed.drill = Some(drill_cluster(NOW));
    observed.backups = None;
    assert_eq!(planned_tasks(&desired, &observed), [end]);
    observed.drill.as_mut().expect("a drill").terminating = true;
    assert_eq!(planned_tasks(&desired, &observed), [""; 0]);
}

#[test]
fn the_cluster_of_a_drill_is_compared_once_it_serves() {
    let serves = "want 1 on 3.5.21 bootstrapped\n demo-0 leader";
    for (sketch, tells, is_compared) in [
        (serves, false, true),
        (serves, true, false),
        ("want 1 on 3.5.21 bootstrapped\n demo-0 voter down\n membership unknown", false, false),
    ] {
        let (desired, mut observed) = read(sketch);
        observed.backup_under_test = Some("b".into());
        observed.status.backup = tells.then(BackupStatus::default);
        let compare = "compare the restored keys with those of EtcdBackup b";
        let expected: Vec<&str> = is_compared.then_some(compare).into_iter().collect();
        assert_eq!(planned_tasks(&desired, &observed), expected, "{sketch}");
    }
}

/// Builds a cluster with continuous backup enabled and the given log archiver pod.
pub(crate) fn with_continuous_backup(
    sketch: &str,
    follower: Option<LogArchiverPodView>,
) -> (Desired, Observed) {
    let (desired, mut observed) = with_backups(sketch, 9, 9);
    let backups = observed.backups.as_mut().expect("backups");
    backups.options.continuous = Some(Continuous::default());
    backups.log.made_from = Some("now".into());
    backups.log.follower = follower;
    (desired, observed)
}

#[test]
fn continuous_backup_runs_one_archiver_pod() {
    let follower = |made_from: &str| LogArchiverPodView {
        uid: "f".into(),
        made_from: Some(made_from.into()),
        ..LogArchiverPodView::default()
    };
    let planned = |sketch: &str, follower| {
        let (desired, observed) = with_continuous_backup(sketch, follower);
        planned_tasks(&desired, &observed)
    };
    let make = "create pod demo-follow to archive writes for continuous backup";
    let end = "delete the continuous backup pod demo-follow, which is outdated, unreachable or no longer needed";
    assert_eq!(planned(HEALTHY_CLUSTER, None), [make]);
    assert_eq!(planned("want 3 on 3.5.21", None), [""; 0], "the cluster is not bootstrapped yet");
    assert_eq!(planned(HEALTHY_CLUSTER, Some(follower("now"))), [""; 0]);
    assert_eq!(planned(HEALTHY_CLUSTER, Some(follower("before"))), [end]);
    let evicted = |created| LogArchiverPodView { outdated_since: Some(created), ..follower("now") };
    assert_eq!(planned(HEALTHY_CLUSTER, Some(evicted(NOW))), [""; 0]);
    assert_eq!(planned(HEALTHY_CLUSTER, Some(evicted(NOW - SignedDuration::from_mins(1)))), [end]);
    let goes = |by| LogArchiverPodView { gone_by: Some(by), ..follower("now") };
    assert_eq!(planned(HEALTHY_CLUSTER, Some(goes(NOW))), [""; 0]);
    let lost = goes(NOW - SignedDuration::from_mins(1));
    assert_eq!(planned(HEALTHY_CLUSTER, Some(lost)), [end], "its node does not answer");
    // The user disables continuous backup.
    let (desired, mut observed) = with_backups(HEALTHY_CLUSTER, 9, 9);
    observed.leftover_log_archiver = Some(follower("now"));
    assert_eq!(planned_tasks(&desired, &observed), [end]);
}

#[test]
fn archiver_that_cannot_resume_gets_one_full_backup() {
    let asked = NOW - SignedDuration::from_secs(20);
    let lost = LogArchiverPodView {
        made_from: Some("now".into()),
        wants_backup: Some(asked),
        ..LogArchiverPodView::default()
    };
    let (desired, mut observed) = with_continuous_backup(HEALTHY_CLUSTER, Some(lost));
    let due =
        "create EtcdBackup demo-log-20270115-075940: continuous backup needs a new base backup";
    assert_eq!(planned_tasks(&desired, &observed), [due]);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
    latest.begun = Some(("demo-log-20270115-075940".into(), 1));
    assert_eq!(planned_tasks(&desired, &observed), [""; 0]);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
    (latest.begun, latest.completed) = (None, Some(NOW));
    let end = "delete the continuous backup pod demo-follow, which is outdated, unreachable or no longer needed";
    assert_eq!(planned_tasks(&desired, &observed), [end], "a new pod avoids the restart backoff");
}

#[test]
fn an_agent_that_writes_the_log_during_its_backup_is_not_restarted() {
    let ago = |minutes| Some(NOW - SignedDuration::from_mins(minutes));
    let running = LogArchiverPodView {
        made_from: Some("now".into()),
        wants_backup: ago(10),
        ip: Some("10.0.0.1".into()),
        ..LogArchiverPodView::default()
    };
    let planned = |created, completed| {
        let (desired, mut observed) =
            with_continuous_backup(HEALTHY_CLUSTER, Some(running.clone()));
        let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
        (latest.time, latest.completed) = (ago(created), ago(completed));
        planned_tasks(&desired, &observed)
    };
    assert_eq!(planned(9, 5), [""; 0]);
    assert_eq!(planned(11, 1), [""; 0], "an earlier backup may be enough");
    assert!(
        planned(11, 2)[0].starts_with("create EtcdBackup demo-log-"),
        "the earlier backup was not enough"
    );
}

#[test]
fn backups_for_the_log_back_off() {
    let is_planned = |in_a_row: i64, minutes_ago: i64| {
        let lost = LogArchiverPodView {
            made_from: Some("now".into()),
            wants_backup: Some(NOW),
            ..LogArchiverPodView::default()
        };
        let (desired, mut observed) = with_continuous_backup(HEALTHY_CLUSTER, Some(lost));
        let backups = observed.backups.as_mut().expect("backups");
        backups.since = Some(NOW - SignedDuration::from_hours(100));
        let latest = backups.latest.as_mut().expect("one");
        let completed = NOW - SignedDuration::from_secs(minutes_ago * 60 + 1);
        latest.completed = Some(completed);
        latest.for_log =
            (1..=in_a_row).map(|it| completed - SignedDuration::from_mins(it)).collect();
        planned_tasks(&desired, &observed)
            .iter()
            .any(|it| it.starts_with("create EtcdBackup demo-log-"))
    };
    assert!(is_planned(1, 0));
    for (in_a_row, minutes) in [(2, 1), (3, 2), (7, 32), (50, 360)] {
        assert!(!is_planned(in_a_row, minutes - 1), "{in_a_row}");
        assert!(is_planned(in_a_row, minutes), "{in_a_row}");
    }
}

#[test]
fn backup_request_lost_with_its_pod_is_recreated() {
    let ago = |minutes| Some(NOW - SignedDuration::from_mins(minutes));
    let is_planned = |silent_minutes, backup_minutes| {
        let waiting = LogArchiverPodView {
            made_from: Some("now".into()),
            silent_since: ago(silent_minutes),
            ip: Some("10.0.0.1".into()),
            ..LogArchiverPodView::default()
        };
        let (desired, mut observed) = with_continuous_backup(HEALTHY_CLUSTER, Some(waiting));
        let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
        latest.time = ago(backup_minutes);
        planned_tasks(&desired, &observed)
            .iter()
            .any(|it| it.starts_with("create EtcdBackup demo-log-"))
    };
    assert_eq!([is_planned(1, 9), is_planned(3, 9), is_planned(3, 2)], [false, true, false]);
}

#[test]
fn a_pre_upgrade_backup_is_repeated_only_while_all_members_are_healthy() {
    for (is_repeat, is_healthy, backups_started) in
        [(true, true, 1), (true, false, 0), (false, false, 1)]
    {
        let (desired, mut observed) = with_backups(HEALTHY_CLUSTER, 9, 9);
        let backups = observed.backups.as_mut().expect("backups");
        backups.before_upgrade = Some("up".into());
        backups.is_upgrade_backup_repeated = is_repeat;
        observed.status.members.iter_mut().for_each(|it| it.healthy = true);
        observed.status.members[2].healthy = is_healthy;
        let tasks = planned_tasks(&desired, &observed);
        assert_eq!(tasks.len(), backups_started, "repeat: {is_repeat}, healthy: {is_healthy}");
    }
}
