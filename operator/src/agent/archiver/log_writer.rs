//! Buffers watch events in a change log file and uploads it to the store.
//!
//! Invariants:
//! - Each revision is written once and without gaps, even across reconnects.
//! - No timestamp is written while the archiver is known to be behind the cluster, because a restore to that time would
//!   lack the remaining writes.

use std::{collections::BTreeMap, future::ready, io, mem, sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tokio::time::Instant;
use tracing::debug;

use super::{
    error::{ArchiverError, ConnectionOrFatalError},
    interruptions::InterruptionTracker,
    position::ResumePosition,
    watch::WriteEventsInRevision,
};
use crate::{
    agent::{
        log::{LogFileBuilder, RevisionHistoryId, RevisionPutsFingerprint},
        packing::EncryptionRecipients,
    },
    api::version::EtcdVersion,
    backend::Clock,
    etcd::{EtcdCallError, MemberClient},
};

const POD_REPLACEMENT_NOTE: &str = "This is expected after a restore or quorum recovery, and the \
    operator then restarts continuous backup. Otherwise, check whether the cluster has lost data";

const MAX_CONCURRENT_LEASE_LOOKUPS: usize = 16;
const MAX_CACHED_LEASES: usize = 100_000;

pub(super) struct ChangeLogWriter {
    store: Arc<dyn ObjectStore>,
    folder: Path,
    history: RevisionHistoryId,
    clock: Arc<dyn Clock>,
    file: LogFileBuilder,
    /// When the current log file was started.
    started: Instant,
    /// A time before which every write that etcd acknowledged has reached this log writer. Some of those writes may not
    /// be uploaded yet.
    until: Timestamp,
    /// The time up to which every write that etcd acknowledged has been uploaded to the backup store.
    stored: Timestamp,
    /// The last revision that etcd wrote while the archiver was not reading its watch. The arrival times of the writes
    /// up to this revision do not show when they happened.
    backlog_end: i64,
    interruptions: InterruptionTracker,
    /// The writes of the last archived revision, or empty if unknown. After a reconnect, the archiver fetches that
    /// revision again and compares the writes, to detect a cluster that has diverged from the log.
    writes: WriteEventsInRevision,
    /// A hash of the last archived revision's writes. Set when the archiver resumes an encrypted log, from which it
    /// cannot read the writes themselves.
    fingerprint: Option<RevisionPutsFingerprint>,
    recipients: Option<EncryptionRecipients>,
    bytes: u64,
    /// The TTLs already recorded in the current file, by lease ID.
    leases: BTreeMap<i64, i64>,
    /// The etcd version of the full backup that was the newest when this writer started. The archiver uses it to detect
    /// that etcd has been downgraded to a version that cannot read that backup.
    base: Option<String>,
}

impl ChangeLogWriter {
    pub(super) fn new(
        store: Arc<dyn ObjectStore>,
        folder: Path,
        history: RevisionHistoryId,
        position: ResumePosition,
        recipients: Option<EncryptionRecipients>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ArchiverError> {
        let ResumePosition { last, until, .. } = position;
        Ok(Self {
            file: LogFileBuilder::new_after_revision(last)?,
            store,
            folder,
            history,
            clock,
            started: Instant::now(),
            until,
            stored: until,
            backlog_end: last,
            interruptions: InterruptionTracker::default(),
            writes: position.writes,
            fingerprint: position.fingerprint,
            recipients,
            bytes: 0,
            leases: BTreeMap::new(),
            base: position.made_by,
        })
    }

    pub(super) fn last_revision(&self) -> i64 {
        self.file.last_revision()
    }

    pub(super) fn time_covered_by_uploads(&self) -> Timestamp {
        self.stored
    }

    pub(super) fn uninterrupted_since(&self) -> Option<Timestamp> {
        self.interruptions.uninterrupted_since
    }

    pub(super) fn uploaded_bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.file.is_empty()
    }

    pub(super) fn time_since_upload(&self) -> Duration {
        self.started.elapsed()
    }

    pub(super) fn history_id(&self) -> RevisionHistoryId {
        self.history
    }

    /// Records that every write acknowledged before `until` has been received.
    pub(super) fn mark_writes_received_until(&mut self, until: Timestamp) -> io::Result<()> {
        self.until = until;
        if self.is_empty() {
            self.stored = until;
        }
        self.append_timestamp_if_caught_up(until)
    }

    /// Asks `member` which writes are waiting to be received. Call this after connecting and after each upload, because
    /// the watch was not read meanwhile.
    pub(super) async fn find_backlog(
        &mut self,
        member: &MemberClient,
    ) -> Result<(), ConnectionOrFatalError> {
        let now = self.clock.now();
        self.backlog_end = member.linearizable_revision().await?;
        Ok(self.append_timestamp_if_caught_up(now)?)
    }

    fn append_timestamp_if_caught_up(&mut self, time: Timestamp) -> io::Result<()> {
        if self.last_revision() < self.backlog_end {
            return Ok(());
        }
        self.interruptions.record_timestamp(time);
        self.file.append_timestamp_line(time)
    }

    /// Checks that the connected cluster is the one that this log was written for. Its cluster ID and number of quorum
    /// recoveries must match the log's. Its current `revision` must not be lower than the log's last revision.
    pub(super) fn check_log_matches_cluster(
        &self,
        cluster_history: RevisionHistoryId,
        revision: i64,
    ) -> Result<(), ArchiverError> {
        let (last, known) = (self.last_revision(), self.history);
        if cluster_history != known {
            let what = format!(
                "the etcd cluster ID is now {:x}, but the backup is from cluster {:x}. \
                 {POD_REPLACEMENT_NOTE}",
                cluster_history.cluster, known.cluster
            );
            return Err(ArchiverError::OtherHistory(what));
        }
        if revision < last {
            return Err(ArchiverError::OtherHistory(format!(
                "the backup ends at revision {last}, but the cluster is only at revision \
                 {revision}. {POD_REPLACEMENT_NOTE}"
            )));
        }
        Ok(())
    }

    /// Fails if etcd has been downgraded to a `version` that cannot read the latest full backup.
    pub(super) fn check_version_can_read_backup(&self, version: &str) -> Result<(), ArchiverError> {
        let Some(base) = &self.base else { return Ok(()) };
        let Ok(reader) = version.parse::<EtcdVersion>() else { return Ok(()) };
        let readable = reader.check_can_restore(base);
        readable.map_err(|why| ArchiverError::NoBackup(format!("the latest backup {why}")))
    }

    /// Appends `revisions` to the current log file, and uploads the file whenever it is full. If this call fails,
    /// nothing is lost: the archiver restarts its watch at the last appended revision and receives the rest again.
    pub(super) async fn append_revisions(
        &mut self,
        member: &MemberClient,
        revisions: Vec<WriteEventsInRevision>,
    ) -> Result<(), ConnectionOrFatalError> {
        let ttls = self.look_up_lease_ttls(member, &revisions).await?;
        let has_uploaded = self.append_revisions_and_lease_ttls(revisions, &ttls).await?;
        if has_uploaded {
            self.find_backlog(member).await?;
        }
        Ok(())
    }

    /// Appends `revisions` to the log, along with the TTLs of the leases that they use. Each log file repeats the TTLs
    /// that it needs, because a restore may start at any file. Returns whether it uploaded a file.
    async fn append_revisions_and_lease_ttls(
        &mut self,
        revisions: Vec<WriteEventsInRevision>,
        ttls: &BTreeMap<i64, i64>,
    ) -> Result<bool, ArchiverError> {
        let now = self.clock.now();
        let mut has_uploaded = false;
        for writes in revisions {
            let Some(revision) = writes.first().map(|it| it.kv.mod_revision) else { continue };
            let last = self.last_revision();
            if revision == last && !self.matches_last_archived_revision(&writes) {
                let what = format!(
                    "the cluster's writes at revision {last} differ from those in the backup. \
                     {POD_REPLACEMENT_NOTE}"
                );
                return Err(ArchiverError::OtherHistory(what));
            }
            if revision <= last {
                continue;
            }
            if revision > last + 1 {
                let what = format!("the etcd watch skipped from revision {last} to {revision}");
                return Err(ArchiverError::NoBackup(what));
            }
            for (&id, &ttl) in writes.iter().filter_map(|it| ttls.get_key_value(&it.kv.lease)) {
                if self.leases.insert(id, ttl).is_none() {
                    self.file.append_lease_entry(id, ttl)?;
                }
            }
            self.writes.clone_from(&writes);
            self.fingerprint = None;
            let received = (revision > self.backlog_end).then_some(now);
            self.file.append_revision(writes, received)?;
            match received {
                Some(now) => self.interruptions.record_timestamp(now),
                None => {
                    self.interruptions.record_undated_write();
                    self.append_timestamp_if_caught_up(now)?;
                }
            }
            if self.file.is_full() {
                self.upload_log_file().await?;
                has_uploaded = true;
            }
        }
        Ok(has_uploaded)
    }

    /// Whether `writes`, which etcd has resent for the last archived revision, match what was archived. Compaction may
    /// have dropped some of the writes, which does not count as a mismatch.
    fn matches_last_archived_revision(&self, writes: &WriteEventsInRevision) -> bool {
        if let Some(fingerprint) = self.fingerprint {
            return fingerprint == RevisionPutsFingerprint::from_writes(writes);
        }
        // A transaction can delete all keys and then put one of them again.
        let known: BTreeMap<_, _> =
            self.writes.iter().map(|it| ((&it.kv.key, it.is_deletion), it)).collect();
        known.is_empty()
            || writes.iter().all(|it| known.get(&(&it.kv.key, it.is_deletion)) == Some(&it))
    }

    /// Returns the TTL of each lease that `revisions` use, by lease ID. Queries `member` for any TTL that is not
    /// cached.
    async fn look_up_lease_ttls(
        &mut self,
        member: &MemberClient,
        revisions: &[WriteEventsInRevision],
    ) -> Result<BTreeMap<i64, i64>, EtcdCallError> {
        if self.leases.len() > MAX_CACHED_LEASES {
            self.leases.clear();
        }
        let ids = revisions.iter().flatten().map(|it| it.kv.lease).filter(|it| *it != 0);
        let ids: BTreeMap<_, _> = ids.map(|id| (id, self.leases.get(&id).copied())).collect();
        let look_up = async |(id, logged): (i64, Option<i64>)| {
            let ttl = if logged.is_some() { logged } else { member.granted_lease_ttl(id).await? };
            Ok(ttl.map(|ttl| (id, ttl)))
        };
        let lookups = stream::iter(ids).map(look_up).buffered(MAX_CONCURRENT_LEASE_LOOKUPS);
        // An ended lease is left out. A guessed TTL would replace the real one from an earlier file or the snapshot.
        lookups.try_filter_map(|known| ready(Ok(known))).try_collect().await
    }

    pub(super) async fn upload_log_file(&mut self) -> Result<(), ArchiverError> {
        let next = LogFileBuilder::new_after_revision(self.last_revision())?;
        let (span, mut bytes) = mem::replace(&mut self.file, next).finish(self.until)?;
        let mut file = span.file_path(&self.folder, self.history);
        if let Some(recipients) = &self.recipients {
            bytes = recipients.encrypt(&bytes)?;
            let compute = || RevisionPutsFingerprint::from_writes(&self.writes);
            file = self.fingerprint.unwrap_or_else(compute).encrypted_log_file_path(&file);
        }
        let size = bytes.len();
        let stored = self.store.put(&file, bytes.into()).await;
        let until = self.stored;
        stored.map_err(|why| ArchiverError::NotStored { until, file: file.to_string(), why })?;
        debug!(%file, size, "stored");
        (self.stored, self.started) = (self.until, Instant::now());
        self.bytes += size as u64;
        // Each file records its own lease TTLs, because a lease ID may be reused.
        self.leases.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::position::ArchiverResumeMode, *};
    use crate::{
        backend::SystemClock,
        database::{KeyValue, PutOrDeleteEvent},
    };

    fn writer_after_revision_1() -> ChangeLogWriter {
        let store = Arc::new(object_store::memory::InMemory::new());
        let position = ResumePosition::new(1, Timestamp::UNIX_EPOCH, ArchiverResumeMode::Log);
        let (history, clock) =
            (RevisionHistoryId { cluster: 1, recoveries: 0 }, Arc::new(SystemClock));
        ChangeLogWriter::new(store, "log".into(), history, position, None, clock).expect("a writer")
    }

    #[tokio::test]
    async fn a_file_that_begins_within_a_batch_has_the_ttls_of_its_leases() {
        let (mut writer, until) = (writer_after_revision_1(), Timestamp::UNIX_EPOCH);
        let revisions = [(2, 18 << 20), (3, 1)].map(|(mod_revision, size)| {
            let mut value = vec![0; size];
            fastrand::Rng::with_seed(1).fill(&mut value);
            let kv =
                KeyValue { mod_revision, lease: 7, value: value.into(), ..KeyValue::default() };
            vec![PutOrDeleteEvent { is_deletion: false, kv }]
        });
        let ttls = BTreeMap::from([(7, 3600)]);
        let appended = writer.append_revisions_and_lease_ttls(revisions.into(), &ttls).await;
        assert!(appended.expect("appended"), "the upload is reported");
        assert!(writer.uploaded_bytes() > 0, "the first revision fills a file");
        let (_, second) = writer.file.finish(until).expect("a file");
        let lines = zstd::decode_all(second.as_slice()).expect("zstd");
        assert!(String::from_utf8_lossy(&lines).contains(r#"{"lease":{"id":7,"granted":3600}}"#));
    }

    #[tokio::test]
    async fn the_log_has_no_timestamp_until_the_backlog_is_received() {
        for (last, expected) in [(3, "ww"), (4, "wwwt")] {
            let (mut writer, until) = (writer_after_revision_1(), Timestamp::UNIX_EPOCH);
            writer.backlog_end = 4;
            let revisions = (2..=last).map(|mod_revision| {
                let kv = KeyValue { mod_revision, ..KeyValue::default() };
                vec![PutOrDeleteEvent { is_deletion: false, kv }]
            });
            let ttls = BTreeMap::new();
            writer
                .append_revisions_and_lease_ttls(revisions.collect(), &ttls)
                .await
                .expect("appended");
            writer.mark_writes_received_until(until).expect("marked");
            let (_, packed) = writer.file.finish(until).expect("a file");
            let text = String::from_utf8(zstd::decode_all(packed.as_slice()).expect("zstd"));
            let text = text.expect("text");
            let kinds = text.lines().map(|it| if it.contains("time") { 't' } else { 'w' });
            assert_eq!(kinds.collect::<String>(), expected);
        }
    }

    #[tokio::test]
    async fn a_resent_revision_may_delete_and_put_the_same_key() {
        let event = |is_deletion, value: &'static str| {
            let kv = KeyValue {
                mod_revision: 2,
                key: "k".into(),
                value: value.into(),
                ..KeyValue::default()
            };
            PutOrDeleteEvent { is_deletion, kv }
        };
        let mut writer = writer_after_revision_1();
        for (value, is_accepted) in [("first", true), ("first", true), ("diverged", false)] {
            let revisions = vec![vec![event(true, ""), event(false, value)]];
            let appended =
                writer.append_revisions_and_lease_ttls(revisions, &BTreeMap::new()).await;
            assert_eq!(appended.is_ok(), is_accepted, "{value}");
        }
    }
}
