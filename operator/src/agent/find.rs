//! Resolves a backup name, revision or time to a full backup and the change log files to replay after it.
//!
//! Invariants: if several clusters with the same name match, the error lists them instead of guessing. If a revision
//! cannot be restored, the error names the nearest ones that can.

use std::{collections::BTreeMap, fmt, sync::Arc};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::{SignedDuration, Timestamp};
use object_store::{ObjectStore, path::Path};

use super::{
    LATEST, Name,
    fetch::{AT_ONCE, FetchFailed},
    latest,
    log::{Chain, File, History, Line, Outline, Span, chain, lines},
    packing::{Identities, decrypted, pieces},
    stored::{OfCluster, Stored, Unknown, by_uid, named, read, read_sound},
    termination::Reached,
};
use crate::{moment::Moment, version::EtcdVersion};

/// The maximum gap between a target time and the last timestamp in the log before it. A running log archiver writes one
/// at least every five minutes, so a longer gap may hide writes.
const NOTED_WITHIN: SignedDuration = SignedDuration::from_mins(6);

/// The maximum number of backups that an error or result lists.
const TOLD: usize = 5;

/// The criteria for selecting a backup to restore.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    /// Name of a backup, or `latest`.
    pub(super) from: &'a str,
    /// Whether `latest` is a literal backup name.
    pub(super) by_name: bool,
    /// The revision or time to restore to.
    pub(super) to: Option<Moment>,
    /// The path prefix of all objects in the store.
    pub(super) prefix: &'a str,
    /// The etcd version that will restore the backup. Backups from a later minor version are skipped.
    pub(super) reader: Option<EtcdVersion>,
    /// Whether to reach the backup by replaying the log from the previous one, in order to test the log.
    pub(super) through_log: bool,
    /// The keys that decrypt the log files, whose timestamps are needed to resolve a target time.
    pub(super) keys: &'a Identities,
}

impl Wanted<'_> {
    fn can_read(&self, backup: &Stored) -> bool {
        self.reader.is_none_or(|it| it.reads_backup_of(&backup.manifest.etcd_version).is_ok())
    }
}

/// A full backup, with the log files and target revision needed to restore the requested state.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) stored: Stored,
    /// The change log files to replay after the backup.
    pub(super) log: Vec<Path>,
    /// The target revision. `None` means the backup's own revision.
    pub(super) to: Option<i64>,
    /// The revision to compact the result to, so that it matches the backup under test.
    pub(super) compact: Option<i64>,
    /// The result contains every write that was acknowledged before this time.
    pub(super) time: Option<Timestamp>,
    /// The names of backups closer to the target that were skipped because their snapshots are not in the store.
    pub(super) skipped: Vec<String>,
}

impl Found {
    /// A backup with the log files that lead from it to revision `to`.
    fn through(stored: Stored, files: Vec<File>, to: i64) -> Self {
        let whole = files.iter().filter(|(span, _)| span.last <= to).map(|(span, _)| span.until);
        let time = whole.chain([stored.manifest.time]).max();
        let log = files.into_iter().map(|(_, file)| file).collect();
        Self { log, to: Some(to), time, ..stored.into() }
    }

    pub(super) fn reached(&self) -> Reached {
        let revision = self.to.unwrap_or(self.stored.manifest.revision);
        Reached {
            revision,
            time: self.time,
            skipped: self.skipped.iter().take(TOLD).cloned().collect(),
        }
    }

    /// Checks that `keys` can decrypt the snapshot and every log file. Reads only the file headers.
    pub(super) async fn try_keys(
        &self,
        store: &Arc<dyn ObjectStore>,
        keys: &Identities,
    ) -> Result<(), FetchFailed> {
        let open = async |file: Path| {
            let opened = decrypted(pieces(store, &file), keys).await;
            opened.map(drop).map_err(|why| FetchFailed::unpacking(&file, why))
        };
        let backup = &self.stored.manifest;
        if !backup.recipients.is_empty() {
            open(self.stored.database()).await.map_err(|why| why.of_backup(backup))?;
        }
        let log: Vec<Path> =
            self.log.iter().filter(|it| Outline::read(it).is_some()).cloned().collect();
        stream::iter(log).map(open).buffered(AT_ONCE).try_collect().await
    }
}

