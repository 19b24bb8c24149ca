//! The observed state of a cluster's backups, including the backup that must complete before an etcd upgrade starts.
//!
//! Invariants: each upgrade gets one such backup, even if the spec is edited during the upgrade. It gets another only
//! if it has not started by the time that the newest backup is [`MAX_BACKUP_AGE_AT_UPGRADE`] old. An ongoing outage
//! does not count towards that age.

pub(super) mod agents;
pub(super) mod archiver;
mod archiver_report;
pub(super) mod backup_record;
pub(super) mod discarded;
pub(super) mod drills;
mod freshness;
pub(super) mod latest_backup;
pub(super) mod pre_restore_backup;
pub(super) mod preparation;
pub(super) mod restore_annotation;
pub(super) mod restore_source;
pub(super) mod restores;
mod skip_backup;
mod stored_backups;

use jiff::{SignedDuration, Timestamp};

use super::{ContinuousBackupView, LatestBackup, ObjectCaches};
use crate::{
    api::{
        BackupOptions, BackupStatus, DrillStatus, EtcdCluster, EtcdClusterStatus,
        schedule::is_from_clock_jump, version::EtcdVersion,
    },
    cluster::{desired::Desired, identity::ClusterIdentity},
    k8s::time::truncate_to_seconds,
};

/// How long ago the newest backup may have completed when a minor version change starts. The backup of an earlier
/// attempt can be older, if the user reverted or postponed that attempt.
const MAX_BACKUP_AGE_AT_UPGRADE: SignedDuration = SignedDuration::from_hours(6);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedBackupState {
    /// The cluster's `spec.backup`.
    pub options: BackupOptions,
    /// When the EtcdCluster was created. No backup of the cluster can be older than this.
    pub since: Option<Timestamp>,
    /// The time at which the most recently started scheduled backup was due.
    pub scheduled: Option<Timestamp>,
    pub latest: Option<LatestBackup>,
    /// The cluster whose volumes were adopted, as `NAMESPACE/NAME/UID`, until this one has a backup of its own.
    pub predecessor: Option<String>,
    /// Whether `latest` is in another store, or from before an in-place restore or a quorum recovery.
    pub is_latest_unusable: bool,
    /// If `is_latest_unusable`, the name and time of the latest backup of the current data in the configured store.
    pub earlier_usable: Option<(String, Timestamp)>,
    /// Name of the EtcdBackup that a pending upgrade or downgrade is waiting for.
    pub before_upgrade: Option<String>,
    /// Whether another backup for the same etcd version as `before_upgrade` has already completed.
    pub is_upgrade_backup_repeated: bool,
    /// Status of the last drill (restore test).
    pub drill: DrillStatus,
    pub log: ContinuousBackupView,
}

impl ObservedBackupState {
    pub(crate) const NO_BACKUP_REASON: &str = stored_backups::NO_BACKUP_REASON;

    /// Returns the name and time of the latest backup of the cluster's current data in its configured store.
    pub(crate) fn usable_backup(&self) -> Option<(&str, Timestamp)> {
        if self.is_latest_unusable {
            return self.earlier_usable.as_ref().map(|(name, time)| (name.as_str(), *time));
        }
        self.latest.as_ref().and_then(|it| it.name.as_deref().zip(it.time))
    }

