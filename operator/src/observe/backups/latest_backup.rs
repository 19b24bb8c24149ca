//! Tracks the latest backup of each cluster from EtcdBackup watch events.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, runtime::watcher::Event};

use super::{
    agents::{is_agent_running, unschedulable_since},
    backup_record::LatestBackup,
    stored_backups::LatestBackupByStore,
};
use crate::{
    api::{BackupStatus, EtcdBackup, EtcdCluster},
    cluster::identity::{ClusterIdentity, USE_VOLUMES_ANNOTATION},
    k8s::{indexed_store::IndexedStore, time::truncate_to_seconds},
    observe::LogArchiverPodView,
    resources::backup::agent_pod::source_cluster_of_backup_pod,
};

pub(crate) fn cluster_name_of_backup_pod(pod: &Pod) -> String {
    source_cluster_of_backup_pod(pod).cloned().unwrap_or_default()
}

/// Namespace and name of a cluster.
type NamespacedName = (String, String);

/// Shared record of the latest backup of every cluster.
#[derive(Clone, Default)]
pub struct LatestBackupTracker {
    known: Arc<Mutex<BackupStateByCluster>>,
    pods: Arc<OnceLock<IndexedStore<Pod>>>,
}

#[derive(Default)]
struct BackupStateByCluster {
    clusters: BTreeMap<NamespacedName, LatestBackup>,
    by_store: BTreeMap<NamespacedName, LatestBackupByStore>,
    /// Per cluster, the completed EtcdBackups that still exist and set their own `spec.store`, by name.
    one_offs: BTreeMap<NamespacedName, BTreeMap<String, LatestBackup>>,
    /// Namespaces and names of the EtcdBackups seen so far in the current relist.
    listed: BTreeSet<NamespacedName>,
    /// Per cluster, its UID and the time at which its continuous backup stopped storing writes.
    stalls: BTreeMap<NamespacedName, (String, Timestamp)>,
    /// When each cluster's log archiver requested a full backup. The first time is from the node's clock. The second is
    /// corrected for clock skew (see `correct_request_time_for_clock_skew`).
    requests: BTreeMap<NamespacedName, (Timestamp, Timestamp)>,
}

impl LatestBackupTracker {
    pub(crate) fn record_backup(&self, backup: &EtcdBackup) {
        self.lock().record_backup(backup);
    }

    pub(crate) fn apply_event(&self, event: &Event<EtcdBackup>) {
        let mut known = self.lock();
        match event {
            Event::Apply(backup) => known.record_backup(backup),
            Event::Delete(backup) => known.record_deletion(backup),
            Event::Init => known.listed.clear(),
            Event::InitApply(backup) => {
                let key = (backup.namespace().unwrap_or_default(), backup.name_any());
                known.listed.insert(key);
                known.record_backup(backup);
            }
            Event::InitDone => {
                let listed = std::mem::take(&mut known.listed);
                for ((namespace, _), latest) in &mut known.clusters {
                    latest.forget_deleted_backups(|name| {
                        listed.contains(&(namespace.clone(), name.to_owned()))
                    });
                }
                known.one_offs.retain(|(namespace, _), backups| {
                    backups.retain(|name, _| listed.contains(&(namespace.clone(), name.clone())));
                    !backups.is_empty()
                });
            }
        }
    }

    pub(crate) fn set_pod_cache(&self, pods: IndexedStore<Pod>) {
        // This is called only once.
        let _ = self.pods.set(pods);
    }

    /// Whether a backup pod is reading or uploading a snapshot of this cluster.
    pub(in crate::observe) fn is_backup_running(&self, identity: &ClusterIdentity) -> bool {
        let pods =
            self.pods.get().map(|it| it.objects_by_index_key(&identity.namespace, &identity.name));
        pods.iter().flatten().any(|pod| is_agent_running(pod))
    }

    /// Returns the name and creation time of a backup pod of this cluster that fits on no node.
    pub(in crate::observe) fn find_unschedulable_pod(
        &self,
        identity: &ClusterIdentity,
    ) -> Option<(String, Timestamp)> {
        let pods = self.pods.get()?.objects_by_index_key(&identity.namespace, &identity.name);
        let stuck = pods.iter().filter_map(|it| Some((it.name_any(), unschedulable_since(it)?)));
        stuck.min()
    }

