//! Finds the revision from which the log archiver resumes. It depends only on the store, so each run continues where
//! the previous one ended.

use std::sync::Arc;

use futures::TryStreamExt;
use jiff::Timestamp;
use object_store::{ObjectStore, path::Path};

use super::{FollowFailed, watch::Revision};
use crate::agent::{
    FollowJob,
    log::{History, Line, Outline, Span, lines},
    manifest::MANIFEST,
    packing::pieces,
    stored::{Stored, Unknown, listed, read_sound},
};

/// The last revision in the store, from which the log archiver resumes.
#[derive(Clone, Debug)]
pub(super) struct Position {
    /// The revision number.
    pub(super) last: i64,
    /// The store has every write that was acknowledged before this time.
    pub(super) until: Timestamp,
    /// The writes of revision `last`. Empty if they are unknown.
    pub(super) writes: Revision,
    /// The fingerprint of revision `last`, if its log file is encrypted.
    pub(super) outline: Option<Outline>,
    /// The etcd version that took the newest full backup, on which point-in-time recovery builds.
    pub(super) made_by: Option<String>,
    pub(super) origin: Origin,
}

/// The kind of stored object that a [`ResumePosition`] comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A full backup.
    Backup,
    /// A log that continues a full backup.
    Log,
    /// A log that cannot be restored until the store has a full backup of revision `from` or later.
    Detached {
        from: i64,
        /// Whether the log ends with a file without writes. The agent stores one when it exits to request that backup.
        is_requested: bool,
    },
}

impl Position {
    /// A position whose writes are not known.
    pub(super) fn at(last: i64, until: Timestamp, origin: Origin) -> Self {
        Self { last, until, writes: Revision::new(), outline: None, made_by: None, origin }
    }
}

/// Returns the position to resume from, or `None` if the store has neither a full backup nor a log of `history`.
///
/// Prefers the end of the log to a later full backup if `may_follow` accepts its revision: without a gap, no restore
/// target depends on keeping that backup.
pub(super) async fn find(
    store: &Arc<dyn ObjectStore>,
    job: &FollowJob,
    history: History,
    may_follow: impl Fn(i64) -> bool,
) -> Result<Option<Position>, FollowFailed> {
    let files = listed(store, &job.cluster, job.store.prefix()).await?;
    let files: Vec<Path> = files.into_iter().map(|it| it.location).collect();
    let mut spans: Vec<(Span, &Path)> = files
        .iter()
        .filter_map(|file| Some((Span::read(file)?, file)))
        .filter_map(|((of, span), file)| (of == history).then_some((span, file)))
        .collect();
    spans.sort_by_key(|(span, _)| (span.last, span.until, span.first));
    let backup = newest_backup(store, &files, history).await?;
    let Some((span, _)) = spans.last() else {
        return Ok(backup);
    };
    let (last, until) = (span.last, span.until);
    let made_by = backup.as_ref().and_then(|it| it.made_by.clone());
    let from = last_run_start(spans.iter().map(|(span, _)| *span).collect());
    let origin = match backup.as_ref().is_some_and(|it| it.last >= from) {
        true => Origin::Log,
        false => Origin::Detached { from, is_requested: span.first > last },
    };
    let later_backup = backup.filter(|it| it.last >= last);
    if later_backup.is_some() && !may_follow(last) {
        return Ok(later_backup);
    }
    // The newest file may be empty, so find the one that contains revision `last`.
    let written = spans.iter().rev().find(|(span, _)| span.last == last && span.first <= last);
    let outline = written.and_then(|(_, file)| Outline::read(file));
    let writes = match written.filter(|_| outline.is_none()) {
        Some((_, file)) => writes_of(store, file, last).await,
        None => Ok(Revision::new()),
    };
    match writes {
        Ok(writes) => Ok(Some(Position { last, until, writes, outline, made_by, origin })),
        Err(damaged) => later_backup.map(Some).ok_or(damaged),
    }
}

/// Returns the revision after which the log has no gap.
fn last_run_start(mut spans: Vec<Span>) -> i64 {
    spans.sort_unstable();
    let (mut start, mut end) = (0, 0);
    for span in spans {
        if span.first > end + 1 {
            start = span.first - 1;
        }
        end = end.max(span.last);
    }
    start
}

