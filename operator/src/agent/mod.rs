//! Backup agents: programs that run in their own pods to take backups, archive the change log and fetch backups for a
//! restore. Each agent reports its result to the operator in its pod's termination message.
//!
//! Invariants: the operator never sees backup data or the backup store's credentials; only agents do. Agents never call
//! the Kubernetes API. An agent can safely be killed at any point, because a partial upload never counts as a backup
//! and another agent can start over.

mod archiver;
mod backup;
mod backup_error;
mod backup_for_revision;
mod catalog;
mod commit_wal;
mod comparison;
mod data_dir;
mod fetch;
mod fetch_error;
mod find;
mod http;
mod http_error;
mod http_server;
mod latest;
mod log;
mod manifest;
mod mounted_dir;
mod other_targets;
mod packing;
pub mod protocol;
mod proxy;
mod prune;
mod raw_snapshot;
mod restore_marker;
mod restore_preflight;
mod retention;
mod retry;
mod revision_at_time;
mod selection;
mod snapshot;
mod staging;
mod store;
mod trust;
mod upload;

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use clap::{Args, Subcommand};
use futures::future::{BoxFuture, Shared};
use object_store::{ObjectStore, client::HttpClient};

pub use commit_wal::{CommitWalError, CommitWalJob, read_consistent_index};
pub use http::{http_client, production_http_client};
pub use http_error::HttpClientError;
pub use http_server::{
    HttpServerStarter, RequestHandler, serve_http_connection, start_http_server,
};
pub use manifest::ClusterPathInStore;
pub use mounted_dir::open_directory;
pub(crate) use protocol::{
    AgentOutcome, BackupManifest, COPIED_DATA_DIR_NAME, EXIT_CODE_NEEDS_FULL_BACKUP,
    EXIT_NEEDS_NEW_POD, LATEST_BACKUP, SNAPSHOT_FILE,
};
pub(crate) use protocol::{
    AgentSuccessMessage, CA_ENV_VAR, CLIENT_CERT_ENV_VAR, CLIENT_KEY_ENV_VAR,
    LAST_ARCHIVED_REVISION_METRIC, LATEST_RESTORE_TARGET, RESTORE_NEEDS_CLIENT_CERTS_MESSAGE,
    TLS_SERVER_NAME_ENV_VAR,
};
pub use protocol::{KEYS_MOUNT, MISSING_DECRYPTION_KEY_MESSAGE, STAGING_DIR, STORE_MOUNT};
pub use proxy::{InvalidProxyUrlError, proxy_variables};
pub(crate) use retention::times_of_backups_to_keep;
pub(crate) use store::StoreError;

use crate::{
    api::{Keep, Store, restore_target::RestoreTarget},
    backend::{Clock, Dial},
    error::error_chain_to_string,
    tls::{CertKeyPair, TlsClient, TlsError, split_pem_bundle},
};

/// A backup or restore task that runs in its own pod.
#[derive(Subcommand, Clone, Debug)]
pub enum AgentCommand {
    /// Take a full backup of a cluster.
    Backup(BackupJob),
    /// Archive every write of a cluster to the backup store until stopped (continuous backup).
    Follow(ArchiveChangeLogJob),
    /// Download a backup and prepare it for a restore.
    Fetch(FetchJob),
    /// Record in a backup store that an in-place restore has discarded the cluster's latest state.
    Mark(MarkRestoreJob),
    /// Copy a stopped member's data directory, so that a temporary etcd can read it.
    Copy(CopyDataDirJob),
    /// Mark all entries of a write-ahead log as committed, so that force-new-cluster keeps them.
    CommitWal(CommitWalJob),
}

/// Arguments for leaving the marker of an in-place restore.
#[derive(Args, Clone, Debug)]
pub struct MarkRestoreJob {
    /// The backup store, as JSON in the format of an EtcdCluster's `spec.backup.store`.
    #[arg(long, value_parser = parse_json::<Store>)]
    pub store: Store,
    /// The cluster, as NAMESPACE/NAME/UID.
    #[arg(long)]
    pub cluster: ClusterPathInStore,
    /// Revision at which the restored cluster starts.
    #[arg(long)]
    pub begin_at: i64,
}

/// Arguments for copying a stopped member's data directory.
#[derive(Args, Clone, Debug)]
pub struct CopyDataDirJob {
    /// The source volume, as JSON in the format of an EtcdCluster's `spec.backup.store`.
    #[arg(long, value_parser = parse_json::<Store>)]
    pub store: Store,
    /// The data directory on the volume: the directory that contains `member`.
    #[arg(long)]
    pub folder: String,
    /// Destination directory for the copy.
    #[arg(long, default_value = STAGING_DIR)]
    pub staging: String,
}