impl From<Stored> for Found {
    fn from(stored: Stored) -> Self {
        let time = Some(stored.manifest.time);
        Self { stored, log: Vec::new(), to: None, compact: None, time, skipped: Vec::new() }
    }
}

/// Finds the backup and log files that match `wanted`. Fails unless exactly one cluster with this name has a match.
pub(super) async fn find(
    store: &Arc<dyn ObjectStore>,
    wanted: &Wanted<'_>,
    cluster: &Name,
) -> Result<Found, FetchFailed> {
    let clusters = by_uid(store, cluster, wanted.prefix).await?;
    let (mut found, mut nearest) = (Vec::new(), Nearest::default());
    for of_uid in clusters.values() {
        found.extend(of_one(store, wanted, of_uid, &mut nearest).await?);
    }
    match found.len() {
        0 => {
            let files = clusters.into_values().flat_map(|it| it.manifests).collect();
            Err(nothing(store, wanted, cluster, files, nearest).await?)
        }
        1 => Ok(found.remove(0)),
        _ => {
            let found = found.into_iter().map(|it| it.stored).collect();
            Err(FetchFailed::Several { cluster: cluster.to_string(), found })
        }
    }
}

/// Builds the error for a search without a match. It lists the newest of the manifests in `files`.
async fn nothing(
    store: &Arc<dyn ObjectStore>,
    wanted: &Wanted<'_>,
    cluster: &Name,
    mut files: Vec<Path>,
    nearest: Nearest,
) -> Result<FetchFailed, Unknown> {
    files.sort_by(|one, other| other.filename().cmp(&one.filename()));
    files.truncate(TOLD);
    let others = read_all(store, &files).await?;
    let cluster = cluster.to_string();
    Ok(match wanted.to.filter(|_| !others.is_empty()) {
        Some(to) => FetchFailed::NoMoment { to, cluster, nearest, others },
        None => FetchFailed::NotFound {
            name: wanted.from.to_owned(),
            cluster,
            others: others.into_iter().map(|it| it.manifest.name).collect(),
        },
    })
}

async fn read_all(store: &Arc<dyn ObjectStore>, files: &[Path]) -> Result<Vec<Stored>, Unknown> {
    let mut found = Vec::new();
    for file in files {
        found.push(read(store, file).await?);
    }
    Ok(found)
}

/// Searches the files of one cluster UID for a match.
async fn of_one(
    store: &Arc<dyn ObjectStore>,
    wanted: &Wanted<'_>,
    files: &OfCluster,
    nearest: &mut Nearest,
) -> Result<Vec<Found>, FetchFailed> {
    let is_named = wanted.from != LATEST || wanted.by_name;
    if !is_named && wanted.to.is_none() && !wanted.through_log {
        return Ok(latest::find(store, files).await?.into_iter().collect());
    }
    let mut backups = Vec::new();
    if is_named {
        backups = named(store, &files.manifests, wanted.from).await?;
    } else {
        for file in &files.manifests {
            backups.extend(read_sound(store, file).await?);
        }
    }
    let (to, time) = match wanted.to {
        Some(Moment::Revision(to)) => (to, None),
        Some(Moment::Time(time)) => {
            let known =
                revision_at(store, wanted.keys, &backups, &files.log, time, nearest).await?;
            let Some((history, to, noted)) = known else {
                return Ok(Vec::new());
            };
            backups.retain(|it| history_of(it) == Some(history));
            (to, Some(noted))
        }
        None => {
            let Some(backup) = backups.into_iter().next() else { return Ok(Vec::new()) };
            if wanted.through_log
                && let Some(way) = way_to(store, wanted, &backup, files).await?
            {
                return Ok(vec![way]);
            }
            return Ok(vec![if is_named { backup.into() } else { with_rest(backup, &files.log) }]);
        }
    };
    backups.retain(|it| wanted.can_read(it));
    // A named backup is not replaced by another one: reading its snapshot fails with the name of the missing file.
    let (backups, missing): (Vec<_>, Vec<_>) =
        backups.into_iter().partition(|it| is_named || files.has_snapshot(it));
    let found = with_revision(backups, &files.log, to, nearest).into_iter().map(|found| {
        let better = found.stored.manifest.revision + 1..=to;
        let skipped = missing.iter().filter(|it| better.contains(&it.manifest.revision));
        let skipped = skipped.map(|it| it.manifest.name.clone()).collect();
        Found { time: time.or(found.time), skipped, ..found }
    });
    Ok(found.collect())
}

