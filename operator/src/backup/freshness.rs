//! Computes the `BackedUp` condition and `status.backup`.
//!
//! The condition depends on the age of the latest backup, so it can change even when no Kubernetes object does.

use jiff::{SignedDuration, Span, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{Schedule, continuous};
use crate::{
    api::{BackupStatus, DrillStatus, schedule::describe_cron_error},
    observe::ObservedBackupState,
};

/// How long `BackedUp` stays true after two scheduled backups in a row were missed. Ignored if `spec.backup.maxAge` is
/// set.
const MISSED_BACKUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_hours(1);

/// The status, reason and message of the `BackedUp` condition.
type BackedUpCondition = (bool, &'static str, String);

/// Returns when a backup taken at `taken_at` becomes too old for the `BackedUp` condition, or `None` if it never does.
fn time_when_backup_becomes_stale(
    backups: &ObservedBackupState,
    taken_at: Timestamp,
) -> Option<Timestamp> {
    if let Some(age) = &backups.options.max_age {
        // Validation rejects values that do not parse.
        let age = age.parse::<Span>().ok()?;
        let age = age.to_duration(jiff::SpanRelativeTo::days_are_24_hours());
        return taken_at.checked_add(age.ok()?).ok();
    }
    let schedule: Schedule = backups.options.schedule.as_ref()?.parse().ok()?;
    let second = schedule.next_after(schedule.next_after(taken_at)?)?;
    second.checked_add(MISSED_BACKUP_GRACE_PERIOD).ok()
}

/// Returns the `BackedUp` condition as (status, reason, message), or `None` if no backups or drills are scheduled.
#[must_use]
pub fn backed_up_condition(
    backups: &ObservedBackupState,
    now: Timestamp,
) -> Option<(bool, &'static str, String)> {
    let options = &backups.options;
    let schedules = [("schedule", &options.schedule), ("drill", &options.drill)];
    let invalid = schedules.into_iter().find_map(|(field, text)| {
        let text = text.as_ref()?;
        match text.parse::<Schedule>() {
            Ok(schedule) => schedule.never_fires().then(|| {
                format!(
                    "spec.backup.{field} {text:?} never fires, because the date does not \
                     exist. Choose a day that exists in the scheduled month"
                )
            }),
            Err(_) => Some(format!(
                "spec.backup.{field} {text:?} is not a valid cron schedule. To fix this, {}",
                describe_cron_error(text)
            )),
        }
    });
    if let Some(message) = invalid {
        return Some((false, "InvalidSchedule", message));
    }
    let fresh = match freshness_condition(backups, now) {
        Some(missing @ (false, ..)) => return Some(missing),
        fresh => fresh,
    };
    let fresh = match continuous::continuous_backup_status_reason_message(backups, now) {
        Some(behind @ (false, ..)) => return Some(behind),
        Some(continuous) => Some(continuous),
        None => fresh.map(|(holds, reason, message)| match continuous::describe_stall(backups) {
            Some(stall) => (holds, reason, format!("{message}, but {stall}")),
            None => (holds, reason, message),
        }),
    };
    condition_for_failed_drill(backups)
        .or_else(|| Some(with_restore_drill_warning(backups, fresh?)))
}

fn with_restore_drill_warning(
    backups: &ObservedBackupState,
    (is_backed_up, reason, mut message): BackedUpCondition,
) -> BackedUpCondition {
    let drill = backups.options.drill.as_ref().map(|_| &backups.drill);
    if let Some(warning) = drill.and_then(|it| it.message.as_ref()) {
        message =
            format!("{message}. The last drill (restore test) ended with a warning: {warning}");
    }
    (is_backed_up, reason, message)
}

fn condition_for_failed_drill(backups: &ObservedBackupState) -> Option<BackedUpCondition> {
    let drill = &backups.drill;
    backups.options.drill.as_ref()?;
    let backup = drill.backup.as_ref().filter(|_| drill.passed == Some(false))?;
    let why = drill.message.as_deref().unwrap_or_default();
    let message = format!("the drill (restore test) of backup {backup} failed: {why}");
    Some((false, "DrillFailed", message))
}

fn freshness_condition(backups: &ObservedBackupState, now: Timestamp) -> Option<BackedUpCondition> {
    let latest = backups.latest.clone().unwrap_or_default();
    // A working archiver has found a full backup of the current data in the store.
    let found = continuous::working_archiver(backups).and(latest.name.as_deref().zip(latest.time));
    let usable = backups.usable_backup().or(found);
    let last = usable.map(|(_, time)| time).or(backups.since)?;
    let until = time_when_backup_becomes_stale(backups, last)?;
    let failing = latest.failing.as_ref().map(|(_, why)| why);
    let Some((name, _)) = usable else {
        let note = match failing {
            Some(why) => format!(". Reason: {why}"),
            None if latest.name.is_some() => {
                ". To take one, run `kubectl etcd backup CLUSTER`".to_owned()
            }
            None if now < until => ", which is normal for a new cluster".to_owned(),
            None => String::new(),
        };
        let message = match latest.name {
            Some(_) => format!(
                "spec.backup.store has no backup of the current data yet. The existing backups are \
                 in another store, or from before a restore or quorum recovery{note}"
            ),
            None => format!("there is no backup of this cluster yet{note}"),
        };
        return Some((false, ObservedBackupState::NO_BACKUP_REASON, message));
    };
    let because = failing
        .map(|why| format!(". A new backup has not completed. Reason: {why}"))
        .unwrap_or_default();
    if now < until {
        let message = format!("backup {name} has every write up to {last}{because}");
        return Some((true, "Fresh", message));
    }
    let message = format!("the latest backup, {name}, is too old. It was taken at {last}{because}");
    Some((false, "TooOld", message))
}

#[must_use]
pub fn backup_status(backups: &ObservedBackupState) -> BackupStatus {
    let latest = backups.latest.clone().unwrap_or_default();
    let scheduled = backups.scheduled;
    let schedule = backups.options.schedule.as_deref().map(str::parse::<Schedule>);
    let schedule_and_last = schedule.and_then(Result::ok).zip(scheduled.or(backups.since));
    let next = schedule_and_last.and_then(|(schedule, last)| schedule.next_after(last));
    BackupStatus {
        last: latest.name,
        time: latest.time.map(Time),
        revision: latest.revision,
        scheduled: scheduled.map(Time),
        next: next.map(Time),
        drill: Some(backups.drill.clone()).filter(|it| *it != DrillStatus::default()),
        continuous: continuous::continuous_backup_status(backups),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::BackupOptions, observe::LatestBackup};

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    fn condition_at(
        schedule: Option<&str>,
        max_age: Option<&str>,
        now: &str,
    ) -> Option<(bool, &'static str)> {
        let backups = |latest| ObservedBackupState {
            options: BackupOptions {
                schedule: schedule.map(str::to_owned),
                max_age: max_age.map(str::to_owned),
                ..BackupOptions::default()
            },
            since: Some(at("2026-12-18T00:00:00Z")),
            latest,
            ..ObservedBackupState::default()
        };
        let (name, time) = (Some("b".to_owned()), Some(at("2026-12-18T09:00:00Z")));
        let latest = LatestBackup { name, time, ..LatestBackup::default() };
        let never = backed_up_condition(&backups(None), at(now)).map(|it| it.0);
        assert_ne!(never, Some(true));
        backed_up_condition(&backups(Some(latest)), at(now))
            .map(|(holds, reason, _)| (holds, reason))
    }

    #[test]
    fn a_backup_is_too_old_an_hour_after_the_second_missing_one() {
        // On weekdays only, and this is a Friday: Monday's and Tuesday's are missing.
        let weekdays = Some("0 9 * * 1-5");
        let check = |now| condition_at(weekdays, None, now);
        assert_eq!(check("2026-12-22T09:59:59Z"), Some((true, "Fresh")));
        assert_eq!(check("2026-12-22T10:00:00Z"), Some((false, "TooOld")));
        let check = |now| condition_at(weekdays, Some("1d12h"), now);
        assert_eq!(check("2026-12-19T20:00:00Z"), Some((true, "Fresh")));
        assert_eq!(check("2026-12-19T21:00:00Z"), Some((false, "TooOld")));
        assert_eq!(condition_at(None, None, "2027-12-19T21:00:00Z"), None);
        let six = condition_at(Some("0 0 9 * * *"), None, "2026-12-18T10:00:00Z");
        assert_eq!(six, Some((false, "InvalidSchedule")));
    }

    #[test]
    fn a_schedule_or_drill_that_never_fires_is_reported() {
        let now = "2026-12-18T10:00:00Z";
        assert_eq!(condition_at(Some("0 2 31 6 *"), None, now), Some((false, "InvalidSchedule")));
        assert_eq!(condition_at(Some("0 2 29 2 *"), None, now), Some((true, "Fresh")));
        let mut backups = ObservedBackupState::default();
        backups.options.drill = Some("0 0 30 2 *".to_owned());
        let (_, _, message) = backed_up_condition(&backups, at(now)).expect("a condition");
        assert!(message.starts_with("spec.backup.drill \"0 0 30 2 *\" never fires"), "{message}");
    }
}
