//! Plans drills. A drill is a scheduled test that restores the latest backup into a temporary cluster and verifies it.
//!
//! Invariants: only one drill runs at a time. The drill's result is saved in the status before its temporary cluster is
//! deleted. If several scheduled times were missed, only one drill runs to catch up.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::Schedule;
use crate::{
    api::{DrillStatus, schedule::is_from_clock_jump},
    k8s::time::truncate_to_seconds,
    observe::{DrillCluster, ObservedBackupState},
};

/// Errors do not fail a restore test (drill) until it has run this long, because the backup store may be briefly down.
const DRILL_ERROR_GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(15);
/// The time limit for a whole restore test (drill). It is longer than the six-hour deadline of the pod that downloads
/// the backup, so that this pod times out first.
const DRILL_TIMEOUT: SignedDuration = SignedDuration::from_hours(7);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DrillStep {
    Wait,
    /// Start the restore test: create a single-member cluster from the named backup.
    Begin {
        backup: String,
    },
    /// Delete the temporary cluster of the restore test.
    CleanUp,
}

/// Returns the next step of the cluster's restore test (drill), and the drill status to write.
#[must_use]
pub(crate) fn plan_drill(
    backups: &ObservedBackupState,
    cluster: Option<&DrillCluster>,
    now: Timestamp,
) -> (DrillStep, DrillStatus) {
    let status = backups.drill.clone();
    let Some(cluster) = cluster else {
        let latest = backups.latest.as_ref().and_then(|it| it.name.clone());
        let (Some(time), Some(backup)) = (scheduled_time_of_due_drill(backups, now), latest) else {
            return (DrillStep::Wait, status);
        };
        let status = DrillStatus { scheduled: Some(Time(time)), ..status };
        return (DrillStep::Begin { backup }, status);
    };
    // The operator may have crashed after creating the cluster and before recording that in the status.
    let started = scheduled_time_of_due_drill(backups, cluster.created).map(Time);
    let status = DrillStatus { scheduled: started.or(status.scheduled), ..status };
    let is_recorded = status.backup.as_ref() == Some(&cluster.backup)
        && status
            .ended
            .as_ref()
            .is_some_and(|it| it.0 >= cluster.created && !is_from_clock_jump(it.0, now));
    // A drill with a future creation time would neither time out nor count as recorded.
    if cluster.terminating || is_recorded || is_from_clock_jump(cluster.created, now) {
        let step = if cluster.terminating { DrillStep::Wait } else { DrillStep::CleanUp };
        return (step, status);
    }
    let Some(result) = drill_verdict_if_finished(cluster, now) else {
        return (DrillStep::Wait, status);
    };
    (DrillStep::Wait, status_for_finished_drill(status, &cluster.backup, result, now))
}

/// Returns the status of a finished restore test (drill). `result` is `Ok(warning)` for a pass or `Err(reason)`.
#[must_use]
pub(crate) fn status_for_finished_drill(
    status: DrillStatus,
    backup: &str,
    result: Result<Option<String>, String>,
    now: Timestamp,
) -> DrillStatus {
    DrillStatus {
        scheduled: status.scheduled,
        backup: Some(backup.to_owned()),
        ended: Some(Time(truncate_to_seconds(now))),
        passed: Some(result.is_ok()),
        message: result.unwrap_or_else(Some),
    }
}

fn drill_verdict_if_finished(
    cluster: &DrillCluster,
    now: Timestamp,
) -> Option<Result<Option<String>, String>> {
    let age = now.duration_since(cluster.created);
    let given_up = match &cluster.trouble {
        Some(error) => (age >= DRILL_ERROR_GRACE_PERIOD).then(|| Err(error.clone())),
        None => (age >= DRILL_TIMEOUT).then(|| {
            Err(format!("the backup was not restored and verified within {DRILL_TIMEOUT:#}"))
        }),
    };
    cluster.compared.clone().or(given_up)
}

