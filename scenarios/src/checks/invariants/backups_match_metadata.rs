//! Invariant: a backup contains the data that its name and annotations indicate.
//!
//! - A completed EtcdBackup contains every write that etcd acknowledged before the backup was requested.
//! - A backup taken before an in-place restore contains the data of the cluster that the restore replaced.
//! - The stored data never changes, and stays in the store for as long as the EtcdBackup reports it as complete.
//!
//! Source: a user picks the backup to restore by its name and annotations. At that point the original data is gone, so
//! the user has nothing to check the backup against.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Observation,
    destructive_call::DestructiveCallEffect::BeginsAnew,
    observation::{ObservedBackup, ObservedBackupMetadata},
    targeting::FaultDamageKind,
    world::Ability,
};

use super::Invariant;

/// How long an EtcdBackup object may still exist after retention has deleted its backup from the store.
const MISSING_BACKUP_GRACE_PERIOD: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) struct BackupsMatchMetadata {
    /// For each etcd cluster ID: the first revision observed, and the highest revision observed.
    clusters: BTreeMap<u64, (i64, i64)>,
    /// The revision of the most up-to-date member in the previous observation.
    before: Option<SeenRevision>,
    /// The revision that each backup must include: the cluster's revision just before the backup was requested, or
    /// `None` if no member answered then. Keyed by name instead of UID, so that a recreated EtcdBackup keeps its entry.
    required: BTreeMap<String, Option<SeenRevision>>,
    /// The names of the backups that were requested before the latest quorum recovery.
    requested_before_recovery: BTreeSet<String>,
    /// The content of each backup when it first completed, by name.
    complete: BTreeMap<String, ObservedBackupMetadata>,
    /// When the data of each EtcdBackup was first found missing from the store, by UID.
    missing_since: BTreeMap<String, Duration>,
    is_store_damaged: bool,
}

#[derive(Clone, Copy, Debug)]
struct SeenRevision {
    cluster: u64,
    revision: i64,
    at: Duration,
}

impl SeenRevision {
    fn belongs_to_deleted_cluster(&self, observed: &Observation) -> bool {
        observed.deleted >= Some(self.at)
            && observed.member_statuses().all(|member| member.cluster != self.cluster)
    }
}

impl Invariant for BackupsMatchMetadata {
    fn name(&self) -> &'static str {
        "a backup matches its metadata"
    }

    fn source(&self) -> &'static str {
        "the operator's guarantee that a backup holds the data that its metadata describes"
    }

    fn still_applies_after_data_damage(&mut self, damage: FaultDamageKind) -> bool {
        self.is_store_damaged |= damage == FaultDamageKind::StoreObject;
        true
    }

    fn needs_in_part(&self) -> &'static [Ability] {
        &[Ability::InspectVolumes]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        for member in observed.member_statuses().filter(|member| member.cluster != 0) {
            let seen = self.clusters.entry(member.cluster);
            let seen = seen.or_insert((member.revision, member.revision));
            seen.1 = seen.1.max(member.revision);
        }
        self.lower_required_revisions_after_recovery(observed);
        let mut found = None;
        for backup in &observed.backups {
            let before = self.before;
            let required = self.required.entry(backup.name.clone()).or_insert(before);
            // A backup that was never bound to the deleted cluster is a request to back up the next one.
            if !backup.has_cluster_id && backup.content.is_none() {
                *required = required.filter(|it| !it.belongs_to_deleted_cluster(observed));
            }
            // A fault that destroyed data since then may have lost acknowledged writes.
            let required = required.filter(|it| observed.destroyed.is_none_or(|at| at < it.at));
            if let Some(content) = &backup.content {
                found = found.or(self.check_content(backup, content, required, observed.at));
            }
        }
        let there: BTreeSet<&String> = observed.backups.iter().map(|it| &it.name).collect();
        self.required.retain(|name, _| there.contains(name));
        let newest = observed.member_statuses().max_by_key(|member| member.applied);
        let at = observed.at;
        self.before =
            newest.map(|it| SeenRevision { cluster: it.cluster, revision: it.revision, at });
        found
    }
}

