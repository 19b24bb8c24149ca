//! The log archiver: watches a cluster and uploads every write to the backup store within seconds.
//!
//! Invariants:
//! - The archiver keeps no local state. It can be killed at any time, and two archivers can run at once.
//! - It reports the store as up to date only after a linearizable read confirms that it missed no write.
//! - If it cannot continue without a new full backup, it exits. The exit code asks the operator for the backup.

mod account;
mod detached;
mod error;
mod health;
mod interruptions;
mod log_writer;
mod position;
mod recovery_window;
mod retention;
mod watch;

use std::{sync::Arc, time::Duration};

use etcd_client::Client;
use jiff::Timestamp;
use object_store::{ObjectStore, path::Path};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use self::{
    detached::ChangeLogAwaitingFullBackup,
    position::{ArchiverResumeMode, ResumePosition, find_resume_position},
    recovery_window::RecoveryWindowMonitor,
    watch::WatchGroupedByRevision,
};
use super::{
    AgentContext, ArchiveChangeLogJob, latest::highest_restorable_revision, log::RevisionHistoryId,
    packing::EncryptionRecipients, store::open_store_with_retry_timeout,
};
use crate::{etcd::MemberClient, tls::TlsClient};
pub(crate) use error::{ArchiverError, ConnectionError};
use error::{ConnectionOrFatalError, WATCH_DELIVERY_TIMEOUT};
use health::ArchiverHealth;
use log_writer::ChangeLogWriter;

/// How long the log archiver retries after continuous failures before it exits. Exiting reports the cause to the
/// operator, through the container's termination message.
const EXIT_ON_PERSISTENT_FAILURE_TIMEOUT: Duration = Duration::from_secs(60);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// How often an empty log file is uploaded while the cluster is idle, to record that no writes happened.
const IDLE_UPLOAD_INTERVAL: Duration = Duration::from_secs(60);
/// How long the archiver waits at startup for expired log files to be deleted. If the backup volume is full, uploads
/// fail until the deletion has freed some space.
const STARTUP_LOG_PRUNING_TIMEOUT: Duration = Duration::from_secs(5);
const PRUNE_INTERVAL: Duration = Duration::from_secs(3600);
/// The archiver resumes a change log only if the log is at most this many revisions behind the cluster. The limit
/// exists because the etcd member that sends the missed revisions loads them all into memory, and blocks writes
/// meanwhile. For example, 45,000 revisions of 1 KB took 400 MB.
const MAX_REVISIONS_BEHIND_TO_RESUME: i64 = 20_000;

/// The number of consecutive failed connections after which the archiver assumes that the whole cluster is down.
/// Restarting a single member causes fewer failures than this.
const FAILED_CONNECTIONS_TO_ASSUME_OUTAGE: u32 = 2;

/// Archives every write until `context.stop` completes, or the store moves to another account.
pub(super) async fn run_archiver(
    job: &ArchiveChangeLogJob,
    context: &AgentContext,
) -> Result<(), ArchiverError> {
    tokio::select! {
        biased;
        result = archive_until_stopped(job, context) => result,
        () = account::wait_for_other_account(context) => Err(ArchiverError::OtherAccount),
    }
}

