//! Restores from the data directory of a stopped member, in three steps. A backup agent copies the directory. A sidecar
//! etcd starts on the copy and replays its WAL (see `resources/backup/agent_pod`). A second agent then takes a
//! snapshot from the sidecar.
//!
//! Invariants: the original directory is never modified. If it changes while being copied, the restore fails.

use std::{sync::Arc, time::Duration};

use futures::TryStreamExt;
use jiff::Timestamp;
use object_store::{ObjectMeta, ObjectStore, path::Path};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::{
    AgentContext, AgentOutcome, BackupManifest, COPIED_DATA_DIR_NAME, CopyDataDirJob, FetchJob,
    StoreError,
    fetch_error::{BackupFetchError, RawSnapshotError},
    manifest::PLAIN_SNAPSHOT_MANIFEST_VERSION,
    packing::DecryptionKeys,
    raw_snapshot::{
        DownloadedDatabaseInfo, candidate_store_paths, list_files_in_folder_or_ancestor,
        validate_and_rewrite_database,
    },
    snapshot,
    staging::{FETCHED_SNAPSHOT_FILE, download_to_staging as copy_file},
    store::open_store,
};
use crate::{
    database::RewriteOptions,
    etcd::{EtcdCallError, MemberClient},
};

/// The `member` subdirectory of an etcd data directory. Its presence identifies a data directory.
const ETCD_MEMBER_SUBDIR: &str = "member";

/// The maximum wait for the sidecar etcd to serve. Replaying a WAL of several gigabytes is slow.
const ETCD_SIDECAR_STARTUP_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(500);

pub(super) async fn copy_data_dir_to_staging(
    job: &CopyDataDirJob,
    context: &AgentContext,
) -> Result<AgentOutcome, BackupFetchError> {
    let staging = (context.folder)(&job.staging).map_err(StoreError::Unusable)?;
    let candidates = candidate_store_paths(&job.store, &job.folder);
    let store = open_store(&job.store, &candidates[0], context).await?;
    let (folder, files) = find_data_dir(&store, &candidates).await?;
    info!(%folder, files = files.len(), "copying the data directory");
    for file in &files {
        let below = file.location.prefix_match(&folder).into_iter().flatten();
        let to: Path = [COPIED_DATA_DIR_NAME.into()].into_iter().chain(below).collect();
        let keys = DecryptionKeys::default();
        copy_file(&store, &file.location, &keys, &staging, to.as_ref(), |_| Ok(())).await?;
    }
    if list_data_dir_files(&store, &folder).await? != files {
        return Err(RawSnapshotError::InUse(folder.to_string()).into());
    }
    let format = PLAIN_SNAPSHOT_MANIFEST_VERSION;
    let backup = BackupManifest { format, name: job.folder.clone(), ..BackupManifest::default() };
    Ok(AgentOutcome { backup, pruned: Vec::new() })
}

async fn find_data_dir(
    store: &Arc<dyn ObjectStore>,
    candidates: &[Path],
) -> Result<(Path, Vec<ObjectMeta>), BackupFetchError> {
    for folder in candidates {
        let files = list_data_dir_files(store, folder).await?;
        if !files.is_empty() {
            return Ok((folder.clone(), files));
        }
    }
    let nearby = list_files_in_folder_or_ancestor(store, &candidates[0]).await;
    Err(RawSnapshotError::NoDataDir { folder: candidates[0].to_string(), nearby }.into())
}

async fn list_data_dir_files(
    store: &Arc<dyn ObjectStore>,
    folder: &Path,
) -> Result<Vec<ObjectMeta>, BackupFetchError> {
    let folder = folder.clone().join(ETCD_MEMBER_SUBDIR);
    let files = store.list(Some(&folder)).try_collect::<Vec<_>>().await;
    let mut files = files.map_err(|error| BackupFetchError::Read(folder.to_string(), error))?;
    files.sort_by(|one, other| one.location.cmp(&other.location));
    Ok(files)
}

/// Creates a snapshot of the etcd data directory `data_dir` in the store `staging`. A sidecar etcd starts on a copy of
/// the directory, replays its WAL and serves the snapshot. This function downloads the snapshot and applies
/// `rewrite_options` to it, such as the revision at which the restored cluster starts.
pub(super) async fn stage_snapshot_from_sidecar_etcd(
    job: &FetchJob,
    data_dir: &str,
    rewrite_options: RewriteOptions,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<BackupManifest, BackupFetchError> {
    let (name, port) = (data_dir.trim().to_owned(), job.served_at.unwrap_or_default());
    let until = Instant::now() + ETCD_SIDECAR_STARTUP_TIMEOUT;
    let mut client = loop {
        let attempt = async {
            let client = context.etcd.dial("127.0.0.1", port).await;
            let client = client.map_err(|error| EtcdCallError::Unreachable(error.into()))?;
            MemberClient::new(client.clone()).linearizable_revision().await?;
            Ok::<_, EtcdCallError>(client)
        };
        match attempt.await {
            Ok(client) => break client,
            Err(EtcdCallError::WantsLogin) => return Err(BackupFetchError::Locked(name)),
            Err(failed) if Instant::now() >= until => {
                return Err(BackupFetchError::NotServed(name, Box::new(failed)));
            }
            Err(_) => sleep(CONNECT_RETRY_DELAY).await,
        }
    };
    let read =
        snapshot::download_snapshot(&mut client, staging, &Path::from(FETCHED_SNAPSHOT_FILE)).await;
    let read = read.map_err(|failed| BackupFetchError::NotRead(name.clone(), failed))?;
    let found = DownloadedDatabaseInfo {
        path: name.clone(),
        name,
        size: read.size,
        modified: Timestamp::UNIX_EPOCH,
        sha256: read.sha256,
    };
    validate_and_rewrite_database(job, found, rewrite_options, staging).await
}
