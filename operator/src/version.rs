//! etcd versions: parsing, ordering, per-version features and allowed upgrade paths.

use std::{fmt, str::FromStr};

/// An etcd release version, `MAJOR.MINOR.PATCH`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EtcdVersion {
    pub major: u16,
    pub minor: u16,
    pub patch: u16,
}

/// Maximum number of concurrent learners on etcd versions where the limit is configurable. etcd's default is 1.
pub const MOST_LEARNERS: usize = 2;

/// A supported etcd minor release and its patch requirements.
struct Line {
    minor: u16,
    /// Oldest patch that a cluster may be created with or moved to.
    least: u16,
    /// The known bug in patches older than `least`.
    fault: &'static str,
    /// Oldest patch of the previous minor release that can run alongside this one during an upgrade or downgrade.
    follows: u16,
    /// First patch that fixes GHSA-xg4h-6gfc-h4m8, which lets a user who can read one key watch all later keys.
    keeps_apart: u16,
}

/// First and last release with increased watch memory use (etcd issue 21355, reverted in 3.6.9).
const HUNGRY: (EtcdVersion, EtcdVersion) =
    (EtcdVersion { major: 3, minor: 6, patch: 5 }, EtcdVersion { major: 3, minor: 6, patch: 8 });

/// The supported minor releases. Sources: etcd's changelogs and its guides "Upgrade etcd from 3.5 to 3.6" and "from 3.6
/// to 3.7". After an upgrade to 3.6 from 3.5.25 or older, removed members can reappear and voters can become learners
/// (etcd issues 20967, 19557).
static LINES: [Line; 3] = [
    Line {
        minor: 5,
        least: 6,
        fault: "a member that is killed may lose acknowledged writes",
        follows: 0,
        keeps_apart: 33,
    },
    Line {
        minor: 6,
        least: 5,
        fault: "a member may fail to restart after another member was removed",
        follows: 26,
        keeps_apart: 14,
    },
    Line { minor: 7, least: 0, fault: "", follows: 11, keeps_apart: 1 },
];

/// The supported minor releases, formatted for messages.
pub const SUPPORTED: &str = "3.5, 3.6 or 3.7";

/// Version used when `spec.version` is unset: the latest patch of a minor release with a long production record.
pub const DEFAULT_VERSION: &str = "3.6.17";

/// The reason why a cluster cannot move to the requested etcd version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathRefused {
    /// The downgrade would skip a minor release.
    #[error(
        "etcd is downgraded one minor version at a time, and the cluster runs {from} but the \
         spec requests {to}; set spec.version to a release of {}.{} first", from.major, from.minor - 1
    )]
    Downgrade {
        /// The running version.
        from: EtcdVersion,
        /// The requested version.
        to: EtcdVersion,
    },
    /// The upgrade would skip a minor release.
    #[error(
        "etcd is upgraded one minor version at a time, and the cluster runs {from} but the spec \
         requests {to}; set spec.version to a release of {}.{} first", from.major, from.minor + 1
    )]
    Skips {
        /// The running version.
        from: EtcdVersion,
        /// The requested version.
        to: EtcdVersion,
    },
    /// The running patch is too old for an upgrade to the next minor release.
    #[error(
        "upgrading to etcd {to} requires {least} or later, but a member runs {from}: set \
         spec.version to the latest {}.{} first", least.major, least.minor
    )]
    TooEarly {
        /// The running version.
        from: EtcdVersion,
        /// The requested version.
        to: EtcdVersion,
        /// Oldest version from which `to` can be reached.
        least: EtcdVersion,
    },
    /// The downgrade target is too old to run alongside the running version.
    #[error(
        "cannot downgrade etcd {from} to {to}, because {}.{} releases before {least} cannot run \
         alongside it: set spec.version to {least} or later", least.major, least.minor
    )]
    TooLateBack {
        /// The running version.
        from: EtcdVersion,
        /// The requested version.
        to: EtcdVersion,
        /// Oldest version that can run alongside `from`.
        least: EtcdVersion,
    },
    /// The requested version has a known bug that can lose members or data.
    #[error(transparent)]
    Faulty(#[from] Faulty),
}

/// Error for an etcd version with a known bug that can lose members or data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("etcd {version} has a known bug ({fault}): set spec.version to {least} or later")]
pub struct Faulty {
    version: EtcdVersion,
    fault: &'static str,
    pub(crate) least: EtcdVersion,
}