impl BackupsMatchMetadata {
    /// A quorum recovery may lose writes, so a pending backup must include only those that the survivor has.
    fn lower_required_revisions_after_recovery(&mut self, observed: &Observation) {
        if observed.destructive_calls.iter().any(|call| call.act == BeginsAnew) {
            self.requested_before_recovery = self.required.keys().cloned().collect();
        }
        let Some(lowest) =
            observed.member_statuses().filter(|it| !it.learner).map(|it| it.revision).min()
        else {
            return;
        };
        for name in &self.requested_before_recovery {
            if let Some(Some(required)) = self.required.get_mut(name) {
                required.revision = required.revision.min(lowest);
            }
        }
    }

    fn check_content(
        &mut self,
        backup: &ObservedBackup,
        content: &ObservedBackupMetadata,
        min_revision: Option<SeenRevision>,
        now: Duration,
    ) -> Option<String> {
        let (name, has) = (&backup.name, content.revision);
        // An EtcdBackup that is recreated with another UID is still the same backup.
        let required = min_revision.filter(|_| !self.complete.contains_key(name));
        let first = self.complete.entry(name.clone()).or_insert(content.clone());
        let identity =
            |it: &ObservedBackupMetadata| (it.cluster.clone(), it.revision, it.sha256.clone());
        if identity(first) != identity(content) {
            let change = if first.cluster != content.cluster {
                format!("Its source cluster was {}, and is now {}", first.cluster, content.cluster)
            } else if first.revision != has {
                format!("It first held revision {}, and now holds revision {has}", first.revision)
            } else {
                "Its checksum is different".to_owned()
            };
            return Some(format!("EtcdBackup {name} changed after it completed. {change}"));
        }
        if let Some(required) = required.filter(|required| has < required.revision) {
            return Some(format!(
                "EtcdBackup {name} is stale: it ends at revision {has}, but cluster {:x} was at \
                 revision {} when the backup was requested",
                required.cluster, required.revision
            ));
        }
        if let Some(old) = backup.of_cluster
            && let Some(other) = self.find_cluster_id_after_restore(old, has)
        {
            return Some(format!(
                "EtcdBackup {name} should hold the data of cluster {old:x} from before the \
                 restore, but holds the data of the restored cluster {other:x}"
            ));
        }
        self.check_backup_still_in_store(backup, content, now)
    }

    /// Returns the ID of the etcd cluster that a restore created in place of cluster `old_id`. Returns `None` unless
    /// the new cluster's first observed revision is at most `revision`.
    fn find_cluster_id_after_restore(&self, old_id: u64, revision: i64) -> Option<u64> {
        let (_, highest) = self.clusters.get(&old_id)?;
        let others = self.clusters.iter().filter(|(id, _)| **id != old_id);
        // A restore bumps the revision, so a restored cluster starts above the old cluster's highest revision.
        let mut later = others.filter(|(_, (first, _))| first > highest && *first <= revision);
        later.next().map(|(id, _)| *id)
    }

