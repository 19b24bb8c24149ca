//! The known etcd bugs that the operator's decisions depend on. `docs/reference/etcd-bugs.md` describes them.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EtcdBug {
    LosesWritesInCrash,
    FailsAfterRemoval,
    WrongCompactionHash,
    DefragmentationRace,
    DefragmentationNotSynced,
    ForcedStartDropsAppliedEntries,
    ForcedStartKeepsLearners,
    WatchesUseMoreMemory,
    WatchLeak,
    PanicsOnWalOf35,
}

/// The minor release of etcd 3 in the first column of [`FIXES`].
const FIRST_MINOR: u16 = 5;

/// Each bug with its source, and the first patch of 3.5, 3.6 and 3.7 that lacks it.
static FIXES: [(EtcdBug, &str, [u16; 3]); 10] = [
    (EtcdBug::LosesWritesInCrash, "#14370", [6, 0, 0]),
    (EtcdBug::FailsAfterRemoval, "#20340", [0, 5, 0]),
    (EtcdBug::WrongCompactionHash, "#15919", [10, 0, 0]),
    (EtcdBug::DefragmentationRace, "#20271", [23, 5, 0]),
    (EtcdBug::DefragmentationNotSynced, "`backend.go`", [37, 18, 5]),
    (EtcdBug::ForcedStartDropsAppliedEntries, "#20071", [22, 1, 0]),
    (EtcdBug::ForcedStartKeepsLearners, "#20893", [25, 6, 0]),
    (EtcdBug::WatchesUseMoreMemory, "#21355", [0, 9, 0]),
    (EtcdBug::WatchLeak, "GHSA-xg4h-6gfc-h4m8", [33, 14, 1]),
    (EtcdBug::PanicsOnWalOf35, "`apply.go`", [0, 0, 4]),
];

fn fixes_in(minor: u16) -> impl Iterator<Item = (EtcdBug, u16)> {
    let column = minor.checked_sub(FIRST_MINOR).map(usize::from);
    FIXES.iter().filter_map(move |(bug, _, patches)| Some((*bug, *patches.get(column?)?)))
}

impl EtcdBug {
    /// Returns the first patch with the fix, if etcd 3.`minor`.`patch` has this bug.
    pub(super) fn patch_with_fix(self, minor: u16, patch: u16) -> Option<u16> {
        fixes_in(minor).find(|(bug, fixed)| *bug == self && patch < *fixed).map(|it| it.1)
    }
}

/// Returns the first patch of etcd 3.`minor` from which on none of these bugs remains.
pub(super) fn first_patch_without_bugs(minor: u16) -> u16 {
    fixes_in(minor).map(|it| it.1).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_every_bug_with_its_source_and_fixes() {
        let manual = include_str!("../../../docs/reference/etcd-bugs.md");
        for (bug, source, patches) in FIXES {
            let fixed = (FIRST_MINOR..).zip(patches).filter(|it| it.1 > 0);
            let fixed: Vec<_> = fixed.map(|(minor, patch)| format!("3.{minor}.{patch}")).collect();
            let cells = format!("| {} | {source}", fixed.join(", "));
            assert!(manual.contains(&cells), "{bug:?}: no row has {cells}");
        }
    }

    #[test]
    fn the_default_version_has_no_known_bug() {
        let default = format!("3.6.{}", first_patch_without_bugs(6));
        assert_eq!(crate::api::version::DEFAULT_VERSION, default);
    }
}
