//! The record of one cluster's latest backup, built from its EtcdBackups.
//!
//! Invariants: the order of events does not matter. A completed backup still counts after its EtcdBackup is deleted,
//! because the data stays in the store. A backup that is deleted before it completes never counts.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use kube::ResourceExt;

use super::pre_restore_backup::PRE_RESTORE_BACKUP_ANNOTATION;
use crate::{
    api::{BackupStatus, EtcdBackup, schedule::is_from_clock_jump},
    k8s::time::truncate_to_seconds,
    resources::backup::archiver_pod::name_prefix_for_archiver_backups,
};

/// Annotation that marks the backup taken before a minor version change of etcd.
pub(crate) const PRE_UPGRADE_BACKUP_ANNOTATION: &str = "etcd.etcd.io/before-upgrade";

/// Annotation that marks the backup taken before the operator removes external members. Those are the original members
/// of an existing etcd cluster that is being migrated with `spec.bootstrap.join`.
pub(crate) const PRE_MEMBER_REMOVAL_BACKUP_ANNOTATION: &str = "etcd.etcd.io/before-removal";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreUpgradeBackup {
    pub created: Timestamp,
    pub is_complete: bool,
}

/// The latest complete backup of a cluster, and any failure since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LatestBackup {
    /// The cluster that was backed up, as `NAMESPACE/NAME/UID`.
    pub cluster: Option<String>,
    /// Name of the latest complete backup.
    pub name: Option<String>,
    /// The time up to which the latest complete backup contains all writes.
    pub time: Option<Timestamp>,
    /// The etcd revision of the backup.
    pub revision: Option<i64>,
    /// Whether the EtcdBackup called `name` was deleted, so that it cannot be restored by that name.
    pub is_deleted: bool,
    /// Whether the backup sets its own `spec.store`, which may differ from the cluster's store.
    pub has_own_store: bool,
    /// URL of the store that holds the backup, including its prefix.
    pub store_url: Option<String>,
    /// `CLUSTER_ID/TARGET` of the in-place restore that this backup preceded, if any.
    pub before_restore: Option<String>,
    /// Completion time of the most recently completed backup.
    pub completed: Option<Timestamp>,
    /// Name and attempt count of the most recently started backup. `None` once that backup has finished.
    pub begun: Option<(String, u32)>,
    pub upgrades: BTreeMap<String, PreUpgradeBackup>,
    /// Names of pre-upgrade backups that were deleted before they completed. A name is not reused, because the store
    /// may hold partial data under it.
    pub deleted: BTreeSet<String>,
    /// Whether each pre-removal backup is complete, by backup name. The operator takes such a backup before it removes
    /// external members (members that it does not run).
    pub before_removal: BTreeMap<String, bool>,
    /// Creation time and status message of an incomplete backup that is newer than the latest complete one.
    pub failing: Option<(Timestamp, String)>,
    /// Creation times of the full backups that the log archiver has requested since the last backup of another kind.
    pub for_log: BTreeSet<Timestamp>,
    /// Creation time of the latest complete backup, not counting backups that the log archiver requested.
    pub last_other: Option<Timestamp>,
    /// The `time` of the latest complete backup in the cluster's own store, not counting backups taken before a restore.
    pub last_in_cluster_store: Option<Timestamp>,
}

