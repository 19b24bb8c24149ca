//! The log archiver: watches a cluster and uploads every write to the backup store within seconds.
//!
//! Invariants: the archiver is stateless. It derives its position from the store and from etcd, so it can be killed at
//! any time, and two instances can run safely. Writes count as stored only after a linearizable read confirms them. If
//! it needs a full backup to continue, it exits with an error that requests one.

mod detached;
mod failure;
mod page;
mod position;
mod record;
mod retention;
mod watch;

use std::{sync::Arc, time::Duration};

use etcd_client::Client;
use object_store::{ObjectStore, path::Path};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

pub use self::failure::{FollowFailed, Lost};
use self::{
    detached::Detached,
    failure::{Broken, SILENCE},
    page::Told,
    position::{Origin, Position, find},
    record::Record,
    watch::Watch,
};
use super::{
    AgentContext, FollowJob, latest::restorable_revision, log::History, packing::Recipients,
    store::open_for,
};
use crate::{etcd::MemberClient, tls::TlsClient};

/// The archiver exits after failing for this long, so that its termination message reports the cause.
const PATIENCE: Duration = Duration::from_secs(60);
/// The delay before reconnecting to etcd.
const PAUSE: Duration = Duration::from_secs(1);
/// The interval at which an idle cluster gets an empty log file, which records that nothing was written.
const QUIET: Duration = Duration::from_secs(60);
/// The maximum wait for the first pruning to free space before the first log file is uploaded.
const MAKES_ROOM: Duration = Duration::from_secs(5);
/// The interval at which expired log files are deleted.
const PRUNED: Duration = Duration::from_secs(3600);
/// The maximum number of revisions to catch up on with a watch. A member loads a watcher's whole backlog into memory
/// while writes wait: 45,000 revisions of 1 KB took 400 MB.
const FAR_BEHIND: i64 = 20_000;

/// Failed connections in a row after which the store is listed. A member's restart causes fewer.
const OUTAGE_AFTER: u32 = 2;

/// Archives every write until `context.stop` completes.
pub(super) async fn follow(job: &FollowJob, context: &AgentContext) -> Result<(), FollowFailed> {
    let recipients = Recipients::read(&job.recipients)?;
    let folder = job.cluster.folder(job.store.prefix());
    let store = open_for(&job.store, &folder, context, PATIENCE).await?;
    let (tls, told) = (context.tls()?, Told::new(Duration::from_secs(job.interval)));
    if let Some(address) = job.http_address {
        let told = told.clone();
        let served = (context.serve)(address, Arc::new(move |path| told.answer(path))).await;
        served.map_err(|error| FollowFailed::Listen(address, error))?;
    }
    let (record, confirmed, pruned, is_log_stuck) = (None, Instant::now(), None, false);
    let mut follower = Follower {
        job,
        context,
        store,
        folder,
        tls,
        recipients,
        record,
        is_log_stuck,
        starting_backup: None,
        detached: None,
        needs_fragments: false,
        failures: 0,
        confirmed,
        pruned,
        told,
    };
    loop {
        let lost = match follower.listen().await {
            Ok(()) => return Ok(()),
            Err(Broken::All(failed)) => return Err(failed),
            Err(Broken::Here(lost)) => lost,
        };
        follower.needs_fragments |= lost.is_too_large();
        follower.save().await?;
        follower.report_restorable();
        // The linearizable read happens only once per interval.
        if follower.confirmed.elapsed() > PATIENCE + Duration::from_secs(job.interval) {
            return Err(match follower.record {
                Some(record) => FollowFailed::Lost { until: record.stored(), why: lost },
                None => FollowFailed::Unreached(lost),
            });
        }
        warn!(error = %crate::causes::chain(&lost), "reconnecting to etcd");
        tokio::select! {
            () = context.stop.clone() => return Ok(()),
            () = sleep(PAUSE) => {}
        }
    }
}