    /// Builds the backup state from the caches and the cluster's status. `None` if backups are not configured or the
    /// cluster is stopped.
    pub(crate) fn from_caches(
        stores: &ObjectCaches,
        cluster: &EtcdCluster,
        desired: &Desired,
        status: &EtcdClusterStatus,
        now: Timestamp,
    ) -> Option<Self> {
        let mut members = status.members.iter();
        let has_external = members.any(|it| desired.identity.ordinal_of_name(&it.name).is_none());
        let set = stores.stateful_set(&desired.identity.name, &desired.identity.namespace);
        let replicas = set.and_then(|it| it.spec.as_ref()?.replicas).unwrap_or_default();
        let is_stopped = desired.size == 0 && !has_external && !(desired.paused && replicas > 0);
        let continuous = cluster.spec.backup.as_ref().and_then(|it| it.continuous.as_ref());
        let is_enabled = continuous.is_some() && !is_stopped;
        let (identity, tracker) = (&desired.identity, &stores.latest_backups);
        let mut archiver = stores.archiver_pod(identity).filter(|_| is_enabled);
        if let Some(archiver) = &mut archiver {
            archiver.wants_backup =
                tracker.correct_request_time_for_clock_skew(identity, archiver.wants_backup, now);
        }
        let stalled_since =
            tracker.update_and_get_archiver_stall_start(identity, is_enabled, archiver.as_ref());
        let log = ContinuousBackupView::new(archiver, stalled_since, status);
        if is_stopped {
            // A stopped cluster's data does not change, and it has no member to back up.
            return None;
        }
        let options = cluster.spec.backup.clone()?;
        let created = cluster.metadata.creation_timestamp.as_ref().map(|it| it.0);
        let known = status.backup.as_ref();
        tracker.correct_backup_time_after_clock_jump(identity, known, now);
        let latest = with_backup_from_status(tracker.latest_for_cluster(identity), known, now);
        let before_upgrade =
            backup_required_before_version_change(desired, status, latest.as_ref(), now);
        let by_store = tracker.latest_by_store(identity);
        let usable = latest
            .as_ref()
            .and_then(|it| by_store.protecting_backup(it, &options.store, created, status, now));
        let is_latest_unusable =
            latest.as_ref().and_then(|it| it.name.as_ref()) != usable.as_ref().map(|it| &it.0);
        Some(Self {
            is_latest_unusable,
            earlier_usable: usable.filter(|_| is_latest_unusable),
            log,
            options,
            since: created,
            predecessor: tracker.predecessor_with_latest_backup(cluster, identity),
            scheduled: known.and_then(|it| it.scheduled.as_ref()).map(|it| it.0),
            is_upgrade_backup_repeated: before_upgrade.as_ref().is_some_and(|it| it.is_repeat),
            before_upgrade: before_upgrade.map(|it| it.name),
            latest,
            drill: known.and_then(|it| it.drill.clone()).unwrap_or_default(),
        })
    }
}

/// Replaces `latest` with the backup in the status if that is later. The status still records a backup whose EtcdBackup
/// was deleted. A time from a clock jump counts as `now`, so that the next backup is later.
fn with_backup_from_status(
    latest: Option<LatestBackup>,
    status: Option<&BackupStatus>,
    now: Timestamp,
) -> Option<LatestBackup> {
    let Some((status, time)) = status.and_then(|it| Some((it, it.time.as_ref()?.0))) else {
        return latest;
    };
    let latest = latest.unwrap_or_default();
    let is_in_future = is_from_clock_jump(time, now);
    if latest.time.is_some_and(|it| it >= time || is_in_future) {
        return Some(latest);
    }
    Some(LatestBackup {
        name: status.last.clone(),
        time: Some(if is_in_future { truncate_to_seconds(now) } else { time }),
        revision: status.revision,
        has_own_store: false,
        store_url: None,
        before_restore: None,
        ..latest
    })
}

/// A backup that must complete before the cluster changes to another etcd version.
#[derive(Debug, PartialEq)]
struct PendingUpgradeBackup {
    name: String,
    /// Whether another backup for the same version has already completed.
    is_repeat: bool,
}

/// Returns the backup that must complete before the first member moves to another minor release.
fn backup_required_before_version_change(
    desired: &Desired,
    status: &EtcdClusterStatus,
    latest: Option<&LatestBackup>,
    now: Timestamp,
) -> Option<PendingUpgradeBackup> {
    let runs = highest_version_of_managed_members(&desired.identity, status)?;
    let downgrade = desired.downgrade.as_ref().map(|it| it.to);
    let target = downgrade.unwrap_or(desired.version);
    let leaves = target.is_later_minor_than(runs) || downgrade.is_some();
    if !leaves {
        return None;
    }
    let latest = latest.cloned().unwrap_or_default();
    // Without quorum, the backup misses no further writes and another one may never run. If the upgrade's image caused
    // the outage, waiting for another backup would also keep the corrected image out of the pod template.
    let writable_until = freshness::quorum_lost_since(status).unwrap_or(now);
    let age = latest.completed.map(|it| writable_until.duration_since(it));
    let is_outdated = age.is_some_and(|it| it >= MAX_BACKUP_AGE_AT_UPGRADE);
    let has_started = status.members.iter().any(|member| {
        let version = member.version.as_ref().and_then(|it| it.parse::<EtcdVersion>().ok());
        desired.identity.ordinal_of_name(&member.name).is_some()
            && version.is_some_and(|it| it.minor == target.minor)
    });
    pending_pre_upgrade_backup(&desired.identity, target, &latest, is_outdated && !has_started)
}

