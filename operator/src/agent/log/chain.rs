//! Selects a gap-free sequence of change log files. Files may overlap if two archivers ran concurrently.

use object_store::path::Path;

use super::LogFileRange;
use crate::restorable::follow_log;

pub(in super::super) type LogFileRangeAndPath = (LogFileRange, Path);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct ContiguousLogFiles {
    pub(in super::super) files: Vec<LogFileRangeAndPath>,
    /// The last revision that the files reach.
    pub(in super::super) last: i64,
}

/// Selects the log files that replay revisions `after + 1` through `to`. If a revision is missing from `files`, the
/// returned chain ends just before that revision. `files` must be sorted by their first revision.
pub(in super::super) fn select_contiguous_log_files(
    files: &[LogFileRangeAndPath],
    after: i64,
    to: i64,
) -> ContiguousLogFiles {
    let span = |(it, _): &LogFileRangeAndPath| (it.first, it.last);
    let (files, last) = follow_log(&mut files.iter().peekable(), span, after, to);
    ContiguousLogFiles { files: files.into_iter().cloned().collect(), last }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn chained_ranges(files: &[(i64, i64)], after: i64, to: i64) -> (Vec<(i64, i64)>, i64) {
        let until = Timestamp::UNIX_EPOCH;
        let file =
            |&(first, last): &(i64, i64)| (LogFileRange { first, last, until }, Path::from("x"));
        let files: Vec<LogFileRangeAndPath> = files.iter().map(file).collect();
        let ContiguousLogFiles { files, last } = select_contiguous_log_files(&files, after, to);
        (files.iter().map(|(it, _)| (it.first, it.last)).collect(), last)
    }

    #[test]
    fn chain_ends_at_the_first_missing_revision() {
        let files = [(1, 5), (6, 9), (10, 9), (10, 20), (25, 30)];
        assert_eq!(chained_ranges(&files, 0, 12), (vec![(1, 5), (6, 9), (10, 20)], 12));
        assert_eq!(chained_ranges(&files, 0, 9), (vec![(1, 5), (6, 9)], 9));
        // A full backup may end in the middle of a file.
        assert_eq!(chained_ranges(&files, 7, i64::MAX), (vec![(6, 9), (10, 20)], 20));
        assert_eq!(chained_ranges(&files, 22, 30), (vec![], 22));
        assert_eq!(chained_ranges(&files, 24, i64::MAX), (vec![(25, 30)], 30));
        assert_eq!(chained_ranges(&files, 30, i64::MAX), (vec![], 30));
        assert_eq!(chained_ranges(&[], 7, 8), (vec![], 7));
    }

    #[test]
    fn overlapping_file_that_reaches_furthest_is_chosen() {
        let files = [(1, 5), (1, 7), (3, 4), (6, 8), (8, 12), (8, 9), (13, 13)];
        assert_eq!(chained_ranges(&files, 0, i64::MAX), (vec![(1, 7), (8, 12), (13, 13)], 13));
    }
}
