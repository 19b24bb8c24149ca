//! Rewrites a database for a restore: rolls it back to a revision, replays later writes, and raises the starting
//! revision.
//!
//! Invariants: the source is not modified. The output is a complete snapshot with etcd's trailing checksum. The source
//! is copied twice, because the meta pages come first in the output but are known only at the end.

use std::{collections::BTreeMap, error::Error, sync::Arc};

use bytes::Bytes;
use futures::{TryStreamExt, stream::BoxStream};
use object_store::{ObjectStore, buffered::BufWriter, path::Path};
use sha2::{Digest, Sha256};
use tokio::io::AsyncWriteExt;

use crate::{
    Database, Row, Rows, Unreadable, Writer,
    rows::{KEY, LEASE, Lease, META, Revision, SCHEDULED_COMPACTION, Summary, Version},
};

/// Size in bytes of the output buffer, which is also the multipart upload part size.
const PART: usize = 8 << 20;
/// Completed pages are flushed to the output once they reach this many bytes.
const READY: usize = 1 << 20;

/// TTL in seconds for a lease that existed at the target revision but had expired by the time of the snapshot. Its
/// original TTL is unknown.
const ENDED_LEASE: i64 = 60;
/// Maximum number of leases tracked during a rewrite.
const ENDED_LEASES: usize = 4 << 20;

/// Amount added to the last revision if `begin_at` is not above it, so that a wrong clock cannot lower the revision.
const STEP: i64 = 1_000_000_000;

/// The changes to make when rewriting a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Edit {
    /// The last revision to keep. `None` keeps all.
    pub to: Option<i64>,
    /// The revision at which the restored cluster starts. All earlier history is marked as compacted, so watchers of
    /// the previous cluster must relist.
    pub begin_at: Option<i64>,
    /// When replaying later writes, drop superseded versions up to this revision. With `begin_at`, all of them are
    /// dropped.
    pub compact: Option<i64>,
}

/// A change made after the snapshot, to be replayed onto it.
#[derive(Clone, Debug, PartialEq)]
pub enum Later {
    /// A row of the `key` bucket. Rows must arrive in revision order without gaps.
    Row(Row),
    /// A lease that subsequent rows refer to.
    Lease(Lease),
}

/// Opens a stream of the changes made after a snapshot. It is called once per pass. Revisions that the snapshot already
/// has are skipped.
pub type AllLater<'a> =
    dyn Fn() -> BoxStream<'static, Result<Later, Box<dyn Error + Send + Sync>>> + Send + Sync + 'a;

/// An error from rewriting a database.
#[derive(Debug, thiserror::Error)]
pub enum RewriteFailed {
    /// The source database cannot be read.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    /// The target revision is outside the available history.
    #[error("revision {wanted} is not available: the backup has revisions {first} to {last}")]
    NotThere {
        /// The requested revision.
        wanted: i64,
        /// The oldest available revision.
        first: i64,
        /// The newest available revision.
        last: i64,
    },
    /// Too many leases would have to be recreated for this target revision.
    #[error(
        "more than {ENDED_LEASES} leases have ended since revision {0}: choose a later revision"
    )]
    Leases(i64),
    /// The changes to replay cannot be read.
    #[error("failed to read the writes made after the backup")]
    Later(#[source] Box<dyn Error + Send + Sync>),
    /// The object store failed to write the output.
    #[error("failed to write the database")]
    Write(#[source] object_store::Error),
}

/// The result of a successful rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The revision at which a cluster restored from the file starts.
    pub revision: i64,
}

/// Writes a modified copy of a database to `file`.
///
/// # Errors
/// See [`RewriteError`].
pub async fn rewrite(
    from: &Database,
    edit: Edit,
    folder: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<Written, RewriteFailed> {
    rewrite_with(from, None, edit, folder, file).await
}

/// Like [`rewrite`], but also replays the changes in `later`.
///
/// # Errors
/// See [`RewriteError`].
pub async fn rewrite_with<'a>(
    from: &'a Database,
    later: Option<&'a AllLater<'a>>,
    edit: Edit,
    folder: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<Written, RewriteFailed> {
    let compacted = Summary::read(from).await?.compacted;
    let mut copy = Copy { from, later, edit, compacted, living: None };
    // Most versions in hours of replayed writes are superseded. Keeping them all could exceed the backend quota.
    let compact = edit.begin_at.map(|_| i64::MAX).or(edit.compact);
    if let Some(to) = compact.filter(|_| later.is_some()) {
        copy.living = Some((to, copy.living(to).await?));
    }
    let (head, written) = copy.pass(None).await?;
    let mut output = Output {
        writer: BufWriter::with_capacity(Arc::clone(folder), file.clone(), PART)
            .with_max_concurrency(2),
        checksum: Sha256::new(),
    };
    let copied = async {
        output.put(head).await?;
        copy.pass(Some(&mut output)).await?;
        let checksum = output.checksum.clone().finalize().to_vec();
        output.put(checksum.into()).await
    };
    if let Err(failed) = copied.await {
        // The abort may fail too. Report the original error.
        let _ = output.writer.abort().await;
        return Err(failed);
    }
    let closed = output.writer.shutdown().await;
    closed.map_err(|error| {
        RewriteFailed::Write(object_store::Error::Generic {
            store: "folder",
            source: Box::new(error),
        })
    })?;
    Ok(written)
}

struct Output {
    writer: BufWriter,
    checksum: Sha256,
}

impl Output {
    async fn put(&mut self, bytes: Bytes) -> Result<(), RewriteFailed> {
        self.checksum.update(&bytes);
        self.writer.put(bytes).await.map_err(RewriteFailed::Write)
    }
}

/// Writes rows to pages and flushes them to the output. Without an output, it only computes the layout.
struct Pages<'a> {
    writer: Writer,
    output: Option<&'a mut Output>,
}