impl LatestBackup {
    /// Records the current state of an EtcdBackup. The order of calls does not matter.
    pub(crate) fn record_backup(&mut self, backup: &EtcdBackup) {
        let Some(status) = &backup.status else { return };
        let Some(created) = backup.creation_timestamp().map(|it| it.0) else { return };
        let name = backup.name_any();
        if name.starts_with(&name_prefix_for_archiver_backups(&backup.spec.cluster_ref.name)) {
            self.for_log.insert(created);
        } else if status.completed.is_some() {
            self.last_other = self.last_other.max(Some(created));
        }
        self.for_log.retain(|it| Some(*it) > self.last_other);
        if !status.phase.is_final() && status.attempts > 0 {
            self.begun = Some((name, status.attempts));
        } else {
            self.begun.take_if(|(begun, _)| *begun == name);
        }
        if backup.annotations().contains_key(PRE_UPGRADE_BACKUP_ANNOTATION) {
            let is_complete = status.completed.is_some();
            let seen = PreUpgradeBackup { created, is_complete };
            self.upgrades.insert(backup.name_any(), seen);
        }
        if backup.annotations().contains_key(PRE_MEMBER_REMOVAL_BACKUP_ANNOTATION) {
            self.before_removal.insert(backup.name_any(), status.completed.is_some());
        }
        // An EtcdBackup that was recreated without its status may have completed long before its creation time.
        let completed = status.completed.as_ref().map(|it| it.0);
        let as_of = completed.map_or(created, |it| it.min(created));
        // Backups are taken one at a time, but not in the order of their requests. The last to complete has the newest
        // data.
        let is_later = (completed, Some(as_of)) > (self.completed, self.time);
        self.completed = self.completed.max(completed);
        if completed.is_some() {
            self.time = self.time.max(Some(as_of));
            let before_restore = backup.annotations().get(PRE_RESTORE_BACKUP_ANNOTATION);
            if backup.spec.store.is_none() && before_restore.is_none() {
                self.last_in_cluster_store = self.last_in_cluster_store.max(Some(as_of));
            }
            if is_later {
                self.cluster = status.cluster.clone();
                self.name = backup.metadata.name.clone();
                self.revision = status.revision;
                self.has_own_store = backup.spec.store.is_some();
                self.before_restore = before_restore.cloned();
                self.store_url = status.store.as_ref().map(|it| it.url(it.prefix()));
            }
            self.is_deleted &= self.name != backup.metadata.name;
        } else if let Some(message) = &status.message
            && self.failing.as_ref().is_none_or(|(at, _)| created >= *at)
        {
            self.failing = Some((created, message.clone()));
        }
        let time = self.time;
        self.failing.take_if(|(at, _)| time.is_some_and(|time| time >= *at));
    }

    pub(super) fn is_dated_in_future(&self, now: Timestamp) -> bool {
        self.completed.is_some_and(|it| is_from_clock_jump(it, now))
    }

    /// If the backup is dated in the future, gives it the time in `status`, or `now` if that is missing or in the
    /// future too.
    pub(super) fn correct_future_time(&mut self, status: Option<&BackupStatus>, now: Timestamp) {
        if !self.is_dated_in_future(now) {
            return;
        }
        let is_in_future = |time| is_from_clock_jump(time, now);
        let recorded = status
            .and_then(|it| Some((&it.last, it.time.as_ref()?.0)))
            .filter(|(_, time)| !is_in_future(*time));
        self.time = match recorded {
            // If the status names another backup, clear the time so that the caller picks that one.
            Some((name, time)) => (*name == self.name).then_some(time),
            None => Some(truncate_to_seconds(now)),
        };
        (self.completed, self.last_other) = (self.time, self.time);
        self.for_log.retain(|it| !is_in_future(*it));
        self.last_in_cluster_store.take_if(|it| is_in_future(*it));
        self.failing.take_if(|(created, _)| is_in_future(*created));
    }

    pub(super) fn record_deletion(&mut self, backup: &EtcdBackup) {
        let name = backup.name_any();
        self.begun.take_if(|(begun, _)| *begun == name);
        self.forget_deleted_backups(|other| other != name);
        let is_final = backup.status.as_ref().is_some_and(|it| it.phase.is_final());
        let created = backup.creation_timestamp().filter(|_| !is_final);
        let Some(created) = created.map(|it| it.0) else { return };
        let is_later = |than: Option<Timestamp>| than.is_none_or(|than| created >= than);
        if is_later(self.time) && is_later(self.failing.as_ref().map(|it| it.0)) {
            let why = format!(
                "EtcdBackup {name} was deleted before it was complete. Check whether a GitOps \
                 tool prunes EtcdBackups"
            );
            self.failing = Some((created, why));
        }
    }

