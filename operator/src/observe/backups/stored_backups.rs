//! Decides which backup protects a cluster: the latest one of its current data in its configured store.
//!
//! Invariants: a backup from before an in-place restore or a quorum recovery does not count, nor one in another store.

use jiff::Timestamp;
use kube::ResourceExt;

use super::backup_record::LatestBackup;
use crate::api::{BACKED_UP, EtcdBackup, EtcdClusterStatus, Store, schedule::is_from_clock_jump};

/// Reason of the `BackedUp` condition while no backup protects the cluster.
pub(super) const NO_BACKUP_REASON: &str = "NeverYet";

/// The latest complete backup of one cluster in each store.
#[derive(Clone, Default)]
pub(super) struct LatestBackupByStore(Vec<CompletedBackup>);

#[derive(Clone)]
struct CompletedBackup {
    location: String,
    name: String,
    time: Timestamp,
    completed: Timestamp,
    cluster_id: Option<String>,
}

/// Each on-demand backup may name a location of its own.
const MAX_REMEMBERED_LOCATIONS: usize = 100;

/// Identifies where a store keeps its files, whatever its credentials and options are.
fn location_of(store: &Store) -> String {
    let azure = store.azure.as_ref().and_then(|it| it.endpoint.as_ref().or(it.account.as_ref()));
    let server = store.s3.as_ref().and_then(|it| it.endpoint.as_ref()).or(azure);
    let server = server.map_or("", |it| it.trim_end_matches('/'));
    format!("{server} {}", store.url(store.prefix().trim_matches('/')))
}

impl LatestBackupByStore {
    pub(super) fn record_backup(&mut self, backup: &EtcdBackup) {
        let Some(status) = &backup.status else { return };
        let (Some(store), Some(completed)) = (&status.store, &status.completed) else { return };
        let (location, completed) = (location_of(store), completed.0);
        let time = backup.creation_timestamp().map_or(completed, |it| it.0.min(completed));
        let cluster_id = status.cluster_id.clone();
        let new =
            CompletedBackup { location, name: backup.name_any(), time, completed, cluster_id };
        match self.0.iter_mut().find(|it| it.location == new.location) {
            Some(old) if (old.completed, old.time) < (completed, time) => *old = new,
            Some(_) => {}
            None => self.0.push(new),
        }
        if self.0.len() > MAX_REMEMBERED_LOCATIONS {
            self.0.sort_by_key(|it| std::cmp::Reverse(it.completed));
            self.0.pop();
        }
    }

    /// Dates backups from a clock jump like `latest`, because no later backup could replace them.
    pub(super) fn correct_future_times(&mut self, latest: Option<Timestamp>, now: Timestamp) {
        for backup in self.0.iter_mut().filter(|it| is_from_clock_jump(it.completed, now)) {
            backup.time = latest.unwrap_or(Timestamp::UNIX_EPOCH);
            backup.completed = backup.time;
        }
    }

    /// Returns the name and time of the backup that protects the cluster, which was `created` at the given time.
    pub(super) fn protecting_backup(
        &self,
        latest: &LatestBackup,
        store: &Store,
        created: Option<Timestamp>,
        status: &EtcdClusterStatus,
        now: Timestamp,
    ) -> Option<(String, Timestamp)> {
        let starts = created.into_iter().chain(status.recovered_at.as_ref().map(|it| it.0));
        let history_start = starts.filter(|it| !is_from_clock_jump(*it, now)).max();
        let location = location_of(store);
        let stored = self.0.iter().find(|it| it.location == location).filter(|it| {
            it.cluster_id.as_ref().zip(status.cluster_id.as_ref()).is_none_or(|(a, b)| a == b)
        });
        // If only the status still records the latest backup, the condition says whether that backup counted.
        let was_missing = status
            .conditions
            .iter()
            .any(|it| it.type_ == BACKED_UP && it.reason == NO_BACKUP_REASON);
        let recorded = latest.name.clone().zip(latest.time);
        let recorded = recorded.filter(|_| latest.store_url.is_none() && !was_missing);
        let found = recorded.or_else(|| stored.map(|it| (it.name.clone(), it.time)));
        found.filter(|(_, time)| Some(*time) >= history_start)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::observe::backups::backup_record::tests::backup;

    #[test]
    fn only_a_backup_of_the_current_history_in_the_configured_store_counts() {
        let store = |endpoint: &str| json!({"s3": {"bucket": "b", "endpoint": endpoint}});
        let (mut latest, mut by_store) = (LatestBackup::default(), LatestBackupByStore::default());
        for (name, time) in [("own", "2026-12-20T06:00:00Z"), ("one-off", "2026-12-20T07:00:00Z")] {
            let status = json!({"completed": time, "store": store(name), "clusterID": "a"});
            latest.record_backup(&backup(name, time, status.clone()));
            by_store.record_backup(&backup(name, time, status));
        }
        let now = "2026-12-20T08:00:00Z".parse().expect("a time");
        let recovered = |time: &str| json!({"clusterID": "a", "recoveredAt": time});
        let found = |endpoint, status: Value| {
            let store = serde_json::from_value(store(endpoint)).expect("a store");
            let status = serde_json::from_value(status).expect("a status");
            by_store.protecting_backup(&latest, &store, None, &status, now).map(|it| it.0)
        };
        assert_eq!(found("own", recovered("2026-12-20T05:00:00Z")).as_deref(), Some("own"));
        assert_eq!(found("own", recovered("2026-12-20T06:30:00Z")), None);
        assert_eq!(found("own", json!({"clusterID": "restored"})), None);
        assert_eq!(found("moved", json!({"clusterID": "a"})), None);
    }
}
