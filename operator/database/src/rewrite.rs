//! Rewrites a database for a restore: rolls it back, replays later writes, and raises the starting revision.
//!
//! The source is not modified. The output is a complete snapshot with etcd's trailing checksum. Rewriting takes two
//! passes: a dry run computes bbolt's meta pages, which must come first in the file, and a second pass writes the file.

use std::{collections::BTreeMap, error::Error, sync::Arc};

use bytes::Bytes;
use futures::{TryStreamExt, stream::BoxStream};
use object_store::{ObjectStore, buffered::BufWriter, path::Path};
use sha2::{Digest, Sha256};
use tokio::io::AsyncWriteExt;

use crate::{
    Database, DatabaseWriter, ReadError, Row, RowCursor,
    schema::{
        DatabaseMetadata, KEY_BUCKET, KeyAndLease, LEASE_BUCKET, Lease, META_BUCKET, Revision,
        SCHEDULED_COMPACTION_KEY,
    },
};

/// Size in bytes of the output buffer, which is also the multipart upload part size.
const OUTPUT_BUFFER_BYTES: usize = 8 << 20;
const FLUSH_THRESHOLD_BYTES: usize = 1 << 20;

/// The TTL for a lease that a restore must recreate without knowing the original TTL. This happens when the lease was
/// still active at the target revision, but had ended by the time of the snapshot.
const FALLBACK_LEASE_TTL_SECONDS: i64 = 60;
const MAX_TRACKED_LEASES: usize = 4 << 20;

/// If `RewriteOptions::begin_at` does not exceed the last restored revision, the restored cluster instead starts this
/// many revisions after that revision.
///
/// `begin_at` can be too low because it is derived from the clock, which may be wrong.
pub const FALLBACK_REVISION_BUMP: i64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RewriteOptions {
    /// The last revision to keep. `None` keeps all.
    pub to: Option<i64>,
    /// The revision at which the restored cluster starts. All earlier history is marked as compacted, so watchers of
    /// the previous cluster must relist.
    pub begin_at: Option<i64>,
    /// The revision at which to compact the rewritten database. This applies only if later writes are replayed onto the
    /// snapshot and `begin_at` is `None`. Setting `begin_at` compacts the entire history instead.
    pub compact: Option<i64>,
}

/// A change made after the snapshot, to be replayed onto it.
#[derive(Clone, Debug, PartialEq)]
pub enum ChangeToReplay {
    /// A row of etcd's `key` bucket, which records one put or deletion. Rows must arrive in revision order without
    /// gaps.
    Row(Row),
    /// A lease that keys in later [`ChangeToReplay::Row`] entries are attached to.
    Lease(Lease),
}

/// A function that opens a stream of the writes to replay onto a snapshot. It is called once per pass over the data.
/// The stream may include revisions that the snapshot already has; those are skipped.
pub type ReplayStreamFactory<'a> = dyn Fn() -> BoxStream<'static, Result<ChangeToReplay, Box<dyn Error + Send + Sync>>>
    + Send
    + Sync
    + 'a;