/// Returns the backup before `backup` and the log files that lead from it to `backup`. Returns `None` if the log has a
/// gap, or if no earlier backup is usable with this etcd version and these keys.
async fn way_to(
    store: &Arc<dyn ObjectStore>,
    wanted: &Wanted<'_>,
    backup: &Stored,
    files: &OfCluster,
) -> Result<Option<Found>, FetchFailed> {
    let (of, life) = (&backup.manifest, history_of(backup));
    for file in &files.manifests {
        let Some(stored) = read_sound(store, file).await? else { continue };
        let it = &stored.manifest;
        let is_before = it.revision < of.revision && life.is_some() && history_of(&stored) == life;
        if !is_before || !wanted.can_read(&stored) || it.authentication != of.authentication {
            continue;
        }
        let Chain { files, last } = chain(log_of(&stored, &files.log), it.revision, of.revision);
        if last != of.revision {
            return Ok(None);
        }
        let way =
            Found { compact: Some(of.compact_revision), ..Found::through(stored, files, last) };
        // If the earlier backup's key was retired, test this backup on its own instead of failing.
        let is_of_other_keys = way.stored.manifest.recipients != of.recipients;
        let is_locked = is_of_other_keys
            && matches!(way.try_keys(store, wanted.keys).await, Err(FetchFailed::Encrypted(..)));
        return Ok((!is_locked).then_some(way));
    }
    Ok(None)
}

type Log = BTreeMap<History, Vec<File>>;

pub(super) fn history_of(backup: &Stored) -> Option<History> {
    backup.manifest.history.as_ref()?.parse().ok()
}

pub(super) fn log_of<'a>(backup: &Stored, log: &'a Log) -> &'a [File] {
    let files = history_of(backup).and_then(|it| log.get(&it));
    files.map_or(&[], Vec::as_slice)
}

/// Selects `stored` and all log files that follow it without a gap.
pub(super) fn with_rest(stored: Stored, log: &Log) -> Found {
    let revision = stored.manifest.revision;
    let Chain { files, last } = chain(log_of(&stored, log), revision, i64::MAX);
    Found { to: Some(last).filter(|last| *last > revision), ..Found::through(stored, files, last) }
}

/// The nearest restorable revisions before and after a restore target that cannot be reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nearest {
    before: Option<i64>,
    after: Option<i64>,
}

impl Nearest {
    fn see(&mut self, revision: i64, wanted: i64) {
        if revision <= wanted {
            self.before = self.before.max(Some(revision));
        } else {
            self.after = Some(self.after.map_or(revision, |it| it.min(revision)));
        }
    }
}

impl fmt::Display for Nearest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.before, self.after) {
            (Some(before), Some(after)) => {
                write!(f, " (the nearest restorable revisions are {before} and {after})")
            }
            (Some(it), None) | (None, Some(it)) => {
                write!(f, " (the nearest restorable revision is {it})")
            }
            (None, None) => Ok(()),
        }
    }
}

