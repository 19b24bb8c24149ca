//! Tracks the latest backup of each cluster from EtcdBackup watch events.
//!
//! Invariants: the order of events does not matter. A complete backup still counts after its EtcdBackup is deleted,
//! because the data stays in the store. A backup that is deleted earlier never completes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt,
    runtime::{reflector::Store, watcher::Event},
};

use super::{Follower, agents::is_at_work};
use crate::{
    api::EtcdBackup,
    identity::Identity,
    resources::{agent_pod::cluster_of_backup, follow_pod::log_backup_prefix},
};

/// Annotation that marks the backup taken before a minor version change of etcd.
pub const BEFORE_UPGRADE: &str = "etcd.etcd.io/before-upgrade";

/// Namespace and name of a cluster.
type Key = (String, String);

/// Shared record of the latest backup of every cluster.
#[derive(Clone, Default)]
pub struct LatestBackups {
    known: Arc<Mutex<Known>>,
    /// Cache of the backup pods.
    pods: Arc<OnceLock<Store<Pod>>>,
}

#[derive(Default)]
struct Known {
    clusters: BTreeMap<Key, Latest>,
    /// Namespaces and names of the EtcdBackups seen so far in the current relist.
    listed: BTreeSet<Key>,
    /// Per cluster, its UID and the time at which its continuous backup stopped storing writes.
    stalls: BTreeMap<Key, (String, Timestamp)>,
}

impl LatestBackups {
    /// Records the current state of an EtcdBackup.
    pub fn see(&self, backup: &EtcdBackup) {
        self.lock().latest(backup).see(backup);
    }

    /// Applies an event from the EtcdBackup watch.
    pub fn hear(&self, event: &Event<EtcdBackup>) {
        let mut known = self.lock();
        match event {
            Event::Apply(backup) => known.latest(backup).see(backup),
            Event::Delete(backup) => known.latest(backup).miss(backup),
            Event::Init => known.listed.clear(),
            Event::InitApply(backup) => {
                let key = (backup.namespace().unwrap_or_default(), backup.name_any());
                known.listed.insert(key);
                known.latest(backup).see(backup);
            }
            Event::InitDone => {
                let listed = std::mem::take(&mut known.listed);
                for ((namespace, _), latest) in &mut known.clusters {
                    latest.keep(|name| listed.contains(&(namespace.clone(), name.to_owned())));
                }
            }
        }
    }

    /// Sets the cache of backup pods.
    pub(crate) fn look_at(&self, pods: Store<Pod>) {
        // This is called only once.
        let _ = self.pods.set(pods);
    }

    /// Whether a backup pod is reading or uploading a snapshot of this cluster.
    pub(super) fn is_read(&self, identity: &Identity) -> bool {
        let pods = self.pods.get().map(Store::state).unwrap_or_default();
        pods.iter().any(|pod| {
            cluster_of_backup(pod) == Some(&identity.name)
                && pod.metadata.namespace.as_ref() == Some(&identity.namespace)
                && is_at_work(pod)
        })
    }

    /// Records the state of the log archiver pod. Returns when writes stopped being stored, tracked across pod
    /// replacements.
    pub(super) fn track_stall(
        &self,
        identity: &Identity,
        is_wanted: bool,
        pod: Option<&Follower>,
    ) -> Option<Timestamp> {
        let key = (identity.namespace.clone(), identity.name.clone());
        let stalls = &mut self.lock().stalls;
        let earlier = stalls.remove(&key).filter(|(uid, _)| *uid == identity.uid);
        if !is_wanted || pod.is_some_and(|it| it.silent_since.is_none()) {
            return None;
        }
        let since = earlier.map(|(_, since)| since).or(pod.and_then(|it| it.silent_since))?;
        stalls.insert(key, (identity.uid.clone(), since));
        Some(since)
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the cluster's latest backup. Backups of an earlier cluster with the same name do not count.
    #[must_use]
    pub fn of(&self, identity: &Identity) -> Option<Latest> {
        let key = (identity.namespace.clone(), identity.name.clone());
        let mut latest = self.lock().clusters.get(&key)?.clone();
        let own = identity.full_name();
        if latest.cluster.as_ref().is_some_and(|it| *it != own) {
            latest = Latest {
                failing: latest.failing,
                upgrades: latest.upgrades,
                deleted: latest.deleted,
                ..Latest::default()
            };
        }
        Some(latest)
    }
}

impl Known {
    fn latest(&mut self, backup: &EtcdBackup) -> &mut Latest {
        let cluster = backup.spec.cluster_ref.name.clone();
        let key = (backup.namespace().unwrap_or_default(), cluster);
        self.clusters.entry(key).or_default()
    }
}

/// The state of a pre-upgrade backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BeforeUpgrade {
    /// Creation time of the EtcdBackup.
    pub created: Timestamp,
    /// Whether the backup has completed.
    pub is_complete: bool,
}