impl PathRefused {
    /// Returns the condition reason for this error.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Downgrade { .. } | Self::TooLateBack { .. } => "DowngradeRefused",
            Self::Skips { .. } | Self::TooEarly { .. } | Self::Faulty(_) => "UpgradePathRefused",
        }
    }
}

/// The newest and oldest etcd versions that a cluster's members last reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Running {
    /// The newest member version.
    pub latest: EtcdVersion,
    /// The oldest member version. etcd's cluster version stays at this minor release.
    pub earliest: EtcdVersion,
}

impl Running {
    /// Whether `to` is an older minor release than every member runs, so that etcd must first prepare its databases.
    #[must_use]
    pub fn goes_behind(self, to: EtcdVersion) -> bool {
        self.earliest.is_later_minor_than(to)
    }

    /// Checks that the cluster can move to version `to`. etcd upgrades and downgrades one minor release at a time (see
    /// "Upgrading etcd clusters" and "Downgrading etcd clusters" in its documentation).
    ///
    /// # Errors
    /// The error says why the change is not allowed and which version to use instead.
    pub fn may_become(self, to: EtcdVersion) -> Result<(), PathRefused> {
        let Self { latest, earliest } = self;
        if [latest, earliest].contains(&to) {
            return Ok(());
        }
        if earliest.is_later_minor_than(to) && (to.major, to.minor + 1) < (3, earliest.minor) {
            return Err(PathRefused::Downgrade { from: latest, to });
        }
        to.check()?;
        let beside = EtcdVersion { patch: latest.line().map_or(0, |line| line.follows), ..to };
        if latest.is_later_minor_than(to) && to < beside {
            return Err(PathRefused::TooLateBack { from: latest, to, least: beside });
        }
        if self.goes_behind(to) {
            return Ok(());
        }
        if to.major > earliest.major || to.minor > earliest.minor + 1 {
            return Err(PathRefused::Skips { from: earliest, to });
        }
        let least = EtcdVersion { patch: to.line().map_or(0, |line| line.follows), ..earliest };
        if to.is_later_minor_than(latest) && earliest < least {
            let from = earliest;
            return Err(PathRefused::TooEarly { from, to, least });
        }
        Ok(())
    }
}

/// Error for a string that is not a `MAJOR.MINOR.PATCH` version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("version {text:?} is not of the form MAJOR.MINOR.PATCH, such as 3.6.17")]
pub struct NotAVersion {
    text: String,
}

/// Error for a backup from a newer etcd minor release than the one that would restore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("was made by etcd {made}, which {reader} cannot read")]
pub struct TooNew {
    /// The etcd version that created the backup.
    pub made: EtcdVersion,
    /// The etcd version that would restore the backup.
    pub reader: EtcdVersion,
}

impl EtcdVersion {
    /// Checks that this version can restore a backup created by version `made`. If `made` cannot be parsed, the check
    /// is left to etcd.
    pub(crate) fn reads_backup_of(self, made: &str) -> Result<(), TooNew> {
        match made.parse::<Self>() {
            Ok(made) if made.is_later_minor_than(self) => Err(TooNew { made, reader: self }),
            _ => Ok(()),
        }
    }

    /// Whether this version belongs to a newer minor release than `other`.
    #[must_use]
    pub fn is_later_minor_than(self, other: Self) -> bool {
        (self.major, self.minor) > (other.major, other.minor)
    }

    /// Maximum number of concurrent learners in a cluster that the operator creates with this version. The limit is
    /// configurable since 3.6.
    #[must_use]
    pub fn learner_limit(self) -> usize {
        if (self.major, self.minor) >= (3, 6) { MOST_LEARNERS } else { 1 }
    }

    /// Checks that a cluster whose members all run this version can move to `wanted`. `_recovered` is ignored. For
    /// mixed versions, see [`RunningVersions`].
    ///
    /// # Errors
    /// The error says why the change is not allowed and which version to use instead.
    pub fn may_become(self, wanted: Self, _recovered: bool) -> Result<(), PathRefused> {
        let (latest, earliest) = (self, self);
        Running { latest, earliest }.may_become(wanted)
    }