/// Returns the scheduled time of the restore test (drill) that is due at `now`, or `None` if no drill is due.
fn scheduled_time_of_due_drill(backups: &ObservedBackupState, now: Timestamp) -> Option<Timestamp> {
    let schedule: Schedule = backups.options.drill.as_ref()?.parse().ok()?;
    let last = backups.drill.scheduled.as_ref().map(|it| it.0).or(backups.since)?;
    schedule.last_at_or_before(now).filter(|time| *time > last || is_from_clock_jump(last, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::BackupOptions, observe::LatestBackup};

    fn at(text: &str) -> Timestamp {
        format!("2026-12-20T{text}Z").parse().expect("a time")
    }

    fn backups(drill: DrillStatus) -> ObservedBackupState {
        ObservedBackupState {
            options: BackupOptions { drill: Some("0 3 * * *".to_owned()), ..Default::default() },
            since: Some(at("01:00:00")),
            latest: Some(LatestBackup { name: Some("b".to_owned()), ..LatestBackup::default() }),
            drill,
            ..ObservedBackupState::default()
        }
    }

    fn cluster(
        compared: Option<Result<Option<String>, String>>,
        trouble: Option<&str>,
    ) -> DrillCluster {
        DrillCluster {
            uid: "u".to_owned(),
            backup: "b".to_owned(),
            created: at("03:00:10"),
            terminating: false,
            compared,
            trouble: trouble.map(str::to_owned),
        }
    }

    #[test]
    fn a_drill_starts_once_and_is_recorded_before_cleanup() {
        let none = DrillStatus::default();
        assert_eq!(drill_at(&none, None, "02:59:59").0, DrillStep::Wait);
        let (begin, started) = drill_at(&none, None, "03:00:05");
        assert_eq!(begin, DrillStep::Begin { backup: "b".to_owned() });
        assert_eq!(drill_at(&started, None, "03:00:20").0, DrillStep::Wait);
        let restored = cluster(Some(Ok(None)), None);
        // The operator crashed before it recorded the start of the drill.
        let (wait, recorded) = drill_at(&none, Some(&restored), "03:01:00");
        assert_eq!((wait, recorded.passed), (DrillStep::Wait, Some(true)));
        assert_eq!(recorded.scheduled, started.scheduled);
        assert_eq!(drill_at(&recorded, Some(&restored), "03:01:01").0, DrillStep::CleanUp);
        assert_eq!(drill_at(&recorded, None, "03:02:00").0, DrillStep::Wait);
    }

    fn drill_at(
        status: &DrillStatus,
        cluster: Option<&DrillCluster>,
        now: &str,
    ) -> (DrillStep, DrillStatus) {
        plan_drill(&backups(status.clone()), cluster, at(now))
    }

    #[test]
    fn a_failing_or_slow_drill_times_out() {
        let damaged = cluster(None, Some("backup b is damaged"));
        let passed = |now| drill_at(&DrillStatus::default(), Some(&damaged), now).1;
        assert_eq!(passed("03:15:00").passed, None);
        let failed = passed("03:15:10");
        assert_eq!(failed.passed, Some(false));
        assert_eq!(failed.message.as_deref(), Some("backup b is damaged"));
        let slow = cluster(None, None);
        let passed = |now| drill_at(&DrillStatus::default(), Some(&slow), now).1.passed;
        assert_eq!((passed("09:00:00"), passed("10:00:10")), (None, Some(false)));
    }

    #[test]
    fn a_drill_that_could_not_compare_says_so() {
        let restored = cluster(Some(Ok(Some("not compared".to_owned()))), None);
        let recorded = drill_at(&DrillStatus::default(), Some(&restored), "03:01:00").1;
        assert_eq!(recorded.passed, Some(true), "etcd started from the backup");
        assert_eq!(recorded.message.as_deref(), Some("not compared"));
    }

    #[test]
    fn drills_resume_after_a_clock_jump_is_corrected() {
        let future = at("03:00:00") + SignedDuration::from_hours(240);
        let jumped = DrillStatus { scheduled: Some(Time(future)), ..DrillStatus::default() };
        let jumped = status_for_finished_drill(jumped, "b", Ok(None), future);
        let (begin, started) = drill_at(&jumped, None, "03:00:05");
        assert_eq!(begin, DrillStep::Begin { backup: "b".to_owned() });
        let restored = cluster(Some(Ok(None)), None);
        let (wait, recorded) = drill_at(&started, Some(&restored), "03:01:00");
        assert_eq!((wait, recorded.ended.clone()), (DrillStep::Wait, Some(Time(at("03:01:00")))));
        assert_eq!(drill_at(&recorded, Some(&restored), "03:01:01").0, DrillStep::CleanUp);
        assert_eq!(drill_at(&recorded, None, "03:02:00").0, DrillStep::Wait);
    }

    #[test]
    fn a_drill_that_started_during_a_clock_jump_is_abandoned() {
        let running = DrillCluster { created: at("23:00:00"), ..cluster(None, None) };
        let (step, _) = drill_at(&DrillStatus::default(), Some(&running), "03:01:00");
        assert_eq!(step, DrillStep::CleanUp);
    }
}