/// The latest complete backup of a cluster, and any failure since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Latest {
    /// The cluster that was backed up, as `NAMESPACE/NAME/UID`.
    pub cluster: Option<String>,
    /// Name of the latest complete backup.
    pub name: Option<String>,
    /// The backup contains all writes up to this time.
    pub time: Option<Timestamp>,
    /// The etcd revision of the backup.
    pub revision: Option<i64>,
    /// Whether the backup sets its own `spec.store`, which may differ from the cluster's store.
    pub has_own_store: bool,
    /// Completion time of the most recently completed backup.
    pub completed: Option<Timestamp>,
    /// Name and attempt count of the most recently started backup, while it is running.
    pub begun: Option<(String, u32)>,
    /// Pre-upgrade backups, by name.
    pub upgrades: BTreeMap<String, BeforeUpgrade>,
    /// Names of pre-upgrade backups that were deleted before they completed. A name is not reused, because the store
    /// may hold partial data under it.
    pub deleted: BTreeSet<String>,
    /// Creation time and message of a newer backup that has not completed.
    pub failing: Option<(Timestamp, String)>,
    /// Creation times of the backups that the log archiver has requested since `last_other`.
    pub for_log: BTreeSet<Timestamp>,
    /// Creation time of the latest complete backup that the log archiver did not request.
    pub last_other: Option<Timestamp>,
}

