//! etcd versions and what follows from them.
//!
//! Owns: parsing, ordering, and the tables of what a version can do and where it may lead.

use std::{fmt, str::FromStr};

/// A release of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EtcdVersion {
    /// 3.
    pub major: u16,
    /// From 5.
    pub minor: u16,
    /// From 0.
    pub patch: u16,
}

/// Learners at once, where etcd lets us choose. Its own limit is 1.
pub const MOST_LEARNERS: usize = 2;

/// A minor release of etcd that this operator runs.
struct Line {
    minor: u16,
    /// Patches before this one are started for no new cluster, and gone to by none.
    least: u16,
    /// What is wrong with them.
    fault: &'static str,
    /// The first patch of the minor release before that may run beside this one, on the way here or back.
    follows: u16,
    /// The first patch that shows a user no keys of others: before, whoever may read one key may watch all that come
    /// after it (GHSA-xg4h-6gfc-h4m8).
    keeps_apart: u16,
}

/// etcd issue 21355, taken back in 3.6.9.
const HUNGRY: (EtcdVersion, EtcdVersion) =
    (EtcdVersion { major: 3, minor: 6, patch: 5 }, EtcdVersion { major: 3, minor: 6, patch: 8 });

/// Where the patches come from: etcd's change logs, and its pages "Upgrade etcd from 3.5 to 3.6" and "from 3.6 to 3.7".
/// Up to 3.5.25, members that were removed come back in 3.6, and voters come back as learners (etcd issues 20967, 19557).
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
        fault: "a member may not start again once another one was removed",
        follows: 26,
        keeps_apart: 14,
    },
    Line { minor: 7, least: 0, fault: "", follows: 11, keeps_apart: 1 },
];

/// Minor releases that are supported, as people say it.
pub const SUPPORTED: &str = "3.5, 3.6 or 3.7";

/// What a new cluster runs whose user names no version: the latest release of a line that others have run for long.
pub const DEFAULT_VERSION: &str = "3.6.17";

/// Why a cluster may not go to the wanted version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathRefused {
    /// Back over a minor.
    #[error(
        "etcd goes back one minor at a time: {from} runs and {to} is wanted; set spec.version to a release of {}.{} first", from.major, from.minor - 1
    )]
    Downgrade {
        /// What runs.
        from: EtcdVersion,
        /// What is wanted.
        to: EtcdVersion,
    },
    /// Over a minor.
    #[error(
        "etcd is upgraded one minor at a time: {from} runs and {to} is wanted; set spec.version to a release of {}.{} first", from.major, from.minor + 1
    )]
    Skips {
        /// What runs.
        from: EtcdVersion,
        /// What is wanted.
        to: EtcdVersion,
    },
    /// To another minor from a patch that is not ready for it.
    #[error(
        "etcd {to} may only follow {least} or later and a member runs {from}: set spec.version to the latest {}.{} first", least.major, least.minor
    )]
    TooEarly {
        /// What runs.
        from: EtcdVersion,
        /// What is wanted.
        to: EtcdVersion,
        /// The first release that may.
        least: EtcdVersion,
    },
    /// Back to a patch that must not run beside what runs.
    #[error(
        "etcd {from} runs, no {}.{} before {least} may run beside it, and {to} is wanted: set spec.version to {least} or later", least.major, least.minor
    )]
    TooLateBack {
        /// What runs.
        from: EtcdVersion,
        /// What is wanted.
        to: EtcdVersion,
        /// The first release that may.
        least: EtcdVersion,
    },
    /// To a release with a fault that costs members or data.
    #[error(transparent)]
    Faulty(#[from] Faulty),
}

/// A release with a fault that costs members or data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("etcd {version} has a fault, {fault}: set spec.version to {least} or later")]
pub struct Faulty {
    version: EtcdVersion,
    fault: &'static str,
    pub(crate) least: EtcdVersion,
}

impl PathRefused {
    /// A stable word for conditions.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Downgrade { .. } | Self::TooLateBack { .. } => "DowngradeRefused",
            Self::Skips { .. } | Self::TooEarly { .. } | Self::Faulty(_) => "UpgradePathRefused",
        }
    }
}

