//! Programs that run in pods of their own beside a cluster: one makes a backup, one fetches it again.
//!
//! Owns: their command lines, and the last words by which the operator hears how they ended.
//! Always holds: only they see credentials and data of backups; the operator never does. Whatever kills
//! them, nothing half counts for a backup, and another one can begin anew.
//! Deliberately does not know: Kubernetes.

mod backup;
mod data_dir;
mod fetch;
mod find;
mod folder;
mod follow;
mod http;
mod keep;
mod latest;
mod log;
mod manifest;
mod packing;
mod patience;
mod plain;
mod proxy;
mod prune;
mod served;
mod snapshot;
mod store;
mod stored;
mod termination;
mod trust;
mod upload;
mod way_back;

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use clap::{Args, Subcommand};
use futures::future::{BoxFuture, Shared};
use object_store::{ObjectStore, client::HttpClient};
use serde::{Deserialize, Serialize};

pub(crate) use fetch::WANTS_CERTIFICATES;
pub use folder::open_folder;
pub use http::{NoHttp, http_client, live_http_client};
pub use keep::{Kept, keep};
pub use manifest::{Manifest, Name};
pub use proxy::{UnknownProxy, proxy_variables};
pub use served::{Page, ServePage, answer, serve_page};
pub use store::StoreFailed;
pub(crate) use termination::{Success, split_reason};

use crate::{
    api::{Keep, Store},
    backend::{Clock, Dial},
    causes::chain,
    moment::Moment,
    tls::{Pair, TlsClient, TlsFailed, split},
};

/// A program to run in a pod of its own.
#[derive(Subcommand, Clone, Debug)]
pub enum Agent {
    /// Make a backup of a cluster.
    Backup(BackupJob),
    /// Store every write of a cluster, until it is ended.
    Follow(FollowJob),
    /// Fetch a backup, for a cluster that begins with it.
    Fetch(FetchJob),
    /// Copy the data dir of a member, for an etcd that reads it.
    Copy(CopyJob),
}

/// Which data dir is copied.
#[derive(Args, Clone, Debug)]
pub struct CopyJob {
    /// The volume, as in `spec.backup.store` of an EtcdCluster, in JSON.
    #[arg(long, value_parser = json::<Store>)]
    pub store: Store,
    /// The folder on it that has `member` in it.
    #[arg(long)]
    pub folder: String,
    /// Folder for the copy.
    #[arg(long, default_value = STAGING)]
    pub staging: String,
}

/// What a backup is made of.
#[derive(Args, Clone, Debug)]
pub struct BackupJob {
    /// Host of the member to read.
    #[arg(long)]
    pub member: String,
    /// Port on which it serves clients.
    #[arg(long, default_value_t = crate::identity::CLIENT_PORT)]
    pub port: u16,
    /// Where to store the backup, as in `spec.backup.store` of an EtcdCluster, in JSON.
    #[arg(long, value_parser = json::<Store>)]
    pub store: Store,
    /// The cluster, as NAMESPACE/NAME/UID.
    #[arg(long)]
    pub cluster: Name,
    /// When it was created. If the backup is asked for soon after that, one of this name that another cluster of the same
    /// name has made before is taken for this one.
    #[arg(long)]
    pub cluster_since: Option<jiff::Timestamp>,
    /// Look for the backup in the store, and never make it: it has data of before this cluster.
    #[arg(long)]
    pub only_found: bool,
    /// Name of the backup.
    #[arg(long)]
    pub name: String,
    /// When it was asked for.
    #[arg(long)]
    pub time: jiff::Timestamp,
    /// Which earlier backups to keep, as in `spec.backup.keep`, in JSON; all of them when left out.
    #[arg(long, value_parser = json::<Keep>)]
    pub keep: Option<Keep>,
    /// Name of a backup that is kept whatever that rule says: somebody reads it.
    #[arg(long)]
    pub spare: Option<String>,
    /// How often the cluster went on from a single member. A log goes on only from a backup that knows.
    #[arg(long)]
    pub recoveries: Option<u32>,
    /// The moment to which the cluster is to go back after this: fail where the store does not lead there.
    #[arg(long)]
    pub leads_to: Option<Moment>,
    /// Name of the backup that will be restored after this one, or `@latest`: fail if it cannot be decrypted.
    #[arg(long, conflicts_with = "leads_to")]
    pub opens: Option<String>,
    /// Whose backup that is, as NAMESPACE/NAME/UID, if not this cluster's.
    #[arg(long, requires = "opens")]
    pub opens_of: Option<Name>,
    /// A file of `age-keygen`, or a folder of them, for --leads-to and --opens; may be repeated.
    #[arg(long = "identity", value_name = "FILE")]
    pub identities: Vec<String>,
    /// Compress the snapshot with zstd.
    #[arg(long)]
    pub compress: bool,
    /// Encrypt for this public key of `age`; may be repeated.
    #[arg(long = "recipient", value_name = "KEY")]
    pub recipients: Vec<String>,
    /// Hours for which every moment can be gone back to: the backup below is kept.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    pub log_hours: Option<i64>,
    /// Folder for what is on its way.
    #[arg(long, default_value = STAGING)]
    pub staging: String,
}

