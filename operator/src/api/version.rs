//! etcd versions: parsing, ordering, per-version features and allowed upgrade paths.

use std::{fmt, str::FromStr};

use super::etcd_bugs::{EtcdBug, first_patch_without_bugs};

/// An etcd release version, `MAJOR.MINOR.PATCH`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EtcdVersion {
    pub major: u16,
    pub minor: u16,
    pub patch: u16,
}

/// Maximum number of concurrent learners on etcd versions where the limit is configurable. etcd's default is 1.
pub(crate) const MAX_LEARNERS: usize = 2;

/// The supported minor releases of etcd 3, each with the lowest patch of the previous one that can be upgraded to it.
/// Sources: etcd's guides "Upgrade etcd from 3.5 to 3.6" and "from 3.6 to 3.7". After an upgrade from a release before
/// 3.5.26, removed members can reappear and voters can become learners (etcd issues 20967, 19557).
const MINOR_RELEASES: [(u16, u16); 3] = [(5, 0), (6, 26), (7, 11)];

/// The bugs that rule out a version when a cluster is created or changes its version.
const UNACCEPTABLE_BUGS: [(EtcdBug, &str); 2] = [
    (EtcdBug::LosesWritesInCrash, "a member that is killed may lose acknowledged writes"),
    (EtcdBug::FailsAfterRemoval, "a member may fail to restart after another member was removed"),
];

/// The supported minor releases, formatted for messages.
pub const SUPPORTED_VERSIONS: &str = "3.5, 3.6 or 3.7";

/// Version used when `spec.version` is unset: the latest patch of a minor release with a long production record.
pub const DEFAULT_VERSION: &str = "3.6.18";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VersionChangeError {
    /// The downgrade would skip a minor release.
    #[error(
        "cannot downgrade from {from} to {to}, because etcd must be downgraded one minor version \
         at a time: set spec.version to a release of {}.{} first", from.major, from.minor - 1
    )]
    Downgrade { from: EtcdVersion, to: EtcdVersion },
    /// The upgrade would skip a minor release.
    #[error(
        "cannot upgrade from {from} to {to}, because etcd must be upgraded one minor version at a \
         time: set spec.version to a release of {}.{} first", from.major, from.minor + 1
    )]
    Skips { from: EtcdVersion, to: EtcdVersion },
    /// A member's patch release is too old to upgrade directly to the next minor release.
    #[error(
        "upgrading to etcd {to} requires {least} or later on every member, but a member runs \
         {from}: set spec.version to the latest {}.{} release first", least.major, least.minor
    )]
    TooEarly {
        from: EtcdVersion,
        to: EtcdVersion,
        /// The oldest version that can be upgraded directly to `to`.
        least: EtcdVersion,
    },
    /// The requested version is too old to run in the same cluster as the current version. A rolling downgrade needs
    /// both to run side by side.
    #[error(
        "cannot downgrade etcd {from} to {to}: the two versions cannot run in one cluster. The \
         oldest compatible {}.{} release is {least}, so set spec.version to {least} or later",
        least.major, least.minor
    )]
    TooLateBack {
        from: EtcdVersion,
        to: EtcdVersion,
        /// The oldest version that `from` can be downgraded to directly.
        least: EtcdVersion,
    },
    /// The requested version has a known bug that can lose members or data.
    #[error(transparent)]
    Faulty(#[from] BuggyEtcdVersionError),
}

/// Error for an etcd version with a known bug that can lose members or data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "etcd {version} has a known bug: {fault}. To avoid the bug, set spec.version to {least} \
    or later"
)]
pub struct BuggyEtcdVersionError {
    version: EtcdVersion,
    fault: &'static str,
    pub(crate) least: EtcdVersion,
}

impl VersionChangeError {
    /// Returns a version that `spec.version` can name now, on the way to the refused one.
    pub(crate) fn next_possible_version(self) -> EtcdVersion {
        let sound = |version, minor| EtcdVersion { minor, ..version }.first_sound_patch();
        match self {
            Self::Downgrade { from, .. } => sound(from, from.minor - 1),
            Self::Skips { from, .. } => {
                let next = sound(from, from.minor + 1);
                let is_too_early = from.patch < next.min_patch_to_upgrade_from();
                if is_too_early { sound(from, from.minor) } else { next }
            }
            Self::TooEarly { least, .. }
            | Self::TooLateBack { least, .. }
            | Self::Faulty(BuggyEtcdVersionError { least, .. }) => sound(least, least.minor),
        }
    }

    #[must_use]
    pub(crate) fn condition_reason(self) -> &'static str {
        match self {
            Self::Downgrade { .. } | Self::TooLateBack { .. } => "DowngradeRefused",
            Self::Skips { .. } | Self::TooEarly { .. } | Self::Faulty(_) => "UpgradePathRefused",
        }
    }
}