    /// Returns when the log archiver requested a full backup, corrected for a node clock that runs ahead. The result is
    /// the earlier of `node_time` and the time when the operator first saw the request.
    ///
    /// Without the correction, the backup taken for a request could look older than the request. The request would then
    /// seem unanswered, and could cause a second backup.
    pub(super) fn correct_request_time_for_clock_skew(
        &self,
        identity: &ClusterIdentity,
        node_time: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let key = (identity.namespace.clone(), identity.name.clone());
        let requests = &mut self.lock().requests;
        let earlier = requests.remove(&key).filter(|(it, _)| Some(*it) == node_time);
        let node_time = node_time?;
        // Kubernetes timestamps, with which the result is compared, have whole seconds.
        let now = truncate_to_seconds(now);
        let corrected = earlier.map_or(node_time.min(now), |(_, corrected)| corrected);
        requests.insert(key, (node_time, corrected));
        Some(corrected)
    }

    /// Returns the time at which the continuous backup stopped storing writes, or `None` if it works or is disabled.
    /// The time is remembered across calls, so that it is not reset when the log archiver `pod` is replaced.
    pub(in crate::observe) fn update_and_get_archiver_stall_start(
        &self,
        identity: &ClusterIdentity,
        is_enabled: bool,
        pod: Option<&LogArchiverPodView>,
    ) -> Option<Timestamp> {
        let key = (identity.namespace.clone(), identity.name.clone());
        let stalls = &mut self.lock().stalls;
        let earlier = stalls.remove(&key).filter(|(uid, _)| *uid == identity.uid);
        if !is_enabled || pod.is_some_and(|it| it.silent_since.is_none()) {
            return None;
        }
        let since = earlier.map(|(_, since)| since).or(pod.and_then(|it| it.silent_since))?;
        stalls.insert(key, (identity.uid.clone(), since));
        Some(since)
    }

    /// Corrects the time of the cluster's latest backup if it is in the future, because no later backup could replace
    /// it. The first correction uses `now`. It is needed again after each relist, and then uses the time in `status`.
    pub(in crate::observe) fn correct_backup_time_after_clock_jump(
        &self,
        identity: &ClusterIdentity,
        status: Option<&BackupStatus>,
        now: Timestamp,
    ) {
        let key = (identity.namespace.clone(), identity.name.clone());
        let BackupStateByCluster { clusters, by_store, .. } = &mut *self.lock();
        if let Some((latest, by_store)) = clusters.get_mut(&key).zip(by_store.get_mut(&key)) {
            latest.correct_future_time(status, now);
            by_store.correct_future_times(latest.time, now);
        }
    }

    pub(super) fn latest_by_store(&self, identity: &ClusterIdentity) -> LatestBackupByStore {
        let key = (identity.namespace.clone(), identity.name.clone());
        self.lock().by_store.get(&key).cloned().unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, BackupStateByCluster> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the cluster's latest backup. Backups of an earlier cluster with the same name do not count.
    #[must_use]
    pub(crate) fn latest_for_cluster(&self, identity: &ClusterIdentity) -> Option<LatestBackup> {
        let key = (identity.namespace.clone(), identity.name.clone());
        let mut latest = self.lock().clusters.get(&key)?.clone();
        let own = identity.namespace_name_and_uid();
        if latest.cluster.as_ref().is_some_and(|it| *it != own) {
            let LatestBackup { failing, upgrades, deleted, before_removal, .. } = latest;
            let empty = LatestBackup::default();
            latest = LatestBackup { failing, upgrades, deleted, before_removal, ..empty };
        }
        Some(latest)
    }

    /// Returns the cluster whose volumes `cluster` has adopted, as `NAMESPACE/NAME/UID`, if it has a backup in the store,
    /// and `cluster` has none yet.
    pub(super) fn predecessor_with_latest_backup(
        &self,
        cluster: &EtcdCluster,
        identity: &ClusterIdentity,
    ) -> Option<String> {
        // The status remembers a backup whose EtcdBackup was deleted.
        let own = cluster.status.as_ref().and_then(|it| it.backup.as_ref()?.time.as_ref());
        if own.is_some() || !identity.has_adopted_volumes() {
            return None;
        }
        let store = &cluster.spec.backup.as_ref()?.store;
        let known = self.lock();
        let latest = known.clusters.get(&identity.key())?;
        let is_in_store = latest.store_url == Some(store.url(store.prefix()));
        let path = latest.cluster.as_ref().filter(|_| is_in_store)?;
        let uid = path.rsplit('/').next().filter(|it| *it != identity.uid)?;
        let approval = cluster.annotations().get(USE_VOLUMES_ANNOTATION).map(|it| it.trim());
        (identity.are_volumes_named_after(uid) || approval == Some(uid)).then(|| path.clone())
    }

    /// Returns the cluster's latest backup that can be restored by name, because its EtcdBackup still exists. A backup
    /// that is dated in the future is compared by revision, and gets `now` as its time.
    pub(in crate::observe) fn latest_existing_backup(
        &self,
        identity: &ClusterIdentity,
        now: Timestamp,
    ) -> Option<LatestBackup> {
        let latest = self.latest_for_cluster(identity).filter(|it| !it.is_deleted);
        let key = (identity.namespace.clone(), identity.name.clone());
        let own = identity.namespace_name_and_uid();
        let known = self.lock();
        let one_offs = known.one_offs.get(&key).into_iter().flat_map(BTreeMap::values);
        let (future, past): (Vec<_>, Vec<_>) = one_offs
            .filter(|it| it.cluster.as_ref().is_none_or(|it| *it == own))
            .chain(&latest)
            .partition(|it| it.is_dated_in_future(now));
        let future = future.into_iter().cloned().map(|mut it| {
            it.correct_future_time(None, now);
            it
        });
        let past = past.into_iter().max_by_key(|it| (it.completed, it.time));
        future.chain(past.cloned()).max_by_key(|it| it.revision)
    }
}

impl BackupStateByCluster {
    fn record_backup(&mut self, backup: &EtcdBackup) {
        let key = cluster_of_backup(backup);
        self.clusters.entry(key.clone()).or_default().record_backup(backup);
        self.by_store.entry(key.clone()).or_default().record_backup(backup);
        let mut single = LatestBackup::default();
        single.record_backup(backup);
        if single.has_own_store {
            self.one_offs.entry(key).or_default().insert(backup.name_any(), single);
        }
    }