/// Whose writes are stored, and where.
#[derive(Args, Clone, Debug)]
pub struct FollowJob {
    /// Host of a member, or of a Service that leads to them.
    #[arg(long)]
    pub member: String,
    /// Port on which it serves clients.
    #[arg(long, default_value_t = crate::identity::CLIENT_PORT)]
    pub port: u16,
    /// Where to store them, as in `spec.backup.store` of an EtcdCluster, in JSON.
    #[arg(long, value_parser = json::<Store>)]
    pub store: Store,
    /// The cluster, as NAMESPACE/NAME/UID.
    #[arg(long)]
    pub cluster: Name,
    /// How often the cluster went on from a single member.
    #[arg(long, default_value_t = 0)]
    pub recoveries: u32,
    /// Seconds until a write is stored.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=300))]
    pub interval: u64,
    /// Hours for which every moment can be gone back to; for good when left out.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    pub log_hours: Option<i64>,
    /// Encrypt for this public key of `age`; may be repeated.
    #[arg(long = "recipient", value_name = "KEY")]
    pub recipients: Vec<String>,
    /// Where to serve /readyz and /metrics, for example [::]:8080; nowhere when left out.
    #[arg(long)]
    pub http_address: Option<SocketAddr>,
}

/// What is fetched, and where to.
#[derive(Args, Clone, Debug)]
pub struct FetchJob {
    /// The store, as in `spec.backup.store` of an EtcdCluster, in JSON.
    #[arg(long, value_parser = json::<Store>)]
    pub store: Store,
    /// Whose backup: NAMESPACE/NAME, or NAMESPACE/NAME/UID.
    #[arg(long, required_unless_present = "file", conflicts_with = "file")]
    pub cluster: Option<Name>,
    /// A snapshot of `etcdctl snapshot save`, or the file `db` of a member: its path in the store.
    #[arg(long)]
    pub file: Option<String>,
    /// Port of the etcd beside this program that has the data of `file`.
    #[arg(long)]
    pub served_at: Option<u16>,
    /// Name of the backup, or `latest`.
    #[arg(long, default_value = LATEST)]
    pub from: String,
    /// Whether `latest` is the name of a backup.
    #[arg(long)]
    pub by_name: bool,
    /// Prove what was written before the named backup: begin with the one before it and get there by the log. Where no log
    /// leads there, the named one is taken.
    #[arg(long)]
    pub through_log: bool,
    /// What the backup is called in the answer, where it is a moment that somebody has named.
    #[arg(long)]
    pub named: Option<String>,
    /// Moment to go to: a revision, or a time such as 2026-12-20T10:03:00Z. With `latest`, the backup is one that leads there.
    /// Left out, a backup is taken as it is, and `latest` stands for the last write that the store has.
    #[arg(long)]
    pub to: Option<Moment>,
    /// Revision at which the new cluster is to begin, such as the time of the restore. Clients that have watched an
    /// earlier cluster are told to read anew. Revisions stay as they are when left out.
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..))]
    pub begin_at: Option<i64>,
    /// A file of `age-keygen`, or a folder of them, for what is encrypted; may be repeated.
    #[arg(long = "identity", value_name = "FILE")]
    pub identities: Vec<String>,
    /// Whether clients of the new cluster have certificates.
    #[arg(long)]
    pub certificates: bool,
    /// Version of etcd that is to read it.
    #[arg(long)]
    pub version: crate::version::EtcdVersion,
    /// Bytes above which the new member would take no writes.
    #[arg(long)]
    pub quota: Option<u64>,
    /// Folder for the snapshot.
    #[arg(long, default_value = STAGING)]
    pub staging: String,
    /// The volume of the new member.
    #[arg(long, default_value = crate::identity::DATA_MOUNT)]
    pub volume: String,
    /// The folder on it that is to be empty.
    #[arg(long)]
    pub data_dir: String,
    /// Folders on it whose data was backed up before an earlier restore: they make room.
    #[arg(long)]
    pub backed_up: Vec<String>,
}

