//! Computes which etcd revisions can be restored from a cluster's full backups, continuous backup and volumes.
//!
//! The result drives restores, recovery advice and backup retention. Do not mix revisions from before and after a
//! quorum recovery: the recovered cluster may reuse revision numbers for different writes.

use std::{
    cmp::Reverse,
    iter::{self, Peekable},
    ops::RangeInclusive,
    slice,
};

/// The etcd revisions in a cluster's backups and volumes. Do not mix revisions from before and after a quorum recovery,
/// because the recovered cluster may reuse revision numbers for different writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct RevisionsInBackupsAndVolumes {
    /// The revisions of full backups whose snapshot is in the store.
    pub(crate) snapshots: Vec<i64>,
    /// The revisions of full backups whose manifest is in the store but whose snapshot is missing.
    pub(crate) missing_snapshots: Vec<i64>,
    /// The `(first, last)` etcd revisions of each log file of the continuous backup. A file without writes has an empty
    /// range, such as `(8, 7)`.
    pub(crate) log: Vec<(i64, i64)>,
    /// The revisions on the volumes of members that still have their data.
    pub(crate) volumes: Vec<i64>,
}

/// Where the highest recoverable etcd revision is found: in the backup store, or on a surviving member's volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HighestRevisionLocation {
    Store,
    Volume,
}

/// A range of etcd revisions that were backed up, but can no longer be restored because the store lacks a snapshot or
/// change log file. The range starts after `restorable` and ends at `known`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RevisionGap {
    /// The highest revision that can be restored from the backup store, or `None` if the store has no snapshot.
    pub(crate) restorable: Option<i64>,
    /// The highest revision that any full backup or log file has reached, whether or not it can be restored.
    pub(crate) known: i64,
}

/// The etcd revisions that can be recovered from the backup store or from surviving volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestorableRevisions {
    /// The restorable ranges, in ascending order. Each runs from a snapshot to the next gap in the log, or to the end
    /// of the log.
    pub(crate) ranges: Vec<RangeInclusive<i64>>,
    known: Option<i64>,
    on_volume: Option<i64>,
}

impl RestorableRevisions {
    pub(crate) fn from_backups_and_volumes(mut copies: RevisionsInBackupsAndVolumes) -> Self {
        copies.snapshots.sort_unstable();
        copies.log.sort_unstable();
        let mut log = copies.log.iter().peekable();
        let mut ranges: Vec<RangeInclusive<i64>> = Vec::new();
        for &snapshot in &copies.snapshots {
            if ranges.last().is_some_and(|range| range.contains(&snapshot)) {
                continue;
            }
            let (_, end) = follow_log(&mut log, |span| *span, snapshot, i64::MAX);
            ranges.push(snapshot..=end);
        }
        let logged = copies.log.iter().map(|(_, last)| last);
        let known = logged.chain(&copies.snapshots).chain(&copies.missing_snapshots).max().copied();
        Self { ranges, known, on_volume: copies.volumes.into_iter().max() }
    }

    pub(crate) fn highest_revision_in_store(&self) -> Option<i64> {
        self.ranges.last().map(|range| *range.end())
    }

    /// Returns the highest revision that can be recovered, and where it is. If both a member's volume and the backup
    /// store have that revision, picks the volume, because recovering from a volume is faster and keeps the cluster ID.
    pub(crate) fn highest_revision_and_source(&self) -> Option<(i64, HighestRevisionLocation)> {
        match self.highest_revision_in_store() > self.on_volume {
            true => Some((self.highest_revision_in_store()?, HighestRevisionLocation::Store)),
            false => Some((self.on_volume?, HighestRevisionLocation::Volume)),
        }
    }

    /// Returns the gap between the newest restorable revision and the newest revision that was backed up. A missing
    /// snapshot or log file causes such a gap. Returns `None` if there is no gap.
    pub(crate) fn gap_after_newest_restorable_revision(&self) -> Option<RevisionGap> {
        let restorable = self.highest_revision_in_store();
        let known = self.known.filter(|known| Some(*known) > restorable)?;
        Some(RevisionGap { restorable, known })
    }
}

