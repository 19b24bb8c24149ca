//! Snapshots that etcd's own tools have made.
//!
//! Owns: finding one by its path, and finding out what it has.
//! Always holds: it needs nothing beside it. One with a checksum has to have the right one; the file `db` of a member has
//! none, and is read from its first row to its last before a cluster begins with it.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, path::Path, path::PathPart};
use tracing::info;

use super::{
    AgentContext, FetchJob, Manifest,
    fetch::{FETCHED, FetchFailed, change, copy},
    manifest::FORMAT,
    packing::Identities,
    snapshot::{self, Checked, SnapshotFailed},
    store::open,
};
use crate::{
    api::Store,
    database::{Database, Edit, Summary, hash},
    version::EtcdVersion,
};

/// Why a file is not one to begin with.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// There is none.
    #[error("there is no file {file} in the store{}", beside(.others))]
    NotFound {
        /// Where it was to be.
        file: String,
        /// What there is in that folder.
        others: Vec<String>,
    },
    /// It is in use.
    #[error(
        "a member writes to {0}: end it first, or save a snapshot with `etcdctl snapshot save`"
    )]
    InUse(String),
    /// It is no data dir.
    #[error("there is no data dir {folder} on the volume{}: name the folder that has `member` in it", beside(.others))]
    NoDataDir {
        /// Where it was to be.
        folder: String,
        /// What there is in that folder.
        others: Vec<String>,
    },
    /// There is nothing in it.
    #[error("{0} is empty")]
    Empty(String),
    /// Somebody has packed it.
    #[error("{file} is packed with {with}: unpack it, and store the snapshot itself")]
    Packed {
        /// Where it is.
        file: String,
        /// The program.
        with: &'static str,
    },
    /// etcd does not go back behind a minor release. The file names no patch.
    #[error(
        "{file} is of etcd {made}, which {wanted} cannot read: set spec.version to a release of {made}"
    )]
    Version {
        /// Where it is.
        file: String,
        /// The minor release that it was made by.
        made: String,
        /// Version that is to read it.
        wanted: EtcdVersion,
    },
}

fn beside(names: &[String]) -> String {
    match names {
        [] => ", and nothing beside it".to_owned(),
        names => format!(", but there are {}", names.join(", ")),
    }
}

/// Names that are told where the right one is not there.
const TOLD: usize = 5;

/// How files begin that are packed otherwise than with zstd and age.
const PACKED: [(&[u8], &str); 7] = [
    (b"\x50\x2a\x4d\x18", "pzstd"),
    (b"\x1f\x8b", "gzip"),
    (b"-----BEG", "ASCII armor"),
    (b"\xfd7zXZ", "xz"),
    (b"BZh", "bzip2"),
    (b"PK\x03\x04", "zip"),
    (b"\x04\x22\x4d\x18", "lz4"),
];

/// Has the snapshot in the staging folder, as it was asked for.
pub(super) async fn fetch(
    job: &FetchJob,
    file: &str,
    edit: Edit,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<Manifest, FetchFailed> {
    let paths = paths(&job.store, file);
    let folder: Path = paths[0].parts().take(paths[0].parts().count().saturating_sub(1)).collect();
    let store = open(&job.store, &folder, context).await?;
    let found = find(&store, &paths, &folder).await?;
    info!(file = %found.location, bytes = found.size, "fetching");
    let begins = beginning(&store, &found).await?;
    let path = &found.location;
    let keys = Identities::read(&job.identities, &*context.folder).await?;
    let checked = copy(&store, path, &keys, staging, FETCHED, |it| checksum(it, path)).await?;
    if checked.is_none() && begins != beginning(&store, &found).await? {
        return Err(Unfit::InUse(found.location.to_string()).into());
    }
    let found = Found {
        name: file.trim().to_owned(),
        path: found.location.to_string(),
        size: found.size,
        modified: Timestamp::from_second(found.last_modified.timestamp()).unwrap_or_default(),
        sha256: checked.map(|it| it.sha256).unwrap_or_default(),
    };
    examine(job, found, edit, staging).await
}

/// A database in the staging folder, of nobody whom we know.
pub(super) struct Found {
    /// As the user calls it.
    pub(super) name: String,
    pub(super) path: String,
    pub(super) size: u64,
    pub(super) modified: Timestamp,
    pub(super) sha256: String,
}

/// Finds out what it has, and makes the snapshot of it that is to be restored.
pub(super) async fn examine(
    job: &FetchJob,
    found: Found,
    edit: Edit,
    staging: &Arc<dyn ObjectStore>,
) -> Result<Manifest, FetchFailed> {
    let Found { name, path, size, modified, sha256 } = found;
    let unreadable = |failed| FetchFailed::Unreadable(name.clone(), failed);
    let database = Database::open(staging, &Path::from(FETCHED)).await.map_err(unreadable)?;
    let summary = Summary::read(&database).await.map_err(unreadable)?;
    let keys = hash(&database).await.map_err(unreadable)?;
    let backup = Manifest {
        format: FORMAT,
        name: name.clone(),
        cluster: String::new(),
        time: modified,
        scheduled: false,
        revision: keys.revision,
        compact_revision: keys.compact_revision,
        hash: keys.hash,
        size,
        sha256,
        etcd_version: summary.version.unwrap_or_default(),
        authentication: Some(summary.authentication),
        history: None,
        path,
        compressed: false,
        recipients: Vec::new(),
    };
    if let Err(why) = job.version.reads_backup_of(&backup.etcd_version) {
        let EtcdVersion { major, minor, .. } = why.made;
        let made = format!("{major}.{minor}");
        return Err(Unfit::Version { file: name, made, wanted: job.version }.into());
    }
    if summary.authentication && !job.certificates {
        return Err(FetchFailed::Authentication(name));
    }
    change(staging, edit, &name, None).await?;
    Ok(backup)
}

/// Where it may be: below the store's own folder, or, as people copy it from elsewhere, with that folder before it.
pub(super) fn paths(store: &Store, file: &str) -> Vec<Path> {
    let file = file.trim();
    let file = file.strip_prefix(&store.url("")).unwrap_or(file);
    let (prefix, own) = (parts(store.prefix()), parts(file));
    let below = prefix.into_iter().chain(own.iter().cloned()).collect();
    let mut paths = vec![below, own.into_iter().collect()];
    paths.dedup();
    paths
}

/// The text that a user wrote, where it can be part of a path.
fn parts(text: &str) -> Vec<PathPart<'_>> {
    let parts = text.split('/').filter(|it| !it.is_empty() && *it != ".");
    parts.map(|it| PathPart::parse(it).unwrap_or_else(|_| PathPart::from(it))).collect()
}