/// What is told of an EtcdBackup for which nobody has named a key.
pub const WANTS_IDENTITY: &str = "is encrypted, and no key is named: put the file of `age-keygen` into a Secret, and name that in";

/// What is told where neither backups nor restores are possible.
pub(crate) const NO_IMAGE: &str =
    "the operator does not know its own image: start it with --agent-image";

/// Where agents keep what is on its way.
pub const STAGING: &str = "/staging";
/// Where the volume of a store is mounted.
pub const STORE_MOUNT: &str = "/backups";
/// Where the Secret with secret keys is mounted.
pub const KEYS_MOUNT: &str = "/keys";
/// Name of the snapshot in the staging folder.
pub const SNAPSHOT: &str = "snapshot.db";
/// Name of the data dir in the staging folder that was copied there.
pub const COPIED: &str = "copied";
/// Exit code of a program that cannot go on before there is another full backup.
pub const WANTS_BACKUP: u8 = 3;
/// Exit code of a program that only another pod can help: clouds tell a pod who it is when it is created.
pub const WANTS_POD: u8 = 4;
/// The newest backup that there is.
pub const LATEST: &str = "latest";
/// The target of an in-place restore that stands for the highest revision in the store. No EtcdBackup can have this name.
pub(crate) const LATEST_TARGET: &str = "@latest";

/// The metric with the last revision that the continuous backup has stored.
pub(crate) const SAVED_REVISION: &str = "etcd_backup_saved_revision";

/// Variables with which a program connects over TLS, where members serve that: who has signed the members'
/// certificate, a name that it has, and what to show to them.
pub(crate) const CA_VARIABLE: &str = "ETCD_CA";
pub(crate) const NAME_VARIABLE: &str = "ETCD_SERVER_NAME";
pub(crate) const CERTIFICATE_VARIABLE: &str = "ETCD_CERT";
pub(crate) const KEY_VARIABLE: &str = "ETCD_KEY";

/// Finds a mounted folder.
pub type Folders = dyn Fn(&str) -> object_store::Result<Arc<dyn ObjectStore>> + Send + Sync;

/// What [`AgentContext`] is called in earlier builds.
pub type Outside = AgentContext;

/// What a program is handed from outside.
#[derive(Clone)]
pub struct AgentContext {
    /// The way to a member.
    pub etcd: Arc<dyn Dial>,
    /// The way to a store.
    pub http: HttpClient,
    /// A mounted folder, by its path.
    pub folder: Arc<Folders>,
    /// Environment variables.
    pub variables: BTreeMap<String, String>,
    /// Calendar time.
    pub clock: Arc<dyn Clock>,
    /// The way for others to ask it something.
    pub serve: Arc<ServePage>,
    /// Completes when a program that has no end by itself is to end.
    pub stop: Stop,
}