/// Arguments for taking a full backup.
#[derive(Args, Clone, Debug)]
pub struct BackupJob {
    /// Host of the member to take the snapshot from.
    #[arg(long)]
    pub member: String,
    /// Host of another voter; may be repeated. The backup fails if two of these voters have other data than the snapshot.
    #[arg(long = "compare-with", value_name = "HOST")]
    pub other_voters: Vec<String>,
    /// Client port of the member.
    #[arg(long, default_value_t = crate::cluster::identity::CLIENT_PORT)]
    pub port: u16,
    /// The backup store, as JSON in the format of an EtcdCluster's `spec.backup.store`.
    #[arg(long, value_parser = parse_json::<Store>)]
    pub store: Store,
    /// The cluster, as NAMESPACE/NAME/UID.
    #[arg(long)]
    pub cluster: ClusterPathInStore,
    /// Creation time of the EtcdCluster. A backup requested within 10 minutes of this time reuses the previous
    /// cluster's stored backup of the same name, if any. That way, EtcdBackup manifests that are re-applied together
    /// with a recreated cluster still refer to their original backups.
    #[arg(long)]
    pub cluster_since: Option<jiff::Timestamp>,
    /// Look up the named backup in the store instead of taking a new one. Used for an EtcdBackup that was copied from
    /// an earlier cluster.
    #[arg(long)]
    pub only_found: bool,
    /// Name of the backup.
    #[arg(long)]
    pub name: String,
    /// Time at which the backup was requested.
    #[arg(long)]
    pub time: jiff::Timestamp,
    /// Retention policy for earlier backups, as JSON in the format of `spec.backup.keep`. By default, all are kept.
    #[arg(long, value_parser = parse_json::<Keep>)]
    pub keep: Option<Keep>,
    /// Name of a backup to keep even if it has expired, because a restore test is using it.
    #[arg(long)]
    pub spare: Option<String>,
    /// Number of quorum recoveries that the cluster has had. Each recovery starts a new change log, so continuous
    /// backup needs this number to match the backup to its log.
    #[arg(long)]
    pub recoveries: Option<u32>,
    /// Fail the backup unless the store has the data needed to restore to this revision or time. Set for the backup
    /// that is taken just before a restore.
    #[arg(long)]
    pub leads_to: Option<RestoreTarget>,
    /// Name of a backup that is about to be restored, or `@latest`. The job fails unless the --identity keys can
    /// decrypt that backup.
    #[arg(long, conflicts_with = "leads_to")]
    pub opens: Option<String>,
    /// Cluster that the backup named in --opens was taken from, as NAMESPACE/NAME/UID. Defaults to --cluster.
    #[arg(long, requires = "opens")]
    pub opens_of: Option<ClusterPathInStore>,
    /// A private key file from `age-keygen`, or a directory of such files; may be repeated. If this backup precedes a
    /// restore, the keys are used to check that the data to restore can be decrypted (see --leads-to and --opens). They
    /// have no other use.
    #[arg(long = "identity", value_name = "FILE")]
    pub identities: Vec<String>,
    /// Compress the snapshot with zstd.
    #[arg(long)]
    pub compress: bool,
    /// Encrypt to this `age` public key; may be repeated.
    #[arg(long = "recipient", value_name = "KEY")]
    pub recipients: Vec<String>,
    /// Point-in-time recovery window in hours. Pruning keeps the last backup taken before the window, because a restore
    /// to the start of the window needs it.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    pub log_hours: Option<i64>,
    /// Directory for temporary files.
    #[arg(long, default_value = STAGING_DIR)]
    pub staging: String,
}

/// Arguments for archiving a cluster's writes to the backup store.
#[derive(Args, Clone, Debug)]
pub struct ArchiveChangeLogJob {
    /// Host of a member, or of a Service that selects the members.
    #[arg(long)]
    pub member: String,
    /// Client port of the member or Service.
    #[arg(long, default_value_t = crate::cluster::identity::CLIENT_PORT)]
    pub port: u16,
    /// The backup store, as JSON in the format of an EtcdCluster's `spec.backup.store`.
    #[arg(long, value_parser = parse_json::<Store>)]
    pub store: Store,
    /// The cluster, as NAMESPACE/NAME/UID.
    #[arg(long)]
    pub cluster: ClusterPathInStore,
    /// Number of quorum recoveries of the cluster.
    #[arg(long, default_value_t = 0)]
    pub recoveries: u32,
    /// Seconds between uploads of new writes.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=300))]
    pub interval: u64,
    /// Point-in-time recovery window in hours. By default, the change log is kept forever.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    pub log_hours: Option<i64>,
    /// Encrypt to this `age` public key; may be repeated.
    #[arg(long = "recipient", value_name = "KEY")]
    pub recipients: Vec<String>,
    /// Address on which to serve /readyz and /metrics, for example [::]:8080. Disabled by default.
    #[arg(long)]
    pub http_address: Option<SocketAddr>,
}