/// Selects a backup from which revision `to` can be restored. Prefers replaying the log onto an earlier backup to
/// rolling back a later one, because the log records lease TTLs.
fn with_revision(
    mut backups: Vec<Stored>,
    log: &Log,
    to: i64,
    nearest: &mut Nearest,
) -> Vec<Found> {
    backups.sort_by_key(|it| it.manifest.revision);
    let mut found: BTreeMap<Option<History>, Found> = BTreeMap::new();
    for backup in backups.iter().rev().filter(|it| it.manifest.revision <= to) {
        let Chain { files, last } = chain(log_of(backup, log), backup.manifest.revision, to);
        nearest.see(last, to);
        let history = history_of(backup);
        if last == to && !found.contains_key(&history) {
            found.insert(history, Found::through(backup.clone(), files, to));
        }
    }
    if found.len() > 1 {
        // Prefer backups that record their history.
        found.remove(&None);
    }
    // A quorum recovery reuses the revision numbers of lost writes, so the most recent history wins.
    if let Some(latest) = found.into_values().max_by_key(|it| it.stored.manifest.time) {
        return vec![latest];
    }
    for backup in backups {
        let first = backup.manifest.compact_revision.max(1);
        if backup.manifest.revision >= to && first <= to {
            // Roll back the first backup after the target.
            return vec![Found { to: Some(to), time: None, ..backup.into() }];
        }
        nearest.see(first, to);
    }
    Vec::new()
}

/// Returns the history that was active at `time`, the last revision known to exist then, and the log timestamp that
/// shows it.
async fn revision_at(
    store: &Arc<dyn ObjectStore>,
    keys: &Identities,
    backups: &[Stored],
    log: &Log,
    time: Timestamp,
    nearest: &mut Nearest,
) -> Result<Option<(History, i64, Timestamp)>, FetchFailed> {
    let began = |history: &History| {
        let own = backups.iter().filter(|it| history_of(it) == Some(*history));
        own.map(|it| it.manifest.time).min()
    };
    let lives = log.iter().filter_map(|(history, files)| Some((began(history)?, *history, files)));
    let at_that_time = lives.filter(|(began, ..)| *began <= time).max_by_key(|(began, ..)| *began);
    let Some((_, history, files)) = at_that_time else {
        return Ok(None);
    };
    // Writes acknowledged before `time` are in the first file whose `until` reaches `time`, or in an earlier one.
    let next = files.iter().position(|(span, _)| span.until >= time);
    let next = next.unwrap_or(files.len());
    let mut found: Option<(Timestamp, i64)> = None;
    let mut end = None;
    // File names have whole seconds, so the previous file may end slightly later than its name says.
    for (span, file) in &files[next.saturating_sub(2)..files.len().min(next + 1)] {
        let Some(known) = known_at(store, keys, span, file, time).await? else {
            let before = found.map(|(_, revision)| revision);
            let is_behind_gap = end.is_some_and(|end| before == Some(end) && span.first > end + 1);
            if is_behind_gap || found.is_none() {
                (nearest.before, nearest.after) = (before, Some(span.first - 1));
                return Ok(None);
            }
            break;
        };
        found = found.max(Some(known));
        end = Some(span.last);
    }
    let Some((noted, revision)) = found else { return Ok(None) };
    if time.duration_since(noted) > NOTED_WITHIN {
        (nearest.before, nearest.after) = (Some(revision), Some(revision + 1));
        return Ok(None);
    }
    Ok(Some((history, revision, noted)))
}

/// Returns the last timestamp in a log file that is not after `time`, and the last revision before that timestamp.
async fn known_at(
    store: &Arc<dyn ObjectStore>,
    keys: &Identities,
    span: &Span,
    file: &Path,
    time: Timestamp,
) -> Result<Option<(Timestamp, i64)>, FetchFailed> {
    let unreadable = |why| FetchFailed::Log(file.to_string(), why);
    let opened = decrypted(pieces(store, file), keys).await;
    let opened = opened.map_err(|why| FetchFailed::unpacking(file, why))?;
    let (mut lines, mut last, mut known) = (lines(opened), span.first - 1, None);
    while let Some(line) = lines.try_next().await.map_err(unreadable)? {
        match line {
            Line::Write(write) => last = write.kv.mod_revision,
            Line::Time(noted) if noted <= time => known = Some((noted, last)),
            Line::Time(_) => break,
            Line::Lease { .. } => {}
        }
    }
    Ok(known)
}
