//! Restores from raw snapshots: files that the user supplies, as opposed to the operator's own backups. A raw snapshot
//! is the output of `etcdctl snapshot save`, or a member's `db` file.
//!
//! Invariants: an `etcdctl` snapshot must match its checksum. A `db` file has no checksum, so it is checked by reading
//! all its rows.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use object_store::{
    ObjectMeta, ObjectStore, ObjectStoreExt,
    path::{Path, PathPart},
};
use tracing::info;

use super::{
    AgentContext, BackupManifest, FetchJob,
    fetch_error::{BackupFetchError, RawSnapshotError},
    manifest::PLAIN_SNAPSHOT_MANIFEST_VERSION,
    packing::{DecryptionKeys, unpack_snapshot_file},
    snapshot::{DATABASE_SIZE_ALIGNMENT_BYTES, SnapshotError, VerifiedSnapshot},
    staging::{FETCHED_SNAPSHOT_FILE, rewrite_snapshot, write_snapshot_to_staging},
    store::open_store,
};
use crate::{
    api::{Store, version::EtcdVersion},
    database::{Database, DatabaseMetadata, RewriteOptions, hash_kv},
};

const MAX_FILES_IN_NOT_FOUND_ERROR: usize = 5;

/// Returns the size limit, in bytes, for decompressing a snapshot. Without a limit, a small compressed file could fill
/// the node's disk.
///
/// The limit is higher than etcd's backend `quota`. A snapshot that exceeds the quota may still fit once the restore
/// has dropped its free pages.
fn unpacked_size_limit(quota: Option<u64>) -> u64 {
    const MIN_UNPACKED_SIZE_LIMIT_BYTES: u64 = 10 << 30;
    quota.unwrap_or_default().saturating_mul(2).max(MIN_UNPACKED_SIZE_LIMIT_BYTES)
}

/// Downloads the user-supplied snapshot `file` into `staging`, and rewrites it for the restore.
pub(super) async fn fetch_raw_snapshot(
    job: &FetchJob,
    file: &str,
    rewrite_options: RewriteOptions,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<BackupManifest, BackupFetchError> {
    let paths = candidate_store_paths(&job.store, file);
    let folder: Path = paths[0].parts().take(paths[0].parts().count().saturating_sub(1)).collect();
    let store = open_store(&job.store, &folder, context).await?;
    let found = find_snapshot_file(&store, &paths, &folder).await?;
    info!(file = %found.location, bytes = found.size, "fetching the snapshot file");
    let header = read_meta_pages(&store, &found).await?;
    let path = &found.location;
    let keys = DecryptionKeys::load(&job.identities, &*context.folder).await?;
    let verify = |checked| allow_missing_checksum(checked, path);
    let limit = unpacked_size_limit(job.quota);
    let chunks = unpack_snapshot_file(&store, &found, &header, &keys, limit).await;
    let chunks = chunks.map_err(|why| BackupFetchError::from_unpack_error(path, why))?;
    let checked =
        write_snapshot_to_staging(chunks, path, staging, FETCHED_SNAPSHOT_FILE, verify).await?;
    if checked.is_none() && header != read_meta_pages(&store, &found).await? {
        return Err(RawSnapshotError::InUse(found.location.to_string()).into());
    }
    let found = DownloadedDatabaseInfo {
        name: file.trim().to_owned(),
        path: found.location.to_string(),
        size: found.size,
        modified: Timestamp::from_second(found.last_modified.timestamp()).unwrap_or_default(),
        sha256: checked.map(|it| it.sha256).unwrap_or_default(),
    };
    validate_and_rewrite_database(job, found, rewrite_options, staging).await
}

/// Metadata of a user-supplied etcd database file. Unlike the operator's own backups, such a file has no manifest.
pub(super) struct DownloadedDatabaseInfo {
    /// The database's path as the user wrote it. Used as the backup's name in messages.
    pub(super) name: String,
    pub(super) path: String,
    pub(super) size: u64,
    pub(super) modified: Timestamp,
    pub(super) sha256: String,
}

/// Checks that the downloaded etcd database in `staging` can be restored, then rewrites it into the snapshot to
/// restore. Returns a backup manifest that describes the database as it was downloaded.
pub(super) async fn validate_and_rewrite_database(
    job: &FetchJob,
    database_info: DownloadedDatabaseInfo,
    rewrite_options: RewriteOptions,
    staging: &Arc<dyn ObjectStore>,
) -> Result<BackupManifest, BackupFetchError> {
    let DownloadedDatabaseInfo { name, path, size, modified, sha256 } = database_info;
    let unreadable = |failed| BackupFetchError::Unreadable(name.clone(), failed);
    let database =
        Database::open(staging, &Path::from(FETCHED_SNAPSHOT_FILE)).await.map_err(unreadable)?;
    let summary = DatabaseMetadata::read(&database).await.map_err(unreadable)?;
    let keys = hash_kv(&database).await.map_err(unreadable)?;
    let backup = BackupManifest {
        format: PLAIN_SNAPSHOT_MANIFEST_VERSION,
        name: name.clone(),
        time: modified,
        revision: keys.revision,
        compact_revision: keys.compact_revision,
        hash: keys.hash,
        size,
        sha256,
        etcd_version: summary.version.unwrap_or_default(),
        authentication: Some(summary.authentication),
        path,
        ..BackupManifest::default()
    };
    if let Err(why) = job.version.check_can_restore(&backup.etcd_version) {
        let EtcdVersion { major, minor, .. } = why.made;
        let made = format!("{major}.{minor}");
        return Err(RawSnapshotError::Version { file: name, made, reader: job.version }.into());
    }
    if summary.authentication && !job.certificates {
        return Err(BackupFetchError::Authentication(name));
    }
    rewrite_snapshot(staging, rewrite_options, &name, None).await?;
    Ok(backup)
}

/// Returns the store paths at which to look for `file`. The first is `PREFIX/file`. The second is `file` alone, in case
/// the user has already included the store's prefix.
pub(super) fn candidate_store_paths(store: &Store, file: &str) -> Vec<Path> {
    let file = file.trim();
    let file = file.strip_prefix(&store.url("")).unwrap_or(file);
    let (prefix, own) = (path_segments(store.prefix()), path_segments(file));
    let below = prefix.into_iter().chain(own.iter().cloned()).collect();
    let mut paths = vec![below, own.into_iter().collect()];
    paths.dedup();
    paths
}

/// Splits a user-supplied path at `/`. Percent-encodes only the segments that are invalid in an `object_store` path.
fn path_segments(text: &str) -> Vec<PathPart<'_>> {
    let parts = text.split('/').filter(|it| !it.is_empty() && *it != ".");
    parts.map(|it| PathPart::parse(it).unwrap_or_else(|_| PathPart::from(it))).collect()
}

