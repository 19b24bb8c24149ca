//! Prepares a restore: downloads and verifies a backup, adjusts its revisions as requested, and frees space on the
//! member's volume. `etcdutl` then builds the data directory from the prepared snapshot.
//!
//! Invariants: the download must match the checksum in the backup's manifest. The prepared snapshot ends with the
//! checksum that `etcdutl` expects. Nothing is written to the backup store. Nothing on
//! the volume is deleted until the prepared snapshot is complete.

use std::sync::Arc;

use futures::TryStreamExt;
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use tracing::info;

use super::{
    AgentContext, AgentOutcome, BackupManifest, ClusterPathInStore, FetchJob, SNAPSHOT_FILE,
    StoreError, data_dir,
    fetch_error::BackupFetchError,
    find::{BackupQuery, select_backup},
    packing::DecryptionKeys,
    protocol::{AgentSuccessMessage, RestoredRevisionAndTime},
    raw_snapshot,
    restore_marker::check_state_is_not_discarded,
    selection::BackupAndLogToRestore,
    snapshot::{SnapshotError, VerifiedSnapshot},
    staging::{FETCHED_SNAPSHOT_FILE, download_log_files, download_to_staging, rewrite_snapshot},
    store::open_store,
};
use crate::{api::restore_target::RestoreTarget, database::RewriteOptions};

pub(super) async fn fetch_and_prepare_restore(
    job: &FetchJob,
    context: &AgentContext,
) -> Result<AgentSuccessMessage, BackupFetchError> {
    let staging = (context.folder)(&job.staging).map_err(StoreError::Unusable)?;
    if let Some(cluster) = &job.cluster {
        let (backup, reached) = fetch_cluster_backup(job, cluster, &staging, context).await?;
        let done = check_db_fits_quota_then_clear_data_dirs(job, backup, &staging, context).await?;
        return Ok(AgentSuccessMessage { done, reached: Some(reached) });
    }
    let to = match job.to {
        Some(RestoreTarget::Time(time)) => return Err(BackupFetchError::NoTimes(time)),
        Some(RestoreTarget::Revision(to)) => Some(to),
        None => None,
    };
    let edit = RewriteOptions { to, begin_at: job.begin_at, compact: None };
    let backup = match &job.file {
        Some(folder) if job.served_at.is_some() => {
            data_dir::stage_snapshot_from_sidecar_etcd(job, folder, edit, &staging, context).await?
        }
        file => {
            let file = file.as_deref().unwrap_or_default();
            raw_snapshot::fetch_raw_snapshot(job, file, edit, &staging, context).await?
        }
    };
    let revision = to.unwrap_or(backup.revision);
    let done = check_db_fits_quota_then_clear_data_dirs(job, backup, &staging, context).await?;
    let reached = RestoredRevisionAndTime { revision, time: None, skipped: Vec::new() };
    Ok(AgentSuccessMessage { done, reached: Some(reached) })
}