#[derive(Debug, thiserror::Error)]
pub enum DatabaseRewriteError {
    /// The source database cannot be read.
    #[error(transparent)]
    Unreadable(#[from] ReadError),
    /// The target revision is outside the available history.
    #[error("revision {wanted} is not available: the backup has revisions {first} to {last}")]
    NotThere {
        wanted: i64,
        /// The oldest available revision.
        first: i64,
        /// The newest revision that can be restored.
        last: i64,
    },
    /// The data to restore uses more leases than a rewrite can track. The value is the restore's target revision.
    #[error("the data to restore uses too many etcd leases. The limit is {MAX_TRACKED_LEASES}")]
    Leases(i64),
    /// The changes to replay cannot be read.
    #[error("failed to read the writes made after the backup")]
    Later(#[source] Box<dyn Error + Send + Sync>),
    #[error("failed to write the database")]
    Write(#[source] object_store::Error),
}

type RewriteResult<T> = Result<T, DatabaseRewriteError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseRewriteOutcome {
    /// The revision at which a cluster restored from the file starts.
    pub revision: i64,
}

/// Writes a modified copy of a database to `file`.
pub async fn rewrite(
    source: &Database,
    options: RewriteOptions,
    store: &Arc<dyn ObjectStore>,
    file: &Path,
) -> RewriteResult<DatabaseRewriteOutcome> {
    rewrite_and_replay_later_writes(source, None, options, store, file).await
}

/// Like [`rewrite`], but also applies the writes made after the snapshot was taken, which `replay_source` supplies.
pub async fn rewrite_and_replay_later_writes<'a>(
    source: &'a Database,
    replay_source: Option<&'a ReplayStreamFactory<'a>>,
    options: RewriteOptions,
    store: &Arc<dyn ObjectStore>,
    file: &Path,
) -> RewriteResult<DatabaseRewriteOutcome> {
    let compacted = DatabaseMetadata::read(source).await?.compacted;
    let mut copy = DatabaseRewriter { source, replay_source, options, compacted, live: None };
    // Most versions in hours of replayed writes are superseded. Keeping them all could exceed the backend quota.
    let compact = options.begin_at.map(|_| i64::MAX).or(options.compact);
    if let Some(to) = compact.filter(|_| replay_source.is_some()) {
        copy.live = Some((to, copy.find_versions_surviving_compaction(to).await?));
    }
    let (head, written) = copy.copy_buckets(None).await?;
    let writer = BufWriter::with_capacity(Arc::clone(store), file.clone(), OUTPUT_BUFFER_BYTES);
    let writer = writer.with_max_concurrency(2);
    let mut output = ChecksummedSnapshotWriter { writer, checksum: Sha256::new() };
    let copied = async {
        output.write_bytes(head).await?;
        copy.copy_buckets(Some(&mut output)).await?;
        let checksum = output.checksum.clone().finalize().to_vec();
        output.write_bytes(checksum.into()).await
    };
    if let Err(failed) = copied.await {
        // The abort may fail too. Report the original error.
        let _ = output.writer.abort().await;
        return Err(failed);
    }
    let closed = output.writer.shutdown().await;
    closed.map_err(|error| {
        let source = Box::new(error);
        DatabaseRewriteError::Write(object_store::Error::Generic { store: "folder", source })
    })?;
    Ok(written)
}

struct ChecksummedSnapshotWriter {
    writer: BufWriter,
    checksum: Sha256,
}

impl ChecksummedSnapshotWriter {
    async fn write_bytes(&mut self, bytes: Bytes) -> RewriteResult<()> {
        self.checksum.update(&bytes);
        self.writer.put(bytes).await.map_err(DatabaseRewriteError::Write)
    }
}

/// Packs rows into database pages and writes the pages to `output`. If `output` is `None`, only computes the page
/// layout.
struct RowWriter<'a> {
    writer: DatabaseWriter,
    output: Option<&'a mut ChecksummedSnapshotWriter>,
}

impl RowWriter<'_> {
    async fn write_row(&mut self, row: Row) -> RewriteResult<()> {
        self.writer.put(row.key, row.value);
        if self.writer.buffered_len() < FLUSH_THRESHOLD_BYTES {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> RewriteResult<()> {
        let ready = self.writer.take_pages();
        match &mut self.output {
            Some(output) => output.write_bytes(ready).await,
            None => Ok(()),
        }
    }

    /// Writes `rows` and `extra_rows`, merged in key order. Each extra row is a `(row, overwrite)` pair. If both inputs
    /// have the same key, the extra row wins only if `overwrite` is true.
    async fn merge_rows(
        &mut self,
        mut rows: RowCursor<'_>,
        extra_rows: impl Iterator<Item = (Row, bool)>,
    ) -> RewriteResult<()> {
        let mut extra_rows = extra_rows.peekable();
        while let Some(row) = rows.next().await? {
            while let Some((before, _)) = extra_rows.next_if(|(it, _)| it.key < row.key) {
                self.write_row(before).await?;
            }
            let same = extra_rows.next_if(|(it, _)| it.key == row.key);
            self.write_row(same.filter(|(_, wins)| *wins).map_or(row, |(it, _)| it)).await?;
        }
        for (row, _) in extra_rows {
            self.write_row(row).await?;
        }
        Ok(())
    }
}

struct DatabaseRewriter<'a> {
    source: &'a Database,
    replay_source: Option<&'a ReplayStreamFactory<'a>>,
    options: RewriteOptions,
    compacted: i64,
    /// The revision to compact at, and the key versions that survive the compaction. `None` keeps all versions.
    live: Option<(i64, VersionsSurvivingCompaction)>,
}

/// Maps each key's hash to the revisions that survive compaction: `(last put, tombstone)`. The map fits in memory,
/// because etcd also holds an index of all keys in memory.
///
/// The tombstone is `Some` only for a key deleted exactly at the compaction revision. The rewrite keeps both revisions
/// of such a key, because some etcd releases keep its last put and others keep its tombstone.
type VersionsSurvivingCompaction = BTreeMap<[u8; 16], (Revision, Option<Revision>)>;

fn key_digest(entry: &KeyAndLease) -> [u8; 16] {
    let mut short = [0; 16];
    short.copy_from_slice(&Sha256::digest(&entry.key)[..16]);
    short
}

impl DatabaseRewriter<'_> {
    async fn find_versions_surviving_compaction(
        &self,
        compact_revision: i64,
    ) -> RewriteResult<VersionsSurvivingCompaction> {
        let to = self.options.to.unwrap_or(i64::MAX).min(compact_revision);
        let mut live = VersionsSurvivingCompaction::new();
        let mut visit = |row: &Row| {
            let (at, key) =
                (Revision::from_bytes(&row.key)?, key_digest(&KeyAndLease::from_row(row)?));
            if at.main <= to {
                if !at.is_deletion {
                    live.insert(key, (at, None));
                } else if at.main < compact_revision {
                    live.remove(&key);
                } else if let Some((_, deleted)) = live.get_mut(&key) {
                    *deleted = Some(at);
                }
            }
            Ok::<_, ReadError>(at.main)
        };
        let (mut rows, mut last) = (self.source.rows_in_bucket(KEY_BUCKET).await?, 0);
        while let Some(row) = rows.next().await? {
            last = visit(&row)?;
            if last > to {
                return Ok(live);
            }
        }
        let mut all = self.replay_source.map(|later| later());
        while let Some(all) = &mut all
            && let Some(next) = all.try_next().await.map_err(DatabaseRewriteError::Later)?
        {
            if let ChangeToReplay::Row(row) = next
                && Revision::from_bytes(&row.key)?.main > last
                && visit(&row)? > to
            {
                break;
            }
        }
        Ok(live)
    }

