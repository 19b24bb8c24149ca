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
    AgentContext, Done, FetchJob, Manifest, Name, SNAPSHOT, StoreFailed, data_dir,
    find::{Found, Nearest, Wanted, find},
    latest::Incomplete,
    log::{LOG, Unreadable, replay},
    packing::{Identities, KeysUnreadable, Locked, UnpackFailed, decrypted, pieces, unpacked},
    plain::{self, Unfit},
    snapshot::{self, Check, Checked, SnapshotFailed},
    store::open,
    stored::{Stored, Unknown, list},
    termination::{Reached, Success},
};
use crate::{
    database::{self, AllLater, Database, Edit, RewriteFailed, rewrite_with},
    etcd::CallFailed,
    moment::Moment,
    version::TooNew,
};

/// An error while fetching a backup for a restore.
#[derive(Debug, thiserror::Error)]
pub enum FetchFailed {
    /// The backup store cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreFailed),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// A read from the store failed or was denied.
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    /// The `age` secret keys cannot be read.
    #[error(transparent)]
    Keys(#[from] KeysUnreadable),
    /// No secret key decrypts the file.
    #[error("failed to decrypt {0}")]
    Encrypted(String, #[source] Locked),
    /// A compressed or encrypted file is corrupt or truncated.
    #[error("failed to decrypt or decompress {0}")]
    Unpack(String, #[source] UnpackFailed),
    /// The store has no backup with the requested name.
    #[error("there is no backup {name} of {cluster} in the store{}", told(.others))]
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
         cluster as NAMESPACE/NAME/UID, as listed", list(.found)
    )]
    Several {
        /// The name that the clusters share.
        cluster: String,
        /// The matching backup of each cluster.
        found: Vec<Stored>,
    },
    /// Neither a backup nor the change log covers the restore target.
    #[error("{} is not covered by any backup of {cluster}{nearest}; available backups: {}", what(*.to), list(.others))]
    NoMoment {
        /// The requested restore target.
        to: Moment,
        /// The cluster whose backups were searched.
        cluster: String,
        /// The nearest revisions that can be restored.
        nearest: Nearest,
        /// The newest backups in the store.
        others: Vec<Stored>,
    },
    /// The store lacks an object that the latest state needs.
    #[error(transparent)]
    Incomplete(#[from] Incomplete),
    /// A change log file is unreadable.
    #[error("failed to read change log file {0}")]
    Log(String, #[source] Unreadable),
    /// The backup was taken by a newer minor version of etcd than the one that would restore it.
    #[error("backup {} {}: set spec.version to {}", .0, .1, .1.made)]
    Version(String, TooNew),
    /// The restore target is a time, but a raw snapshot has no timestamps.
    #[error(
        "cannot restore a snapshot file to {0}, because it has no timestamps: specify a \
         revision instead"
    )]
    NoTimes(Timestamp),
    /// The raw snapshot or data directory is missing or unusable.
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// The file is not a valid etcd database.
    #[error("failed to read the database in {0}")]
    Unreadable(String, #[source] database::Unreadable),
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
    #[error("backup {} {WANTS_CERTIFICATES}", .0)]
    Authentication(String),
    /// The snapshot does not match its checksum.
    #[error("backup {0} is corrupt")]
    Damaged(String, #[source] SnapshotFailed),
    /// Rewriting the snapshot to the requested revisions failed.
    #[error("failed to prepare backup {0}")]
    Rewrite(String, #[source] RewriteFailed),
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
    NotRead(String, #[source] SnapshotFailed),
    /// A write to the member's volume or the staging directory failed.
    #[error("failed to write to {0}")]
    Write(String, #[source] object_store::Error),
}

impl FetchFailed {
    pub(super) fn unpacking(file: &Path, why: UnpackFailed) -> Self {
        match why {
            UnpackFailed::Store(error) => Self::Read(file.to_string(), error),
            UnpackFailed::Locked(why) => Self::Encrypted(file.to_string(), why),
            why => Self::Unpack(file.to_string(), why),
        }
    }

    /// Adds the backup's name and recipients to a decryption error. Other errors are returned unchanged.
    pub(super) fn of_backup(self, backup: &Manifest) -> Self {
        let Self::Encrypted(_, why) = self else { return self };
        let keys = backup.recipients.join(" or ");
        Self::Encrypted(format!("backup {} (recipients: {keys})", backup.name), why)
    }
}

/// Message fragment for restoring a backup with etcd authentication into a cluster without client certificates.
pub(crate) const WANTS_CERTIFICATES: &str = "has etcd authentication enabled, so no client could log in: set spec.tls to give clients \
     certificates";

fn told(names: &[String]) -> String {
    match names {
        [] => ", and the cluster has no other backups".to_owned(),
        names => format!("; available backups: {}", names.join(", ")),
    }
}

fn what(moment: Moment) -> String {
    match moment {
        Moment::Revision(revision) => format!("revision {revision}"),
        Moment::Time(time) => format!("the state at {time}"),
    }
}

/// The staging file name of a downloaded snapshot that still has to be rewritten.
pub(super) const FETCHED: &str = "fetched.db";

pub(super) async fn fetch(job: &FetchJob, context: &AgentContext) -> Result<Success, FetchFailed> {
    let staging = (context.folder)(&job.staging).map_err(StoreFailed::Unusable)?;
    if let Some(cluster) = &job.cluster {
        let (backup, reached) = of_cluster(job, cluster, &staging, context).await?;
        let done = make_room(job, backup, &staging, context).await?;
        return Ok(Success { done, reached: Some(reached) });
    }
    let to = match job.to {
        Some(Moment::Time(time)) => return Err(FetchFailed::NoTimes(time)),
        Some(Moment::Revision(to)) => Some(to),
        None => None,
    };
    let edit = Edit { to, begin_at: job.begin_at, compact: None };
    let backup = match &job.file {
        Some(folder) if job.served_at.is_some() => {
            data_dir::fetch(job, folder, edit, &staging, context).await?
        }
        file => {
            let file = file.as_deref().unwrap_or_default();
            plain::fetch(job, file, edit, &staging, context).await?
        }
    };
    let reached =
        Reached { revision: to.unwrap_or(backup.revision), time: None, skipped: Vec::new() };
    Ok(Success { done: make_room(job, backup, &staging, context).await?, reached: Some(reached) })
}

/// Checks the quota and empties the new member's data directory. Call it only once the snapshot is fully staged.
async fn make_room(
    job: &FetchJob,
    backup: Manifest,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<Done, FetchFailed> {
    let volume = (context.folder)(&job.volume).map_err(StoreFailed::Unusable)?;
    check_quota(job, staging, &backup.name).await?;
    // The staging directory is on another disk, so only `etcdutl` needs the space. Had the download failed, the old
    // data might have been the last copy.
    for dir in [&job.data_dir].into_iter().chain(&job.backed_up) {
        clear(&volume, dir).await?;
    }
    let name = job.named.clone().unwrap_or(backup.name);
    Ok(Done { backup: Manifest { name, ..backup }, pruned: Vec::new() })
}

/// Downloads a backup taken by the operator into the staging directory and rewrites it to the requested revisions.
async fn of_cluster(
    job: &FetchJob,
    cluster: &Name,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<(Manifest, Reached), FetchFailed> {
    let store = open(&job.store, &cluster.folder(job.store.prefix()), context).await?;
    let FetchJob { from, by_name, to, .. } = job;
    let (prefix, reader, through_log) = (job.store.prefix(), Some(job.version), job.through_log);
    let keys = &Identities::read(&job.identities, &*context.folder).await?;
    let wanted = Wanted { from, by_name: *by_name, to: *to, prefix, reader, through_log, keys };
    let found = find(&store, &wanted, cluster).await?;
    let reached = found.reached();
    let Found { stored, log, to, compact, .. } = found;
    let (backup, edit) = (&stored.manifest, Edit { to, begin_at: job.begin_at, compact });
    let readable = job.version.reads_backup_of(&backup.etcd_version);
    readable.map_err(|why| FetchFailed::Version(backup.name.clone(), why))?;
    if backup.authentication == Some(true) && !job.certificates {
        return Err(FetchFailed::Authentication(backup.name.clone()));
    }
    info!(name = backup.name, cluster = backup.cluster, time = %backup.time, to, skipped = ?reached.skipped, "fetching");
    let is_as_stored = |checked: Result<Checked, SnapshotFailed>| {
        let failed = match checked {
            Ok(checked) if checked.sha256 == backup.sha256 => return Ok(()),
            Ok(_) => SnapshotFailed::Damaged,
            Err(failed) => failed,
        };
        Err(FetchFailed::Damaged(backup.name.clone(), failed))
    };
    let is_changed = edit != Edit::default();
    let name = if is_changed { FETCHED } else { SNAPSHOT };
    let copied = copy(&store, &stored.database(), keys, staging, name, is_as_stored).await;
    copied.map_err(|why| why.of_backup(backup))?;
    if is_changed {
        let log = bring_log(&store, log, keys, staging).await?;
        change(staging, edit, &backup.name, Some((backup.revision, &log))).await?;
    }
    Ok((stored.manifest, reached))
}

/// The number of change log files that are downloaded concurrently, and the buffer size for each.
pub(super) const AT_ONCE: usize = 8;
const PART: usize = 1 << 20;

/// Downloads and decrypts change log files into the staging directory, because the rewrite reads them twice.
async fn bring_log(
    store: &Arc<dyn ObjectStore>,
    files: Vec<Path>,
    keys: &Identities,
    staging: &Arc<dyn ObjectStore>,
) -> Result<Vec<Path>, FetchFailed> {
    if !files.is_empty() {
        info!(files = files.len(), "fetching the change log");
    }
    let bring = async |(number, from): (usize, Path)| {
        let to = Path::from(LOG).join(number.to_string());
        let written = |error| FetchFailed::Write(to.to_string(), error);
        let mut writer = BufWriter::with_capacity(Arc::clone(staging), to.clone(), PART);
        let copied = async {
            let read = |why| FetchFailed::unpacking(&from, why);
            let mut pieces = decrypted(pieces(store, &from), keys).await.map_err(read)?;
            while let Some(piece) = pieces.try_next().await.map_err(read)? {
                writer.put(piece).await.map_err(written)?;
            }
            Ok(())
        };
        let copied: Result<(), FetchFailed> = copied.await;
        snapshot::close(writer, copied).await.map_err(written)??;
        Ok(to)
    };
    stream::iter(files.into_iter().enumerate()).map(bring).buffered(AT_ONCE).try_collect().await
}

/// Fails if the staged database exceeds the backend quota, which would otherwise only show at the first write.
async fn check_quota(
    job: &FetchJob,
    staging: &Arc<dyn ObjectStore>,
    name: &str,
) -> Result<(), FetchFailed> {
    let Some(quota) = job.quota else {
        return Ok(());
    };
    let written = staging.head(&Path::from(SNAPSHOT)).await;
    let size = written.map_err(|error| FetchFailed::Write(SNAPSHOT.to_owned(), error))?.size;
    if size < quota {
        return Ok(());
    }
    Err(FetchFailed::Quota { name: name.to_owned(), size, quota })
}

/// Deletes all files in `data_dir`, such as those of an earlier attempt, because `etcdutl` requires an empty directory.
/// A backup is only fetched for a directory in which no member has run.
async fn clear(volume: &Arc<dyn ObjectStore>, data_dir: &str) -> Result<(), FetchFailed> {
    let folder = Path::from(data_dir);
    let cleared = async {
        let files: Vec<_> = volume.list(Some(&folder)).try_collect().await?;
        for file in files {
            volume.delete(&file.location).await?;
        }
        Ok(())
    };
    let failed = |error| FetchFailed::Write(data_dir.to_owned(), error);
    cleared.await.map_err(failed)
}

/// Downloads, decrypts and decompresses `from` into the staging directory as `name`. Keeps the file only if `judge`
/// accepts the result of the checksum verification.
pub(super) async fn copy<T>(
    store: &Arc<dyn ObjectStore>,
    from: &Path,
    keys: &Identities,
    staging: &Arc<dyn ObjectStore>,
    name: &str,
    judge: impl FnOnce(Result<Checked, SnapshotFailed>) -> Result<T, FetchFailed>,
) -> Result<T, FetchFailed> {
    let written = |error| FetchFailed::Write(name.to_owned(), error);
    let mut writer = snapshot::writer(staging, &Path::from(name), 0);
    let copied = async {
        let read = |why| FetchFailed::unpacking(from, why);
        let mut pieces = unpacked(pieces(store, from), keys).await.map_err(read)?;
        let (mut check, mut is_first) = (Check::default(), true);
        while let Some(piece) = pieces.try_next().await.map_err(read)? {
            if std::mem::take(&mut is_first) {
                super::plain::is_not_packed(&piece, from)?;
            }
            check.see(&piece);
            writer.put(piece).await.map_err(written)?;
        }
        judge(check.end())
    };
    let copied = copied.await;
    snapshot::close(writer, copied).await.map_err(written)?
}

/// Rewrites the downloaded snapshot into the one to restore, and deletes the inputs. `log` holds the snapshot's
/// revision and the change log files to replay after it.
pub(super) async fn change(
    staging: &Arc<dyn ObjectStore>,
    edit: Edit,
    name: &str,
    log: Option<(i64, &[Path])>,
) -> Result<(), FetchFailed> {
    let (from, to) = (Path::from(FETCHED), Path::from(SNAPSHOT));
    let log = log.filter(|(_, files)| !files.is_empty());
    let (after, files) = log.unwrap_or_default();
    let later = || replay(staging, files, after);
    let later = log.is_some().then_some(&later as &AllLater<'_>);
    let changed = async {
        let database = Database::open(staging, &from).await?;
        rewrite_with(&database, later, edit, staging, &to).await
    };
    let written = changed.await;
    let written = written.map_err(|failed| FetchFailed::Rewrite(name.to_owned(), failed))?;
    info!(
        revision = written.revision,
        "prepared the snapshot; the new cluster starts at this revision"
    );
    for file in [&from].into_iter().chain(files) {
        let deleted = staging.delete(file).await;
        deleted.map_err(|error| FetchFailed::Write(file.to_string(), error))?;
    }
    Ok(())
}