/// Arguments for downloading a backup and preparing it for a restore.
#[derive(Args, Clone, Debug)]
pub struct FetchJob {
    /// The backup store, as JSON in the format of an EtcdCluster's `spec.backup.store`.
    #[arg(long, value_parser = parse_json::<Store>)]
    pub store: Store,
    /// The cluster whose backup to restore, as NAMESPACE/NAME or NAMESPACE/NAME/UID.
    #[arg(long, required_unless_present = "file", conflicts_with = "file")]
    pub cluster: Option<ClusterPathInStore>,
    /// Path in the store of an `etcdctl snapshot save` snapshot or of a member's `db` file; may be gzip or zip.
    #[arg(long)]
    pub file: Option<String>,
    /// Local port of a temporary etcd server that runs on the data directory given in --file. If set, the agent takes a
    /// snapshot from that server and restores the snapshot.
    #[arg(long)]
    pub served_at: Option<u16>,
    /// Name of the backup, or `latest`.
    #[arg(long, default_value = LATEST_BACKUP)]
    pub from: String,
    /// With `--from latest`, use the backup that is named "latest" instead of the newest backup.
    #[arg(long)]
    pub by_name: bool,
    /// Test the change log: instead of restoring the --from backup, restore the backup before it and replay the log up
    /// to the revision of the --from backup. If the log has a gap, restore the --from backup directly.
    #[arg(long)]
    pub through_log: bool,
    /// Backup name to report in the agent's result. Defaults to the real name of the fetched backup.
    #[arg(long)]
    pub named: Option<String>,
    /// Revision or time to restore to, such as 2026-12-20T10:03:00Z. With `--from latest`, the agent chooses a backup
    /// from which it can reach this target. Without a target, `--from latest` restores up to the last stored write, and
    /// a named backup is restored to its own revision.
    #[arg(long)]
    pub to: Option<RestoreTarget>,
    /// Revision at which the restored cluster starts. By default, the backup's revisions are kept. To force watchers of
    /// the old cluster to relist, use a large value, such as one derived from the current time.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    pub begin_at: Option<i64>,
    /// An `age-keygen` key file, or a directory of them, for decryption; may be repeated.
    #[arg(long = "identity", value_name = "FILE")]
    pub identities: Vec<String>,
    /// Clients of the new cluster authenticate with certificates. Without this flag, a backup that has etcd
    /// authentication enabled is rejected, because the operator would be locked out.
    #[arg(long)]
    pub certificates: bool,
    /// Version of etcd that will read the backup.
    #[arg(long)]
    pub version: crate::api::version::EtcdVersion,
    /// Backend quota of the new member in bytes. Fail if the database does not fit.
    #[arg(long)]
    pub quota: Option<u64>,
    /// Directory to write the snapshot to.
    #[arg(long, default_value = STAGING_DIR)]
    pub staging: String,
    /// Mount path of the new member's volume.
    #[arg(long, default_value = crate::cluster::identity::DATA_MOUNT)]
    pub volume: String,
    /// The new member's data directory on the volume. Its contents are deleted.
    #[arg(long)]
    pub data_dir: String,
    /// Old data directory to delete, to free space for the restore; may be repeated. Its data must be in a backup.
    #[arg(long)]
    pub backed_up: Vec<String>,
    /// ID of the etcd cluster whose data an in-place restore replaces, in hexadecimal.
    #[arg(long)]
    pub replaces: Option<String>,
    /// ID of an etcd cluster whose data an in-place restore has discarded, in hexadecimal; may be repeated. Fail if the
    /// latest state is that cluster's.
    #[arg(long, value_name = "ID")]
    pub discarded: Vec<String>,
}

impl FetchJob {
    fn is_for_latest_state(&self) -> bool {
        self.from == LATEST_BACKUP && !self.by_name && self.to.is_none()
    }
}

/// A function that opens a mounted directory as an object store.
pub type DirectoryOpener = dyn Fn(&str) -> object_store::Result<Arc<dyn ObjectStore>> + Send + Sync;

/// An agent's access to its environment: etcd, HTTP, the file system and the clock. The simulator substitutes its own.
#[derive(Clone)]
pub struct AgentContext {
    /// Connects to etcd members.
    pub etcd: Arc<dyn Dial>,
    /// The HTTP client for the backup store.
    pub http: HttpClient,
    /// Opens a mounted directory by its path.
    pub folder: Arc<DirectoryOpener>,
    pub variables: BTreeMap<String, String>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// Starts the HTTP server for `/readyz` and `/metrics`.
    pub serve: Arc<HttpServerStarter>,
    /// Completes when a long-running agent must shut down.
    pub stop: ShutdownSignal,
}

/// A cloneable future that completes when shutdown is requested.
pub type ShutdownSignal = Shared<BoxFuture<'static, ()>>;