/// The revision of the newest full backup of a history. Does not list the log, which may have many files.
pub(super) async fn backed_up_revision(
    store: &Arc<dyn ObjectStore>,
    folder: &Path,
    history: History,
) -> Result<Option<i64>, FollowFailed> {
    let listing = store.list_with_delimiter(Some(folder)).await;
    let listing = listing.map_err(|error| Unknown::Read(folder.to_string(), error))?;
    let files: Vec<Path> = listing.objects.into_iter().map(|it| it.location).collect();
    Ok(newest_backup(store, &files, history).await?.map(|it| it.last))
}

/// The newest full backup of a history.
async fn newest_backup(
    store: &Arc<dyn ObjectStore>,
    files: &[Path],
    history: History,
) -> Result<Option<Position>, FollowFailed> {
    let mut manifests: Vec<&Path> =
        files.iter().filter(|it| it.as_ref().ends_with(MANIFEST)).collect();
    // File names start with the timestamp, so this sorts the newest first.
    manifests.sort_by(|one, other| other.filename().cmp(&one.filename()));
    for file in manifests {
        let Some(Stored { manifest: backup, .. }) = read_sound(store, file).await? else {
            continue;
        };
        if backup.history == Some(history.to_string()) {
            let position = Position::at(backup.revision, backup.time, Origin::Backup);
            return Ok(Some(Position { made_by: Some(backup.etcd_version), ..position }));
        }
    }
    Ok(None)
}

async fn writes_of(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
    revision: i64,
) -> Result<Revision, FollowFailed> {
    let unreadable = |failed| FollowFailed::Damaged(file.to_string(), failed);
    let (mut lines, mut found) = (lines(pieces(store, file)), Vec::new());
    while let Some(line) = lines.try_next().await.map_err(unreadable)? {
        if let Line::Write(write) = line
            && write.kv.mod_revision == revision
        {
            found.push(write);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};
    use object_store::{ObjectStoreExt, memory::InMemory};
    use serde_json::json;

    use super::*;

    /// The position in a store with one backup and these log files, none of which can be read.
    async fn position(backup: i64, log: &[(i64, i64)]) -> Result<(i64, Origin), FollowFailed> {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let (folder, history) = (Path::from("shop/demo/u"), History { cluster: 7, recoveries: 0 });
        let until = Timestamp::UNIX_EPOCH;
        let manifest = json!({
            "format": 1, "name": "b", "cluster": "shop/demo/u", "time": until, "hash": 1,
            "revision": backup, "compactRevision": -1, "size": 1, "sha256": "", "path": "",
            "etcdVersion": "3.6.0", "history": history.to_string(),
        });
        let file = folder.clone().join("19700101T000000Z-1-b.json");
        store.put(&file, manifest.to_string().into()).await.expect("room");
        for &(first, last) in log {
            let file = Span { first, last, until }.file(&folder, history);
            store.put(&file, "x".into()).await.expect("room");
        }
        let words = ["follow", "--member", "m", "--cluster", "shop/demo/u"];
        let words = words.into_iter().chain(["--store", r#"{"volume": {"claimName": "c"}}"#]);
        let command = FollowJob::augment_args(clap::Command::new("follow"));
        let job = FollowJob::from_arg_matches(&command.get_matches_from(words)).expect("a job");
        let found = find(&store, &job, history, |_| true).await?.expect("a position");
        Ok((found.last, found.origin))
    }

    #[tokio::test]
    async fn a_log_after_a_gap_is_detached_until_a_backup_reaches_it() {
        let log = [(11, 20), (51, 50)];
        let detached = Origin::Detached { from: 50, is_requested: true };
        assert_eq!(position(49, &log).await.expect("found"), (50, detached));
        assert_eq!(position(50, &log).await.expect("found"), (50, Origin::Log));
    }

    #[tokio::test]
    async fn a_later_backup_replaces_an_unreadable_end_of_the_log() {
        assert!(position(10, &[(11, 20)]).await.expect_err("unreadable").wants_backup());
        assert_eq!(position(25, &[(11, 20)]).await.expect("found"), (25, Origin::Backup));
    }
}
