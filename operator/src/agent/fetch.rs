//! Downloads and verifies a backup, rewrites it to the requested revisions, and frees space for it on the member's
//! volume. `etcdutl` then builds the data directory from the result.
//!
//! Invariants: the download matches the checksum in its manifest, and the staged snapshot has the checksum that
//! `etcdutl` expects. The store is never modified. Nothing on the volume is deleted before its replacement is fully
//! staged.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use object_store::{ObjectStore, ObjectStoreExt, buffered::BufWriter, path::Path};
use tracing::info;

use super::{
    AgentContext, AgentOutcome, ClusterPath, FetchJob, Manifest, SNAPSHOT_FILE, StoreError,
    catalog::{CatalogError, StoredBackup, format_backup_list},
    data_dir,
    find::{BackupQuery, NearestRevisions, RestoreSelection, select_backup},
    latest::LatestStateIncomplete,
    log::{LOG_DIR, LogReadError, replay_log},
    packing::{
        DecryptionKeyError, Identities, KeyFileError, UnpackError, decrypt_stream, read_chunks,
        unpack_stream,
    },
    raw_snapshot,
    raw_snapshot::RawSnapshotError,
    snapshot,
    snapshot::{ChecksumVerifier, SnapshotError, VerifiedSnapshot},
    store::open_store,
    termination::{RestoredState, SuccessMessage},
};
use crate::{
    api::{restore_target::RestoreTarget, version::BackupTooNew},
    database,
    database::{Database, ReplaySource, RewriteError, RewriteOptions, rewrite_with_replay},
    etcd::CallFailed,
};