    fn line(self) -> Option<&'static Line> {
        LINES.iter().find(|line| (self.major, self.minor) == (3, line.minor))
    }

    /// Whether the operator supports this minor release.
    #[must_use]
    pub fn is_supported(self) -> bool {
        self.line().is_some()
    }

    /// Checks that this version has no known bug that can lose members or data.
    ///
    /// # Errors
    /// The error names the bug and the first fixed version.
    pub fn check(self) -> Result<(), Faulty> {
        match self.line() {
            Some(line) if self.patch < line.least => Err(Faulty {
                version: self,
                fault: line.fault,
                least: Self { patch: line.least, ..self },
            }),
            _ => Ok(()),
        }
    }

    /// Returns the first patch that stops users from watching other users' keys, or `None` if this version has that
    /// fix.
    #[must_use]
    pub fn keeps_users_apart_from(self) -> Option<Self> {
        let patch = self.line()?.keeps_apart;
        (self.patch < patch).then_some(Self { patch, ..self })
    }

    /// Whether etcd has feature gates, in place of options whose names begin with `experimental`.
    #[must_use]
    pub fn has_feature_gates(self) -> bool {
        (self.major, self.minor) >= (3, 6)
    }

    /// Whether defragmentation is safe. Before 3.5.23 and 3.6.5, a member that receives a snapshot while defragmenting
    /// can end up with inconsistent data (etcd's changelogs).
    #[must_use]
    pub fn defragments_safely(self) -> bool {
        match (self.major, self.minor) {
            (3, 5) => self.patch >= 23,
            (3, 6) => self.patch >= 5,
            newer => newer > (3, 6),
        }
    }

    /// Whether a CORRUPT alarm always names the member that differs from a majority. No release guarantees that: the periodic
    /// check takes the leader's data as correct (`PeriodicCheck` in etcd's `corrupt.go`).
    #[must_use]
    #[deprecated = "always false: compare the members' hashes instead"]
    pub fn names_the_corrupt(self) -> bool {
        false
    }

    /// Whether the compaction hash check is safe to enable. Before 3.5.10, a member that restarts during a compaction
    /// computes a wrong hash, and the cluster stops accepting writes (etcd issue 15919).
    #[must_use]
    pub fn compares_soundly(self) -> bool {
        self >= Self { major: 3, minor: 5, patch: 10 }
    }

    /// Returns a warning about this version for the user, if there is one.
    #[must_use]
    pub fn caution(self) -> Option<&'static str> {
        let (first, last) = HUNGRY;
        (first..=last).contains(&self).then_some(
            "etcd 3.6.5 to 3.6.8 need up to 2.6 times the memory when there are many watches; \
             this is fixed in 3.6.9",
        )
    }

    /// Whether `/livez` and `/readyz` exist (backported to 3.5.11).
    #[must_use]
    pub fn has_livez(self) -> bool {
        self >= Self { major: 3, minor: 5, patch: 11 }
    }
}

impl FromStr for EtcdVersion {
    type Err = NotAVersion;

    fn from_str(text: &str) -> Result<Self, NotAVersion> {
        let bad = || NotAVersion { text: text.to_owned() };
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
    fn a_version_prints_as_it_was_read() {
        for text in ["3.5.21", "3.6.0"] {
            assert_eq!(text.parse::<EtcdVersion>().map(|v| v.to_string()), Ok(text.to_owned()));
        }
    }

    #[test]
    fn what_is_not_a_version_is_refused() {
        for text in ["", "3.5", "3.5.x", "3.5.1.2", "v3.5.1", "3..1", "-3.5.1"] {
            assert!(text.parse::<EtcdVersion>().is_err(), "{text} was accepted");
        }
    }

    fn read(text: &str) -> EtcdVersion {
        text.parse().expect("a version")
    }

    /// Checks a move to `to` for members that run `earliest` and `latest`, and returns the condition reason on failure.
    fn may(earliest: &str, latest: &str, to: &str) -> Result<(), &'static str> {
        let (earliest, latest) = (read(earliest), read(latest));
        let path = Running { latest, earliest }.may_become(read(to));
        path.map_err(PathRefused::reason)
    }