/// Checks that the snapshot fits the backend quota, then empties the new member's data directory. Call this only once
/// the snapshot is complete in `staging`: until then, the old data on the volume may be the only usable copy.
async fn check_db_fits_quota_then_clear_data_dirs(
    job: &FetchJob,
    backup: BackupManifest,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<AgentOutcome, BackupFetchError> {
    let volume = (context.folder)(&job.volume).map_err(StoreError::Unusable)?;
    check_database_fits_quota(job, staging, &backup.name).await?;
    // The staging directory is on another disk, so only `etcdutl` needs the space. Had the download failed, the old
    // data might have been the last copy.
    for dir in [&job.data_dir].into_iter().chain(&job.backed_up) {
        clear_directory(&volume, dir).await?;
    }
    let name = job.named.clone().unwrap_or(backup.name);
    Ok(AgentOutcome { backup: BackupManifest { name, ..backup }, pruned: Vec::new() })
}

/// Downloads a backup of `cluster` into `staging`, and prepares it for the restore.
///
/// If `job.to` is set, the data is rolled forward or back to that target. If `job.begin_at` is set, the restored
/// cluster will start at that revision.
async fn fetch_cluster_backup(
    job: &FetchJob,
    cluster: &ClusterPathInStore,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<(BackupManifest, RestoredRevisionAndTime), BackupFetchError> {
    let folder = cluster.directory_in_store(job.store.prefix());
    let store = open_store(&job.store, &folder, context).await?;
    let FetchJob { from, by_name, to, .. } = job;
    let (prefix, reader, through_log) = (job.store.prefix(), Some(job.version), job.through_log);
    let keys = &DecryptionKeys::load(&job.identities, &*context.folder).await?;
    let query = BackupQuery { from, by_name: *by_name, to: *to, prefix, reader, through_log, keys };
    let found = select_backup(&store, &query, cluster).await?;
    check_state_is_not_discarded(job, &found)?;
    let reached = found.restored_revision_and_time();
    let BackupAndLogToRestore { stored, log, to, compact, .. } = found;
    let (backup, edit) = (&stored.manifest, RewriteOptions { to, begin_at: job.begin_at, compact });
    let readable = job.version.check_can_restore(&backup.etcd_version);
    readable.map_err(|why| BackupFetchError::Version(backup.name.clone(), why))?;
    if backup.authentication == Some(true) && !job.certificates {
        return Err(BackupFetchError::Authentication(backup.name.clone()));
    }
    info!(name = backup.name, cluster = backup.cluster, time = %backup.time, to_revision = to,
        skipped_backups = %reached.skipped.join(","), "fetching the backup");
    let verify = |checked: Result<VerifiedSnapshot, SnapshotError>| {
        let failed = match checked {
            Ok(checked) if checked.sha256 == backup.sha256 => return Ok(()),
            Ok(_) => SnapshotError::Damaged,
            Err(failed) => failed,
        };
        Err(BackupFetchError::Damaged(backup.name.clone(), failed))
    };
    let is_changed = edit != RewriteOptions::default();
    let name = if is_changed { FETCHED_SNAPSHOT_FILE } else { SNAPSHOT_FILE };
    let path = stored.snapshot_path();
    let copied = download_to_staging(&store, &path, keys, staging, name, verify).await;
    copied.map_err(|why| why.with_backup_name_and_recipients(backup))?;
    if is_changed {
        let log = download_log_files(&store, log, keys, staging).await?;
        rewrite_snapshot(staging, edit, &backup.name, Some((backup.revision, &log))).await?;
    }
    Ok((stored.manifest, reached))
}

/// Fails if the downloaded database is at least as large as etcd's backend quota. Without this check, the restore would
/// succeed, and etcd would notice the problem only at the first write.
async fn check_database_fits_quota(
    job: &FetchJob,
    staging: &Arc<dyn ObjectStore>,
    name: &str,
) -> Result<(), BackupFetchError> {
    let Some(quota) = job.quota else { return Ok(()) };
    let written = staging.head(&Path::from(SNAPSHOT_FILE)).await;
    let size =
        written.map_err(|error| BackupFetchError::Write(SNAPSHOT_FILE.to_owned(), error))?.size;
    if size < quota {
        return Ok(());
    }
    Err(BackupFetchError::Quota { name: name.to_owned(), size, quota })
}

/// Deletes all files in `data_dir`, because `etcdutl` restores only into an empty directory. To avoid data loss, the
/// caller must make sure that no member has ever run in `data_dir`, or that its data is backed up.
async fn clear_directory(
    volume: &Arc<dyn ObjectStore>,
    data_dir: &str,
) -> Result<(), BackupFetchError> {
    let folder = Path::from(data_dir);
    let cleared = async {
        let files: Vec<_> = volume.list(Some(&folder)).try_collect().await?;
        for file in files {
            volume.delete(&file.location).await?;
        }
        Ok(())
    };
    cleared.await.map_err(|error| BackupFetchError::Write(data_dir.to_owned(), error))
}
