//! Lists and reads a cluster's backups in a store. Clusters that had the same name are kept apart by UID.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::RangeInclusive,
    sync::Arc,
};

use chrono::{DateTime, Utc};
use futures::TryStreamExt;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, path::Path};
use tracing::warn;

use super::{
    BackupManifest, ClusterPathInStore,
    log::{LogFileRange, LogFileRangeAndPath, RevisionHistoryId},
    manifest::{
        COMPRESSED_OR_ENCRYPTED_MANIFEST_VERSION, MANIFEST_SUFFIX, path_may_match_backup_name,
        replace_suffix,
    },
    store::is_access_denied,
};
use crate::{
    error::error_chain_to_string,
    restorable::{RestorableRevisions, RevisionsInBackupsAndVolumes},
};

pub(super) const MAX_LISTED_BACKUPS: usize = 5;

/// An error while listing the backups in a store or reading a manifest.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CatalogError {
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    #[error(
        "the store's credentials are not allowed to list the backups. Grant s3:ListBucket on S3, \
         storage.objects.list on GCS, or list access on Azure. The error was"
    )]
    NotListed(#[source] object_store::Error),
    #[error("failed to parse backup manifest {0}")]
    Damaged(String, #[source] serde_json::Error),
    #[error(
        "a backup has format version {format}, but this release supports only up to version \
         {COMPRESSED_OR_ENCRYPTED_MANIFEST_VERSION}. Use a newer operator. The backup's manifest \
         is {name}"
    )]
    Format {
        /// The path of the manifest.
        name: String,
        format: u32,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StoredBackup {
    pub manifest: BackupManifest,
    pub(super) file: Path,
}

impl StoredBackup {
    /// Returns the path of the snapshot file. It is derived from where the manifest file was found in the store, not
    /// from the path recorded in the manifest (`manifest.path`).
    pub(super) fn snapshot_path(&self) -> Path {
        replace_suffix(&self.file, MANIFEST_SUFFIX, self.manifest.snapshot_suffix())
    }
}

pub(super) fn history_id_of(backup: &StoredBackup) -> Option<RevisionHistoryId> {
    backup.manifest.history.as_ref()?.parse().ok()
}

impl fmt::Display for StoredBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BackupManifest { name, cluster, time, revision, .. } = &self.manifest;
        write!(f, "\"{name}\" taken at {time} from cluster {cluster} at revision {revision}")
    }
}

pub(super) fn format_backup_list(backups: &[StoredBackup]) -> String {
    let listed: Vec<String> =
        backups.iter().take(MAX_LISTED_BACKUPS).map(StoredBackup::to_string).collect();
    let rest = backups.len().saturating_sub(MAX_LISTED_BACKUPS);
    let more = if rest > 0 { format!("; and {rest} more") } else { String::new() };
    format!("{}{more}", listed.join("; "))
}

/// Lists a cluster's backup and change log files. If `cluster` has no UID, includes every cluster with that name.
pub(super) async fn list_cluster_files(
    store: &Arc<dyn ObjectStore>,
    cluster: &ClusterPathInStore,
    prefix: &str,
) -> Result<Vec<ObjectMeta>, CatalogError> {
    let mut found = Vec::new();
    for folder in cluster.current_and_legacy_backup_dirs(prefix) {
        let depth = folder.parts().count() + if cluster.uid.is_some() { 1 } else { 2 };
        let files = store.list(Some(&folder)).try_collect::<Vec<_>>().await;
        let files = files.map_err(|error| match is_access_denied(&error) {
            true => CatalogError::NotListed(error),
            false => CatalogError::Read(folder.to_string(), error),
        })?;
        let is_at_depth = |file: &ObjectMeta| {
            // Log files are two levels deeper, in `log/HISTORY/`.
            let deeper = if is_log_file(&file.location) { 2 } else { 0 };
            file.location.parts().count() == depth + deeper
        };
        found.extend(files.into_iter().filter(is_at_depth));
    }
    Ok(found)
}

/// Returns a cluster's complete backups, and the paths of all its files. A backup is complete if its manifest is valid
/// and its snapshot exists.
pub(super) async fn list_complete_backups_and_files(
    store: &Arc<dyn ObjectStore>,
    cluster: &ClusterPathInStore,
    prefix: &str,
) -> Result<(Vec<StoredBackup>, Vec<Path>), CatalogError> {
    let files = list_cluster_files(store, cluster, prefix).await?;
    let files: Vec<Path> = files.into_iter().map(|it| it.location).collect();
    let present: BTreeSet<&Path> = files.iter().collect();
    let mut backups: Vec<StoredBackup> = Vec::new();
    for file in files.iter().filter(|it| it.as_ref().ends_with(MANIFEST_SUFFIX)) {
        let stored = read_manifest_if_valid(store, file).await?;
        backups.extend(stored.filter(|it| present.contains(&it.snapshot_path())));
    }
    Ok((backups, files))
}

fn is_log_file(file: &Path) -> bool {
    LogFileRange::parse_path(file).is_some()
}

#[derive(Clone, Debug, Default)]
pub(super) struct ClusterBackupFiles {
    /// The manifests of the full backups, newest first.
    pub(super) manifests: Vec<Path>,
    /// The change log files, sorted by first revision. Each restore or quorum recovery starts a separate list.
    pub(super) log: BTreeMap<RevisionHistoryId, Vec<LogFileRangeAndPath>>,
    /// When the store last wrote each file.
    modified: BTreeMap<Path, DateTime<Utc>>,
}