    fn survives_compaction(&self, row: &Row) -> Result<bool, ReadError> {
        let at = Revision::from_bytes(&row.key)?;
        let live = self.live.as_ref().filter(|(compacted, _)| at.main <= *compacted);
        let Some((_, live)) = live else { return Ok(true) };
        let last = live.get(&key_digest(&KeyAndLease::from_row(row)?));
        Ok(last.is_some_and(|(last, deleted)| *last == at || *deleted == Some(at)))
    }

    /// Copies all buckets to `output` (`None` for a dry run). Returns bbolt's meta pages, and the revision at which a
    /// cluster restored from the copy starts.
    async fn copy_buckets(
        &self,
        output: Option<&mut ChecksummedSnapshotWriter>,
    ) -> RewriteResult<(Bytes, DatabaseRewriteOutcome)> {
        let mut pages = RowWriter { writer: DatabaseWriter::new(self.source.page_size()), output };
        let (revision, mut leases) = self.copy_key_bucket(&mut pages).await?;
        pages.writer.end_bucket(KEY_BUCKET);
        let compacted = self.options.begin_at.map(|_| Row {
            key: SCHEDULED_COMPACTION_KEY.into(),
            value: revision_from_main_number(revision).to_bytes(),
        });
        for bucket in self.source.buckets().await? {
            let rows = self.source.rows(&bucket).await?;
            if bucket.name == KEY_BUCKET {
                continue;
            } else if bucket.name == META_BUCKET {
                let compacted = compacted.clone().into_iter();
                pages.merge_rows(rows, compacted.map(|it| (it, true))).await?;
            } else if bucket.name == LEASE_BUCKET {
                let leases = std::mem::take(&mut leases).into_iter();
                let leases = leases.map(|(id, granted)| {
                    let ttl = granted.unwrap_or(FALLBACK_LEASE_TTL_SECONDS);
                    let lease = Lease { id: id.cast_signed(), granted: ttl, left: 0 };
                    (lease.to_row(), granted.is_some())
                });
                pages.merge_rows(rows, leases).await?;
            } else {
                pages.merge_rows(rows, std::iter::empty()).await?;
            }
            pages.writer.end_bucket(bucket.name);
        }
        let (last, head) = pages.writer.finish();
        if let Some(output) = pages.output {
            output.write_bytes(last).await?;
        }
        Ok((head, DatabaseRewriteOutcome { revision }))
    }