async fn find_snapshot_file(
    store: &Arc<dyn ObjectStore>,
    paths: &[Path],
    folder: &Path,
) -> Result<ObjectMeta, BackupFetchError> {
    for path in paths {
        match store.head(path).await {
            Ok(found) if found.size == 0 => {
                return Err(RawSnapshotError::Empty(path.to_string()).into());
            }
            Ok(found) => return Ok(found),
            Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(BackupFetchError::Read(path.to_string(), error)),
        }
    }
    let nearby = list_files_in_folder_or_ancestor(store, folder).await;
    Err(RawSnapshotError::NotFound { file: paths[0].to_string(), nearby }.into())
}

/// Reads the two meta pages of a bbolt database file. Every commit changes one of these pages. If two reads differ, the
/// caller therefore knows that etcd is still writing to the file.
async fn read_meta_pages(
    store: &Arc<dyn ObjectStore>,
    db_file: &ObjectMeta,
) -> Result<bytes::Bytes, BackupFetchError> {
    const MAX_META_PAGES_BYTES: u64 = 128 << 10;
    let read = store.get_range(&db_file.location, 0..db_file.size.min(MAX_META_PAGES_BYTES)).await;
    read.map_err(|error| BackupFetchError::Read(db_file.location.to_string(), error))
}

/// Lists up to `MAX_FILES_IN_NOT_FOUND_ERROR` files under `folder` or its nearest non-empty ancestor, for a "not found" error.
pub(super) async fn list_files_in_folder_or_ancestor(
    store: &Arc<dyn ObjectStore>,
    folder: &Path,
) -> Vec<String> {
    let parts: Vec<PathPart<'_>> = folder.parts().collect();
    for depth in (0..=parts.len()).rev() {
        let above: Path = parts[..depth].iter().cloned().collect();
        let files = store.list(Some(&above)).take(MAX_FILES_IN_NOT_FOUND_ERROR);
        let files = files.try_collect::<Vec<_>>().await.unwrap_or_default();
        if !files.is_empty() {
            return files.iter().map(|it| it.location.to_string()).collect();
        }
    }
    Vec::new()
}

/// Turns a failed checksum verification into `Ok(None)` if the file looks like a member's `db` file. Unlike a snapshot,
/// a `db` file has no checksum.
fn allow_missing_checksum(
    verification: Result<VerifiedSnapshot, SnapshotError>,
    path: &Path,
) -> Result<Option<VerifiedSnapshot>, BackupFetchError> {
    match verification {
        Ok(checked) => Ok(Some(checked)),
        // A member's `db` file consists of whole pages, without a trailing checksum.
        Err(SnapshotError::Incomplete(size))
            if size > 0 && size % DATABASE_SIZE_ALIGNMENT_BYTES == 0 =>
        {
            Ok(None)
        }
        Err(failed) => Err(BackupFetchError::Damaged(path.to_string(), failed)),
    }
}
