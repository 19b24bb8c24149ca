//! Tests the planner's tasks for backups, restore drills and the log archiver.

use jiff::{SignedDuration, Timestamp};
use operator::{
    api::{BackupOptions, BackupStatus, Continuous},
    observe::{Backups, BeforeUpgrade, DrillCluster, Follower, Latest, Observed},
    plan::plan,
    validate::Desired,
};

use crate::sketch::{NOW, read};

/// Sketch of three healthy, up-to-date members.
const SETTLED: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

/// Builds a cluster with a daily backup and drill at the given hours. The test clock reads 08:00.
pub fn with_backups(sketch: &str, backup_at: u8, drill_at: u8) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    observed.backups = Some(Backups {
        options: BackupOptions {
            schedule: Some(format!("0 {backup_at} * * *")),
            drill: Some(format!("0 {drill_at} * * *")),
            ..BackupOptions::default()
        },
        since: Some(NOW - SignedDuration::from_mins(1)),
        latest: Some(Latest { name: Some("b".into()), ..Latest::default() }),
        ..Backups::default()
    });
    (desired, observed)
}

fn tasks(desired: &Desired, observed: &Observed) -> Vec<String> {
    plan(desired, observed, NOW).tasks.iter().map(ToString::to_string).collect()
}

fn drill_of(created: Timestamp) -> DrillCluster {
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
fn a_backup_of_the_schedule_is_asked_for_once() {
    let (mut desired, mut observed) = with_backups(SETTLED, 8, 9);
    let due =
        "create EtcdBackup demo-20270115-0800: the schedule asks for one of 2027-01-15T08:00:00Z";
    assert_eq!(tasks(&desired, &observed), [due]);
    desired.deleting = true;
    assert_eq!(tasks(&desired, &observed), [""; 0]);
    desired.deleting = false;
    observed.backups.as_mut().expect("backups").scheduled = Some(NOW);
    assert_eq!(tasks(&desired, &observed), [""; 0]);
    let (desired, observed) = with_backups("want 3 on 3.5.21", 8, 9);
    assert_eq!(tasks(&desired, &observed), [""; 0], "there is nothing to back up yet");
}

#[test]
fn an_upgrade_has_the_backup_made_that_it_waits_for() {
    let (desired, mut observed) = with_backups(SETTLED, 9, 9);
    let backups = observed.backups.as_mut().expect("backups");
    backups.before_upgrade = Some("up".into());
    let due = "create EtcdBackup up: members go to another minor release of etcd after it";
    assert_eq!(tasks(&desired, &observed), [due]);
    let made = BeforeUpgrade { created: NOW, is_complete: false };
    let backups = observed.backups.as_mut().expect("backups");
    backups.latest.as_mut().expect("one").upgrades.insert("up".into(), made);
    assert_eq!(tasks(&desired, &observed), [""; 0]);
}

#[test]
fn a_drill_begins_once_members_run_what_they_are_to_run() {
    let begin = "create EtcdCluster demo-drill, to prove that EtcdBackup b can be restored";
    let (desired, observed) = with_backups(SETTLED, 9, 8);
    assert_eq!(tasks(&desired, &observed), [begin]);
    let outdated = SETTLED.replace("demo-2 voter", "demo-2 voter outdated");
    let (desired, observed) = with_backups(&outdated, 9, 8);
    assert_eq!(tasks(&desired, &observed), [""; 0]);
}

#[test]
fn how_a_drill_went_is_told_before_its_cluster_goes() {
    let (desired, mut observed) = with_backups(SETTLED, 9, 8);
    observed.drill = Some(DrillCluster { compared: Some(Ok(None)), ..drill_of(NOW) });
    let planned = plan(&desired, &observed, NOW).tasks;
    let [operator::plan::Task::RecordDrill(status)] = &planned[..] else {
        panic!("{planned:?}");
    };
    assert_eq!((status.passed, status.backup.as_deref()), (Some(true), Some("b")));
    observed.backups.as_mut().expect("backups").drill = status.clone();
    let end = "delete EtcdCluster demo-drill: its drill is over";
    assert_eq!(tasks(&desired, &observed), [end]);
    // The user disables backups.
    observed.drill = Some(drill_of(NOW));
    observed.backups = None;
    assert_eq!(tasks(&desired, &observed), [end]);
    observed.drill.as_mut().expect("a drill").terminating = true;
    assert_eq!(tasks(&desired, &observed), [""; 0]);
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
        observed.proves = Some("b".into());
        observed.status.backup = tells.then(BackupStatus::default);
        let compare = "compare the keys with those of EtcdBackup b";
        let expected: Vec<&str> = is_compared.then_some(compare).into_iter().collect();
        assert_eq!(tasks(&desired, &observed), expected, "{sketch}");
    }
}

/// Builds a cluster with continuous backup enabled and the given log archiver pod.
fn followed(sketch: &str, follower: Option<Follower>) -> (Desired, Observed) {
    let (desired, mut observed) = with_backups(sketch, 9, 9);
    let backups = observed.backups.as_mut().expect("backups");
    backups.options.continuous = Some(Continuous::default());
    backups.log.made_from = Some("now".into());
    backups.log.follower = follower;
    (desired, observed)
}

