//! Prepares the snapshot for a restore: downloads a backup and its change log to a temporary directory and merges them.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use object_store::{ObjectStore, ObjectStoreExt, buffered::BufWriter, path::Path};
use tracing::info;

use super::{
    SNAPSHOT_FILE,
    fetch_error::{BackupFetchError, RawSnapshotError},
    log::{CHANGE_LOG_DIR, StagedLogFile, stream_change_log_for_replay},
    packing::{
        ChunkStream, DecryptionKeys, GZIP_MAGIC, ZIP_MAGIC, decrypt_stream, stream_raw_file,
        unpack_stream,
    },
    snapshot::{self, ChecksumVerifier, SnapshotError, VerifiedSnapshot},
};
use crate::database::{
    Database, ReplayStreamFactory, RewriteOptions, rewrite_and_replay_later_writes,
};

/// The file name of a downloaded snapshot in the staging directory, before it is rewritten for the restore.
pub(super) const FETCHED_SNAPSHOT_FILE: &str = "fetched.db";

/// The magic bytes and names of file formats that cannot be restored.
///
/// A file is checked against this list after it has been unpacked. The gzip and zip entries thus match only nested
/// archives, such as a gzip file inside a zip file.
const UNSUPPORTED_FILE_FORMATS: [(&[u8], &str); 8] = [
    (b"\x50\x2a\x4d\x18", "pzstd"),
    (GZIP_MAGIC, "`nested gzip`"),
    (b"-----BEG", "ASCII armor"),
    (b"\xfd7zXZ", "xz"),
    (b"BZh", "bzip2"),
    (ZIP_MAGIC, "`nested zip`"),
    (b"\x04\x22\x4d\x18", "lz4"),
    (b"\x78\x9c", "zlib"),
];

const TAR_MAGIC_OFFSET: usize = 257;

pub(super) const MAX_CONCURRENT_DOWNLOADS: usize = 8;
const DOWNLOAD_BUFFER_BYTES: usize = 1 << 20;

/// Downloads and decrypts change log files into `staging`. They are kept locally because the replay reads them twice.
pub(super) async fn download_log_files(
    store: &Arc<dyn ObjectStore>,
    files: Vec<Path>,
    keys: &DecryptionKeys,
    staging: &Arc<dyn ObjectStore>,
) -> Result<Vec<StagedLogFile>, BackupFetchError> {
    if !files.is_empty() {
        info!(files = files.len(), "fetching the change log");
    }
    let download = async |(number, from): (usize, Path)| {
        let to = Path::from(CHANGE_LOG_DIR).join(number.to_string());
        let written = |error| BackupFetchError::Write(to.to_string(), error);
        let mut writer =
            BufWriter::with_capacity(Arc::clone(staging), to.clone(), DOWNLOAD_BUFFER_BYTES);
        let copied = async {
            let read = |why| BackupFetchError::from_unpack_error(&from, why);
            let mut chunks =
                decrypt_stream(stream_raw_file(store, &from), keys).await.map_err(read)?;
            while let Some(chunk) = chunks.try_next().await.map_err(read)? {
                writer.put(chunk).await.map_err(written)?;
            }
            Ok(())
        };
        let copied: Result<(), BackupFetchError> = copied.await;
        snapshot::finish_or_abort_upload(writer, copied).await.map_err(written)??;
        Ok(StagedLogFile { staged: to, source: from })
    };
    let downloads = stream::iter(files.into_iter().enumerate()).map(download);
    downloads.buffered(MAX_CONCURRENT_DOWNLOADS).try_collect().await
}

/// Fails if `header`, the first bytes of `file`, indicate an unsupported compression or archive format.
fn check_supported_format(header: &[u8], file: &Path) -> Result<(), BackupFetchError> {
    let by_prefix = UNSUPPORTED_FILE_FORMATS.iter().find(|(magic, _)| header.starts_with(magic));
    let is_tar = header.get(TAR_MAGIC_OFFSET..).is_some_and(|it| it.starts_with(b"ustar"));
    // Gardener's LZW files have no magic bytes. A database starts with the page number 0.
    let is_lzw = file.extension() == Some("Z") && header.iter().take(8).any(|byte| *byte != 0);
    let format =
        by_prefix.map(|(_, name)| *name).or(is_tar.then_some("tar")).or(is_lzw.then_some("LZW"));
    format.map_or(Ok(()), |with| {
        Err(RawSnapshotError::Packed { file: file.to_string(), with }.into())
    })
}