    /// Copies the `key` bucket. Returns the last revision and the leases that the copied keys need.
    async fn copy_key_bucket(&self, writer: &mut RowWriter<'_>) -> RewriteResult<(i64, LeaseTtls)> {
        let (mut last, mut leases) = (self.compacted.max(1), LeaseTtls::new());
        let mut rows = self.source.rows_in_bucket(KEY_BUCKET).await?;
        while let Some(row) = rows.next().await? {
            let at = Revision::from_bytes(&row.key)?.main;
            if let Some(to) = self.options.to {
                if at > to {
                    last = last.max(to);
                    break;
                }
                if self.replay_source.is_none() {
                    track_lease(&mut leases, KeyAndLease::from_row(&row)?.lease, to)?;
                }
            }
            last = last.max(at);
            if self.survives_compaction(&row)? {
                writer.write_row(row).await?;
            }
        }
        if let Some(later) = self.replay_source {
            last = self.replay_writes(later, last, writer, &mut leases).await?;
        }
        if let Some(wanted) = self.options.to.filter(|to| *to < self.compacted || *to > last) {
            if self.replay_source.is_none() {
                last = self.last_source_revision().await?;
            }
            let first = self.compacted.max(1);
            return Err(DatabaseRewriteError::NotThere { wanted, first, last });
        }
        if let Some(begin_at) = self.options.begin_at {
            let fallback = last.saturating_add(FALLBACK_REVISION_BUMP);
            last = if begin_at > last { begin_at } else { fallback };
            let (key, value) = (revision_from_main_number(last).to_bytes(), Bytes::new());
            writer.write_row(Row { key, value }).await?;
        }
        Ok((last, leases))
    }

    /// Copies the writes newer than `snapshot_revision` from `replay_source` to `writer`, up to the target revision.
    /// Adds their leases to `leases`, and returns the last revision reached.
    async fn replay_writes(
        &self,
        replay_source: &ReplayStreamFactory<'_>,
        snapshot_revision: i64,
        writer: &mut RowWriter<'_>,
        leases: &mut LeaseTtls,
    ) -> RewriteResult<i64> {
        let (to, mut last) = (self.options.to.unwrap_or(i64::MAX), snapshot_revision);
        let (mut all, mut granted) = (replay_source(), BTreeMap::new());
        while let Some(next) = all.try_next().await.map_err(DatabaseRewriteError::Later)? {
            match next {
                ChangeToReplay::Lease(lease) => {
                    granted.insert(lease.id, lease.granted);
                }
                ChangeToReplay::Row(row) => {
                    let at = Revision::from_bytes(&row.key)?.main;
                    if at > to {
                        break;
                    }
                    if at <= snapshot_revision {
                        continue;
                    }
                    last = at;
                    if self.survives_compaction(&row)? {
                        let lease = KeyAndLease::from_row(&row)?.lease;
                        track_lease(leases, lease, to)?;
                        if let Some(granted) = granted.get(&lease) {
                            leases.insert(lease.cast_unsigned(), Some(*granted));
                        }
                        writer.write_row(row).await?;
                    }
                }
            }
        }
        Ok(last)
    }

    async fn last_source_revision(&self) -> Result<i64, ReadError> {
        let (mut rows, mut last) =
            (self.source.rows_in_bucket(KEY_BUCKET).await?, self.compacted.max(1));
        while let Some(row) = rows.next().await? {
            last = last.max(Revision::from_bytes(&row.key)?.main);
        }
        Ok(last)
    }
}

/// Maps each lease ID to its granted TTL in seconds, if known. The IDs are unsigned so that the map sorts them in the
/// same order as etcd's `lease` bucket, which compares their bytes.
type LeaseTtls = BTreeMap<u64, Option<i64>>;

/// Adds lease `id` to the leases that the rewritten database must contain. Ignores 0, which means no lease.
///
/// Fails if there are already [`MAX_TRACKED_LEASES`] leases. `target_revision` is used only for that error.
fn track_lease(leases: &mut LeaseTtls, id: i64, target_revision: i64) -> RewriteResult<()> {
    if leases.len() == MAX_TRACKED_LEASES {
        return Err(DatabaseRewriteError::Leases(target_revision));
    }
    if id != 0 {
        leases.entry(id.cast_unsigned()).or_default();
    }
    Ok(())
}

fn revision_from_main_number(main: i64) -> Revision {
    Revision { main, ..Revision::default() }
}