/// The newest and oldest etcd versions that a cluster's members last reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunningVersionRange {
    pub latest: EtcdVersion,
    /// The oldest version that any member runs. Its minor release determines etcd's cluster version.
    pub earliest: EtcdVersion,
    /// Whether the members' logs may have entries that etcd 3.5 wrote.
    pub may_have_run_3_5: bool,
}

impl RunningVersionRange {
    /// Whether every member runs a later minor release than `to`. If so, etcd must downgrade the databases before the
    /// members can run `to`.
    #[must_use]
    pub(crate) fn is_minor_downgrade(self, to: EtcdVersion) -> bool {
        self.earliest.is_later_minor_than(to)
    }

    /// Checks that the cluster can move to version `to`. etcd upgrades and downgrades one minor release at a time (see
    /// "Upgrading etcd clusters" and "Downgrading etcd clusters" in its documentation).
    pub(crate) fn check_version_change_to(self, to: EtcdVersion) -> Result<(), VersionChangeError> {
        let Self { latest, earliest, may_have_run_3_5 } = self;
        if [latest, earliest].contains(&to) {
            return Ok(());
        }
        if earliest.is_later_minor_than(to) && (to.major, to.minor + 1) < (3, earliest.minor) {
            return Err(VersionChangeError::Downgrade { from: latest, to });
        }
        to.check_known_bugs()?;
        let least = EtcdVersion { patch: latest.min_patch_to_upgrade_from(), ..to };
        if latest.is_later_minor_than(to) && to < least {
            return Err(VersionChangeError::TooLateBack { from: latest, to, least });
        }
        if self.is_minor_downgrade(to) {
            return Ok(());
        }
        if to.major > earliest.major || to.minor > earliest.minor + 1 {
            return Err(VersionChangeError::Skips { from: earliest, to });
        }
        let least = EtcdVersion { patch: to.min_patch_to_upgrade_from(), ..earliest };
        if to.is_later_minor_than(latest) && earliest < least {
            return Err(VersionChangeError::TooEarly { from: earliest, to, least });
        }
        if may_have_run_3_5 && earliest.version_fixing(EtcdBug::PanicsOnWalOf35).is_none() {
            let fault = "a member that has run etcd 3.5 may panic at every start";
            to.check_lacks(EtcdBug::PanicsOnWalOf35, fault)?;
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("version {text:?} is not of the form MAJOR.MINOR.PATCH, such as {DEFAULT_VERSION}")]
pub struct ParseVersionError {
    text: String,
}

/// Error for a backup from a newer etcd minor release than the one that would restore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("was made by etcd {made}, and etcd {reader} cannot read it")]
pub(crate) struct BackupVersionTooNewError {
    /// The etcd version that created the backup.
    pub made: EtcdVersion,
    /// The etcd version that would restore the backup.
    pub reader: EtcdVersion,
}

/// The oldest etcd version for which the operator restores backups. An older `etcdutl` cannot raise the revision during
/// a restore, so watchers would see revisions go backwards.
pub(crate) const MIN_ETCD_VERSION_FOR_RESTORE: EtcdVersion =
    EtcdVersion { major: 3, minor: 5, patch: 10 };

impl EtcdVersion {
    /// Checks that this etcd version can restore a backup created by etcd `backup_version`. A backup from a later minor
    /// release is rejected. An unparsable `backup_version` passes, so etcd itself decides during the restore.
    pub(crate) fn check_can_restore(
        self,
        backup_version: &str,
    ) -> Result<(), BackupVersionTooNewError> {
        match backup_version.parse::<Self>() {
            Ok(made) if made.is_later_minor_than(self) => {
                Err(BackupVersionTooNewError { made, reader: self })
            }
            _ => Ok(()),
        }
    }

    #[must_use]
    pub(crate) fn is_later_minor_than(self, other: Self) -> bool {
        (self.major, self.minor) > (other.major, other.minor)
    }

    /// Returns how many learners a cluster of this version may have at once. Before etcd 3.6 the limit is fixed at 1.
    /// From 3.6 on, the operator raises it to `MAX_LEARNERS`.
    #[must_use]
    pub fn learner_limit(self) -> usize {
        if (self.major, self.minor) >= (3, 6) { MAX_LEARNERS } else { 1 }
    }

    fn min_patch_to_upgrade_from(self) -> u16 {
        MINOR_RELEASES.iter().find(|it| (self.major, self.minor) == (3, it.0)).map_or(0, |it| it.1)
    }

    #[must_use]
    pub fn is_supported(self) -> bool {
        MINOR_RELEASES.iter().any(|it| (self.major, self.minor) == (3, it.0))
    }

    /// Returns the first patch release with the fix, if this version has `bug`.
    fn version_fixing(self, bug: EtcdBug) -> Option<Self> {
        let patch = bug.patch_with_fix(self.minor, self.patch).filter(|_| self.major == 3)?;
        Some(Self { patch, ..self })
    }

    /// Returns the first patch of this minor release that has no known bug. It can share a cluster with both neighbouring
    /// minor releases.
    pub(crate) fn first_sound_patch(self) -> Self {
        Self { patch: first_patch_without_bugs(self.minor), ..self }
    }

    /// If `force-new-cluster` can drop entries that this version has applied, returns the first patch with the fix.
    pub(crate) fn version_fixing_forced_start(self) -> Option<Self> {
        self.version_fixing(EtcdBug::ForcedStartDropsAppliedEntries)
    }

    fn check_lacks(self, bug: EtcdBug, fault: &'static str) -> Result<(), BuggyEtcdVersionError> {
        let error = |least| Err(BuggyEtcdVersionError { version: self, fault, least });
        self.version_fixing(bug).map_or(Ok(()), error)
    }

    /// Checks that this version has no known bug that can lose members or data.
    pub(crate) fn check_known_bugs(self) -> Result<(), BuggyEtcdVersionError> {
        UNACCEPTABLE_BUGS.into_iter().try_for_each(|(bug, fault)| self.check_lacks(bug, fault))
    }

    /// If this version has the vulnerability GHSA-xg4h-6gfc-h4m8, returns the first patch release that fixes it. The
    /// vulnerability lets a user watch keys without permission to read them.
    #[must_use]
    pub(crate) fn version_fixing_watch_vulnerability(self) -> Option<Self> {
        self.version_fixing(EtcdBug::WatchLeak)
    }

    /// Whether this version has feature gates (3.6 and later). Earlier versions use `experimental-*` flags instead.
    #[must_use]
    pub(crate) fn has_feature_gates(self) -> bool {
        (self.major, self.minor) >= (3, 6)
    }

    #[must_use]
    pub(crate) fn is_defragmentation_safe(self) -> bool {
        (self.major, self.minor) >= (3, 5)
            && self.version_fixing(EtcdBug::DefragmentationRace).is_none()
    }

    #[must_use]
    pub(crate) fn is_compact_hash_check_safe(self) -> bool {
        self.version_fixing(EtcdBug::WrongCompactionHash).is_none()
    }

    #[must_use]
    pub(crate) fn known_issue_warning(self) -> Option<&'static str> {
        self.version_fixing(EtcdBug::WatchesUseMoreMemory).map(|_| {
            "warning: a bug in the target version makes watches use more memory, so prefer 3.6.9 \
             or later"
        })
    }

    /// Whether `/livez` and `/readyz` exist (backported to 3.5.11).
    #[must_use]
    pub(crate) fn has_livez(self) -> bool {
        self >= Self { major: 3, minor: 5, patch: 11 }
    }
}

impl FromStr for EtcdVersion {
    type Err = ParseVersionError;