async fn find(
    store: &Arc<dyn ObjectStore>,
    paths: &[Path],
    folder: &Path,
) -> Result<ObjectMeta, FetchFailed> {
    for path in paths {
        match store.head(path).await {
            Ok(found) if found.size == 0 => return Err(Unfit::Empty(path.to_string()).into()),
            Ok(found) => {
                let failed = |error| FetchFailed::Read(path.to_string(), error);
                let begins = store.get_range(path, 0..found.size.min(8)).await.map_err(failed)?;
                return is_not_packed(&begins, path).map(|()| found);
            }
            Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(FetchFailed::Read(path.to_string(), error)),
        }
    }
    let others = nearest(store, folder).await;
    Err(Unfit::NotFound { file: paths[0].to_string(), others }.into())
}

/// Names what a file that begins so was packed with, where that is nothing that is unpacked here.
pub(super) fn is_not_packed(begins: &[u8], file: &Path) -> Result<(), FetchFailed> {
    let packed = PACKED.iter().find(|(with, _)| begins.starts_with(with));
    packed.map_or(Ok(()), |(_, with)| Err(Unfit::Packed { file: file.to_string(), with }.into()))
}

/// The part of a database that each write changes: its first two pages.
async fn beginning(
    store: &Arc<dyn ObjectStore>,
    found: &ObjectMeta,
) -> Result<bytes::Bytes, FetchFailed> {
    const LARGEST_PAGES: u64 = 128 << 10;
    let read = store.get_range(&found.location, 0..found.size.min(LARGEST_PAGES)).await;
    read.map_err(|error| FetchFailed::Read(found.location.to_string(), error))
}

/// Some files in a folder, or in the nearest one above that has any.
pub(super) async fn nearest(store: &Arc<dyn ObjectStore>, folder: &Path) -> Vec<String> {
    let parts: Vec<PathPart<'_>> = folder.parts().collect();
    for depth in (0..=parts.len()).rev() {
        let above: Path = parts[..depth].iter().cloned().collect();
        let files = store.list(Some(&above)).take(TOLD);
        let files: Result<Vec<ObjectMeta>, _> = files.try_collect().await;
        let files = files.unwrap_or_default();
        if !files.is_empty() {
            return files.iter().map(|it| it.location.to_string()).collect();
        }
    }
    Vec::new()
}

/// What its checksum is, if it has one.
fn checksum(
    checked: Result<Checked, SnapshotFailed>,
    path: &Path,
) -> Result<Option<Checked>, FetchFailed> {
    match checked {
        Ok(checked) => Ok(Some(checked)),
        // A member's own file: pages, and nothing behind them.
        Err(SnapshotFailed::Incomplete(size)) if size > 0 && size % snapshot::PAGE == 0 => Ok(None),
        Err(failed) => Err(FetchFailed::Damaged(path.to_string(), failed)),
    }
}
