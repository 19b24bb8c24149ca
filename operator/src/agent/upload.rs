//! Uploads a backup's snapshot and manifest to the store.
//!
//! Invariants: an incomplete file never appears under its final name.

use std::sync::Arc;

use futures::TryStreamExt;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload, path::Path};

use super::{
    BackupManifest,
    backup_error::BackupError,
    manifest::{MANIFEST_SUFFIX, replace_suffix},
    packing::CompressingEncryptor,
    snapshot,
};

/// Uploads the snapshot `file` from `staging` to `manifest.path` in `store`, then verifies the stored size. `packer`
/// compresses and encrypts the data on the way, if so configured.
pub(super) async fn upload_snapshot(
    staging: &Arc<dyn ObjectStore>,
    file: &Path,
    mut packer: CompressingEncryptor,
    store: &Arc<dyn ObjectStore>,
    manifest: &BackupManifest,
) -> Result<(), BackupError> {
    let failed = |error| BackupError::Upload(manifest.path.clone(), error);
    let path = snapshot_path(manifest)?;
    let mut writer = snapshot::multipart_writer(store, &path, manifest.size);
    let copied = async {
        let mut chunks = staging.get(file).await.map_err(failed)?.into_stream();
        let mut sent = 0;
        while let Some(chunk) = chunks.try_next().await.map_err(failed)? {
            let packed = packer.pack_chunk(&chunk)?;
            // The writer would buffer every empty chunk until its part is full.
            if !packed.is_empty() {
                sent += packed.len() as u64;
                writer.put(packed.into()).await.map_err(failed)?;
            }
        }
        let rest = packer.finish()?;
        if !rest.is_empty() {
            sent += rest.len() as u64;
            writer.put(rest.into()).await.map_err(failed)?;
        }
        Ok(sent)
    };
    let copied: Result<u64, BackupError> = copied.await;
    let sent = snapshot::finish_or_abort_upload(writer, copied).await.map_err(failed)??;
    let found = store.head(&path).await.map_err(failed)?.size;
    if found != sent {
        return Err(BackupError::Cut { path: manifest.path.clone(), found, sent });
    }
    Ok(())
}

/// Returns the snapshot's path in the store. `manifest.path` is already percent-encoded, so it is not encoded again.
fn snapshot_path(manifest: &BackupManifest) -> Result<Path, BackupError> {
    let path = Path::parse(&manifest.path);
    path.map_err(|error| BackupError::Upload(manifest.path.clone(), error.into()))
}

/// Uploads the manifest. The backup counts as complete from then on.
pub(super) async fn upload_manifest(
    store: &Arc<dyn ObjectStore>,
    manifest: &BackupManifest,
) -> Result<(), BackupError> {
    let path =
        replace_suffix(&snapshot_path(manifest)?, manifest.snapshot_suffix(), MANIFEST_SUFFIX);
    let text = serde_json::to_vec_pretty(manifest).unwrap_or_default();
    let stored = store.put(&path, PutPayload::from(text)).await;
    stored.map_err(|error| BackupError::Upload(path.to_string(), error))?;
    Ok(())
}
