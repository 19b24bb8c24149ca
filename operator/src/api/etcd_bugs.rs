//! The known etcd bugs that the operator guards against, with the patch releases that have them.

use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EtcdBug {
    /// A member that is killed may lose acknowledged writes.
    LosesWritesInCrash,
    /// A member may fail to restart after another member was removed.
    FailsAfterRemoval,
    /// A member that restarts during a compaction computes a wrong hash, and the cluster stops accepting writes.
    WrongCompactionHash,
    /// A member that receives a snapshot while it defragments can end up with inconsistent data.
    DefragmentationRace,
    WatchesUseMoreMemory,
    /// A user who may read one key can watch every key that sorts after it.
    WatchLeak,
    /// A member panics at every start if its WAL has the v2 request that etcd 3.5 writes when it starts.
    PanicsOnWalOf35,
}

/// Each bug with a minor release of etcd 3, and its affected patches. The sources are etcd's changelogs, and those named.
static AFFECTED_RELEASES: [(EtcdBug, u16, Range<u16>); 10] = [
    (EtcdBug::LosesWritesInCrash, 5, 0..6),
    (EtcdBug::FailsAfterRemoval, 6, 0..5),
    // etcd issue 15919
    (EtcdBug::WrongCompactionHash, 5, 0..10),
    (EtcdBug::DefragmentationRace, 5, 0..23),
    (EtcdBug::DefragmentationRace, 6, 0..5),
    // etcd issue 21355
    (EtcdBug::WatchesUseMoreMemory, 6, 0..9),
    // GHSA-xg4h-6gfc-h4m8
    (EtcdBug::WatchLeak, 5, 0..33),
    (EtcdBug::WatchLeak, 6, 0..14),
    (EtcdBug::WatchLeak, 7, 0..1),
    // `server/etcdserver/apply/apply.go` in 3.7.4
    (EtcdBug::PanicsOnWalOf35, 7, 0..4),
];

impl EtcdBug {
    /// Returns the first patch with the fix, if etcd 3.`minor`.`patch` has this bug.
    pub(super) fn patch_with_fix(self, minor: u16, patch: u16) -> Option<u16> {
        let mut rows = AFFECTED_RELEASES.iter();
        rows.find(|it| (it.0, it.1) == (self, minor) && it.2.contains(&patch)).map(|it| it.2.end)
    }
}

/// Returns the first patch of etcd 3.`minor` from which on none of these bugs remains.
pub(super) fn first_patch_without_bugs(minor: u16) -> u16 {
    AFFECTED_RELEASES.iter().filter(|it| it.1 == minor).map(|it| it.2.end).max().unwrap_or(0)
}