async fn archive_until_stopped(
    job: &ArchiveChangeLogJob,
    context: &AgentContext,
) -> Result<(), ArchiverError> {
    let recipients = EncryptionRecipients::parse(&job.recipients)?;
    let folder = job.cluster.directory_in_store(job.store.prefix());
    let timeout = EXIT_ON_PERSISTENT_FAILURE_TIMEOUT;
    let store = open_store_with_retry_timeout(&job.store, &folder, context, timeout).await?;
    let tls = context.tls_client()?;
    let health = ArchiverHealth::new(Duration::from_secs(job.interval));
    if let Some(address) = job.http_address {
        let health = health.clone();
        let served = (context.serve)(address, Arc::new(move |path| health.handle_request(path)));
        served.await.map_err(|error| ArchiverError::Listen(address, error))?;
    }
    let mut archiver = LogArchiver {
        job,
        context,
        store,
        folder,
        tls,
        recipients,
        writer: None,
        is_log_stuck: false,
        starting_backup: None,
        detached: None,
        window: RecoveryWindowMonitor::new(health.clone()),
        needs_fragments: false,
        failures: 0,
        confirmed: Instant::now(),
        pruned: None,
        health,
    };
    loop {
        let lost = match archiver.archive_writes_from_member().await {
            Ok(()) => return Ok(()),
            Err(ConnectionOrFatalError::Fatal(failed)) => return Err(failed),
            Err(ConnectionOrFatalError::Connection(lost)) => lost,
        };
        archiver.needs_fragments |= lost.is_response_too_large();
        archiver.flush_pending_writes().await?;
        archiver.record_connection_failure();
        // The archiver confirms its progress only once per interval.
        if archiver.confirmed.elapsed() > timeout + Duration::from_secs(job.interval) {
            return Err(match archiver.writer {
                Some(writer) => {
                    ArchiverError::Lost { until: writer.time_covered_by_uploads(), why: lost }
                }
                None => ArchiverError::Unreached(lost),
            });
        }
        warn!(error = %crate::error::error_chain_to_string(&lost),
            "archiving was interrupted; reconnecting to etcd");
        tokio::select! {
            () = context.stop.clone() => return Ok(()),
            () = sleep(RECONNECT_DELAY) => {}
        }
    }
}

struct LogArchiver<'a> {
    job: &'a ArchiveChangeLogJob,
    context: &'a AgentContext,
    store: Arc<dyn ObjectStore>,
    /// The cluster's directory in the store.
    folder: Path,
    tls: Option<TlsClient>,
    recipients: Option<EncryptionRecipients>,
    /// Buffers and uploads the change log. `None` until the archiver has reached a member and found where to resume.
    writer: Option<ChangeLogWriter>,
    /// Whether an attempt to continue the log has failed because the next revisions were compacted or too large to
    /// send.
    is_log_stuck: bool,
    /// The revision of the full backup at which the archiver started a new change log. `None` if it resumed a log.
    starting_backup: Option<i64>,
    /// Set while the current log cannot be restored, because the store has no full backup to replay it onto.
    detached: Option<ChangeLogAwaitingFullBackup>,
    window: RecoveryWindowMonitor,
    /// Whether the next watch must ask etcd to split its responses, because an unsplit response was too large.
    needs_fragments: bool,
    /// The number of consecutive failed connections. Reset whenever the archiver has caught up with the cluster.
    failures: u32,
    /// When the archiver last confirmed, by a linearizable read, that it had received all of the cluster's writes.
    confirmed: Instant,
    pruned: Option<Instant>,
    health: ArchiverHealth,
}