impl Latest {
    /// Records the current state of an EtcdBackup. The order of calls does not matter.
    pub fn see(&mut self, backup: &EtcdBackup) {
        let (Some(status), Some(created)) =
            (&backup.status, backup.metadata.creation_timestamp.as_ref().map(|it| it.0))
        else {
            return;
        };
        let name = backup.name_any();
        if name.starts_with(&log_backup_prefix(&backup.spec.cluster_ref.name)) {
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
        if backup.annotations().contains_key(BEFORE_UPGRADE) {
            let is_complete = status.completed.is_some();
            let seen = BeforeUpgrade { created, is_complete };
            self.upgrades.insert(backup.name_any(), seen);
        }
        // An EtcdBackup that was recreated without its status may have completed long before its creation time.
        let completed = status.completed.as_ref().map(|it| it.0);
        let as_of = completed.map_or(created, |it| it.min(created));
        // Backups are taken one at a time, but not in the order of their requests. The last to complete has the newest data.
        let is_later = (completed, Some(as_of)) > (self.completed, self.time);
        self.completed = self.completed.max(completed);
        if completed.is_some() {
            self.time = self.time.max(Some(as_of));
            if is_later {
                self.cluster = status.cluster.clone();
                self.name = backup.metadata.name.clone();
                self.revision = status.revision;
                self.has_own_store = backup.spec.store.is_some();
            }
        } else if let Some(message) = &status.message
            && self.failing.as_ref().is_none_or(|(at, _)| created >= *at)
        {
            self.failing = Some((created, message.clone()));
        }
        let time = self.time;
        self.failing.take_if(|(at, _)| time.is_some_and(|time| time >= *at));
    }

    /// Records the deletion of an EtcdBackup.
    fn miss(&mut self, backup: &EtcdBackup) {
        let name = backup.name_any();
        self.begun.take_if(|(begun, _)| *begun == name);
        self.keep(|other| other != name);
        let status = backup.status.as_ref();
        let (Some(created), false) = (
            backup.creation_timestamp().map(|it| it.0),
            status.is_some_and(|it| it.phase.is_final()),
        ) else {
            return;
        };
        let is_later = |than: Option<Timestamp>| than.is_none_or(|than| created >= than);
        if is_later(self.time) && is_later(self.failing.as_ref().map(|it| it.0)) {
            let why = format!(
                "EtcdBackup {name} was deleted before it was complete; check whether a GitOps \
                 tool prunes it"
            );
            self.failing = Some((created, why));
        }
    }

    /// Drops incomplete pre-upgrade backups that no longer exist, so that the upgrade stops waiting for them.
    fn keep(&mut self, is_there: impl Fn(&str) -> bool) {
        let deleted = &mut self.deleted;
        self.upgrades.retain(|name, backup| {
            let stays = backup.is_complete || is_there(name);
            if !stays {
                deleted.insert(name.clone());
            }
            stays
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn backup(name: &str, created: &str, status: serde_json::Value) -> EtcdBackup {
        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {"name": name, "creationTimestamp": created},
            "spec": {"clusterRef": {"name": "demo"}},
            "status": status,
        });
        serde_json::from_value(backup).expect("a backup")
    }

    fn seen(backups: &[EtcdBackup]) -> Latest {
        let mut latest = Latest::default();
        backups.iter().for_each(|backup| latest.see(backup));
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
        let latest = seen(&all);
        assert_eq!(latest.name.as_deref(), Some("b"));
        assert_eq!(latest.failing.as_ref().map(|it| it.1.as_str()), Some("no bucket"));
        let mut other_way = all.clone();
        other_way.reverse();
        assert_eq!(seen(&other_way), latest);
        assert_eq!(seen(&all[..3]).failing, None, "something has succeeded since");
    }

    #[test]
    fn an_upgrade_does_not_wait_for_a_backup_that_was_deleted() {
        let made = |name: &str, status| {
            let mut made = backup(name, "2026-12-20T06:00:00Z", status);
            made.annotations_mut().insert(BEFORE_UPGRADE.to_owned(), "3.6.16".to_owned());
            made
        };
        let failed = made("failed", json!({"phase": "Failed", "message": "no bucket"}));
        let lost = made("lost", json!({"phase": "Running", "attempts": 1}));
        let done = json!({"phase": "Completed", "completed": "2026-12-20T06:01:00Z"});
        let done = made("done", done);
        let known = LatestBackups::default();
        let upgrades = || {
            let latest = known.lock().clusters.values().next().cloned();
            let upgrades = latest.unwrap_or_default().upgrades;
            upgrades.into_keys().collect::<Vec<_>>()
        };
        for backup in [&failed, &lost, &done] {
            known.hear(&Event::Apply(backup.clone()));
        }
        assert_eq!(upgrades(), ["done", "failed", "lost"]);
        known.hear(&Event::Delete(failed));
        known.hear(&Event::Delete(done));
        assert_eq!(upgrades(), ["done", "lost"], "a complete backup stays in the store");
        // Deleted while the watch was disconnected.
        known.hear(&Event::Init);
        known.hear(&Event::InitDone);
        assert_eq!(upgrades(), ["done"]);
    }

    #[test]
    fn a_member_is_read_while_the_container_of_a_backup_runs() {
        let identity = Identity::example();
        let (store, mut writer) = kube::runtime::reflector::store();
        let known = LatestBackups::default();
        known.look_at(store);
        for (state, is_read) in [("waiting", false), ("running", true), ("terminated", false)] {
            let pod: Pod = serde_json::from_value(json!({
                "metadata": {"name": "b-1-backup", "namespace": "n", "labels": {"app.kubernetes.io/instance": "demo"}},
                "status": {"containerStatuses": [{
                    "name": "agent", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                    "state": {state: {"exitCode": 0}},
                }]},
            }))
            .expect("a pod");
            writer.apply_watcher_event(&Event::Apply(pod));
            assert_eq!(known.is_read(&identity), is_read, "{state}");
        }
    }

    #[test]
    fn a_backup_that_vanishes_before_its_end_is_told() {
        let running = json!({"phase": "Running", "attempts": 1});
        let mut latest = Latest::default();
        latest.miss(&backup("a", "2026-12-20T06:00:00Z", running));
        let told = latest.failing.clone().map(|it| it.1).unwrap_or_default();
        assert!(told.contains("EtcdBackup a was deleted"), "{told}");
        let done = json!({"phase": "Completed", "completed": "2026-12-20T12:01:00Z"});
        latest.see(&backup("b", "2026-12-20T12:00:00Z", done.clone()));
        assert_eq!(latest.failing, None);
        latest.miss(&backup("b", "2026-12-20T12:00:00Z", done));
        assert_eq!((latest.failing, latest.name.as_deref()), (None, Some("b")));
    }

    #[test]
    fn backups_for_the_log_are_counted_since_the_last_other_one() {
        let done = json!({"completed": "2026-12-20T09:00:00Z"});
        let mut all = [("demo-log-a", 5), ("demo-b", 6), ("demo-log-c", 7), ("demo-log-d", 8)]
            .map(|(name, hour)| backup(name, &format!("2026-12-20T0{hour}:00:00Z"), done.clone()));
        assert_eq!(seen(&all).for_log.len(), 2);
        all.reverse();
        assert_eq!(seen(&all).for_log.len(), 2);
    }

    #[test]
    fn a_stall_outlasts_its_pod_until_writes_are_stored_or_not_wanted() {
        let identity = Identity::example();
        let at = |second| Timestamp::from_second(second).ok();
        let silent = |second| Some(Follower { silent_since: at(second), ..Follower::default() });
        let known = LatestBackups::default();
        for (is_wanted, pod, expected) in [
            (true, silent(1), at(1)),
            (true, None, at(1)),
            (true, silent(80), at(1)),
            (true, Some(Follower::default()), None),
            (true, silent(200), at(200)),
            (false, None, None),
            (true, silent(300), at(300)),
        ] {
            assert_eq!(known.track_stall(&identity, is_wanted, pod.as_ref()), expected);
        }
    }

    #[test]
    fn the_backup_that_completed_last_is_the_latest_whenever_it_was_requested() {
        let backup = |name: &str, requested: u8, completed: u8, revision: i64| {
            let at = |minute| format!("2026-12-20T06:{minute:02}:00Z");
            let backup = serde_json::json!({
                "metadata": {"name": name, "creationTimestamp": at(requested)},
                "spec": {"clusterRef": {"name": "demo"}},
                "status": {"phase": "Completed", "completed": at(completed), "revision": revision},
            });
            serde_json::from_value::<EtcdBackup>(backup).expect("a backup")
        };
        let (waited, overtook) = (backup("waited", 1, 9, 68), backup("overtook", 2, 8, 54));
        for order in [[&waited, &overtook], [&overtook, &waited]] {
            let mut latest = Latest::default();
            order.into_iter().for_each(|it| latest.see(it));
            assert_eq!((latest.name.as_deref(), latest.revision), (Some("waited"), Some(68)));
        }
    }
}
