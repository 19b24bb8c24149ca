//! Decides whether a backup is recent enough to stop the members for an in-place restore.
//!
//! Invariants: a backup contains the writes from before its creation, however long the upload takes. It does not go
//! stale while the cluster accepts no writes.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use super::Observed;
use crate::{api::EtcdBackup, quorum::quorum};

/// The maximum age of the backup when members stop. Writes within this period may be lost.
const FRESH: SignedDuration = SignedDuration::from_mins(1);

/// The expected maximum time for members to stop.
const STOPS_WITHIN: SignedDuration = SignedDuration::from_mins(2);

/// How long to wait for pods to terminate before a new backup is required.
const GONE_WITHIN: SignedDuration = SignedDuration::from_hours(2);

/// Creation and completion times of a complete backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Made {
    asked: Timestamp,
    ended: Timestamp,
}

impl Made {
    pub(super) fn of(backup: &EtcdBackup) -> Option<Self> {
        let asked = backup.creation_timestamp()?.0;
        let ended = backup.status.as_ref()?.completed.as_ref()?.0;
        Some(Self { asked, ended })
    }
}

/// Whether the last backup in `made` (sorted by creation time) has all of the cluster's writes, except possibly the
/// last minute's.
pub(super) fn has_all(made: &[Made], observed: &Observed, now: Timestamp) -> bool {
    let Some(last) = made.last() else {
        return false;
    };
    let since = |time: Timestamp| now.duration_since(time);
    // There have been no writes since quorum was lost.
    let silent = silent_since(observed);
    let was_last = |silent: Timestamp| silent.duration_since(last.ended) < STOPS_WITHIN;
    if observed.stateful_set.as_ref().is_some_and(|it| it.replicas > 0) {
        // A slow backup is followed by a second one that has the writes made meanwhile. Accept the second even if it is
        // slow too: a third would be no faster.
        let follows = |before: &Made| last.asked.duration_since(before.ended) < FRESH;
        let is_second = made.iter().rev().nth(1).is_some_and(follows);
        return since(last.asked) < FRESH
            || is_second && since(last.ended) < FRESH
            || silent.is_some_and(was_last);
    }
    let is_stopping = !observed.pods.is_empty() && since(last.ended) < GONE_WITHIN;
    is_stopping || was_last(silent.unwrap_or(now))
}

/// Returns when the cluster lost quorum according to the status, or `None` while it has quorum.
fn silent_since(observed: &Observed) -> Option<Timestamp> {
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let mut silent: Vec<_> =
        voters.clone().filter_map(|it| Some(it.last_seen.as_ref()?.0)).collect();
    silent.sort_unstable();
    let voters = voters.count();
    silent.get(voters.checked_sub(quorum(voters))?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::MemberStatus, observe::StatefulSetView};

    fn at(minute: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minute)
    }

    fn backup(asked: i64, ended: i64) -> Made {
        let (asked, ended) = (at(asked), at(ended));
        Made { asked, ended }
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
    fn what_is_written_during_a_long_upload_is_in_a_second_backup() {
        let runs = cluster(3, None);
        assert!(has_all(&[backup(10, 10)], &runs, at(10)));
        assert!(!has_all(&[backup(0, 10)], &runs, at(10)));
        assert!(has_all(&[backup(0, 10), backup(10, 20)], &runs, at(20)));
        assert!(!has_all(&[backup(0, 10), backup(10, 20)], &runs, at(21)));
    }

    #[test]
    fn a_backup_of_a_cluster_that_has_stopped_gets_no_older() {
        let now = at(300);
        assert!(has_all(&[backup(10, 10)], &cluster(0, Some(11)), now));
        assert!(!has_all(&[backup(10, 10)], &cluster(0, Some(30)), now));
        assert!(!has_all(&[], &cluster(0, Some(11)), now));
        assert!(!has_all(&[backup(10, 10)], &cluster(0, None), now));
    }
}