/// Downloads, decrypts and decompresses the snapshot `source`, and saves it as `staged_name` in `staging`.
///
/// `verify` receives the result of the checksum check. If `verify` returns an error, the file is discarded.
pub(super) async fn download_to_staging<T>(
    store: &Arc<dyn ObjectStore>,
    source: &Path,
    keys: &DecryptionKeys,
    staging: &Arc<dyn ObjectStore>,
    staged_name: &str,
    verify: impl FnOnce(Result<VerifiedSnapshot, SnapshotError>) -> Result<T, BackupFetchError>,
) -> Result<T, BackupFetchError> {
    let chunks = unpack_stream(stream_raw_file(store, source), keys).await;
    let chunks = chunks.map_err(|why| BackupFetchError::from_unpack_error(source, why))?;
    write_snapshot_to_staging(chunks, source, staging, staged_name, verify).await
}

/// Writes the snapshot in `chunks` to the file `staged_name` in `staging`. `source` names the snapshot in errors.
///
/// `verify` receives the result of the checksum check. If `verify` returns an error, the file is discarded.
pub(super) async fn write_snapshot_to_staging<T>(
    mut chunks: ChunkStream,
    source: &Path,
    staging: &Arc<dyn ObjectStore>,
    staged_name: &str,
    verify: impl FnOnce(Result<VerifiedSnapshot, SnapshotError>) -> Result<T, BackupFetchError>,
) -> Result<T, BackupFetchError> {
    let written = |error| BackupFetchError::Write(staged_name.to_owned(), error);
    let mut writer = snapshot::multipart_writer(staging, &Path::from(staged_name), 0);
    let copied = async {
        let read = |why| BackupFetchError::from_unpack_error(source, why);
        let (mut check, mut is_first) = (ChecksumVerifier::default(), true);
        while let Some(chunk) = chunks.try_next().await.map_err(read)? {
            if std::mem::take(&mut is_first) {
                check_supported_format(&chunk, source)?;
            }
            check.update(&chunk);
            writer.put(chunk).await.map_err(written)?;
        }
        verify(check.finish())
    };
    let copied = copied.await;
    snapshot::finish_or_abort_upload(writer, copied).await.map_err(written)?
}

/// Applies `options` to the downloaded snapshot to produce the file to restore, then deletes the downloaded files.
///
/// `log` optionally holds the snapshot's revision, and the change log files to replay after that revision.
pub(super) async fn rewrite_snapshot(
    staging: &Arc<dyn ObjectStore>,
    options: RewriteOptions,
    backup_name: &str,
    log: Option<(i64, &[StagedLogFile])>,
) -> Result<(), BackupFetchError> {
    let (from, to) = (Path::from(FETCHED_SNAPSHOT_FILE), Path::from(SNAPSHOT_FILE));
    let log = log.filter(|(_, files)| !files.is_empty());
    let (after, files) = log.unwrap_or_default();
    let later = || stream_change_log_for_replay(staging, files, after);
    let later = log.is_some().then_some(&later as &ReplayStreamFactory<'_>);
    let changed = async {
        let database = Database::open(staging, &from).await?;
        rewrite_and_replay_later_writes(&database, later, options, staging, &to).await
    };
    let not_rewritten = |failed| BackupFetchError::Rewrite(backup_name.to_owned(), failed);
    let revision = changed.await.map_err(not_rewritten)?.revision;
    info!(start_revision = revision, "prepared the snapshot for the restore");
    let staged: Vec<&Path> = files.iter().map(|it| &it.staged).collect();
    for file in [&from].into_iter().chain(staged) {
        let deleted = staging.delete(file).await;
        deleted.map_err(|error| BackupFetchError::Write(file.to_string(), error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_format_is_named() {
        let tar = [[0; TAR_MAGIC_OFFSET].as_slice(), b"ustar"].concat();
        let files: [(&[u8], _, _); 3] = [
            (b"\x78\x9c\xec", "Full.zlib", "zlib"),
            (b"\x00\x01\x08", "Full.Z", "LZW"),
            (&tar, "db.tgz", "tar"),
        ];
        for (header, name, format) in files {
            let error = check_supported_format(header, &Path::from(name)).expect_err(name);
            let expected = format!("unsupported format {format}:");
            assert!(error.to_string().contains(&expected), "{error}");
        }
    }

    #[test]
    fn an_extracted_database_may_keep_the_name_of_its_archive() {
        assert!(check_supported_format(&[0; 16], &Path::from("Full.Z")).is_ok());
    }
}