    fn record_deletion(&mut self, backup: &EtcdBackup) {
        let key = cluster_of_backup(backup);
        if let Some(backups) = self.one_offs.get_mut(&key) {
            backups.remove(&backup.name_any());
        }
        self.clusters.entry(key).or_default().record_deletion(backup);
    }
}

fn cluster_of_backup(backup: &EtcdBackup) -> NamespacedName {
    (backup.namespace().unwrap_or_default(), backup.spec.cluster_ref.name.clone())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::backups::backup_record::{PRE_UPGRADE_BACKUP_ANNOTATION, tests::backup};

    #[test]
    fn an_upgrade_does_not_wait_for_a_backup_that_was_deleted() {
        let made = |name: &str, status| {
            let mut made = backup(name, "2026-12-20T06:00:00Z", status);
            made.annotations_mut()
                .insert(PRE_UPGRADE_BACKUP_ANNOTATION.to_owned(), "3.6.16".to_owned());
            made
        };
        let failed = made("failed", json!({"phase": "Failed", "message": "no bucket"}));
        let lost = made("lost", json!({"phase": "Running", "attempts": 1}));
        let done = json!({"phase": "Completed", "completed": "2026-12-20T06:01:00Z"});
        let done = made("done", done);
        let known = LatestBackupTracker::default();
        let upgrades = || {
            let latest = known.lock().clusters.values().next().cloned();
            let upgrades = latest.unwrap_or_default().upgrades;
            upgrades.into_keys().collect::<Vec<_>>()
        };
        for backup in [&failed, &lost, &done] {
            known.apply_event(&Event::Apply(backup.clone()));
        }
        assert_eq!(upgrades(), ["done", "failed", "lost"]);
        known.apply_event(&Event::Delete(failed));
        known.apply_event(&Event::Delete(done));
        assert_eq!(upgrades(), ["done", "lost"], "a complete backup stays in the store");
        // Deleted while the watch was disconnected.
        known.apply_event(&Event::Init);
        known.apply_event(&Event::InitDone);
        assert_eq!(upgrades(), ["done"]);
    }

    #[test]
    fn backup_is_running_while_its_container_runs() {
        let identity = ClusterIdentity::example();
        let (store, mut writer) = IndexedStore::new_store_and_writer(cluster_name_of_backup_pod);
        let known = LatestBackupTracker::default();
        known.set_pod_cache(store);
        for (state, is_read) in [("waiting", false), ("running", true), ("terminated", false)] {
            let pod: Pod = serde_json::from_value(json!({
                "metadata": {"name": "b-1-backup", "namespace": "n", "labels": {"app.kubernetes.io/instance": "demo"}},
                "status": {"containerStatuses": [{
                    "name": "agent", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                    "state": {state: {"exitCode": 0}},
                }]},
            }))
            .expect("a pod");
            writer.apply(&Event::Apply(pod));
            assert_eq!(known.is_backup_running(&identity), is_read, "{state}");
        }
    }

    #[test]
    fn stall_is_tracked_across_pods_until_archiving_resumes_or_is_disabled() {
        let identity = ClusterIdentity::example();
        let at = |second| Timestamp::from_second(second).ok();
        let silent = |second| {
            Some(LogArchiverPodView { silent_since: at(second), ..LogArchiverPodView::default() })
        };
        let known = LatestBackupTracker::default();
        for (is_enabled, pod, expected) in [
            (true, silent(1), at(1)),
            (true, None, at(1)),
            (true, silent(80), at(1)),
            (true, Some(LogArchiverPodView::default()), None),
            (true, silent(200), at(200)),
            (false, None, None),
            (true, silent(300), at(300)),
        ] {
            let since =
                known.update_and_get_archiver_stall_start(&identity, is_enabled, pod.as_ref());
            assert_eq!(since, expected);
        }
    }

    #[test]
    fn a_request_from_a_node_whose_clock_is_ahead_keeps_the_time_of_its_first_observation() {
        let (identity, known) = (ClusterIdentity::example(), LatestBackupTracker::default());
        let at = |second| Timestamp::from_second(second).expect("a time");
        for (reported, now, expected) in [
            (Some(5), 9, Some(5)),
            (Some(130), 10, Some(10)),
            (Some(130), 200, Some(10)),
            (None, 210, None),
            (Some(340), 220, Some(220)),
        ] {
            let clamped =
                known.correct_request_time_for_clock_skew(&identity, reported.map(at), at(now));
            assert_eq!(clamped, expected.map(at));
        }
    }

    #[test]
    fn a_backup_from_a_clock_jump_does_not_hide_later_ones() {
        let (identity, tracker) = (ClusterIdentity::example(), LatestBackupTracker::default());
        let record = |name, time: &str| {
            let mut completed = backup(name, time, json!({"completed": time}));
            completed.metadata.namespace = Some(identity.namespace.clone());
            tracker.record_backup(&completed);
        };
        let now = "2026-12-20T05:00:00Z".parse().expect("a time");
        let latest = |status: Option<(&str, &str)>| {
            let status = status.map(|(last, time)| json!({"last": last, "time": time}));
            let status =
                status.map(|it| serde_json::from_value::<BackupStatus>(it).expect("a status"));
            tracker.correct_backup_time_after_clock_jump(&identity, status.as_ref(), now);
            let latest = tracker.latest_for_cluster(&identity).expect("a backup");
            Some(format!("{} {}", latest.name?, latest.time?.strftime("%R")))
        };
        let (future, corrected, later) =
            ("2030-01-01T00:00:00Z", "2026-12-20T04:00:00Z", "2026-12-20T04:30:00Z");
        for (status, expected) in [
            (("jumped", future), Some("jumped 05:00")),
            (("next", later), None),
            (("jumped", corrected), Some("jumped 04:00")),
        ] {
            record("jumped", future);
            assert_eq!(latest(Some(status)).as_deref(), expected, "{status:?}");
        }
        record("next", later);
        assert_eq!(latest(None).as_deref(), Some("next 04:30"));
    }

    #[test]
    fn an_existing_one_off_backup_is_not_hidden_by_a_deleted_or_future_one() {
        let (identity, tracker) = (ClusterIdentity::example(), LatestBackupTracker::default());
        let one_off = |name, time: &str, revision: i64| {
            let mut made = backup(name, time, json!({"completed": time, "revision": revision}));
            made.metadata.namespace = Some(identity.namespace.clone());
            made.spec.store =
                serde_json::from_value(json!({"s3": {"bucket": "b"}})).expect("a store");
            made
        };
        let jumped = one_off("jumped", "2030-01-01T00:00:00Z", 100);
        let older = one_off("older", "2026-12-20T03:00:00Z", 500);
        let newer = one_off("newer", "2026-12-20T04:00:00Z", 600);
        let now = "2026-12-20T05:00:00Z".parse().expect("a time");
        let latest_after = |events: &[Event<EtcdBackup>]| {
            events.iter().for_each(|event| tracker.apply_event(event));
            tracker.latest_existing_backup(&identity, now).and_then(|it| it.name)
        };
        let all = [&older, &newer, &jumped].map(|it| Event::Apply(it.clone()));
        assert_eq!(latest_after(&all).as_deref(), Some("newer"));
        assert_eq!(latest_after(&[Event::Delete(newer)]).as_deref(), Some("older"));
        let relist = [Event::Init, Event::InitApply(jumped.clone()), Event::InitDone];
        assert_eq!(latest_after(&relist).as_deref(), Some("jumped"));
        assert_eq!(latest_after(&[Event::Delete(jumped)]), None);
    }
}
