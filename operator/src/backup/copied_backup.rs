//! Detects EtcdBackup objects that are copies of older ones, made by hand or by a tool such as Velero. The operator
//! takes no new snapshot for a copy.
//!
//! An object is a copy if its metadata shows that it belongs to another cluster or predates the current one. This
//! module does not check that the original backup is still in the store.

use jiff::{SignedDuration, Timestamp, civil::DateTime, tz::TimeZone};
use kube::ResourceExt;

use super::SCHEDULED_BACKUP_ANNOTATION;
use crate::api::VELERO_RESTORE_LABEL;
use crate::{
    api::{EtcdBackup, EtcdCluster},
    observe::{PRE_UPGRADE_BACKUP_ANNOTATION, ParsedBeforeRestoreAnnotation},
};

/// The largest offset by which a time zone is behind UTC. The timestamp in a backup's name has no time zone. Adding
/// this offset to the timestamp gives an upper bound for the backup's time in UTC.
const MAX_TIME_ZONE_OFFSET_BEHIND_UTC: SignedDuration = SignedDuration::from_hours(12);

/// Whether `backup` was copied from an earlier cluster, for example by a Velero restore. Such an EtcdBackup describes
/// an old backup and is not a request to back up `cluster`. `cluster_id` is the etcd cluster ID of `cluster`.
pub(crate) fn is_copy_from_earlier_cluster(
    backup: &EtcdBackup,
    cluster: &EtcdCluster,
    cluster_id: Option<&String>,
) -> bool {
    if backup.is_recreated_from_export() || backup.labels().contains_key(VELERO_RESTORE_LABEL) {
        return true;
    }
    let annotation = |key| backup.annotations().get(key);
    if let Some(restore) = ParsedBeforeRestoreAnnotation::from_backup(backup) {
        return cluster_id.is_none_or(|id| id != restore.cluster_id);
    }
    let name = backup.name_any();
    if annotation(PRE_UPGRADE_BACKUP_ANNOTATION).is_some() {
        let uid = cluster.uid().unwrap_or_default();
        let own = uid.get(..4).unwrap_or(&uid);
        return !name.split('-').any(|part| part == own);
    }
    let Some(since) = cluster.creation_timestamp().map(|it| it.0) else { return false };
    let scheduled =
        annotation(SCHEDULED_BACKUP_ANNOTATION).and_then(|it| it.parse::<Timestamp>().ok());
    let in_name = || parse_time_from_name(&name, &cluster.name_any());
    let time =
        scheduled.or_else(|| in_name()?.saturating_add(MAX_TIME_ZONE_OFFSET_BEHIND_UTC).ok());
    time.is_some_and(|time| time < since)
}

fn parse_time_from_name(name: &str, cluster: &str) -> Option<Timestamp> {
    let stamp = name.strip_prefix(cluster)?.strip_prefix('-')?;
    let time = DateTime::strptime("%Y%m%d-%H%M", stamp).ok()?;
    Some(time.to_zoned(TimeZone::UTC).ok()?.timestamp())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::observe::PRE_RESTORE_BACKUP_ANNOTATION;

    /// Calls `is_copy_from_earlier_cluster` for a cluster that was created at noon and has the etcd cluster ID c1.
    fn is_earlier_backup(name: &str, metadata: Value) -> bool {
        let mut backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": metadata, "spec": {"clusterRef": {"name": "demo"}},
        });
        backup["metadata"]["name"] = name.into();
        let cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
            "metadata": {"name": "demo", "uid": "ab12cd34", "creationTimestamp": "2026-12-20T12:00:00Z"},
        });
        let backup = serde_json::from_value(backup).expect("a backup");
        let cluster = serde_json::from_value(cluster).expect("a cluster");
        is_copy_from_earlier_cluster(&backup, &cluster, Some(&"c1".to_owned()))
    }

    fn with_annotation(key: &str, value: &str) -> Value {
        json!({"annotations": {key: value}})
    }

    #[test]
    fn scheduled_time_is_compared_with_cluster_creation() {
        let at = |time| with_annotation(SCHEDULED_BACKUP_ANNOTATION, time);
        assert!(is_earlier_backup("demo-20261220-0600", at("2026-12-20T06:00:00Z")));
        assert!(!is_earlier_backup("demo-20261220-1800", at("2026-12-20T18:00:00Z")));
        // The annotation was not copied.
        assert!(is_earlier_backup("demo-20261219-0600", json!({})));
        assert!(!is_earlier_backup("demo-20261220-1800", json!({})));
        // Named by a user in New York after the local time.
        assert!(!is_earlier_backup("demo-20261220-0710", json!({})));
    }

    #[test]
    fn automatic_backups_of_another_cluster_are_detected() {
        assert!(is_earlier_backup("x", with_annotation(PRE_RESTORE_BACKUP_ANNOTATION, "c0/b")));
        assert!(!is_earlier_backup("x", with_annotation(PRE_RESTORE_BACKUP_ANNOTATION, "c1/b")));
        let upgrade = || with_annotation(PRE_UPGRADE_BACKUP_ANNOTATION, "3.6.17");
        assert!(is_earlier_backup("demo-to-3-6-ffff", upgrade()));
        assert!(!is_earlier_backup("demo-to-3-6-ab12-2", upgrade()));
    }

    #[test]
    fn a_user_named_backup_is_new_unless_velero_restored_it() {
        assert!(!is_earlier_backup("before-migration", json!({})));
        let restored = json!({"labels": {VELERO_RESTORE_LABEL: "r"}});
        assert!(is_earlier_backup("before-migration", restored));
    }
}