/// Returns the highest etcd version among the members that the operator runs. This can be lower than `status.version`,
/// which also covers external members that the user may have upgraded first.
fn highest_version_of_managed_members(
    identity: &ClusterIdentity,
    status: &EtcdClusterStatus,
) -> Option<EtcdVersion> {
    let (managed, external): (Vec<_>, Vec<_>) =
        status.members.iter().partition(|it| identity.ordinal_of_name(&it.name).is_some());
    let versions = managed.iter().filter_map(|it| it.version.as_ref()?.parse().ok());
    let highest = versions.max().filter(|_| !external.is_empty());
    highest.or_else(|| status.version.as_ref()?.parse().ok())
}

/// Returns the backup that must complete before the cluster changes to etcd version `target`, or `None` once that
/// backup has completed. If the cluster has changed to `target` before, the backup from that time is not reused,
/// because it lacks the later writes.
fn pending_pre_upgrade_backup(
    identity: &ClusterIdentity,
    target: EtcdVersion,
    latest: &LatestBackup,
    needs_another: bool,
) -> Option<PendingUpgradeBackup> {
    let (ClusterIdentity { name, uid, .. }, made) = (identity, &latest.upgrades);
    // Include part of the UID, because an earlier cluster with this name may have left backups.
    let id = uid.get(..4).unwrap_or(uid);
    let first = format!("{name}-to-{}-{}-{id}", target.major, target.minor);
    let own = made.iter().filter(|(name, _)| name.split('-').any(|part| part == id));
    let name = match own.max_by_key(|(_, it)| it.created) {
        Some((name, it)) if name.starts_with(&first) && !(it.is_complete && needs_another) => {
            (!it.is_complete).then(|| name.clone())
        }
        _ => {
            let again = (2..).map(|number| format!("{first}-{number}"));
            let mut names = [first.clone()].into_iter().chain(again);
            names.find(|name| !made.contains_key(name) && !latest.deleted.contains(name))
        }
    }?;
    let is_repeat = made.iter().any(|(name, it)| it.is_complete && name.starts_with(&first));
    Some(PendingUpgradeBackup { name, is_repeat })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::{api::MemberStatus, observe::PreUpgradeBackup};

    #[test]
    fn an_upgraded_external_member_does_not_count_as_a_started_upgrade() {
        let member = |(name, version): (&str, &str)| MemberStatus {
            name: name.to_owned(),
            version: Some(version.to_owned()),
            ..MemberStatus::default()
        };
        for (upgraded_member, expected) in [("etcd0", "3.5.26"), ("demo-1", "3.6.16")] {
            let status = EtcdClusterStatus {
                version: Some("3.6.16".to_owned()),
                members: [("demo-0", "3.5.26"), (upgraded_member, "3.6.16")].map(member).into(),
                ..EtcdClusterStatus::default()
            };
            let version = highest_version_of_managed_members(&ClusterIdentity::example(), &status);
            assert_eq!(version, expected.parse().ok(), "{upgraded_member}");
        }
    }

    /// Returns the backup that the upgrade of `member` waits for, `hours` after its first backup completed at the epoch.
    fn awaited_upgrade_backup(hours: i64, member: MemberStatus) -> Option<PendingUpgradeBackup> {
        let cluster = serde_json::json!({
            "metadata": {"name": "demo", "namespace": "n", "uid": "ab12cd34"},
            "spec": {"size": 1, "version": "3.6.17"},
        });
        let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a cluster");
        let desired = crate::validate::validate(&cluster, "cluster.local").expect("a valid spec");
        let created = Timestamp::UNIX_EPOCH;
        let backup = PreUpgradeBackup { created, is_complete: true };
        let upgrades = [("demo-to-3-6-ab12".to_owned(), backup)].into();
        let latest = LatestBackup { upgrades, completed: Some(created), ..LatestBackup::default() };
        let version = Some("3.5.26".to_owned());
        let member = MemberStatus { name: "demo-0".to_owned(), version: version.clone(), ..member };
        let members = vec![member];
        let status = EtcdClusterStatus { version, members, ..EtcdClusterStatus::default() };
        let now = created + SignedDuration::from_hours(hours);
        backup_required_before_version_change(&desired, &status, Some(&latest), now)
    }

    #[test]
    fn an_upgrade_that_stopped_the_only_member_does_not_wait_for_another_backup() {
        for (hours_until_outage, waits) in [(0, false), (5, false), (6, true)] {
            let stopped = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hours_until_outage);
            let member = MemberStatus { last_seen: Some(Time(stopped)), ..MemberStatus::default() };
            assert_eq!(awaited_upgrade_backup(24, member).is_some(), waits, "{hours_until_outage}");
        }
    }

    #[test]
    fn an_upgrade_does_not_rely_on_the_old_backup_of_an_earlier_attempt() {
        let awaited = |hours, healthy| {
            awaited_upgrade_backup(hours, MemberStatus { healthy, ..MemberStatus::default() })
        };
        assert_eq!(awaited(1, true), None);
        let name = "demo-to-3-6-ab12-2".to_owned();
        assert_eq!(awaited(24, true), Some(PendingUpgradeBackup { name, is_repeat: true }));
        assert_eq!(awaited(24, false), awaited(24, true));
    }

    #[test]
    fn each_upgrade_gets_exactly_one_backup() {
        let identity = ClusterIdentity { uid: "ab12cd34".to_owned(), ..ClusterIdentity::example() };
        let mut latest = LatestBackup::default();
        let (up, down) = ("3.6.17".parse(), "3.5.36".parse());
        let (up, down) = (up.expect("a version"), down.expect("a version"));
        let awaited = |to, latest: &LatestBackup| {
            pending_pre_upgrade_backup(&identity, to, latest, false).map(|it| it.name)
        };
        let ways = [
            (up, "demo-to-3-6-ab12"),
            (down, "demo-to-3-5-ab12"),
            (up, "demo-to-3-6-ab12-2"),
            (down, "demo-to-3-5-ab12-2"),
        ];
        for (second, (to, name)) in (0..).zip(ways) {
            for is_complete in [false, true] {
                assert_eq!(awaited(to, &latest).as_deref(), Some(name));
                let created = Timestamp::from_second(second).expect("a time");
                let backup = PreUpgradeBackup { created, is_complete };
                latest.upgrades.insert(name.to_owned(), backup);
            }
            assert_eq!(awaited(to, &latest), None);
        }
        let deleted = ["demo-to-3-6-ab12".to_owned()].into();
        let next = awaited(up, &LatestBackup { deleted, ..LatestBackup::default() });
        assert_eq!(next.as_deref(), Some("demo-to-3-6-ab12-2"));
    }

    #[test]
    fn only_a_completed_backup_of_the_same_cluster_and_version_makes_a_repeat() {
        // The UID starts with digits, so the name of a first backup ends like that of a repeat.
        let identity = ClusterIdentity { uid: "1234cd56".to_owned(), ..ClusterIdentity::example() };
        let target = "3.6.17".parse().expect("a version");
        for (existing, is_complete, is_repeat) in [
            ("demo-to-3-6-1234", true, true),
            ("demo-to-3-6-1234-2", true, true),
            ("demo-to-3-6-1234", false, false),
            ("demo-to-3-5-1234", true, false),
            ("demo-to-3-6-5678", true, false),
        ] {
            let backup = PreUpgradeBackup { created: Timestamp::UNIX_EPOCH, is_complete };
            let upgrades = [(existing.to_owned(), backup)].into();
            let latest = LatestBackup { upgrades, ..LatestBackup::default() };
            let pending = pending_pre_upgrade_backup(&identity, target, &latest, true);
            assert_eq!(pending.map(|it| it.is_repeat), Some(is_repeat), "{existing}");
        }
    }

    #[test]
    fn a_recorded_time_from_a_clock_jump_does_not_outlast_the_next_backup() {
        let at = |time: &str| time.parse::<Timestamp>().ok();
        let status = serde_json::json!({"last": "jumped", "time": "2030-01-01T00:00:00Z"});
        let status: BackupStatus = serde_json::from_value(status).expect("a status");
        let now = at("2026-12-20T07:00:00Z").expect("a time");
        let alone = with_backup_from_status(None, Some(&status), now).expect("a backup");
        assert_eq!((alone.name.as_deref(), alone.time), (Some("jumped"), Some(now)));
        let next =
            Some(LatestBackup { time: at("2026-12-20T06:00:00Z"), ..LatestBackup::default() });
        assert_eq!(with_backup_from_status(next.clone(), Some(&status), now), next);
    }
}