    fn from_str(text: &str) -> Result<Self, ParseVersionError> {
        let bad = || ParseVersionError { text: text.to_owned() };
        let mut parts = text.split('.').map(|part| part.parse::<u16>().map_err(|_| bad()));
        let mut next = || parts.next().ok_or_else(bad)?;
        let version = Self { major: next()?, minor: next()?, patch: next()? };
        if parts.next().is_some() { Err(bad()) } else { Ok(version) }
    }
}

impl fmt::Display for EtcdVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_round_trips_through_display() {
        for text in ["3.5.21", "3.6.0"] {
            assert_eq!(text.parse::<EtcdVersion>().map(|v| v.to_string()), Ok(text.to_owned()));
        }
    }

    #[test]
    fn malformed_versions_are_rejected() {
        for text in ["", "3.5", "3.5.x", "3.5.1.2", "v3.5.1", "3..1", "-3.5.1"] {
            assert!(text.parse::<EtcdVersion>().is_err(), "{text} was accepted");
        }
    }

    fn parse_version(text: &str) -> EtcdVersion {
        text.parse().expect("a version")
    }

    /// Checks a move to `to` for members that run `earliest` and `latest`, and returns the condition reason on failure.
    fn check_path(earliest: &str, latest: &str, to: &str) -> Result<(), &'static str> {
        let (earliest, latest) = (parse_version(earliest), parse_version(latest));
        let path = RunningVersionRange { latest, earliest, may_have_run_3_5: true }
            .check_version_change_to(parse_version(to));
        path.map_err(VersionChangeError::condition_reason)
    }

    #[test]
    fn versions_go_up_one_minor_at_a_time_and_from_a_patch_that_is_ready() {
        let may = |from: &str, to: &str| {
            let running = parse_version(from);
            let path =
                RunningVersionRange { latest: running, earliest: running, may_have_run_3_5: true }
                    .check_version_change_to(parse_version(to));
            path.map_err(VersionChangeError::condition_reason)
        };
        assert_eq!(may("3.5.21", "3.5.21"), Ok(()));
        assert_eq!(may("3.5.21", "3.5.30"), Ok(()));
        assert_eq!(may("3.5.26", "3.6.16"), Ok(()));
        assert_eq!(may("3.6.11", "3.7.4"), Ok(()));
        assert_eq!(may("3.6.17", "3.7.3"), Err("UpgradePathRefused"));
        assert_eq!(may("3.5.25", "3.6.16"), Err("UpgradePathRefused"));
        assert_eq!(may("3.6.10", "3.7.4"), Err("UpgradePathRefused"));
        assert_eq!(may("3.5.30", "3.7.4"), Err("UpgradePathRefused"));
        assert_eq!(may("3.5.30", "4.0.0"), Err("UpgradePathRefused"));
    }

    #[test]
    fn upgrade_can_be_rolled_back_until_all_members_run_the_next_minor() {
        assert_eq!(check_path("3.5.30", "3.5.30", "3.5.21"), Ok(()));
        assert_eq!(check_path("3.5.26", "3.6.16", "3.5.26"), Ok(()));
        assert_eq!(check_path("3.5.26", "3.6.16", "3.5.30"), Ok(()));
        assert_eq!(check_path("3.5.26", "3.6.16", "3.6.17"), Ok(()));
    }

    #[test]
    fn downgrades_go_one_minor_at_a_time() {
        assert_eq!(check_path("3.6.16", "3.6.16", "3.5.30"), Ok(()));
        assert_eq!(check_path("3.7.4", "3.7.4", "3.6.17"), Ok(()));
        assert_eq!(check_path("3.7.4", "3.7.4", "3.5.36"), Err("DowngradeRefused"));
        assert_eq!(check_path("3.7.4", "3.7.4", "3.6.2"), Err("UpgradePathRefused"));
    }

    #[test]
    fn downgrade_to_an_incompatible_patch_is_rejected() {
        assert_eq!(check_path("3.7.4", "3.7.4", "3.6.10"), Err("DowngradeRefused"));
        assert_eq!(check_path("3.7.4", "3.7.4", "3.6.11"), Ok(()));
        assert_eq!(check_path("3.6.17", "3.6.17", "3.5.25"), Err("DowngradeRefused"));
        assert_eq!(check_path("3.5.26", "3.6.17", "3.5.25"), Err("DowngradeRefused"));
        assert_eq!(check_path("3.5.21", "3.6.17", "3.5.21"), Ok(()), "an unfinished upgrade");
    }

    #[test]
    fn releases_that_need_more_memory_are_known() {
        let needs_more = |text: &str| parse_version(text).known_issue_warning().is_some();
        assert!(needs_more("3.6.5") && needs_more("3.6.8"));
        assert!(!needs_more("3.6.9") && !needs_more("3.5.30"));
    }

    #[test]
    fn upgrade_started_by_an_earlier_operator_release_continues() {
        assert_eq!(check_path("3.5.21", "3.6.16", "3.6.16"), Ok(()));
        assert_eq!(check_path("3.5.21", "3.6.16", "3.6.17"), Ok(()));
        assert_eq!(check_path("3.6.2", "3.6.2", "3.6.2"), Ok(()));
    }

    #[test]
    fn versions_with_known_bugs_are_rejected() {
        assert_eq!(check_path("3.5.30", "3.5.30", "3.6.4"), Err("UpgradePathRefused"));
        assert_eq!(check_path("3.5.21", "3.5.21", "3.5.5"), Err("UpgradePathRefused"));
        let error = parse_version("3.6.2").check_known_bugs().expect_err("a fault").to_string();
        assert!(error.ends_with("set spec.version to 3.6.5 or later"), "{error}");
        assert_eq!(parse_version(DEFAULT_VERSION).check_known_bugs(), Ok(()));
    }

    #[test]
    fn watch_leak_fix_is_known_for_each_minor_release() {
        let fixed_in = |text: &str| {
            parse_version(text).version_fixing_watch_vulnerability().map(|it| it.to_string())
        };
        assert_eq!(fixed_in("3.5.32").as_deref(), Some("3.5.33"));
        assert_eq!(fixed_in("3.6.10").as_deref(), Some("3.6.14"));
        assert_eq!(fixed_in("3.7.0").as_deref(), Some("3.7.1"));
        for fine in ["3.5.33", DEFAULT_VERSION, "3.7.4"] {
            assert_eq!(fixed_in(fine), None, "{fine}");
        }
    }

    #[test]
    fn livez_exists_since_3_5_11() {
        let has = |text: &str| text.parse::<EtcdVersion>().is_ok_and(EtcdVersion::has_livez);
        assert!(has("3.5.11") && has("3.6.0"));
        assert!(!has("3.5.10"));
    }
}