/// An error from any agent subcommand.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgentError {
    /// Taking a full backup failed.
    #[error(transparent)]
    Backup(#[from] backup_error::BackupError),
    /// Fetching a backup, copying a data directory or leaving a marker failed.
    #[error(transparent)]
    Fetch(#[from] fetch_error::BackupFetchError),
    /// Archiving the change log failed.
    #[error(transparent)]
    Follow(#[from] archiver::ArchiverError),
    /// Committing a write-ahead log failed.
    #[error(transparent)]
    CommitWal(#[from] CommitWalError),
}

impl AgentError {
    /// Adds what the operator must know about this error to its `text`, so that the operator need not parse that.
    fn append_typed_cause(&self, text: String) -> String {
        match self {
            Self::Backup(why) => {
                protocol::append_failure_reason(&text, why.to_backup_wait_reason())
            }
            Self::Fetch(fetch_error::BackupFetchError::Incomplete(it)) => match it.gap.restorable {
                Some(revision) => protocol::append_restorable_revision(&text, revision),
                None => text,
            },
            _ => text,
        }
    }

    fn exit_code(&self) -> u8 {
        match self {
            Self::Follow(failed) if failed.needs_full_backup() => EXIT_CODE_NEEDS_FULL_BACKUP,
            Self::Follow(failed) if failed.needs_new_pod() => EXIT_NEEDS_NEW_POD,
            Self::CommitWal(failed) => failed.exit_code(),
            _ => 1,
        }
    }
}

impl AgentContext {
    async fn dial_etcd_member(
        &self,
        host: &str,
        port: u16,
        tls: Option<&TlsClient>,
    ) -> Result<etcd_client::Client, etcd_client::Error> {
        match tls {
            None => self.etcd.dial(host, port).await,
            Some(tls) => self.etcd.dial_tls(host, port, tls).await,
        }
    }

    /// Builds the TLS client for etcd from the environment variables. Returns `None` if the cluster does not use TLS.
    fn tls_client(&self) -> Result<Option<TlsClient>, TlsError> {
        let variable = |name| self.variables.get(name).cloned();
        let Some(name) = variable(TLS_SERVER_NAME_ENV_VAR) else { return Ok(None) };
        let authorities = split_pem_bundle(&variable(CA_ENV_VAR).unwrap_or_default());
        let own = CertKeyPair {
            certificate: variable(CLIENT_CERT_ENV_VAR).unwrap_or_default(),
            key: variable(CLIENT_KEY_ENV_VAR).unwrap_or_default(),
        };
        TlsClient::new(&authorities, Some(&own), &name).map(Some)
    }
}

type AgentResult = Result<Option<AgentSuccessMessage>, AgentError>;

impl AgentCommand {
    /// Runs the subcommand. The future is boxed so that its code is compiled only in this crate, not in every caller.
    #[inline(never)]
    fn run_boxed<'a>(&'a self, context: &'a AgentContext) -> BoxFuture<'a, AgentResult> {
        Box::pin(self.run_subcommand(context))
    }

    async fn run_subcommand(&self, context: &AgentContext) -> AgentResult {
        Ok(Some(match self {
            Self::Backup(job) => backup::run_backup(job, context).await?.into(),
            Self::Fetch(job) => fetch::fetch_and_prepare_restore(job, context).await?,
            Self::Copy(job) => data_dir::copy_data_dir_to_staging(job, context).await?.into(),
            Self::Mark(job) => {
                restore_marker::mark_in_place_restore(job, context).await?;
                return Ok(None);
            }
            Self::CommitWal(job) => {
                job.run().await?;
                return Ok(None);
            }
            Self::Follow(job) => {
                archiver::run_archiver(job, context).await?;
                return Ok(None);
            }
        }))
    }

    /// Runs the agent to completion, and returns its exit code and termination message.
    pub async fn run_to_exit_status(&self, context: &AgentContext) -> (u8, String) {
        match self.run_boxed(context).await {
            Ok(Some(success)) => (0, serde_json::to_string(&success).unwrap_or_default()),
            Ok(None) => (0, String::new()),
            Err(failed) => {
                let text = error_chain_to_string(&failed);
                // The pod's cloud role may have lost its permissions, and a new pod may be given a different role.
                let may_be_outdated =
                    matches!(self, Self::Follow(job) if job.store.service_account_name().is_some());
                let needs_new_pod = may_be_outdated && store::mentions_access_denied(&text);
                let code = match failed.exit_code() {
                    1 if needs_new_pod => EXIT_NEEDS_NEW_POD,
                    code => code,
                };
                let text = store::with_configuration_hint(text);
                (code, failed.append_typed_cause(text))
            }
        }
    }
}

fn parse_json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, serde_json::Error> {
    serde_json::from_str(text)
}

#[cfg(test)]
mod fixtures;
