//! The status of continuous backup promises only what the store has.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::{
    api::ContinuousStatus,
    backup::{backed_up_condition, backup_status},
    observe::{LogArchiverPodView, ObservedBackupState},
    plan::{Task, plan},
};

use crate::{
    backups::{HEALTHY_CLUSTER, with_continuous_backup},
    sketch::NOW,
};

fn ago(minutes: i64) -> Timestamp {
    NOW - SignedDuration::from_mins(minutes)
}

fn archiver() -> LogArchiverPodView {
    LogArchiverPodView { made_from: Some("now".into()), ..LogArchiverPodView::default() }
}

/// A cluster with a backup of an hour ago, whose status promises the last 600 minutes, and the last 300 without a break.
fn backups_with(archiver: Option<LogArchiverPodView>) -> ObservedBackupState {
    let mut backups = with_continuous_backup(HEALTHY_CLUSTER, archiver).1.backups.expect("backups");
    backups.latest.as_mut().expect("a backup").time = Some(ago(60));
    backups.log.known = status(true, 600, 300);
    backups
}

fn status(following: bool, since: i64, uninterrupted: i64) -> ContinuousStatus {
    let [since, uninterrupted_since] = [since, uninterrupted].map(|it| Some(Time(ago(it))));
    ContinuousStatus { following, since, uninterrupted_since }
}

#[test]
fn the_status_has_the_window_that_the_archiver_reports() {
    let reporting = |since, uninterrupted| LogArchiverPodView {
        window_start: Some(ago(since)),
        uninterrupted_since: Some(ago(uninterrupted)),
        ..archiver()
    };
    for (pod, expected) in [
        (Some(reporting(600, 10)), status(true, 600, 10)),
        // Files were deleted or pruned.
        (Some(reporting(60, 300)), status(true, 60, 60)),
        // The operator cannot reach the archiver.
        (Some(archiver()), status(true, 600, 300)),
        (
            Some(LogArchiverPodView { ready_since: Some(ago(5)), ..archiver() }),
            status(true, 600, 5),
        ),
        (None, status(false, 600, 300)),
    ] {
        assert_eq!(backup_status(&backups_with(pod)).continuous, Some(expected));
    }
    let condition = backed_up_condition(&backups_with(Some(reporting(600, 10))), NOW);
    let message = condition.expect("a condition").2;
    let promise =
        format!("any time after {}, and to earlier times back to {} unless", ago(10), ago(600));
    assert!(message.contains(&promise), "{message}");
}

#[test]
fn a_stall_is_in_the_message_before_the_condition_turns_false() {
    let stalled = LogArchiverPodView { silent_since: Some(ago(1)), ..archiver() };
    let mut backups = backups_with(Some(stalled));
    for known in [backups.log.known.clone(), ContinuousStatus::default()] {
        backups.log.known = known;
        let (holds, _, message) = backed_up_condition(&backups, NOW).expect("a condition");
        assert!(holds && message.contains(&format!("stalled at {}", ago(1))), "{message}");
        assert!(!message.contains("are archived"), "{message}");
    }
}

#[test]
fn backups_of_another_history_or_store_promise_nothing() {
    let outdated = LogArchiverPodView { made_from: Some("before".into()), ..archiver() };
    for pod in [None, Some(outdated)] {
        let backups = ObservedBackupState { is_latest_unusable: true, ..backups_with(pod) };
        let (holds, reason, _) = backed_up_condition(&backups, NOW).expect("a condition");
        assert_eq!((holds, reason), (false, "NeverYet"));
        assert_eq!(backup_status(&backups).continuous, Some(ContinuousStatus::default()));
    }
}

#[test]
fn an_archiver_is_replaced_only_if_it_stays_unreachable() {
    for (is_unreachable, minutes, is_replaced) in
        [(true, 1, false), (true, 2, true), (false, 2, false)]
    {
        let pod =
            LogArchiverPodView { is_unreachable, silent_since: Some(ago(minutes)), ..archiver() };
        let (desired, observed) = with_continuous_backup(HEALTHY_CLUSTER, Some(pod));
        let tasks = plan(&desired, &observed, NOW).tasks;
        assert_eq!(matches!(tasks[..], [Task::EndFollower { .. }]), is_replaced, "{tasks:?}");
    }
}