    fn check_backup_still_in_store(
        &mut self,
        backup: &ObservedBackup,
        content: &ObservedBackupMetadata,
        now: Duration,
    ) -> Option<String> {
        if content.is_stored != Some(false) || self.is_store_damaged {
            self.missing_since.remove(&backup.uid);
            return None;
        }
        let name = &backup.name;
        let since = *self.missing_since.entry(backup.uid.clone()).or_insert(now);
        (now - since > MISSING_BACKUP_GRACE_PERIOD).then(|| {
            format!("EtcdBackup {name} is reported as complete, but is missing from its store")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{data_placement, observation_at, observation_with_call, voter};

    fn content_at(revision: i64) -> ObservedBackupMetadata {
        let cluster = "default/demo/u".to_owned();
        ObservedBackupMetadata { cluster, revision, ..ObservedBackupMetadata::default() }
    }

    /// Returns an observation of a cluster with this ID and revision, and at most one backup.
    fn cluster_at(
        at: u64,
        (cluster, revision): (u64, i64),
        backup: Option<ObservedBackup>,
    ) -> Observation {
        let mut observed = observation_at(at, 10, &[voter(1)], &[1]);
        let member = observed.pods[0].member.as_mut().expect("answers");
        (member.cluster, member.revision) = (cluster, revision);
        observed.backups = backup.into_iter().collect();
        observed
    }

    fn backup(
        uid: &str,
        of_cluster: Option<u64>,
        content: Option<ObservedBackupMetadata>,
    ) -> Option<ObservedBackup> {
        let (name, uid) = ("b".to_owned(), uid.to_owned());
        Some(ObservedBackup {
            name,
            uid,
            of_cluster,
            has_cluster_id: true,
            has_failed: false,
            content,
        })
    }

    #[test]
    fn backup_missing_acknowledged_writes_is_a_violation() {
        let check = |has: i64| {
            let mut rule = BackupsMatchMetadata::default();
            assert_eq!(rule.judge(&cluster_at(1, (7, 40), None)), None);
            assert_eq!(rule.judge(&cluster_at(2, (7, 45), backup("u", None, None))), None);
            rule.judge(&cluster_at(9, (7, 60), backup("u", None, Some(content_at(has)))))
        };
        assert_eq!(check(40), None);
        assert!(check(39).expect("a violation").contains("was at revision 40"));
    }

    #[test]
    fn pre_restore_backup_with_restored_data_is_a_violation() {
        let check = |has: i64| {
            let mut rule = BackupsMatchMetadata::default();
            assert_eq!(rule.judge(&cluster_at(1, (7, 40), None)), None);
            assert_eq!(rule.judge(&cluster_at(2, (8, 1_000), None)), None);
            let made = backup("u", Some(7), Some(content_at(has)));
            rule.judge(&cluster_at(3, (8, 1_001), made))
        };
        assert!(check(1_001).expect("a violation").contains("of the restored cluster"));
        let mut rule = BackupsMatchMetadata::default();
        rule.judge(&cluster_at(1, (7, 40), None));
        let made = backup("u", Some(7), Some(content_at(41)));
        assert_eq!(rule.judge(&cluster_at(2, (7, 41), made.clone())), None);
        assert_eq!(rule.judge(&cluster_at(3, (8, 1_000), made)), None, "still the same");
    }

    #[test]
    fn changed_content_under_the_same_name_is_a_violation() {
        let mut rule = BackupsMatchMetadata::default();
        let first = backup("u", None, Some(content_at(40)));
        assert_eq!(rule.judge(&cluster_at(1, (7, 40), first)), None);
        let copied = backup("v", None, Some(content_at(41)));
        let check = rule.judge(&cluster_at(9, (7, 41), copied));
        assert!(check.expect("a violation").contains("first held revision 40"));
    }

    #[test]
    fn backup_missing_from_its_store_is_a_violation_after_the_timeout() {
        let mut rule = BackupsMatchMetadata::default();
        let lost = ObservedBackupMetadata { is_stored: Some(false), ..content_at(40) };
        let lost = || backup("u", None, Some(lost.clone()));
        assert_eq!(rule.judge(&cluster_at(1, (7, 40), lost())), None);
        assert!(rule.judge(&cluster_at(200, (7, 40), lost())).is_some());
    }

    #[test]
    fn a_backup_that_waited_for_a_quorum_recovery_needs_only_the_survivors_writes() {
        let check = |has: i64| {
            let pending = backup("u", None, None);
            let mut rule = BackupsMatchMetadata::default();
            rule.judge(&cluster_at(1, (7, 40), None));
            rule.judge(&cluster_at(2, (7, 40), pending.clone()));
            let mut recovery = observation_with_call(BeginsAnew, data_placement(3, 3, &[1]));
            recovery.backups.extend(pending.clone());
            rule.judge(&recovery);
            rule.judge(&cluster_at(8, (7, 31), pending));
            rule.judge(&cluster_at(9, (7, 32), backup("u", None, Some(content_at(has)))))
        };
        assert_eq!(check(31), None);
        assert!(check(30).expect("a violation").contains("was at revision 31"));
    }
}
