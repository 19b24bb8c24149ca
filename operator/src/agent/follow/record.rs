//! Buffers watch events in a change log file and uploads it to the store.
//!
//! Invariants: each revision is written once and without gaps, even across reconnects.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tokio::time::Instant;
use tracing::debug;

use super::{
    failure::{Broken, FollowFailed},
    position::Position,
    watch::Revision,
};
use crate::{
    agent::{
        log::{History, LogFile, Outline},
        packing::Recipients,
    },
    backend::Clock,
    etcd::{CallFailed, MemberClient},
    version::EtcdVersion,
};

/// The maximum number of concurrent lease TTL lookups, and of cached TTLs.
const ASKED: usize = 16;
const LEASES: usize = 100_000;
/// The TTL in seconds to record for a lease that expired before the lookup, so that its keys expire soon after a
/// restore.
const ENDED: i64 = 60;

pub(super) struct Record {
    store: Arc<dyn ObjectStore>,
    folder: Path,
    history: History,
    clock: Arc<dyn Clock>,
    file: LogFile,
    /// The time at which the current file was started.
    begun: Instant,
    /// Every write that was acknowledged before this time has been received.
    until: Timestamp,
    /// Every write that was acknowledged before this time is in the store.
    stored: Timestamp,
    /// The writes of the last revision. Empty if they are unknown.
    writes: Revision,
    /// The fingerprint of the last revision, used instead of `writes` if that revision is in an encrypted file.
    outline: Option<Outline>,
    recipients: Option<Recipients>,
    /// The total number of bytes uploaded.
    bytes: u64,
    /// The TTLs already recorded in the current file, by lease ID.
    leases: BTreeMap<i64, i64>,
    /// The etcd version that took the full backup on which point-in-time recovery builds.
    base: Option<String>,
}

impl Record {
    pub(super) fn new(
        store: Arc<dyn ObjectStore>,
        folder: Path,
        history: History,
        position: Position,
        recipients: Option<Recipients>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, FollowFailed> {
        let Position { last, until, writes, outline, made_by: base, .. } = position;
        let file = LogFile::after(last, clock.now())?;
        let (begun, leases) = (Instant::now(), BTreeMap::new());
        let (stored, bytes) = (until, 0);
        Ok(Self {
            store,
            folder,
            history,
            clock,
            file,
            begun,
            until,
            stored,
            writes,
            outline,
            recipients,
            bytes,
            leases,
            base,
        })
    }

    /// Returns the last revision that was received.
    pub(super) fn last(&self) -> i64 {
        self.file.last()
    }

    /// Returns the time before which every acknowledged write is in the store.
    pub(super) fn stored(&self) -> Timestamp {
        self.stored
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.file.is_empty()
    }

    /// Returns the time since the last upload.
    pub(super) fn age(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn history(&self) -> History {
        self.history
    }

    /// Records that every write acknowledged before `until` has been received.
    pub(super) fn confirm(&mut self, until: Timestamp) {
        self.until = until;
        if self.is_empty() {
            self.stored = until;
        }
    }

    /// Checks that a cluster with this `history` and current `revision` can be the one that wrote the log.
    pub(super) fn is_of(&self, history: History, revision: i64) -> Result<(), FollowFailed> {
        let (last, known) = (self.last(), self.history);
        if history != known {
            return Err(FollowFailed::OtherHistory(format!(
                "its history ID has changed to {history}"
            )));
        }
        if revision < last {
            return Err(FollowFailed::OtherHistory(format!(
                "the log ends at revision {last}, but the cluster is only at revision {revision}"
            )));
        }
        Ok(())
    }

    /// Checks that etcd `version` can read the full backup that the log builds on. After a downgrade it may not.
    pub(super) fn can_be_read_by(&self, version: &str) -> Result<(), FollowFailed> {
        let (Some(made), Ok(reader)) = (&self.base, version.parse::<EtcdVersion>()) else {
            return Ok(());
        };
        let readable = reader.reads_backup_of(made);
        readable.map_err(|why| FollowFailed::NoBackup(format!("the latest backup {why}")))
    }

    /// Appends revisions from the watch, and uploads the file when it is full. After an error, the next watch delivers
    /// them again.
    pub(super) async fn add(
        &mut self,
        member: &MemberClient,
        heard: Vec<Revision>,
    ) -> Result<(), Broken> {
        self.note_leases(member, &heard).await?;
        for writes in heard {
            let Some(revision) = writes.first().map(|it| it.kv.mod_revision) else {
                continue;
            };
            let last = self.last();
            if revision == last && !self.knows(&writes) {
                let what = format!("the writes of revision {last} differ from those in the log");
                return Err(FollowFailed::OtherHistory(what).into());
            }
            if revision <= last {
                continue;
            }
            if revision > last + 1 {
                let what = format!("the watch skipped from revision {last} to {revision}");
                return Err(FollowFailed::NoBackup(what).into());
            }
            self.writes.clone_from(&writes);
            self.outline = None;
            self.file.revision(writes, self.clock.now())?;
            if self.file.is_full() {
                self.store().await?;
            }
        }
        Ok(())
    }

    /// Whether `writes` match the last archived revision. Compaction may have left only some of them.
    fn knows(&self, writes: &Revision) -> bool {
        if let Some(outline) = self.outline {
            return outline == Outline::of(writes);
        }
        let known: BTreeMap<_, _> = self.writes.iter().map(|it| (&it.kv.key, it)).collect();
        known.is_empty() || writes.iter().all(|it| known.get(&it.kv.key) == Some(&it))
    }

    /// Looks up the TTL of each new lease in `heard`, and records it before the first write that uses the lease.
    async fn note_leases(
        &mut self,
        member: &MemberClient,
        heard: &[Revision],
    ) -> Result<(), Broken> {
        let named = heard.iter().flatten().map(|it| it.kv.lease).filter(|it| *it != 0);
        let mut new: Vec<i64> = named.filter(|it| !self.leases.contains_key(it)).collect();
        new.sort_unstable();
        new.dedup();
        let ask = async |id| Ok::<_, CallFailed>((id, member.granted(id).await?.unwrap_or(ENDED)));
        let told: Vec<_> = stream::iter(new).map(ask).buffered(ASKED).try_collect().await?;
        if self.leases.len() > LEASES {
            self.leases.clear();
        }
        for (id, granted) in told {
            self.file.lease(id, granted)?;
            self.leases.insert(id, granted);
        }
        Ok(())
    }

    /// Uploads the current file and starts the next one.
    pub(super) async fn store(&mut self) -> Result<(), FollowFailed> {
        let now = self.clock.now();
        let next = LogFile::after(self.last(), now)?;
        let (span, mut bytes) = mem::replace(&mut self.file, next).end(self.until, now)?;
        let mut file = span.file(&self.folder, self.history);
        if let Some(recipients) = &self.recipients {
            bytes = recipients.encrypt(&bytes)?;
            file = self.outline.unwrap_or_else(|| Outline::of(&self.writes)).name(&file);
        }
        let size = bytes.len();
        let stored = self.store.put(&file, bytes.into()).await;
        stored.map_err(|why| FollowFailed::NotStored {
            until: self.stored,
            file: file.to_string(),
            why,
        })?;
        debug!(%file, size, "stored");
        (self.stored, self.begun) = (self.until, Instant::now());
        self.bytes += size as u64;
        // Each file records its own lease TTLs, because a lease ID may be reused.
        self.leases.clear();
        Ok(())
    }
}
