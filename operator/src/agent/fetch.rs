//! Fetching a backup for a new cluster.
//!
//! Owns: checking it, making room for it, and having it end and begin at the revisions that are asked for.
//! Always holds: what comes from the store has the checksum that its manifest names, and what is left in the staging
//! folder has the one that `etcdutl` looks for. Nothing in the store is changed, and nothing on the volume goes before
//! what takes its place is there, whole.
//! Deliberately does not know: how a data dir is made of it; etcd's own program does that.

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

/// Why there is nothing to begin with.
#[derive(Debug, thiserror::Error)]
pub enum FetchFailed {
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreFailed),
    /// It does not tell what it has.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// It does not answer, or refuses.
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    /// The secret keys cannot be looked at.
    #[error(transparent)]
    Keys(#[from] KeysUnreadable),
    /// None of them fits.
    #[error("failed to open {0}")]
    Encrypted(String, #[source] Locked),
    /// A file is not as it was packed.
    #[error("failed to unpack {0}")]
    Unpack(String, #[source] UnpackFailed),
    /// There is no such backup.
    #[error("there is no backup {name} of {cluster} in the store{}", told(.others))]
    NotFound {
        /// Its name.
        name: String,
        /// Whose it was to be.
        cluster: String,
        /// Names of some that there are.
        others: Vec<String>,
    },
    /// Several clusters had this name, and each has one.
    #[error(
        "several clusters were called {cluster}, and each has such a backup: {}. Name the cluster whose backup is meant with its UID, as it stands here", list(.found)
    )]
    Several {
        /// The name that they had.
        cluster: String,
        /// The backup of each.
        found: Vec<Stored>,
    },
    /// No backup goes back to a moment, and no log.
    #[error("{} is in no backup of {cluster}{nearest}: there are {}", what(*.to), list(.others))]
    NoMoment {
        /// The moment.
        to: Moment,
        /// Whose it was to be.
        cluster: String,
        /// What there is instead.
        nearest: Nearest,
        /// The newest ones that there are.
        others: Vec<Stored>,
    },
    /// The store lacks an object that the latest state needs.
    #[error(transparent)]
    Incomplete(#[from] Incomplete),
    /// A file of the log cannot be used.
    #[error("failed to read {0}, a part of the log")]
    Log(String, #[source] Unreadable),
    /// etcd does not go back behind a version.
    #[error("backup {} {}: set spec.version to {}", .0, .1, .1.made)]
    Version(String, TooNew),
    /// Only a log knows times.
    #[error("a file says nothing of {0}: name a revision to go back to")]
    NoTimes(Timestamp),
    /// It is no backup of ours, and none of etcd's either.
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// Something else has that name.
    #[error("failed to read the database in {0}")]
    Unreadable(String, #[source] database::Unreadable),
    /// etcd would take no writes.
    #[error(
        "the data of {name} takes {} MiB and the quota is {} MiB: raise spec.options.quotaBackendBytes, or spec.storage.size if that is not set", size >> 20, quota >> 20
    )]
    Quota {
        /// Its name.
        name: String,
        /// Bytes.
        size: u64,
        /// Bytes.
        quota: u64,
    },
    /// Nobody could log in.
    #[error("backup {} {WANTS_CERTIFICATES}", .0)]
    Authentication(String),
    /// It is not what was stored.
    #[error("backup {0} is damaged")]
    Damaged(String, #[source] SnapshotFailed),
    /// It cannot be changed as it was asked for.
    #[error("failed to prepare backup {0}")]
    Rewrite(String, #[source] RewriteFailed),
    /// The etcd that was to read a data dir does not serve.
    #[error("etcd does not serve the data of {0}: `kubectl logs POD -c etcd` says why")]
    NotServed(String, #[source] Box<CallFailed>),
    /// It asks for a login.
    #[error(
        "{0} has etcd's authentication on, so that nobody can have its log read: name its file `member/snap/db` as spec.bootstrap.restore.file, which may lack the last writes"
    )]
    Locked(String),
    /// It served, and broke off.
    #[error("failed to read what is in {0}")]
    NotRead(String, #[source] SnapshotFailed),
    /// The volume or the staging folder does not take it.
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

    /// The same, with the keys that would do.
    pub(super) fn of_backup(self, backup: &Manifest) -> Self {
        let Self::Encrypted(_, why) = self else { return self };
        let keys = backup.recipients.join(" or ");
        Self::Encrypted(format!("backup {} (for {keys})", backup.name), why)
    }
}

/// What is said of a backup with users, for a cluster whose clients have no certificates.
pub(crate) const WANTS_CERTIFICATES: &str = "has etcd's authentication on, and nobody could log in: set spec.tls, so that clients have certificates";

fn told(names: &[String]) -> String {
    match names {
        [] => ": there is none at all".to_owned(),
        names => format!(", but there are {}", names.join(", ")),
    }
}

fn what(moment: Moment) -> String {
    match moment {
        Moment::Revision(revision) => format!("revision {revision}"),
        Moment::Time(time) => format!("what there was at {time}"),
    }
}

/// What comes from the store, where something is to be changed in it.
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

/// Empties the folder of the new member, once all that it needs has come.
async fn make_room(
    job: &FetchJob,
    backup: Manifest,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<Done, FetchFailed> {
    let volume = (context.folder)(&job.volume).map_err(StoreFailed::Unusable)?;
    check_quota(job, staging, &backup.name).await?;
    // The staging folder is on another disk. Only what comes next needs the room, and what is there may be the last copy
    // if this one had not come.
    for dir in [&job.data_dir].into_iter().chain(&job.backed_up) {
        clear(&volume, dir).await?;
    }
    let name = job.named.clone().unwrap_or(backup.name);
    Ok(Done { backup: Manifest { name, ..backup }, pruned: Vec::new() })
}

/// Has a backup of ours in the staging folder, as it was asked for.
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

/// Files of a log that are fetched side by side, and how much of each is in memory.
pub(super) const AT_ONCE: usize = 8;
const PART: usize = 1 << 20;

/// Has files of a log in the staging folder, decrypted: they are read twice.
async fn bring_log(
    store: &Arc<dyn ObjectStore>,
    files: Vec<Path>,
    keys: &Identities,
    staging: &Arc<dyn ObjectStore>,
) -> Result<Vec<Path>, FetchFailed> {
    if !files.is_empty() {
        info!(files = files.len(), "fetching the log");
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

/// A database that is larger than the quota takes no writes, and nobody sees that before the first one.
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

/// What an earlier try has left: etcd's program refuses to write into a folder that has something in it. No
/// member has ever run there, or nobody would fetch anything for it.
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

/// Unpacks a file into the staging folder as `name`, if `judge` accepts what its checksum says.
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

/// Makes the snapshot that is to be restored out of the one that was fetched, and of files of the log that go on from a
/// revision of it.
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
    info!(revision = written.revision, "the new cluster begins there");
    for file in [&from].into_iter().chain(files) {
        let deleted = staging.delete(file).await;
        deleted.map_err(|error| FetchFailed::Write(file.to_string(), error))?;
    }
    Ok(())
}