    /// Forgets incomplete backups whose EtcdBackup was deleted. Otherwise an etcd upgrade, or the removal of external
    /// members, would keep waiting for them.
    pub(super) fn forget_deleted_backups(&mut self, exists: impl Fn(&str) -> bool) {
        self.is_deleted |= self.name.as_deref().is_some_and(|name| !exists(name));
        self.before_removal.retain(|name, is_complete| *is_complete || exists(name));
        let deleted = &mut self.deleted;
        self.upgrades.retain(|name, backup| {
            let stays = backup.is_complete || exists(name);
            if !stays {
                deleted.insert(name.clone());
            }
            stays
        });
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    pub(in crate::observe::backups) fn backup(
        name: &str,
        created: &str,
        status: serde_json::Value,
    ) -> EtcdBackup {
        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {"name": name, "creationTimestamp": created},
            "spec": {"clusterRef": {"name": "demo"}},
            "status": status,
        });
        serde_json::from_value(backup).expect("a backup")
    }

    fn latest_of(backups: &[EtcdBackup]) -> LatestBackup {
        let mut latest = LatestBackup::default();
        backups.iter().for_each(|backup| latest.record_backup(backup));
        latest
    }

    #[test]
    fn the_latest_backup_counts_in_whatever_order_they_are_seen() {
        let done = json!({"completed": "2026-12-20T06:01:00Z", "revision": 7});
        let old = backup("a", "2026-12-20T00:00:00Z", done.clone());
        let new = backup("b", "2026-12-20T06:00:00Z", done);
        let failed = json!({"phase": "Failed", "message": "no bucket"});
        let before = backup("c", "2026-12-20T05:00:00Z", failed.clone());
        let after = backup("d", "2026-12-20T12:00:00Z", failed);
        let all = [old, new, before, after];
        let latest = latest_of(&all);
        assert_eq!(latest.name.as_deref(), Some("b"));
        assert_eq!(latest.failing.as_ref().map(|it| it.1.as_str()), Some("no bucket"));
        let mut other_way = all.clone();
        other_way.reverse();
        assert_eq!(latest_of(&other_way), latest);
        assert_eq!(latest_of(&all[..3]).failing, None, "something has succeeded since");
    }

    #[test]
    fn backup_deleted_before_completion_is_reported() {
        let running = json!({"phase": "Running", "attempts": 1});
        let mut latest = LatestBackup::default();
        latest.record_deletion(&backup("a", "2026-12-20T06:00:00Z", running));
        let message = latest.failing.clone().map(|it| it.1).unwrap_or_default();
        assert!(message.contains("EtcdBackup a was deleted"), "{message}");
        let done = json!({"phase": "Completed", "completed": "2026-12-20T12:01:00Z"});
        latest.record_backup(&backup("b", "2026-12-20T12:00:00Z", done.clone()));
        assert_eq!(latest.failing, None);
        latest.record_deletion(&backup("b", "2026-12-20T12:00:00Z", done));
        assert_eq!((latest.failing, latest.name.as_deref()), (None, Some("b")));
        assert!(latest.is_deleted);
    }

    #[test]
    fn archiver_backups_are_counted_since_the_last_regular_backup() {
        let done = json!({"completed": "2026-12-20T09:00:00Z"});
        let mut all = [("demo-log-a", 5), ("demo-b", 6), ("demo-log-c", 7), ("demo-log-d", 8)]
            .map(|(name, hour)| backup(name, &format!("2026-12-20T0{hour}:00:00Z"), done.clone()));
        assert_eq!(latest_of(&all).for_log.len(), 2);
        all.reverse();
        assert_eq!(latest_of(&all).for_log.len(), 2);
    }

    #[test]
    fn the_backup_that_completed_last_is_the_latest_whenever_it_was_requested() {
        let timed = |name: &str, requested: u8, completed: u8, revision: i64| {
            let at = |minute| format!("2026-12-20T06:{minute:02}:00Z");
            let status =
                json!({"phase": "Completed", "completed": at(completed), "revision": revision});
            backup(name, &at(requested), status)
        };
        let (waited, overtook) = (timed("waited", 1, 9, 68), timed("overtook", 2, 8, 54));
        for order in [[&waited, &overtook], [&overtook, &waited]] {
            let latest = latest_of(&order.map(EtcdBackup::clone));
            assert_eq!((latest.name.as_deref(), latest.revision), (Some("waited"), Some(68)));
        }
    }
}
