//! Where the log goes on.
//!
//! Owns: finding the last revision that the store has of a history.
//! Always holds: what is in the store decides, so that whoever follows next goes on where the last one ended.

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
    stored::{Stored, listed, read_sound},
};

/// The last revision that is in the store.
#[derive(Clone, Debug)]
pub(super) struct Position {
    /// Its number.
    pub(super) last: i64,
    /// Everything that was acknowledged before is in the store.
    pub(super) until: Timestamp,
    /// What was written with it, where that is known.
    pub(super) writes: Revision,
    /// What is known of that where its file is encrypted.
    pub(super) outline: Option<Outline>,
    /// The etcd that has made the newest full backup. Moments are built on that.
    pub(super) made_by: Option<String>,
}

/// Finds it; None where neither a full backup nor a log of this history is there. Where etcd still has what came after the
/// log, that is better than to go on from a later backup: without a hole, no moment depends on whether that one is kept.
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
    spans.sort_by_key(|(span, _)| (span.last, span.until));
    let backup = newest_backup(store, &files, history).await?;
    let Some((span, _)) = spans.last() else {
        return Ok(backup);
    };
    let (last, until) = (span.last, span.until);
    let made_by = backup.as_ref().and_then(|it| it.made_by.clone());
    if let Some(backup) = backup.filter(|it| it.last >= last && !may_follow(last)) {
        return Ok(Some(backup));
    }
    // The newest one may say no more than that nothing was written since.
    let written = spans.iter().rev().find(|(span, _)| span.last == last && span.first <= last);
    let outline = written.and_then(|(_, file)| Outline::read(file));
    let writes = match written.filter(|_| outline.is_none()) {
        Some((_, file)) => writes_of(store, file, last).await?,
        None => Revision::new(),
    };
    Ok(Some(Position { last, until, writes, outline, made_by }))
}

/// The newest full backup of a history.
async fn newest_backup(
    store: &Arc<dyn ObjectStore>,
    files: &[Path],
    history: History,
) -> Result<Option<Position>, FollowFailed> {
    let mut manifests: Vec<&Path> =
        files.iter().filter(|it| it.as_ref().ends_with(MANIFEST)).collect();
    // Names begin with the time.
    manifests.sort_by(|one, other| other.filename().cmp(&one.filename()));
    for file in manifests {
        let Some(Stored { manifest: backup, .. }) = read_sound(store, file).await? else {
            continue;
        };
        if backup.history == Some(history.to_string()) {
            let (last, until) = (backup.revision, backup.time);
            let made_by = Some(backup.etcd_version);
            return Ok(Some(Position {
                last,
                until,
                writes: Revision::new(),
                outline: None,
                made_by,
            }));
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