impl Pages<'_> {
    async fn put(&mut self, row: Row) -> Result<(), RewriteFailed> {
        self.writer.put(row.key, row.value);
        if self.writer.ready() < READY {
            return Ok(());
        }
        self.hand_on().await
    }

    async fn hand_on(&mut self) -> Result<(), RewriteFailed> {
        let ready = self.writer.take();
        match &mut self.output {
            Some(output) => output.put(ready).await,
            None => Ok(()),
        }
    }

    /// Writes `rows` merged with `more` in key order. For a duplicate key, the flag in `more` says whether its row
    /// wins.
    async fn merge(
        &mut self,
        mut rows: Rows<'_>,
        more: impl Iterator<Item = (Row, bool)>,
    ) -> Result<(), RewriteFailed> {
        let mut more = more.peekable();
        while let Some(row) = rows.next().await? {
            while let Some((before, _)) = more.next_if(|(it, _)| it.key < row.key) {
                self.put(before).await?;
            }
            let same = more.next_if(|(it, _)| it.key == row.key);
            self.put(same.filter(|(_, wins)| *wins).map_or(row, |(it, _)| it)).await?;
        }
        for (row, _) in more {
            self.put(row).await?;
        }
        Ok(())
    }
}

struct Copy<'a> {
    from: &'a Database,
    later: Option<&'a AllLater<'a>>,
    edit: Edit,
    compacted: i64,
    /// A compaction revision and the versions up to it that are kept. `None` keeps all versions.
    living: Option<(i64, Living)>,
}

/// The latest version of each key, by key digest. This fits in memory, as etcd's own key index does. etcd releases
/// differ on keeping a tombstone at exactly the compaction revision, so both it and the version before it are kept.
type Living = BTreeMap<[u8; 16], (Revision, Option<Revision>)>;

fn digest(version: &Version) -> [u8; 16] {
    let mut short = [0; 16];
    short.copy_from_slice(&Sha256::digest(&version.key)[..16]);
    short
}