/// Follows `log` from revision `snapshot` to revision `to` or the next gap. Returns the files to replay and the revision
/// that they reach. `span` returns a file's `(first, last)` revisions, and `log` must be sorted by the first revision.
pub(crate) fn follow_log<'a, T>(
    log: &mut Peekable<slice::Iter<'a, T>>,
    span: impl Fn(&T) -> (i64, i64),
    snapshot: i64,
    to: i64,
) -> (Vec<&'a T>, i64) {
    let (mut files, mut end) = (Vec::new(), snapshot);
    while end < to {
        // Of the files that continue from `end`, take the first one that reaches furthest.
        let candidates = iter::from_fn(|| log.next_if(|&it| span(it).0 <= end + 1));
        let furthest = candidates.min_by_key(|&it| Reverse(span(it).1));
        let Some(file) = furthest.filter(|&it| span(it).1 > end) else { break };
        end = span(file).1;
        files.push(file);
    }
    (files, end.min(to))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn from_store(snapshots: &[i64], missing: &[i64], log: &[(i64, i64)]) -> RestorableRevisions {
        let (snapshots, missing_snapshots, log) = (snapshots.into(), missing.into(), log.into());
        let copies =
            RevisionsInBackupsAndVolumes { snapshots, missing_snapshots, log, volumes: Vec::new() };
        RestorableRevisions::from_backups_and_volumes(copies)
    }

    #[test]
    fn a_missing_object_is_a_gap_only_if_nothing_else_has_its_revisions() {
        let gap = |restorable, known| Some(RevisionGap { restorable, known });
        assert_eq!(
            from_store(&[1], &[], &[(2, 5), (9, 12)]).gap_after_newest_restorable_revision(),
            gap(Some(5), 12)
        );
        assert_eq!(
            from_store(&[1], &[], &[(2, 5), (9, 8)]).gap_after_newest_restorable_revision(),
            gap(Some(5), 8)
        );
        assert_eq!(
            from_store(&[1], &[7], &[(2, 5)]).gap_after_newest_restorable_revision(),
            gap(Some(5), 7)
        );
        assert_eq!(
            from_store(&[], &[7], &[(8, 9)]).gap_after_newest_restorable_revision(),
            gap(None, 9)
        );
        assert_eq!(
            from_store(&[1, 8], &[], &[(2, 5), (9, 12)]).gap_after_newest_restorable_revision(),
            None
        );
        assert_eq!(from_store(&[1], &[7], &[(2, 12)]).gap_after_newest_restorable_revision(), None);
    }

    #[test]
    fn the_store_is_preferred_only_when_it_is_ahead_of_every_volume() {
        let highest = |volumes: &[i64]| {
            let copies = RevisionsInBackupsAndVolumes {
                snapshots: vec![4],
                log: vec![(5, 7)],
                volumes: volumes.into(),
                ..RevisionsInBackupsAndVolumes::default()
            };
            RestorableRevisions::from_backups_and_volumes(copies).highest_revision_and_source()
        };
        assert_eq!(highest(&[]), Some((7, HighestRevisionLocation::Store)));
        assert_eq!(highest(&[2, 6]), Some((7, HighestRevisionLocation::Store)));
        assert_eq!(highest(&[2, 7]), Some((7, HighestRevisionLocation::Volume)));
        assert_eq!(from_store(&[], &[], &[]).highest_revision_and_source(), None);
    }

    proptest! {
        #[test]
        fn a_revision_is_in_a_range_if_the_log_leads_there_from_a_snapshot(
            snapshots in vec(0..40_i64, 0..4),
            files in vec((1..40_i64, 0..8_i64), 0..8),
        ) {
            let log: Vec<_> = files.iter().map(|(first, count)| (*first, first + count - 1)).collect();
            let ranges = from_store(&snapshots, &[], &log).ranges;
            let is_logged = |revision| log.iter().any(|(first, last)| (*first..=*last).contains(&revision));
            for revision in 0..50 {
                let expected = snapshots.iter().any(|it| *it <= revision && (it + 1..=revision).all(is_logged));
                prop_assert_eq!(ranges.iter().any(|it| it.contains(&revision)), expected, "{}", revision);
            }
        }
    }
}