struct Follower<'a> {
    job: &'a FollowJob,
    context: &'a AgentContext,
    store: Arc<dyn ObjectStore>,
    /// The cluster's directory in the store.
    folder: Path,
    tls: Option<TlsClient>,
    recipients: Option<Recipients>,
    /// The log writer. `None` until the first member responds.
    record: Option<Record>,
    /// Whether etcd cannot send the revisions that follow the end of the log.
    is_log_stuck: bool,
    /// The revision of the full backup that the log writer started from, if it did not continue the log.
    starting_backup: Option<i64>,
    /// Set while no full backup leads to the log that is being written.
    detached: Option<Detached>,
    /// Whether a watch response was too large to be sent whole.
    needs_fragments: bool,
    /// Connections that have failed since the last complete interval.
    failures: u32,
    /// The last time a linearizable read confirmed that no write was missed.
    confirmed: Instant,
    /// The last time expired log files were pruned.
    pruned: Option<Instant>,
    /// The state behind `/readyz` and `/metrics`.
    told: Told,
}

impl Follower<'_> {
    /// Connects to a member and archives its writes until the connection fails or the agent is stopped.
    async fn listen(&mut self) -> Result<(), Broken> {
        let client = self.dial().await?;
        let member = MemberClient::new(client.clone());
        let revision = member.revision().await?;
        let report = member.report().await?;
        let history = History { cluster: report.cluster_id, recoveries: self.job.recoveries };
        let mut record = match self.record.take() {
            Some(record) => record,
            None => self.begin(&member, history, revision).await?,
        };
        let listened = async {
            record.is_of(history, revision)?;
            record.can_be_read_by(&report.version)?;
            // Start at the last archived revision, to verify that the cluster has the same writes for it.
            let from = record.last().max(1);
            let mut watch = Watch::open(&client, from, self.needs_fragments).await?;
            while !self.interval(&member, &mut watch, &mut record).await? {}
            Ok(())
        };
        let listened = listened.await;
        let last = record.last();
        let obstacle = match &listened {
            Err(Broken::Here(Lost::Compacted(to))) => {
                Some(format!("etcd has compacted its history up to revision {to}"))
            }
            Err(Broken::Here(Lost::Silent(_))) if self.needs_fragments => {
                Some("the next revision is too large for etcd to send in time".to_owned())
            }
            _ => None,
        };
        if obstacle.is_some() && !std::mem::replace(&mut self.is_log_stuck, true) {
            // Retry from the store: a later full backup may provide a new starting point.
            return listened;
        }
        self.record = Some(record);
        let Some(obstacle) = obstacle else { return listened };
        if self.starting_backup == Some(last) {
            // The next backup is likely to be outrun in the same way.
            self.start_detached_log(&member, history).await?;
        }
        let why = format!("the change log ends at revision {last}, and {obstacle}");
        Err(FollowFailed::NoBackup(why).into())
    }

    /// Uploads the buffered writes after a connection failure. If all members are lost, they may be the only copy.
    async fn save(&mut self) -> Result<(), FollowFailed> {
        let Some(record) = self.record.as_mut().filter(|it| !it.is_empty()) else { return Ok(()) };
        record.store().await?;
        if self.detached.is_none() {
            self.told.has_stored(record.last());
        }
        Ok(())
    }

    /// Counts a failed connection. Once the cluster looks unavailable, publishes how far the store can restore: the operator's
    /// recovery advice compares that revision with those of the surviving members.
    fn report_restorable(&mut self) {
        self.failures += 1;
        if self.failures == OUTAGE_AFTER {
            let (store, job, told) = (Arc::clone(&self.store), self.job.clone(), self.told.clone());
            tokio::spawn(async move {
                restorable_revision(&store, &job)
                    .await
                    .inspect(|revision| told.has_stored(*revision))
            });
        }
    }

    async fn dial(&self) -> Result<Client, Lost> {
        let FollowJob { member, port, .. } = self.job;
        let dialled = match &self.tls {
            None => self.context.etcd.dial(member, *port).await,
            Some(tls) => self.context.etcd.dial_tls(member, *port, tls).await,
        };
        Ok(dialled?)
    }

    /// Creates a log writer that resumes from the last revision in the store.
    async fn begin(
        &mut self,
        member: &MemberClient,
        history: History,
        revision: i64,
    ) -> Result<Record, Broken> {
        let needed = |why| Err(FollowFailed::NoBackup(why).into());
        let is_near = |last| revision - last <= FAR_BEHIND && !self.is_log_stuck;
        let Some(position) = find(&self.store, self.job, history, is_near).await? else {
            return needed(format!("the store has no full backup for cluster history {history}"));
        };
        let (last, origin) = (position.last, position.origin);
        if revision - last > FAR_BEHIND {
            self.start_detached_log(member, history).await?;
            return needed(format!(
                "the change log ends at revision {last}, too far behind the cluster's revision \
                 {revision}"
            ));
        }
        let mut record = self.record_from(history, position)?;
        self.starting_backup = (origin == Origin::Backup).then_some(last);
        self.detached = Detached::resume(origin, &mut record).await?;
        info!(%history, last, revision, "following");
        Ok(record)
    }

    /// Starts a log at the cluster's current revision, which the next run continues while the full backup is made.
    async fn start_detached_log(
        &self,
        member: &MemberClient,
        history: History,
    ) -> Result<(), Broken> {
        let now = self.context.clock.now();
        let position = Position::at(member.revision().await?, now, Origin::Log);
        Ok(self.record_from(history, position)?.store().await?)
    }

    fn record_from(&self, history: History, position: Position) -> Result<Record, FollowFailed> {
        let (store, folder) = (Arc::clone(&self.store), self.folder.clone());
        let (recipients, clock) = (self.recipients.clone(), Arc::clone(&self.context.clock));
        Record::new(store, folder, history, position, recipients, clock)
    }

    /// Receives writes for one interval and uploads them. Returns whether the agent was asked to stop.
    async fn interval(
        &mut self,
        member: &MemberClient,
        watch: &mut Watch,
        record: &mut Record,
    ) -> Result<bool, Broken> {
        let due = Instant::now() + Duration::from_secs(self.job.interval);
        let mut is_last = false;
        while !is_last && Instant::now() < due {
            tokio::select! {
                () = self.context.stop.clone() => is_last = true,
                heard = timeout_at(due, watch.next()) => if let Ok(heard) = heard {
                    record.add(member, heard?).await?;
                },
            }
        }
        // A partitioned member's watch looks idle, but the member fails this linearizable read.
        let now = self.context.clock.now();
        let revision = member.revision().await?;
        while record.last() < revision {
            let heard = timeout(SILENCE, watch.next()).await;
            record.add(member, heard.map_err(|_| Lost::Silent(revision))??).await?;
        }
        record.confirm(now);
        (self.confirmed, self.failures, self.needs_fragments) = (Instant::now(), 0, false);
        if !is_last && self.pruned.is_none_or(|it| it.elapsed() >= PRUNED) {
            let is_first = self.pruned.replace(Instant::now()).is_none();
            let (store, job) = (Arc::clone(&self.store), self.job.clone());
            let history = record.history();
            let mut prune =
                tokio::spawn(async move { retention::prune(&store, &job, history, now).await });
            // Uploads do not wait for pruning, except at startup, when the volume may be full and only pruning can free
            // it.
            if is_first {
                let _ = timeout(MAKES_ROOM, &mut prune).await;
            }
        }
        if !record.is_empty() || record.age() >= QUIET {
            record.store().await?;
        }
        if let Some(detached) = self.detached.filter(|_| !is_last)
            && detached.is_attached(&self.store, &self.folder, record).await?
        {
            self.detached = None;
        }
        if self.detached.is_none() {
            self.told.saved(record.last(), record.bytes());
        }
        Ok(is_last)
    }
}