impl LogArchiver<'_> {
    /// Connects to a member and archives its writes until the connection fails or the agent is stopped.
    async fn archive_writes_from_member(&mut self) -> Result<(), ConnectionOrFatalError> {
        let client = self.dial_etcd_member().await?;
        let member = MemberClient::new(client.clone());
        let revision = member.linearizable_revision().await?;
        let report = member.fetch_member_status().await?;
        let history =
            RevisionHistoryId { cluster: report.cluster_id, recoveries: self.job.recoveries };
        let mut writer = match self.writer.take() {
            Some(writer) => writer,
            None => self.resume_log_writer(&member, history, revision).await?,
        };
        let result = async {
            writer.check_log_matches_cluster(history, revision)?;
            writer.check_version_can_read_backup(&report.version)?;
            // Start at the last archived revision, to verify that the cluster has the same writes for it.
            let from = writer.last_revision().max(1);
            let mut watch =
                WatchGroupedByRevision::open(&client, from, self.needs_fragments).await?;
            while !self.archive_writes_for_one_interval(&member, &mut watch, &mut writer).await? {}
            Ok(())
        };
        let result = result.await;
        let last = writer.last_revision();
        let obstacle = match &result {
            Err(ConnectionOrFatalError::Connection(ConnectionError::Compacted(to))) => {
                Some(format!("etcd has compacted its history up to revision {to}"))
            }
            Err(ConnectionOrFatalError::Connection(ConnectionError::Silent(_)))
                if self.needs_fragments =>
            {
                Some("etcd timed out while sending a very large transaction".to_owned())
            }
            _ => None,
        };
        if obstacle.is_some() && !std::mem::replace(&mut self.is_log_stuck, true) {
            // Retry from the store: a later full backup may provide a new starting point.
            return result;
        }
        self.writer = Some(writer);
        let Some(obstacle) = obstacle else { return result };
        if self.starting_backup == Some(last) {
            // The next backup is likely to be outrun in the same way.
            self.start_change_log_at_current_revision(&member, history).await?;
        }
        let why = format!("the continuous backup stops at revision {last} because {obstacle}");
        Err(ArchiverError::NoBackup(why).into())
    }

    /// Uploads the buffered writes after a connection failure, because the buffer may hold their only surviving copy.
    async fn flush_pending_writes(&mut self) -> Result<(), ArchiverError> {
        let Some(writer) = self.writer.as_mut().filter(|it| !it.is_empty()) else { return Ok(()) };
        writer.upload_log_file().await?;
        if self.detached.is_none() {
            self.health.set_restorable_revision(writer.last_revision());
        }
        Ok(())
    }

    /// Counts a failed connection to etcd. After [`FAILED_CONNECTIONS_TO_ASSUME_OUTAGE`] failures in a row, publishes
    /// the highest backed-up revision as a metric.
    ///
    /// If quorum is lost, the metric tells the operator whether the backups or a surviving member have newer data.
    fn record_connection_failure(&mut self) {
        self.failures += 1;
        if self.failures == FAILED_CONNECTIONS_TO_ASSUME_OUTAGE {
            let (store, job, health) =
                (Arc::clone(&self.store), self.job.clone(), self.health.clone());
            tokio::spawn(async move {
                let revision = highest_restorable_revision(&store, &job).await;
                revision.inspect(|revision| health.set_restorable_revision(*revision))
            });
        }
    }

    async fn dial_etcd_member(&self) -> Result<Client, ConnectionError> {
        let ArchiveChangeLogJob { member, port, .. } = self.job;
        Ok(self.context.dial_etcd_member(member, *port, self.tls.as_ref()).await?)
    }

    async fn resume_log_writer(
        &mut self,
        member: &MemberClient,
        history: RevisionHistoryId,
        revision: i64,
    ) -> Result<ChangeLogWriter, ConnectionOrFatalError> {
        let needed = |why| Err(ArchiverError::NoBackup(why).into());
        let is_near =
            |last| revision - last <= MAX_REVISIONS_BEHIND_TO_RESUME && !self.is_log_stuck;
        let Some(position) = find_resume_position(&self.store, self.job, history, is_near).await?
        else {
            info!(
                cluster_id = format!("{:x}", history.cluster),
                recoveries = history.recoveries,
                "no full backup matches this etcd cluster ID and number of quorum recoveries"
            );
            let why = "the store has no full backup that continuous backup can start from";
            return needed(why.to_owned());
        };
        let (last, origin) = (position.last, position.resume_mode);
        if revision - last > MAX_REVISIONS_BEHIND_TO_RESUME {
            self.start_change_log_at_current_revision(member, history).await?;
            return needed(format!(
                "the continuous backup, at revision {last}, is too far behind the cluster's \
                 revision {revision}"
            ));
        }
        let mut writer = self.new_log_writer(history, position)?;
        self.starting_backup = (origin == ArchiverResumeMode::Backup).then_some(last);
        self.detached = ChangeLogAwaitingFullBackup::if_log_has_gap(origin, &mut writer).await?;
        self.window = RecoveryWindowMonitor::new(self.health.clone());
        info!(%history, log_revision = last, cluster_revision = revision, "archiving new writes");
        Ok(writer)
    }

    /// Abandons the old change log and starts a new one at the cluster's current revision. The writes in between are
    /// not archived, so the new log cannot be restored until the operator has taken another full backup.
    async fn start_change_log_at_current_revision(
        &self,
        member: &MemberClient,
        history: RevisionHistoryId,
    ) -> Result<(), ConnectionOrFatalError> {
        let now = self.context.clock.now();
        let revision = member.linearizable_revision().await?;
        let position = ResumePosition::new(revision, now, ArchiverResumeMode::Log);
        Ok(self.new_log_writer(history, position)?.upload_log_file().await?)
    }

    fn new_log_writer(
        &self,
        history: RevisionHistoryId,
        position: ResumePosition,
    ) -> Result<ChangeLogWriter, ArchiverError> {
        let (store, folder) = (Arc::clone(&self.store), self.folder.clone());
        let (recipients, clock) = (self.recipients.clone(), Arc::clone(&self.context.clock));
        ChangeLogWriter::new(store, folder, history, position, recipients, clock)
    }

    async fn start_pruning(&mut self, history: RevisionHistoryId, now: Timestamp) {
        let is_first = self.pruned.replace(Instant::now()).is_none();
        let (store, job) = (Arc::clone(&self.store), self.job.clone());
        let mut prune =
            tokio::spawn(
                async move { retention::prune_change_log(&store, &job, history, now).await },
            );
        // Uploads wait for pruning only at startup, when the volume may be full.
        if is_first {
            let _ = timeout(STARTUP_LOG_PRUNING_TIMEOUT, &mut prune).await;
        }
        self.window.check_again_after(prune);
    }

    /// Receives writes for one interval and uploads them. Returns whether the agent was asked to stop.
    async fn archive_writes_for_one_interval(
        &mut self,
        member: &MemberClient,
        watch: &mut WatchGroupedByRevision,
        writer: &mut ChangeLogWriter,
    ) -> Result<bool, ConnectionOrFatalError> {
        writer.find_backlog(member).await?;
        let uploaded = writer.last_revision();
        let due = Instant::now() + Duration::from_secs(self.job.interval);
        let mut is_last = false;
        while !is_last && Instant::now() < due {
            tokio::select! {
                () = self.context.stop.clone() => is_last = true,
                received = timeout_at(due, watch.next_complete_revisions()) => if let Ok(received) = received {
                    writer.append_revisions(member, received?).await?;
                },
            }
        }
        // A partitioned member's watch looks idle, but the member fails this linearizable read.
        let now = self.context.clock.now();
        let revision = member.linearizable_revision().await?;
        while writer.last_revision() < revision {
            let received = timeout(WATCH_DELIVERY_TIMEOUT, watch.next_complete_revisions()).await;
            let received = received.map_err(|_| ConnectionError::Silent(revision))??;
            writer.append_revisions(member, received).await?;
        }
        writer.mark_writes_received_until(now)?;
        (self.confirmed, self.failures, self.needs_fragments) = (Instant::now(), 0, false);
        if !is_last && self.pruned.is_none_or(|it| it.elapsed() >= PRUNE_INTERVAL) {
            self.start_pruning(writer.history_id(), now).await;
        }
        // After a start and before an exit, even a file without writes is needed: a restore needs its timestamps.
        let is_first = writer.uploaded_bytes() == 0;
        if is_first
            || is_last
            || !writer.is_empty()
            || writer.time_since_upload() >= IDLE_UPLOAD_INTERVAL
        {
            writer.upload_log_file().await?;
        }
        if let Some(detached) = self.detached.filter(|_| !is_last)
            && detached.has_full_backup_to_replay_onto(&self.store, &self.folder, writer).await?
        {
            self.detached = None;
        }
        if self.detached.is_none() {
            self.health.record_log_times(now, writer.uninterrupted_since());
            self.health.record_progress(writer.last_revision(), writer.uploaded_bytes());
            if !is_last {
                self.window
                    .check(&self.store, self.job, writer.history_id(), uploaded, now)
                    .await?;
            }
        }
        Ok(is_last)
    }
}