impl ClusterBackupFiles {
    /// Whether the store has the snapshot file of `backup`. In a replicated bucket, the snapshot may arrive hours after
    /// the backup's manifest.
    pub(super) fn has_snapshot(&self, backup: &StoredBackup) -> bool {
        self.modified.contains_key(&backup.snapshot_path())
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.modified.keys()
    }

    pub(super) fn was_uploaded_after(&self, backup: &StoredBackup, other: &StoredBackup) -> bool {
        self.modified.get(&backup.file) > self.modified.get(&other.file)
    }
}

/// Groups the change log files among `files` by `RevisionHistoryId`, and sorts each group by first revision.
pub(super) fn group_log_files_by_history<'a>(
    files: impl IntoIterator<Item = &'a Path>,
) -> BTreeMap<RevisionHistoryId, Vec<LogFileRangeAndPath>> {
    let mut found: BTreeMap<RevisionHistoryId, Vec<LogFileRangeAndPath>> = BTreeMap::new();
    for file in files {
        if let Some((history, span)) = LogFileRange::parse_path(file) {
            found.entry(history).or_default().push((span, file.clone()));
        }
    }
    found.values_mut().for_each(|files| files.sort());
    found
}

/// Returns the revisions that full backups at the revisions `snapshots` and the `log` of the same history can restore,
/// in ascending order.
pub(super) fn restorable_revision_ranges(
    snapshots: Vec<i64>,
    log: &[LogFileRangeAndPath],
) -> Vec<RangeInclusive<i64>> {
    let log = log.iter().map(|(span, _)| (span.first, span.last)).collect();
    let copies = RevisionsInBackupsAndVolumes { snapshots, log, ..Default::default() };
    RestorableRevisions::from_backups_and_volumes(copies).ranges
}

/// Lists the backup files of every past or present cluster with the name in `cluster`, grouped by cluster UID.
pub(super) async fn list_files_by_uid(
    store: &Arc<dyn ObjectStore>,
    cluster: &ClusterPathInStore,
    prefix: &str,
) -> Result<BTreeMap<String, ClusterBackupFiles>, CatalogError> {
    let mut files: BTreeMap<String, BTreeMap<Path, DateTime<Utc>>> = BTreeMap::new();
    for ObjectMeta { location: file, last_modified, .. } in
        list_cluster_files(store, cluster, prefix).await?
    {
        let uid = file.parts().nth_back(if is_log_file(&file) { 3 } else { 1 });
        if let Some(uid) = uid.map(|it| it.as_ref().to_owned()) {
            files.entry(uid).or_default().insert(file, last_modified);
        }
    }
    let of_cluster = |modified: BTreeMap<Path, _>| {
        let log = group_log_files_by_history(modified.keys());
        let manifests = modified.keys().filter(|it| it.as_ref().ends_with(MANIFEST_SUFFIX));
        let mut manifests: Vec<Path> = manifests.cloned().collect();
        // File names start with the timestamp, so this sorts the newest first.
        manifests.sort_by(|one, other| other.filename().cmp(&one.filename()));
        ClusterBackupFiles { manifests, log, modified }
    };
    let found = files.into_iter().map(|(uid, files)| (uid, of_cluster(files)));
    Ok(found.filter(|(_, it)| !it.manifests.is_empty() || !it.log.is_empty()).collect())
}

/// Reads the manifests among `files` that belong to a backup called `name`, preserving their order.
pub(super) async fn find_backups_by_name(
    store: &Arc<dyn ObjectStore>,
    files: &[Path],
    name: &str,
) -> Result<Vec<StoredBackup>, CatalogError> {
    let files: Vec<_> = files.iter().filter(|it| path_may_match_backup_name(it, name)).collect();
    let mut found = Vec::new();
    for file in files {
        let stored = read_manifest(store, file).await?;
        if stored.manifest.name == name {
            found.push(stored);
        }
    }
    Ok(found)
}

pub(super) async fn read_manifest(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<StoredBackup, CatalogError> {
    let failed = |error| CatalogError::Read(file.to_string(), error);
    let text = store.get(file).await.map_err(failed)?.bytes().await.map_err(failed)?;
    let json: serde_json::Value = serde_json::from_slice(&text).unwrap_or_default();
    let format = json["format"].as_u64().and_then(|it| u32::try_from(it).ok());
    if let Some(format) = format.filter(|it| *it > COMPRESSED_OR_ENCRYPTED_MANIFEST_VERSION) {
        return Err(CatalogError::Format { name: file.to_string(), format });
    }
    let manifest: BackupManifest = serde_json::from_slice(&text)
        .map_err(|error| CatalogError::Damaged(file.to_string(), error))?;
    let path = replace_suffix(file, MANIFEST_SUFFIX, manifest.snapshot_suffix()).to_string();
    // Earlier releases recorded a path that differs from the actual location.
    Ok(StoredBackup { manifest: BackupManifest { path, ..manifest }, file: file.clone() })
}

/// Reads the manifest `file`. Returns `None` if it is corrupt or from a later release, so that callers can skip it.
pub(super) async fn read_manifest_if_valid(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<Option<StoredBackup>, CatalogError> {
    match read_manifest(store, file).await {
        Err(why @ (CatalogError::Damaged(..) | CatalogError::Format { .. })) => {
            warn!(error = %error_chain_to_string(&why), "skipping an unreadable backup");
            Ok(None)
        }
        read => read.map(Some),
    }
}