/// What the members of a cluster run, or ran when they last answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Running {
    /// The latest version.
    pub latest: EtcdVersion,
    /// The earliest one. While it is of the minor release before, etcd keeps to that one.
    pub earliest: EtcdVersion,
}

impl Running {
    /// Whether that is a minor release before the one that every member runs: etcd has to prepare databases for it.
    #[must_use]
    pub fn goes_behind(self, to: EtcdVersion) -> bool {
        self.earliest.is_later_minor_than(to)
    }

    /// May the cluster go on to another version? One minor at a time, up or back: etcd's documentation, "Upgrading etcd
    /// clusters" and "Downgrading etcd clusters".
    ///
    /// # Errors
    /// What speaks against it, and what to do instead.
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

/// Text that is not a version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("version {text:?} is not of the form MAJOR.MINOR.PATCH, such as 3.6.17")]
pub struct NotAVersion {
    text: String,
}

/// A backup of a later minor release than that which is to read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("was made by etcd {made}, which {reader} cannot read")]
pub struct TooNew {
    /// Version that made it.
    pub made: EtcdVersion,
    /// Version that is to read it.
    pub reader: EtcdVersion,
}

impl EtcdVersion {
    /// Whether this etcd reads a backup that names this version. Of one that names none, etcd itself has to tell.
    pub(crate) fn reads_backup_of(self, made: &str) -> Result<(), TooNew> {
        match made.parse::<Self>() {
            Ok(made) if made.is_later_minor_than(self) => Err(TooNew { made, reader: self }),
            _ => Ok(()),
        }
    }

    /// Whether this is of a later minor release, behind which etcd does not go back.
    #[must_use]
    pub fn is_later_minor_than(self, other: Self) -> bool {
        (self.major, self.minor) > (other.major, other.minor)
    }

    /// Learners that a cluster of this version may have at once when created by this operator. The
    /// setting came with 3.6.
    #[must_use]
    pub fn learner_limit(self) -> usize {
        if (self.major, self.minor) >= (3, 6) { MOST_LEARNERS } else { 1 }
    }

    /// May a cluster whose members all run this version go on to another one? What is asked of those that were once
    /// started anew from a survivor is asked of all by now. While versions are mixed, see [`Running`].
    ///
    /// # Errors
    /// What speaks against it, and what to do instead.
    pub fn may_become(self, wanted: Self, _recovered: bool) -> Result<(), PathRefused> {
        let (latest, earliest) = (self, self);
        Running { latest, earliest }.may_become(wanted)
    }

    fn line(self) -> Option<&'static Line> {
        LINES.iter().find(|line| (self.major, self.minor) == (3, line.minor))
    }

    /// Whether this operator knows how to run it.
    #[must_use]
    pub fn is_supported(self) -> bool {
        self.line().is_some()
    }

    /// Whether anybody should begin to run it.
    ///
    /// # Errors
    /// Names the fault.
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

    /// The release to go to for users to see their own keys only; None where they do.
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

    /// Whether a member may be defragmented. Before 3.5.23 and 3.6.5, one that is sent the database meanwhile may
    /// come out of it with other data (etcd's change logs).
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

    /// Whether members may compare their data after compactions. Before 3.5.10, one that was started again during a
    /// compaction finds a wrong hash, and no more writes are taken (etcd issue 15919).
    #[must_use]
    pub fn compares_soundly(self) -> bool {
        self >= Self { major: 3, minor: 5, patch: 10 }
    }

    /// What to know before members run this release.
    #[must_use]
    pub fn caution(self) -> Option<&'static str> {
        let (first, last) = HUNGRY;
        (first..=last).contains(&self).then_some(
            "3.6.5 to 3.6.8 need up to 2.6 times the memory where there are many watches: 3.6.9 does not",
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

    /// Whether members of these two versions may all come to run the third.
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
        assert_eq!(may("3.5.21", "3.6.17", "3.5.21"), Ok(()), "taken back");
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