#[test]
fn every_write_is_stored_by_one_pod() {
    let follower = |made_from: &str| Follower {
        uid: "f".into(),
        made_from: Some(made_from.into()),
        ..Follower::default()
    };
    let planned = |sketch: &str, follower| {
        let (desired, observed) = followed(sketch, follower);
        tasks(&desired, &observed)
    };
    let make = "create pod demo-follow: it stores every write";
    let end = "delete pod demo-follow: it is not the one that is to store every write";
    assert_eq!(planned(SETTLED, None), [make]);
    assert_eq!(planned("want 3 on 3.5.21", None), [""; 0], "the cluster is not bootstrapped yet");
    assert_eq!(planned(SETTLED, Some(follower("now"))), [""; 0]);
    assert_eq!(planned(SETTLED, Some(follower("before"))), [end]);
    let evicted = Follower { is_over: true, ..follower("now") };
    assert_eq!(planned(SETTLED, Some(evicted)), [end]);
    let goes = |by| Follower { gone_by: Some(by), ..follower("now") };
    assert_eq!(planned(SETTLED, Some(goes(NOW))), [""; 0]);
    let lost = goes(NOW - SignedDuration::from_mins(1));
    assert_eq!(planned(SETTLED, Some(lost)), [end], "its node does not answer");
    // The user disables continuous backup.
    let (desired, mut observed) = with_backups(SETTLED, 9, 9);
    observed.unwanted_follower = Some(follower("now"));
    assert_eq!(tasks(&desired, &observed), [end]);
}

#[test]
fn a_follower_that_cannot_go_on_gets_one_full_backup() {
    let asked = NOW - SignedDuration::from_secs(20);
    let lost = Follower {
        made_from: Some("now".into()),
        wants_backup: Some(asked),
        ..Follower::default()
    };
    let (desired, mut observed) = followed(SETTLED, Some(lost));
    let due =
        "create EtcdBackup demo-log-20270115-075940: whoever stores every write goes on from it";
    assert_eq!(tasks(&desired, &observed), [due]);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
    latest.begun = Some(("demo-log-20270115-075940".into(), 1));
    assert_eq!(tasks(&desired, &observed), [""; 0]);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
    (latest.begun, latest.completed) = (None, Some(NOW));
    let end = "delete pod demo-follow: it is not the one that is to store every write";
    assert_eq!(tasks(&desired, &observed), [end], "a new pod avoids the restart backoff");
}

#[test]
fn an_agent_that_writes_the_log_during_its_backup_is_not_restarted() {
    let ago = |minutes| Some(NOW - SignedDuration::from_mins(minutes));
    let running = Follower {
        made_from: Some("now".into()),
        wants_backup: ago(10),
        ip: Some("10.0.0.1".into()),
        ..Follower::default()
    };
    let planned = |created, completed| {
        let (desired, mut observed) = followed(SETTLED, Some(running.clone()));
        let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
        (latest.time, latest.completed) = (ago(created), ago(completed));
        tasks(&desired, &observed)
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
        let lost = Follower {
            made_from: Some("now".into()),
            wants_backup: Some(NOW),
            ..Follower::default()
        };
        let (desired, mut observed) = followed(SETTLED, Some(lost));
        let backups = observed.backups.as_mut().expect("backups");
        backups.since = Some(NOW - SignedDuration::from_hours(100));
        let latest = backups.latest.as_mut().expect("one");
        let completed = NOW - SignedDuration::from_secs(minutes_ago * 60 + 1);
        latest.completed = Some(completed);
        latest.for_log =
            (1..=in_a_row).map(|it| completed - SignedDuration::from_mins(it)).collect();
        tasks(&desired, &observed).iter().any(|it| it.starts_with("create EtcdBackup demo-log-"))
    };
    assert!(is_planned(1, 0));
    for (in_a_row, minutes) in [(2, 1), (3, 2), (7, 32), (50, 360)] {
        assert!(!is_planned(in_a_row, minutes - 1), "{in_a_row}");
        assert!(is_planned(in_a_row, minutes), "{in_a_row}");
    }
}

#[test]
fn a_backup_request_that_was_lost_with_its_pod_is_made_up_for() {
    let ago = |minutes| Some(NOW - SignedDuration::from_mins(minutes));
    let is_planned = |silent_minutes, backup_minutes| {
        let waiting = Follower {
            made_from: Some("now".into()),
            silent_since: ago(silent_minutes),
            ip: Some("10.0.0.1".into()),
            ..Follower::default()
        };
        let (desired, mut observed) = followed(SETTLED, Some(waiting));
        let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("one");
        latest.time = ago(backup_minutes);
        tasks(&desired, &observed).iter().any(|it| it.starts_with("create EtcdBackup demo-log-"))
    };
    assert_eq!([is_planned(1, 9), is_planned(3, 9), is_planned(3, 2)], [false, true, false]);
}
