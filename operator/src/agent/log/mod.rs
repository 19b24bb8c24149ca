//! The change log: every write since a full backup, stored in small files for point-in-time recovery.
//!
//! Files are named `NAMESPACE/NAME/UID/log/HISTORY/FIRST-LAST-UNTIL.jsonl.zst`, so a listing shows what is stored:
//! - HISTORY is a [`RevisionHistoryId`], which changes with each restore or quorum recovery.
//! - FIRST and LAST are revisions. The file holds both, and every revision between them.
//! - UNTIL is a time. Every write that etcd acknowledged before UNTIL has a revision of at most LAST.
//!
//! The name of an encrypted file also has a [`RevisionPutsFingerprint`].
//!
//! Invariants: each file is written once, atomically, and is self-contained.

mod chain;
mod fingerprint;
mod line;
mod read;
mod replay;
mod write;

use std::{fmt, str::FromStr};

use jiff::{
    Timestamp,
    fmt::strtime,
    tz::{Offset, TimeZone},
};
use object_store::path::Path;

pub(super) use chain::{ContiguousLogFiles, LogFileRangeAndPath, select_contiguous_log_files};
pub(super) use fingerprint::RevisionPutsFingerprint;
pub(super) use line::BackupLogEntry;
pub(super) use read::{ChangeLogReadError, read_entries};
pub(super) use replay::{StagedLogFile, stream_change_log_for_replay};
pub(super) use write::LogFileBuilder;

pub(super) const CHANGE_LOG_DIR: &str = "log";
const LOG_FILE_SUFFIX: &str = ".jsonl.zst";
/// The timestamp format in log file names, the same as for full backups.
const FILE_TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// Identifies one unbroken revision history of a cluster. Revision numbers are unique only within a history.
///
/// Two events start a new history:
/// - A restore, which changes the etcd cluster ID (`cluster`).
/// - A quorum recovery, which may reuse revision numbers. It keeps the cluster ID and increments `recoveries`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RevisionHistoryId {
    pub cluster: u64,
    pub recoveries: u32,
}

impl RevisionHistoryId {
    /// Whether a later quorum recovery of the same etcd cluster started this history.
    pub(super) fn supersedes(self, earlier: Self) -> bool {
        self.cluster == earlier.cluster && self.recoveries > earlier.recoveries
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid cluster history ID. Expected a value such as 7c1e-0, where 7c1e is the \
     etcd cluster ID and 0 is the number of quorum recoveries"
)]
pub(crate) struct InvalidRevisionHistoryId(String);

impl fmt::Display for RevisionHistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{}", self.cluster, self.recoveries)
    }
}

impl FromStr for RevisionHistoryId {
    type Err = InvalidRevisionHistoryId;

    fn from_str(text: &str) -> Result<Self, InvalidRevisionHistoryId> {
        let read = || {
            let (cluster, recoveries) = text.split_once('-')?;
            let cluster = u64::from_str_radix(cluster, 16).ok()?;
            Some(Self { cluster, recoveries: recoveries.parse().ok()? })
        };
        read().ok_or_else(|| InvalidRevisionHistoryId(text.to_owned()))
    }
}

/// The revision range and end time of a log file, as encoded in its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogFileRange {
    pub(super) first: i64,
    /// The last revision in the file, or `first - 1` if it has no writes.
    pub(super) last: i64,
    /// The file's end time. This file and earlier ones hold every write that etcd acknowledged before this time.
    pub(super) until: Timestamp,
}

impl LogFileRange {
    pub(super) fn file_path(&self, cluster: &Path, history: RevisionHistoryId) -> Path {
        let Self { first, last, until } = self;
        let until = until.to_zoned(TimeZone::UTC).strftime(FILE_TIME_FORMAT);
        let name = format!("{first:019}-{last:019}-{until}{LOG_FILE_SUFFIX}");
        cluster.clone().join(CHANGE_LOG_DIR).join(history.to_string()).join(name)
    }

    /// Parses the `RevisionHistoryId` and `LogFileRange` from a log file's path. Returns `None` for any other file.
    pub(super) fn parse_path(file: &Path) -> Option<(RevisionHistoryId, Self)> {
        let mut parts: Vec<_> = file.parts().collect();
        let name = parts.pop()?;
        let history = parts.pop()?.as_ref().parse().ok()?;
        if parts.pop()?.as_ref() != CHANGE_LOG_DIR {
            return None;
        }
        let encrypted = || Some(RevisionPutsFingerprint::split_off_fingerprint(name.as_ref())?.0);
        let mut fields = name.as_ref().strip_suffix(LOG_FILE_SUFFIX).or_else(encrypted)?.split('-');
        let (first, last) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        let until = strtime::parse(FILE_TIME_FORMAT, fields.next()?).ok()?.to_datetime().ok()?;
        let until = Offset::UTC.to_timestamp(until).ok()?;
        (fields.next().is_none() && first > 0 && last >= first - 1)
            .then_some((history, Self { first, last, until }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_file_name_encodes_history_and_span() {
        let until = "2026-12-20T10:03:00Z".parse().expect("a time");
        let span = LogFileRange { first: 812, last: 901, until };
        let history = RevisionHistoryId { cluster: 0xcdf8_181e_3277_8e48, recoveries: 1 };
        let file = span.file_path(&Path::from("prod/shop/demo/u"), history);
        let numbers = "0000000000000000812-0000000000000000901";
        let expected =
            format!("prod/shop/demo/u/log/cdf8181e32778e48-1/{numbers}-20261220T100300Z.jsonl.zst");
        assert_eq!(file.as_ref(), expected);
        assert_eq!(LogFileRange::parse_path(&file), Some((history, span)));
        for other in [
            "prod/shop/demo/u/20261220T060000Z-0000000000000000042-3e23e816.json",
            "log/cdf8181e32778e48-1/7-5-20261220T100300Z.jsonl.zst",
            "log/cdf8181e32778e48-1/7-9-yesterday.jsonl.zst",
            "log/cdf8181e32778e48-1/7-9-20261220T100300Z.jsonl.zst#1",
            "cdf8181e32778e48-1/7-9-20261220T100300Z.jsonl.zst",
        ] {
            let file = Path::parse(other).expect("a path");
            assert_eq!(LogFileRange::parse_path(&file), None, "{other}");
        }
    }
}
