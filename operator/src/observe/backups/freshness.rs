//! An in-place restore first backs up the current data, and then stops the members. This module decides whether that
//! backup is recent enough for the members to be stopped.
//!
//! Invariants: a backup's age is measured from the creation of its EtcdBackup, because the snapshot may lack writes
//! made during the upload. Time in which the cluster accepts no writes does not count towards the age.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::{
    api::{EtcdBackup, EtcdClusterStatus},
    cluster::quorum::quorum_size,
    observe::Observed,
};

/// Before an in-place restore, the operator backs up the current data. This is how old that backup may be when the
/// operator begins to stop the members. The limit exists because writes made after the backup began may be lost.
const MAX_PRE_RESTORE_BACKUP_AGE: SignedDuration = SignedDuration::from_mins(1);

const MEMBER_STOP_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// While an in-place restore waits for the member pods to terminate, the backup of the data that it will replace counts
/// as recent enough up to this age.
const MAX_BACKUP_AGE_WHILE_PODS_STOP: SignedDuration = SignedDuration::from_hours(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::observe) struct BackupCreationAndEndTimes {
    created: Timestamp,
    ended: Timestamp,
}

impl BackupCreationAndEndTimes {
    pub(in crate::observe) fn from_backup(backup: &EtcdBackup) -> Option<Self> {
        let created = backup.creation_timestamp()?.0;
        let ended = backup.status.as_ref()?.completed.as_ref()?.0;
        Some(Self { created, ended })
    }
}

/// Whether the newest of `backups` is recent enough that an in-place restore may replace the current data. Normally,
/// that backup may be missing at most the last minute of writes. `backups` is sorted from oldest to newest.
pub(in crate::observe) fn is_backup_fresh(
    backups: &[BackupCreationAndEndTimes],
    observed: &Observed,
    now: Timestamp,
) -> bool {
    let Some(last) = backups.last() else { return false };
    let since = |time: Timestamp| now.duration_since(time);
    // There have been no writes since quorum was lost.
    let silent = quorum_lost_since(&observed.status);
    let was_last = |silent: Timestamp| silent.duration_since(last.ended) < MEMBER_STOP_TIMEOUT;
    if observed.stateful_set_replicas() > 0 {
        // A slow backup is followed by a second one that has the writes made meanwhile. Accept the second even if it is
        // slow too: a third would be no faster.
        let follows = |before: &BackupCreationAndEndTimes| {
            last.created.duration_since(before.ended) < MAX_PRE_RESTORE_BACKUP_AGE
        };
        let is_second = backups.iter().rev().nth(1).is_some_and(follows);
        return since(last.created) < MAX_PRE_RESTORE_BACKUP_AGE
            || is_second && since(last.ended) < MAX_PRE_RESTORE_BACKUP_AGE
            || silent.is_some_and(was_last);
    }
    let is_stopping =
        !observed.pods.is_empty() && since(last.ended) < MAX_BACKUP_AGE_WHILE_PODS_STOP;
    is_stopping || was_last(silent.unwrap_or(now))
}

/// Returns when the cluster lost quorum according to the status, or `None` while it has quorum.
pub(super) fn quorum_lost_since(status: &EtcdClusterStatus) -> Option<Timestamp> {
    let voters = status.members.iter().filter(|it| !it.learner);
    let mut silent: Vec<_> =
        voters.clone().filter_map(|it| Some(it.last_seen.as_ref()?.0)).collect();
    silent.sort_unstable();
    let voters = voters.count();
    silent.get(voters.checked_sub(quorum_size(voters))?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::MemberStatus, observe::StatefulSetView};

    fn at(minute: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minute)
    }

    fn backup(created: i64, ended: i64) -> BackupCreationAndEndTimes {
        let (created, ended) = (at(created), at(ended));
        BackupCreationAndEndTimes { created, ended }
    }

    fn cluster(replicas: u32, silent: Option<i64>) -> Observed {
        let member = MemberStatus {
            last_seen: silent
                .map(|minute| k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at(minute))),
            ..MemberStatus::default()
        };
        let mut observed = Observed::default();
        observed.status.members = vec![member.clone(), member, MemberStatus::default()];
        observed.stateful_set = Some(StatefulSetView { replicas, ..StatefulSetView::default() });
        observed
    }

    #[test]
    fn slow_backup_requires_a_second_backup() {
        let runs = cluster(3, None);
        assert!(is_backup_fresh(&[backup(10, 10)], &runs, at(10)));
        assert!(!is_backup_fresh(&[backup(0, 10)], &runs, at(10)));
        assert!(is_backup_fresh(&[backup(0, 10), backup(10, 20)], &runs, at(20)));
        assert!(!is_backup_fresh(&[backup(0, 10), backup(10, 20)], &runs, at(21)));
    }

    #[test]
    fn backup_of_a_stopped_cluster_stays_fresh() {
        let now = at(300);
        assert!(is_backup_fresh(&[backup(10, 10)], &cluster(0, Some(11)), now));
        assert!(!is_backup_fresh(&[backup(10, 10)], &cluster(0, Some(30)), now));
        assert!(!is_backup_fresh(&[], &cluster(0, Some(11)), now));
        assert!(!is_backup_fresh(&[backup(10, 10)], &cluster(0, None), now));
    }
}
