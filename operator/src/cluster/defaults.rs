//! Defaults for the etcd options that a spec omits: compaction, quota, snapshot count and hash checks.
//!
//! Invariants: a cluster keeps the defaults that it was created with, because a later release's defaults could harm it.
//! Turning on compaction would discard history for good, and a quota below the database's size would block writes.

use crate::api::{AutoCompactionMode, EtcdOptions, extra_wal_disk_bytes, version::MAX_LEARNERS};

/// Selects the default values for etcd options that the spec omits. Fixed when the cluster is created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EtcdDefaultsProfile {
    /// etcd's own defaults: no compaction, and a 2 GiB quota.
    #[default]
    Etcd,
    /// Defaults for a cluster that runs unattended: compaction that keeps one hour of history, a quota based on the
    /// volume size, and hash checks that detect corruption.
    Lasting,
    /// One hour of history, a quota based on the volume size, and hash checks, as in `Lasting`. In addition, etcd keeps
    /// 10,000 revisions by default if the compaction mode is `revision`.
    Bounded,
    /// Keeps etcd's own defaults, for a cluster that joined an external etcd cluster. This includes etcd's limit of one
    /// learner at a time, because members with different limits could disagree on the member list.
    Joined,
}

/// The default retention for periodic compaction. The value comes from the first auto compaction example on the
/// "Maintenance" page of etcd's documentation.
const DEFAULT_COMPACTION_PERIOD: &str = "1h";
/// The default retention when the compaction mode is `revision`. Without a retention, etcd would keep all history.
const DEFAULT_RETAINED_REVISIONS: &str = "10000";
/// Default `snapshot-count`, as in etcd 3.6. With etcd 3.5's default of 100,000, the WAL outgrows small volumes.
const DEFAULT_SNAPSHOT_COUNT: i64 = 10_000;

/// Volume space reserved for the WAL: etcd keeps five 64 MB files and preallocates one more.
pub(crate) const WAL_RESERVED_BYTES: i128 = 512 << 20;
/// The largest default quota. etcd recommends no more (etcd documentation, "System limits").
pub(crate) const MAX_DEFAULT_QUOTA_BYTES: i128 = 8 << 30;
const MIN_DEFAULT_QUOTA_BYTES: i128 = 16 << 20;

impl EtcdDefaultsProfile {
    /// Returns the annotation value that identifies this set of defaults, or `None` for [`Self::Etcd`].
    #[must_use]
    pub(crate) fn to_annotation_value(self) -> Option<&'static str> {
        match self {
            Self::Etcd => None,
            Self::Lasting => Some("lasting"),
            Self::Bounded => Some("bounded"),
            Self::Joined => Some("joined"),
        }
    }

    /// Parses a name from [`Self::to_annotation_value`]. An unknown name, as from a later release, means the newest
    /// defaults.
    #[must_use]
    pub(crate) fn from_annotation_value(name: &str) -> Self {
        let known = [Self::Lasting, Self::Joined];
        known.into_iter().find(|it| it.to_annotation_value() == Some(name)).unwrap_or(Self::Bounded)
    }

    /// Returns how many learners the cluster may have at the same time. The result applies only to etcd 3.6 and later,
    /// because earlier releases always allow just one.
    #[must_use]
    pub(crate) fn max_learners(self) -> usize {
        if self == Self::Joined { 1 } else { MAX_LEARNERS }
    }

    #[must_use]
    pub(crate) fn advice_for_raising_quota(self) -> &'static str {
        match self {
            Self::Etcd | Self::Joined => {
                "raise spec.options.quotaBackendBytes (if the volumes have enough free space)"
            }
            Self::Lasting | Self::Bounded => {
                "raise spec.storage.size to get a larger quota. If you have set \
                 spec.options.quotaBackendBytes, or need a quota above 8 GiB, raise that field \
                 too"
            }
        }
    }

    #[must_use]
    pub(crate) fn fill_in_etcd_options(
        self,
        options: &EtcdOptions,
        volume_bytes: i128,
    ) -> EtcdOptions {
        let mut options = options.clone();
        if [Self::Etcd, Self::Joined].contains(&self) {
            return options;
        }
        let volume_bytes = volume_bytes - extra_wal_disk_bytes(&options.flags);
        options.quota_backend_bytes.get_or_insert(default_backend_quota_bytes(volume_bytes));
        options.snapshot_count.get_or_insert(DEFAULT_SNAPSHOT_COUNT);
        options.compact_hash_check.get_or_insert(true);
        let history = match options.auto_compaction_mode {
            Some(AutoCompactionMode::Revision) if self == Self::Lasting => return options,
            Some(AutoCompactionMode::Revision) => DEFAULT_RETAINED_REVISIONS,
            _ => DEFAULT_COMPACTION_PERIOD,
        };
        options.auto_compaction_retention.get_or_insert_with(|| history.to_owned());
        options
    }
}

/// Returns the bytes of a volume that are available for the database and its temporary second copy.
pub(crate) fn database_capacity_bytes(volume_bytes: i128) -> i128 {
    volume_bytes - WAL_RESERVED_BYTES.min(volume_bytes / 2)
}

/// Returns the volume size in bytes that fits the WAL and two copies of a database of this size.
pub(crate) fn required_volume_bytes(database_bytes: i64) -> i128 {
    WAL_RESERVED_BYTES + 2 * i128::from(database_bytes)
}

/// Returns the default backend quota for a volume of `volume_bytes`: half of the space available to the database. The
/// other half is for the second copy that etcd writes when it defragments or receives a snapshot.
pub(crate) fn default_backend_quota_bytes(volume_bytes: i128) -> i64 {
    let quota = (database_capacity_bytes(volume_bytes) / 2)
        .clamp(MIN_DEFAULT_QUOTA_BYTES, MAX_DEFAULT_QUOTA_BYTES);
    i64::try_from(quota).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_has_room_for_the_log_and_two_databases() {
        let mebibytes = |volume: i128| default_backend_quota_bytes(volume << 20) >> 20;
        for (volume, expected) in [(1, 16), (100, 25), (1024, 256), (8192, 3840), (100 << 10, 8192)]
        {
            assert_eq!(mebibytes(volume), expected, "{volume} MiB");
        }
    }

    #[test]
    fn explicit_options_override_defaults() {
        let explicit = EtcdOptions {
            quota_backend_bytes: Some(1 << 30),
            auto_compaction_retention: Some("0".to_owned()),
            snapshot_count: Some(500),
            compact_hash_check: Some(false),
            ..EtcdOptions::default()
        };
        assert_eq!(EtcdDefaultsProfile::Lasting.fill_in_etcd_options(&explicit, 1 << 30), explicit);
        let auto_compaction_mode = Some(AutoCompactionMode::Revision);
        let by_revision = EtcdOptions { auto_compaction_mode, ..EtcdOptions::default() };
        let history = |defaults: EtcdDefaultsProfile| {
            defaults.fill_in_etcd_options(&by_revision, 1 << 30).auto_compaction_retention
        };
        assert_eq!(history(EtcdDefaultsProfile::Lasting), None, "`Lasting` keeps all revisions");
        assert_eq!(history(EtcdDefaultsProfile::Bounded).as_deref(), Some("10000"));
        let nothing = EtcdOptions::default();
        assert_eq!(EtcdDefaultsProfile::Etcd.fill_in_etcd_options(&nothing, 1 << 30), nothing);
    }
}
