//! What was heard of a cluster, on its way into the store.
//!
//! Owns: the file that is being written, and what has to be known to go on after it.
//! Always holds: revisions come without a gap, each once, also over several connections.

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

/// Leases that are asked for at once, and so many are known at most.
const ASKED: usize = 16;
const LEASES: usize = 100_000;
/// Seconds of a lease that had ended before anybody could ask. Its keys end soon, as they did.
const ENDED: i64 = 60;

pub(super) struct Record {
    store: Arc<dyn ObjectStore>,
    folder: Path,
    history: History,
    clock: Arc<dyn Clock>,
    file: LogFile,
    /// When the file was begun.
    begun: Instant,
    /// Everything that was acknowledged before was heard.
    until: Timestamp,
    /// Everything that was acknowledged before is in the store.
    stored: Timestamp,
    /// What was written with the last revision, where that is known.
    writes: Revision,
    /// What is known of that instead, where it is in a file that cannot be read here.
    outline: Option<Outline>,
    recipients: Option<Recipients>,
    /// Bytes that were stored.
    bytes: u64,
    /// Leases whose length is in the store.
    leases: BTreeMap<i64, i64>,
    /// The etcd that has made the full backup which moments are built on.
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

    /// The last revision that was heard.
    pub(super) fn last(&self) -> i64 {
        self.file.last()
    }

    /// Everything that was acknowledged before is in the store.
    pub(super) fn stored(&self) -> Timestamp {
        self.stored
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.file.is_empty()
    }

    /// For how long nothing was stored.
    pub(super) fn age(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn history(&self) -> History {
        self.history
    }

    /// Notes that everything was heard that was acknowledged before.
    pub(super) fn confirm(&mut self, until: Timestamp) {
        self.until = until;
        if self.is_empty() {
            self.stored = until;
        }
    }

    /// Whether a cluster that is at this revision can be the same one.
    pub(super) fn is_of(&self, history: History, revision: i64) -> Result<(), FollowFailed> {
        let (last, known) = (self.last(), self.history);
        if history != known {
            return Err(FollowFailed::OtherHistory(format!("{history} has taken its place")));
        }
        if revision < last {
            return Err(FollowFailed::OtherHistory(format!(
                "the log ends with revision {last}, and the cluster is at {revision}"
            )));
        }
        Ok(())
    }

    /// Whether the cluster can still read what moments are built on: it may have gone back to an earlier release.
    pub(super) fn can_be_read_by(&self, version: &str) -> Result<(), FollowFailed> {
        let (Some(made), Ok(reader)) = (&self.base, version.parse::<EtcdVersion>()) else {
            return Ok(());
        };
        let readable = reader.reads_backup_of(made);
        readable.map_err(|why| FollowFailed::NoBackup(format!("the latest one {why}")))
    }

    /// Adds what was heard. Where that fails, it is heard again.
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
                let what = format!("revision {last} has other writes than those in the log");
                return Err(FollowFailed::OtherHistory(what).into());
            }
            if revision <= last {
                continue;
            }
            if revision > last + 1 {
                let what = format!("the member has told of revision {revision} after {last}");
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

    /// Whether these are writes of the last revision. Compaction may have left only some of them.
    fn knows(&self, writes: &Revision) -> bool {
        if let Some(outline) = self.outline {
            return outline == Outline::of(writes);
        }
        let known: BTreeMap<_, _> = self.writes.iter().map(|it| (&it.kv.key, it)).collect();
        known.is_empty() || writes.iter().all(|it| known.get(&it.kv.key) == Some(&it))
    }

    /// Has the length of each lease before the first write that names it.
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

    /// Stores the file, and begins the next one.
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
        // Each file tells its own: an ID may be another lease by then.
        self.leases.clear();
        Ok(())
    }
}