/// An error while fetching a backup for a restore.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The backup store cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] CatalogError),
    /// A read from the store failed or was denied.
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    /// The `age` secret keys cannot be read.
    #[error(transparent)]
    Keys(#[from] KeyFileError),
    /// No secret key decrypts the file.
    #[error("failed to decrypt {0}")]
    Encrypted(String, #[source] DecryptionKeyError),
    /// A compressed or encrypted file is corrupt or truncated.
    #[error("failed to decrypt or decompress {0}")]
    Unpack(String, #[source] UnpackError),
    /// The store has no backup with the requested name.
    #[error("there is no backup {name} of {cluster} in the store{}", describe_available_backups(.others))]
    NotFound {
        name: String,
        /// The cluster whose backups were searched.
        cluster: String,
        /// The names of the newest backups that do exist.
        others: Vec<String>,
    },
    /// Several clusters had this name, and each has a matching backup.
    #[error(
        "several clusters named {cluster} have a matching backup: {}. Select one by giving the \
         cluster as NAMESPACE/NAME/UID, as listed", format_backup_list(.found)
    )]
    Several {
        /// The name that the clusters share.
        cluster: String,
        /// The matching backup of each cluster.
        found: Vec<StoredBackup>,
    },
    /// Neither a backup nor the change log covers the restore target.
    #[error("{} is not covered by any backup of {cluster}{nearest}; available backups: {}", describe_target(*.to), format_backup_list(.others))]
    NoMoment {
        /// The requested restore target.
        to: RestoreTarget,
        /// The cluster whose backups were searched.
        cluster: String,
        /// The nearest revisions that can be restored.
        nearest: NearestRevisions,
        /// The newest backups in the store.
        others: Vec<StoredBackup>,
    },
    /// The store lacks an object that the latest state needs.
    #[error(transparent)]
    Incomplete(#[from] LatestStateIncomplete),
    /// A change log file is unreadable.
    #[error("failed to read change log file {0}")]
    Log(String, #[source] LogReadError),
    /// The backup was taken by a newer minor version of etcd than the one that would restore it.
    #[error("backup {} {}: set spec.version to {}", .0, .1, .1.made)]
    Version(String, BackupTooNew),
    /// The restore target is a time, but a raw snapshot has no timestamps.
    #[error(
        "cannot restore a snapshot file to {0}, because it has no timestamps: specify a \
         revision instead"
    )]
    NoTimes(Timestamp),
    /// The raw snapshot or data directory is missing or unusable.
    #[error(transparent)]
    Unfit(#[from] RawSnapshotError),
    /// The file is not a valid etcd database.
    #[error("failed to read the database in {0}")]
    Unreadable(String, #[source] database::ReadError),
    /// The database exceeds the backend quota, so etcd would reject all writes.
    #[error(
        "the data of {name} takes {} MiB and the quota is {} MiB: raise spec.options.quotaBackendBytes, or spec.storage.size if that is not set", size >> 20, quota >> 20
    )]
    Quota {
        /// The name of the backup.
        name: String,
        /// The database size in bytes.
        size: u64,
        /// The backend quota in bytes.
        quota: u64,
    },
    /// The backup has etcd authentication enabled, but the new cluster's clients would have no certificates.
    #[error("backup {} {CERTIFICATES_REQUIRED_MESSAGE}", .0)]
    Authentication(String),
    /// The snapshot does not match its checksum.
    #[error("backup {0} is corrupt")]
    Damaged(String, #[source] SnapshotError),
    /// Rewriting the snapshot to the requested revisions failed.
    #[error("failed to prepare backup {0}")]
    Rewrite(String, #[source] RewriteError),
    /// The sidecar etcd that reads a copied data directory did not start serving.
    #[error("etcd did not start serving data directory {0}: check `kubectl logs POD -c etcd`")]
    NotServed(String, #[source] Box<CallFailed>),
    /// The data directory has etcd authentication enabled, so the sidecar etcd denies access.
    #[error(
        "data directory {0} has etcd authentication enabled, so it cannot be restored with its \
         WAL: set spec.bootstrap.restore.file to its `member/snap/db` file instead, which may \
         lack the last writes"
    )]
    Locked(String),
    /// The snapshot download from the sidecar etcd failed.
    #[error("failed to take a snapshot of data directory {0}")]
    NotRead(String, #[source] SnapshotError),
    /// A write to the member's volume or the staging directory failed.
    #[error("failed to write to {0}")]
    Write(String, #[source] object_store::Error),
}

impl FetchError {
    pub(super) fn from_unpack_error(file: &Path, why: UnpackError) -> Self {
        match why {
            UnpackError::Store(error) => Self::Read(file.to_string(), error),
            UnpackError::Locked(why) => Self::Encrypted(file.to_string(), why),
            why => Self::Unpack(file.to_string(), why),
        }
    }

    /// Adds the backup's name and recipients to a decryption error. Other errors are returned unchanged.
    pub(super) fn with_backup_context(self, backup: &Manifest) -> Self {
        let Self::Encrypted(_, why) = self else { return self };
        let keys = backup.recipients.join(" or ");
        Self::Encrypted(format!("backup {} (recipients: {keys})", backup.name), why)
    }
}

/// Message fragment for restoring a backup with etcd authentication into a cluster without client certificates.
pub(crate) const CERTIFICATES_REQUIRED_MESSAGE: &str = "has etcd authentication enabled, so no client could log in: set spec.tls to give clients \
     certificates";

fn describe_available_backups(names: &[String]) -> String {
    match names {
        [] => ", and the cluster has no other backups".to_owned(),
        names => format!("; available backups: {}", names.join(", ")),
    }
}

fn describe_target(moment: RestoreTarget) -> String {
    match moment {
        RestoreTarget::Revision(revision) => format!("revision {revision}"),
        RestoreTarget::Time(time) => format!("the state at {time}"),
    }
}

/// The staging file name of a downloaded snapshot that still has to be rewritten.
pub(super) const FETCHED_SNAPSHOT_FILE: &str = "fetched.db";

pub(super) async fn run_fetch(
    job: &FetchJob,
    context: &AgentContext,
) -> Result<SuccessMessage, FetchError> {
    let staging = (context.folder)(&job.staging).map_err(StoreError::Unusable)?;
    if let Some(cluster) = &job.cluster {
        let (backup, reached) = fetch_cluster_backup(job, cluster, &staging, context).await?;
        let done = prepare_volume(job, backup, &staging, context).await?;
        return Ok(SuccessMessage { done, reached: Some(reached) });
    }
    let to = match job.to {
        Some(RestoreTarget::Time(time)) => return Err(FetchError::NoTimes(time)),
        Some(RestoreTarget::Revision(to)) => Some(to),
        None => None,
    };
    let edit = RewriteOptions { to, begin_at: job.begin_at, compact: None };
    let backup = match &job.file {
        Some(folder) if job.served_at.is_some() => {
            data_dir::fetch_from_sidecar(job, folder, edit, &staging, context).await?
        }
        file => {
            let file = file.as_deref().unwrap_or_default();
            raw_snapshot::fetch_raw_snapshot(job, file, edit, &staging, context).await?
        }
    };
    let reached =
        RestoredState { revision: to.unwrap_or(backup.revision), time: None, skipped: Vec::new() };
    Ok(SuccessMessage {
        done: prepare_volume(job, backup, &staging, context).await?,
        reached: Some(reached),
    })
}

/// Checks the quota and empties the new member's data directory. Call it only once the snapshot is fully staged.
async fn prepare_volume(
    job: &FetchJob,
    backup: Manifest,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<AgentOutcome, FetchError> {
    let volume = (context.folder)(&job.volume).map_err(StoreError::Unusable)?;
    check_quota(job, staging, &backup.name).await?;
    // The staging directory is on another disk, so only `etcdutl` needs the space. Had the download failed, the old
    // data might have been the last copy.
    for dir in [&job.data_dir].into_iter().chain(&job.backed_up) {
        clear_directory(&volume, dir).await?;
    }
    let name = job.named.clone().unwrap_or(backup.name);
    Ok(AgentOutcome { backup: Manifest { name, ..backup }, pruned: Vec::new() })
}

/// Downloads a backup taken by the operator into the staging directory and rewrites it to the requested revisions.
async fn fetch_cluster_backup(
    job: &FetchJob,
    cluster: &ClusterPath,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<(Manifest, RestoredState), FetchError> {
    let store = open_store(&job.store, &cluster.directory(job.store.prefix()), context).await?;
    let FetchJob { from, by_name, to, .. } = job;
    let (prefix, reader, through_log) = (job.store.prefix(), Some(job.version), job.through_log);
    let keys = &Identities::load(&job.identities, &*context.folder).await?;
    let wanted =
        BackupQuery { from, by_name: *by_name, to: *to, prefix, reader, through_log, keys };
    let found = select_backup(&store, &wanted, cluster).await?;
    let reached = found.restored_state();
    let RestoreSelection { stored, log, to, compact, .. } = found;
    let (backup, edit) = (&stored.manifest, RewriteOptions { to, begin_at: job.begin_at, compact });
    let readable = job.version.check_can_restore(&backup.etcd_version);
    readable.map_err(|why| FetchError::Version(backup.name.clone(), why))?;
    if backup.authentication == Some(true) && !job.certificates {
        return Err(FetchError::Authentication(backup.name.clone()));
    }
    info!(name = backup.name, cluster = backup.cluster, time = %backup.time, to, skipped = ?reached.skipped, "fetching");
    let is_as_stored = |checked: Result<VerifiedSnapshot, SnapshotError>| {
        let failed = match checked {
            Ok(checked) if checked.sha256 == backup.sha256 => return Ok(()),
            Ok(_) => SnapshotError::Damaged,
            Err(failed) => failed,
        };
        Err(FetchError::Damaged(backup.name.clone(), failed))
    };
    let is_changed = edit != RewriteOptions::default();
    let name = if is_changed { FETCHED_SNAPSHOT_FILE } else { SNAPSHOT_FILE };
    let copied =
        download_to_staging(&store, &stored.snapshot_path(), keys, staging, name, is_as_stored)
            .await;
    copied.map_err(|why| why.with_backup_context(backup))?;
    if is_changed {
        let log = download_log_files(&store, log, keys, staging).await?;
        rewrite_snapshot(staging, edit, &backup.name, Some((backup.revision, &log))).await?;
    }
    Ok((stored.manifest, reached))
}

/// The number of change log files that are downloaded concurrently, and the buffer size for each.
pub(super) const MAX_CONCURRENT_DOWNLOADS: usize = 8;
const DOWNLOAD_BUFFER_BYTES: usize = 1 << 20;

/// Downloads and decrypts change log files into the staging directory, because the rewrite reads them twice.
async fn download_log_files(
    store: &Arc<dyn ObjectStore>,
    files: Vec<Path>,
    keys: &Identities,
    staging: &Arc<dyn ObjectStore>,
) -> Result<Vec<Path>, FetchError> {
    if !files.is_empty() {
        info!(files = files.len(), "fetching the change log");
    }
    let bring = async |(number, from): (usize, Path)| {
        let to = Path::from(LOG_DIR).join(number.to_string());
        let written = |error| FetchError::Write(to.to_string(), error);
        let mut writer =
            BufWriter::with_capacity(Arc::clone(staging), to.clone(), DOWNLOAD_BUFFER_BYTES);
        let copied = async {
            let read = |why| FetchError::from_unpack_error(&from, why);
            let mut pieces = decrypt_stream(read_chunks(store, &from), keys).await.map_err(read)?;
            while let Some(piece) = pieces.try_next().await.map_err(read)? {
                writer.put(piece).await.map_err(written)?;
            }
            Ok(())
        };
        let copied: Result<(), FetchError> = copied.await;
        snapshot::finish_or_abort(writer, copied).await.map_err(written)??;
        Ok(to)
    };
    stream::iter(files.into_iter().enumerate())
        .map(bring)
        .buffered(MAX_CONCURRENT_DOWNLOADS)
        .try_collect()
        .await
}

/// Fails if the staged database exceeds the backend quota, which would otherwise only show at the first write.
async fn check_quota(
    job: &FetchJob,
    staging: &Arc<dyn ObjectStore>,
    name: &str,
) -> Result<(), FetchError> {
    let Some(quota) = job.quota else {
        return Ok(());
    };
    let written = staging.head(&Path::from(SNAPSHOT_FILE)).await;
    let size = written.map_err(|error| FetchError::Write(SNAPSHOT_FILE.to_owned(), error))?.size;
    if size < quota {
        return Ok(());
    }
    Err(FetchError::Quota { name: name.to_owned(), size, quota })
}

/// Deletes all files in `data_dir`, such as those of an earlier attempt, because `etcdutl` requires an empty directory.
/// A backup is only fetched for a directory in which no member has run.
async fn clear_directory(volume: &Arc<dyn ObjectStore>, data_dir: &str) -> Result<(), FetchError> {
    let folder = Path::from(data_dir);
    let cleared = async {
        let files: Vec<_> = volume.list(Some(&folder)).try_collect().await?;
        for file in files {
            volume.delete(&file.location).await?;
        }
        Ok(())
    };
    let failed = |error| FetchError::Write(data_dir.to_owned(), error);
    cleared.await.map_err(failed)
}

/// Downloads, decrypts and decompresses `from` into the staging directory as `name`. Keeps the file only if `judge`
/// accepts the result of the checksum verification.
pub(super) async fn download_to_staging<T>(
    store: &Arc<dyn ObjectStore>,
    from: &Path,
    keys: &Identities,
    staging: &Arc<dyn ObjectStore>,
    name: &str,
    judge: impl FnOnce(Result<VerifiedSnapshot, SnapshotError>) -> Result<T, FetchError>,
) -> Result<T, FetchError> {
    let written = |error| FetchError::Write(name.to_owned(), error);
    let mut writer = snapshot::multipart_writer(staging, &Path::from(name), 0);
    let copied = async {
        let read = |why| FetchError::from_unpack_error(from, why);
        let mut pieces = unpack_stream(read_chunks(store, from), keys).await.map_err(read)?;
        let (mut check, mut is_first) = (ChecksumVerifier::default(), true);
        while let Some(piece) = pieces.try_next().await.map_err(read)? {
            if std::mem::take(&mut is_first) {
                super::raw_snapshot::check_supported_format(&piece, from)?;
            }
            check.update(&piece);
            writer.put(piece).await.map_err(written)?;
        }
        judge(check.finish())
    };
    let copied = copied.await;
    snapshot::finish_or_abort(writer, copied).await.map_err(written)?
}

/// Rewrites the downloaded snapshot into the one to restore, and deletes the inputs. `log` holds the snapshot's
/// revision and the change log files to replay after it.
pub(super) async fn rewrite_snapshot(
    staging: &Arc<dyn ObjectStore>,
    edit: RewriteOptions,
    name: &str,
    log: Option<(i64, &[Path])>,
) -> Result<(), FetchError> {
    let (from, to) = (Path::from(FETCHED_SNAPSHOT_FILE), Path::from(SNAPSHOT_FILE));
    let log = log.filter(|(_, files)| !files.is_empty());
    let (after, files) = log.unwrap_or_default();
    let later = || replay_log(staging, files, after);
    let later = log.is_some().then_some(&later as &ReplaySource<'_>);
    let changed = async {
        let database = Database::open(staging, &from).await?;
        rewrite_with_replay(&database, later, edit, staging, &to).await
    };
    let written = changed.await;
    let written = written.map_err(|failed| FetchError::Rewrite(name.to_owned(), failed))?;
    info!(
        revision = written.revision,
        "prepared the snapshot; the new cluster starts at this revision"
    );
    for file in [&from].into_iter().chain(files) {
        let deleted = staging.delete(file).await;
        deleted.map_err(|error| FetchError::Write(file.to_string(), error))?;
    }
    Ok(())
}