    #[test]
    fn versions_go_up_one_minor_at_a_time_and_from_a_patch_that_is_ready() {
        let may = |from: &str, to: &str| {
            let path = read(from).may_become(read(to), false);
            path.map_err(PathRefused::reason)
        };
        assert_eq!(may("3.5.21", "3.5.21"), Ok(()));
        assert_eq!(may("3.5.21", "3.5.30"), Ok(()));
        assert_eq!(may("3.5.26", "3.6.16"), Ok(()));
        assert_eq!(may("3.6.11", "3.7.4"), Ok(()));
        assert_eq!(may("3.5.25", "3.6.16"), Err("UpgradePathRefused"));
        assert_eq!(may("3.6.10", "3.7.4"), Err("UpgradePathRefused"));
        assert_eq!(may("3.5.30", "3.7.4"), Err("UpgradePathRefused"));
        assert_eq!(may("3.5.30", "4.0.0"), Err("UpgradePathRefused"));
    }

    #[test]
    fn a_bad_release_is_taken_back_until_every_member_has_gone_to_the_next_minor() {
        assert_eq!(may("3.5.30", "3.5.30", "3.5.21"), Ok(()));
        assert_eq!(may("3.5.26", "3.6.16", "3.5.26"), Ok(()));
        assert_eq!(may("3.5.26", "3.6.16", "3.5.30"), Ok(()));
        assert_eq!(may("3.5.26", "3.6.16", "3.6.17"), Ok(()));
    }

    #[test]
    fn versions_go_back_one_minor_at_a_time() {
        assert_eq!(may("3.6.16", "3.6.16", "3.5.30"), Ok(()));
        assert_eq!(may("3.7.4", "3.7.4", "3.6.17"), Ok(()));
        assert_eq!(may("3.7.4", "3.7.4", "3.5.36"), Err("DowngradeRefused"));
        assert_eq!(may("3.7.4", "3.7.4", "3.6.2"), Err("UpgradePathRefused"));
    }

    #[test]
    fn nobody_goes_back_to_a_patch_that_must_not_run_beside_the_others() {
        assert_eq!(may("3.7.4", "3.7.4", "3.6.10"), Err("DowngradeRefused"));
        assert_eq!(may("3.7.4", "3.7.4", "3.6.11"), Ok(()));
        assert_eq!(may("3.6.17", "3.6.17", "3.5.25"), Err("DowngradeRefused"));
        assert_eq!(may("3.5.26", "3.6.17", "3.5.25"), Err("DowngradeRefused"));
        assert_eq!(may("3.5.21", "3.6.17", "3.5.21"), Ok(()), "rolling back an unfinished upgrade");
    }

    #[test]
    fn releases_that_need_more_memory_are_known() {
        let needs_more = |text: &str| read(text).caution().is_some();
        assert!(needs_more("3.6.5") && needs_more("3.6.8"));
        assert!(!needs_more("3.6.9") && !needs_more("3.5.30"));
    }

    #[test]
    fn an_upgrade_that_an_earlier_release_has_begun_goes_on() {
        assert_eq!(may("3.5.21", "3.6.16", "3.6.16"), Ok(()));
        assert_eq!(may("3.5.21", "3.6.16", "3.6.17"), Ok(()));
        assert_eq!(may("3.6.2", "3.6.2", "3.6.2"), Ok(()));
    }

    #[test]
    fn nobody_goes_to_a_release_with_a_known_fault() {
        assert_eq!(may("3.5.30", "3.5.30", "3.6.4"), Err("UpgradePathRefused"));
        assert_eq!(may("3.5.21", "3.5.21", "3.5.5"), Err("UpgradePathRefused"));
        let told = read("3.6.2").check().expect_err("a fault").to_string();
        assert!(told.ends_with("set spec.version to 3.6.5 or later"), "{told}");
        assert_eq!(read(DEFAULT_VERSION).check(), Ok(()));
    }

    #[test]
    fn users_see_others_keys_before_the_release_that_ends_it() {
        let better = |text: &str| read(text).keeps_users_apart_from().map(|it| it.to_string());
        assert_eq!(better("3.5.32").as_deref(), Some("3.5.33"));
        assert_eq!(better("3.6.10").as_deref(), Some("3.6.14"));
        assert_eq!(better("3.7.0").as_deref(), Some("3.7.1"));
        for fine in ["3.5.33", DEFAULT_VERSION, "3.7.4"] {
            assert_eq!(better(fine), None, "{fine}");
        }
    }

    #[test]
    fn livez_is_there_from_3_5_11_on() {
        let has = |text: &str| text.parse::<EtcdVersion>().is_ok_and(EtcdVersion::has_livez);
        assert!(has("3.5.11") && has("3.6.0"));
        assert!(!has("3.5.10"));
    }
}