impl Copy<'_> {
    /// Returns the versions that survive a compaction at revision `compacted`.
    async fn living(&self, compacted: i64) -> Result<Living, RewriteFailed> {
        let to = self.edit.to.unwrap_or(i64::MAX).min(compacted);
        let mut living = Living::new();
        let mut see = |row: &Row| {
            let (at, key) = (Revision::read(&row.key)?, digest(&Version::read(row)?));
            if at.main <= to {
                if !at.is_deletion {
                    living.insert(key, (at, None));
                } else if at.main < compacted {
                    living.remove(&key);
                } else if let Some((_, deleted)) = living.get_mut(&key) {
                    *deleted = Some(at);
                }
            }
            Ok::<_, Unreadable>(at.main)
        };
        let (mut rows, mut last) = (self.from.rows_of(KEY).await?, 0);
        while let Some(row) = rows.next().await? {
            last = see(&row)?;
            if last > to {
                return Ok(living);
            }
        }
        let mut all = self.later.map(|later| later());
        while let Some(all) = &mut all
            && let Some(next) = all.try_next().await.map_err(RewriteFailed::Later)?
        {
            if let Later::Row(row) = next
                && Revision::read(&row.key)?.main > last
                && see(&row)? > to
            {
                break;
            }
        }
        Ok(living)
    }

    fn is_copied(&self, row: &Row) -> Result<bool, Unreadable> {
        let at = Revision::read(&row.key)?;
        let Some((_, living)) = self.living.as_ref().filter(|(compacted, _)| at.main <= *compacted)
        else {
            return Ok(true);
        };
        let last = living.get(&digest(&Version::read(row)?));
        Ok(last.is_some_and(|(last, deleted)| *last == at || *deleted == Some(at)))
    }

    /// Copies all buckets, and returns the meta pages that belong at the start of the file.
    async fn pass(&self, output: Option<&mut Output>) -> Result<(Bytes, Written), RewriteFailed> {
        let mut pages = Pages { writer: Writer::new(self.from.page_size()), output };
        let (revision, mut leases) = self.keys(&mut pages).await?;
        pages.writer.end_bucket(KEY);
        let compacted = self
            .edit
            .begin_at
            .map(|_| Row { key: SCHEDULED_COMPACTION.into(), value: first_of(revision).write() });
        for bucket in self.from.buckets().await? {
            let rows = self.from.rows(&bucket).await?;
            if bucket.name == KEY {
                continue;
            } else if bucket.name == META {
                let compacted = compacted.clone().into_iter();
                pages.merge(rows, compacted.map(|it| (it, true))).await?;
            } else if bucket.name == LEASE {
                let leases = std::mem::take(&mut leases).into_iter();
                let leases = leases.map(|(id, granted)| {
                    let lease = granted.map_or(ended(id), |it| lease(id, it));
                    (lease.write(), granted.is_some())
                });
                pages.merge(rows, leases).await?;
            } else {
                pages.merge(rows, std::iter::empty()).await?;
            }
            pages.writer.end_bucket(bucket.name);
        }
        let (last, head) = pages.writer.finish();
        if let Some(output) = pages.output {
            output.put(last).await?;
        }
        Ok((head, Written { revision }))
    }

    /// Copies the `key` bucket. Returns the last revision and the leases that the copied keys need.
    async fn keys(&self, pages: &mut Pages<'_>) -> Result<(i64, Leases), RewriteFailed> {
        let (mut last, mut leases) = (self.compacted.max(1), Leases::new());
        let mut rows = self.from.rows_of(KEY).await?;
        while let Some(row) = rows.next().await? {
            let at = Revision::read(&row.key)?.main;
            if let Some(to) = self.edit.to {
                if at > to {
                    last = last.max(to);
                    break;
                }
                if self.later.is_none() {
                    name(&mut leases, Version::read(&row)?.lease, to)?;
                }
            }
            last = last.max(at);
            if self.is_copied(&row)? {
                pages.put(row).await?;
            }
        }
        if let Some(later) = self.later {
            last = self.add(later, last, pages, &mut leases).await?;
        }
        if let Some(wanted) = self.edit.to.filter(|to| *to < self.compacted || *to > last) {
            return Err(RewriteFailed::NotThere {
                wanted,
                first: self.compacted.max(1),
                last: if self.later.is_some() { last } else { self.last().await? },
            });
        }
        if let Some(begin_at) = self.edit.begin_at {
            last = if begin_at > last { begin_at } else { last.saturating_add(STEP) };
            let (key, value) = (first_of(last).write(), Bytes::new());
            pages.put(Row { key, value }).await?;
        }
        Ok((last, leases))
    }

    /// Appends the replayed writes after revision `after`, and returns the new last revision.
    async fn add(
        &self,
        later: &AllLater<'_>,
        after: i64,
        pages: &mut Pages<'_>,
        leases: &mut Leases,
    ) -> Result<i64, RewriteFailed> {
        let (to, mut last) = (self.edit.to.unwrap_or(i64::MAX), after);
        let (mut all, mut granted) = (later(), BTreeMap::new());
        while let Some(next) = all.try_next().await.map_err(RewriteFailed::Later)? {
            match next {
                Later::Lease(lease) => {
                    granted.insert(lease.id, lease.granted);
                }
                Later::Row(row) => {
                    let at = Revision::read(&row.key)?.main;
                    if at > to {
                        break;
                    }
                    if at <= after {
                        continue;
                    }
                    last = at;
                    if self.is_copied(&row)? {
                        let lease = Version::read(&row)?.lease;
                        name(leases, lease, to)?;
                        if let Some(granted) = granted.get(&lease) {
                            leases.insert(lease.cast_unsigned(), Some(*granted));
                        }
                        pages.put(row).await?;
                    }
                }
            }
        }
        Ok(last)
    }

    async fn last(&self) -> Result<i64, Unreadable> {
        let (mut rows, mut last) = (self.from.rows_of(KEY).await?, self.compacted.max(1));
        while let Some(row) = rows.next().await? {
            last = last.max(Revision::read(&row.key)?.main);
        }
        Ok(last)
    }
}

/// The granted TTL in seconds, if known, by lease ID. IDs are unsigned so that they sort like the `lease` bucket's
/// keys.
type Leases = BTreeMap<u64, Option<i64>>;

/// Records that the output needs the lease `id`, unless it is 0.
fn name(leases: &mut Leases, id: i64, to: i64) -> Result<(), RewriteFailed> {
    if leases.len() == ENDED_LEASES {
        return Err(RewriteFailed::Leases(to));
    }
    if id != 0 {
        leases.entry(id.cast_unsigned()).or_default();
    }
    Ok(())
}

fn first_of(main: i64) -> Revision {
    Revision { main, ..Revision::default() }
}

fn ended(id: u64) -> Lease {
    lease(id, ENDED_LEASE)
}

fn lease(id: u64, granted: i64) -> Lease {
    Lease { id: id.cast_signed(), granted, left: 0 }
}