/// A word to end, for as many as wait for it.
pub type Stop = Shared<BoxFuture<'static, ()>>;

/// What the operator hears of a program that did its work.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Done {
    /// The backup that was made or fetched.
    pub backup: Manifest,
    /// Names of backups that were not to be kept any longer, and are gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pruned: Vec<String>,
}

/// Why a program did not do its work.
#[derive(Debug, thiserror::Error)]
pub enum AgentFailed {
    /// See [`backup::BackupFailed`].
    #[error(transparent)]
    Backup(#[from] backup::BackupFailed),
    /// See [`fetch::FetchFailed`].
    #[error(transparent)]
    Fetch(#[from] fetch::FetchFailed),
    /// See [`follow::FollowFailed`].
    #[error(transparent)]
    Follow(#[from] follow::FollowFailed),
}

impl AgentFailed {
    /// The exit code.
    fn code(&self) -> u8 {
        match self {
            Self::Follow(failed) if failed.wants_backup() => WANTS_BACKUP,
            Self::Follow(failed) if failed.wants_pod() => WANTS_POD,
            _ => 1,
        }
    }
}

impl AgentContext {
    /// With what to connect, if it is to be over TLS.
    fn tls(&self) -> Result<Option<TlsClient>, TlsFailed> {
        let variable = |name| self.variables.get(name).cloned();
        let Some(name) = variable(NAME_VARIABLE) else {
            return Ok(None);
        };
        let authorities = split(&variable(CA_VARIABLE).unwrap_or_default());
        let own = Pair {
            certificate: variable(CERTIFICATE_VARIABLE).unwrap_or_default(),
            key: variable(KEY_VARIABLE).unwrap_or_default(),
        };
        TlsClient::new(&authorities, Some(&own), &name).map(Some)
    }
}

impl Agent {
    /// Runs the program to its end. One that has no end by itself tells nothing when it is ended.
    ///
    /// # Errors
    /// See [`AgentFailed`].
    pub async fn run(&self, context: &AgentContext) -> Result<Option<Done>, AgentFailed> {
        Ok(self.run_to_success(context).await?.map(|it| it.done))
    }

    async fn run_to_success(&self, context: &AgentContext) -> Result<Option<Success>, AgentFailed> {
        Ok(Some(match self {
            Self::Backup(job) => backup::backup(job, context).await?.into(),
            Self::Fetch(job) => fetch::fetch(job, context).await?,
            Self::Copy(job) => data_dir::copy(job, context).await?.into(),
            Self::Follow(job) => {
                follow::follow(job, context).await?;
                return Ok(None);
            }
        }))
    }

    /// The same, as the operator reads it: the exit code and the termination message.
    pub async fn last_words(&self, context: &AgentContext) -> (u8, String) {
        match self.run_to_success(context).await {
            Ok(Some(success)) => (0, serde_json::to_string(&success).unwrap_or_default()),
            Ok(None) => (0, String::new()),
            Err(failed) => {
                let told = chain(&failed);
                // The role that its pod was given may have lost its rights, and another one may be given to the next.
                let may_be_outdated = match self {
                    Self::Follow(job) => job.store.service_account_name().is_some(),
                    _ => false,
                };
                let code = match failed.code() {
                    1 if may_be_outdated && store::says_refused(&told) => WANTS_POD,
                    code => code,
                };
                let message = store::advised(told);
                match failed {
                    AgentFailed::Backup(why) => {
                        (code, termination::with_reason(&message, why.reason()))
                    }
                    _ => (code, message),
                }
            }
        }
    }
}

fn json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, serde_json::Error> {
    serde_json::from_str(text)
}
