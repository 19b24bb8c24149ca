//! Streams a member's snapshot into a file, and verifies its checksum. etcd sends the checksum, a SHA-256 of the
//! database, as the snapshot's last 32 bytes (`Snapshot` in etcd's `v3rpc/maintenance.go`).
//!
//! Invariants: a truncated snapshot or a checksum mismatch is an error.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use etcd_client::{Client, SnapshotStreaming};
use object_store::{ObjectStore, buffered::BufWriter, path::Path};
use sha2::{Digest, Sha256};
use tokio::{
    io::AsyncWriteExt,
    time::{Instant, timeout_at},
};
use tracing::warn;

use crate::{error::error_chain_to_string, tls::hex};

/// How long a snapshot download may receive no bytes before it fails. Empty messages do not count as progress, because
/// a member that cannot read its disk sends empty messages forever.
const SNAPSHOT_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

const CHECKSUM_BYTES: usize = 32;
/// Every etcd database's size is a multiple of this many bytes. A snapshot appends a 32-byte checksum, so
/// `size % 512 == 32` shows that a file has a checksum. `etcdctl` detects the checksum in the same way.
pub(super) const DATABASE_SIZE_ALIGNMENT_BYTES: u64 = 512;

/// The minimum part size of a multipart upload. A part is buffered in memory, so only huge files use larger parts.
const MIN_UPLOAD_PART_BYTES: u64 = 8 << 20;
/// The most parts that one upload is split into. This stays below the object stores' limit of 10,000.
///
/// The part size is computed up front from this value, because some stores require parts of equal size.
const MAX_UPLOAD_PARTS: u64 = 9_000;
const MAX_CONCURRENT_PARTS: usize = 3;

/// An error while downloading a snapshot or verifying its checksum.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// The member rejected the request, or the stream broke.
    #[error("etcd rejected the request or the transfer was interrupted")]
    Member(#[source] Box<etcd_client::Error>),
    #[error("etcd sent no data for {SNAPSHOT_IDLE_TIMEOUT:?}")]
    Silent,
    #[error("the snapshot is truncated after {0} bytes")]
    Incomplete(u64),
    #[error("the snapshot does not match its checksum")]
    Damaged,
    #[error("the received data could not be saved in the pod's temporary directory")]
    Staging(#[source] object_store::Error),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct VerifiedSnapshot {
    pub(super) size: u64,
    /// The SHA-256 of the database, without the snapshot's trailing checksum, in hexadecimal.
    pub(super) sha256: String,
}

#[derive(Default)]
pub(super) struct ChecksumVerifier {
    size: u64,
    hash: Sha256,
    /// The last 32 bytes received, not yet hashed. When the snapshot ends, these bytes are its checksum.
    last: Vec<u8>,
}

impl ChecksumVerifier {
    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.size += bytes.len() as u64;
        self.last.extend_from_slice(bytes);
        let data = self.last.len().saturating_sub(CHECKSUM_BYTES);
        self.hash.update(&self.last[..data]);
        self.last.drain(..data);
    }

    pub(super) fn finish(self) -> Result<VerifiedSnapshot, SnapshotError> {
        if self.size % DATABASE_SIZE_ALIGNMENT_BYTES != CHECKSUM_BYTES as u64 {
            return Err(SnapshotError::Incomplete(self.size));
        }
        let found = self.hash.finalize();
        if found.as_slice() != self.last {
            return Err(SnapshotError::Damaged);
        }
        Ok(VerifiedSnapshot { size: self.size, sha256: hex::encode(&found) })
    }
}

pub(super) async fn download_snapshot(
    client: &mut Client,
    staging: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<VerifiedSnapshot, SnapshotError> {
    let stream_error = |error| SnapshotError::Member(Box::new(error));
    let mut stream = client.snapshot().await.map_err(stream_error)?;
    let mut writer = multipart_writer(staging, file, 0);
    let received = receive_and_verify_snapshot(&mut stream, &mut writer).await;
    finish_or_abort_upload(writer, received).await.map_err(SnapshotError::Staging)?
}

async fn receive_and_verify_snapshot(
    stream: &mut SnapshotStreaming,
    writer: &mut BufWriter,
) -> Result<VerifiedSnapshot, SnapshotError> {
    let stream_error = |error| SnapshotError::Member(Box::new(error));
    let mut check = ChecksumVerifier::default();
    let mut until = Instant::now() + SNAPSHOT_IDLE_TIMEOUT;
    loop {
        let message = timeout_at(until, stream.message()).await;
        let message = message.map_err(|_| SnapshotError::Silent)?;
        let Some(message) = message.map_err(stream_error)? else { break };
        if Instant::now() >= until {
            return Err(SnapshotError::Silent);
        }
        let blob = message.blob();
        if blob.is_empty() {
            continue;
        }
        until = Instant::now() + SNAPSHOT_IDLE_TIMEOUT;
        check.update(blob);
        writer.put(Bytes::copy_from_slice(blob)).await.map_err(SnapshotError::Staging)?;
    }
    check.finish()
}

/// Returns a writer that uploads `file` in parts. `size` is the expected file size, and determines the part size. The
/// file appears in the store only once the upload is complete.
pub(super) fn multipart_writer(store: &Arc<dyn ObjectStore>, file: &Path, size: u64) -> BufWriter {
    let part = usize::try_from(upload_part_size(size)).unwrap_or(usize::MAX);
    BufWriter::with_capacity(Arc::clone(store), file.clone(), part)
        .with_max_concurrency(MAX_CONCURRENT_PARTS)
}

fn upload_part_size(size: u64) -> u64 {
    size.div_ceil(MAX_UPLOAD_PARTS).next_multiple_of(1 << 20).max(MIN_UPLOAD_PART_BYTES)
}

/// Completes the upload if `write_result` is `Ok`. Otherwise aborts the upload, because stores keep and bill for
/// incomplete parts.
pub(super) async fn finish_or_abort_upload<T, E>(
    mut writer: BufWriter,
    write_result: Result<T, E>,
) -> object_store::Result<Result<T, E>> {
    if write_result.is_err() {
        if let Err(error) = writer.abort().await {
            let error = error_chain_to_string(&error);
            warn!(%error, "failed to abort an incomplete upload");
        }
        return Ok(write_result);
    }
    let closed = writer.shutdown().await;
    // The writer wraps the store's error in an I/O error.
    closed.map_err(|it| object_store::Error::Generic { store: "store", source: Box::new(it) })?;
    Ok(write_result)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures::{StreamExt, stream::BoxStream};
    use object_store::{
        CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
        PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
    };

    use super::*;

    fn snapshot_bytes(pages: usize) -> Vec<u8> {
        let mut bytes: Vec<u8> = (0..pages * 512).map(|at| (at % 251) as u8).collect();
        let checksum = Sha256::digest(&bytes);
        bytes.extend_from_slice(&checksum);
        bytes
    }

    fn verify_in_chunks(bytes: &[u8], chunk: usize) -> Result<VerifiedSnapshot, SnapshotError> {
        let mut check = ChecksumVerifier::default();
        bytes.chunks(chunk).for_each(|chunk| check.update(chunk));
        check.finish()
    }

    #[test]
    fn snapshot_verifies_with_any_chunk_size() {
        let whole = snapshot_bytes(3);
        for chunk in [1, 7, 31, 32, 33, 1000, 5000] {
            let checked = verify_in_chunks(&whole, chunk).expect("a whole snapshot");
            assert_eq!(checked.size, 3 * 512 + 32);
        }
    }

    #[test]
    fn part_size_grows_to_stay_within_the_part_limit() {
        assert_eq!((upload_part_size(0), upload_part_size(1 << 30)), (8 << 20, 8 << 20));
        for size in [75_u64 << 30, 100 << 30, 5 << 40] {
            assert!(size.div_ceil(upload_part_size(size)) <= 9_000, "{size}");
        }
        assert_eq!(upload_part_size(100 << 30), 12 << 20);
    }

    /// A fake bucket that rejects every upload part and records whether the upload was aborted.
    #[derive(Clone, Debug, Default)]
    struct RejectingBucket(Arc<AtomicBool>);

    impl std::fmt::Display for RejectingBucket {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a bucket")
        }
    }

    fn out_of_space_error() -> object_store::Error {
        object_store::Error::NotSupported { source: "out of room".into() }
    }

    #[async_trait::async_trait]
    impl MultipartUpload for RejectingBucket {
        fn put_part(&mut self, _: PutPayload) -> UploadPart {
            Box::pin(async { Err(out_of_space_error()) })
        }

        async fn complete(&mut self) -> Result<PutResult> {
            Err(out_of_space_error())
        }

        async fn abort(&mut self) -> Result<()> {
            self.0.store(true, Ordering::Relaxed);
            Ok(())
        }
    }

    #[async_trait::async_trait]
    impl ObjectStore for RejectingBucket {
        async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
            Err(out_of_space_error())
        }

        async fn put_multipart_opts(
            &self,
            _: &Path,
            _: PutMultipartOptions,
        ) -> Result<Box<dyn MultipartUpload>> {
            Ok(Box::new(self.clone()))
        }

        async fn get_opts(&self, _: &Path, _: GetOptions) -> Result<GetResult> {
            Err(out_of_space_error())
        }

        fn delete_stream(
            &self,
            _: BoxStream<'static, Result<Path>>,
        ) -> BoxStream<'static, Result<Path>> {
            futures::stream::empty().boxed()
        }

        fn list(&self, _: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
            futures::stream::empty().boxed()
        }

        async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
            Err(out_of_space_error())
        }

        async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
            Err(out_of_space_error())
        }
    }

    #[tokio::test]
    async fn failed_upload_is_aborted() {
        let bucket = RejectingBucket::default();
        let store: Arc<dyn ObjectStore> = Arc::new(bucket.clone());
        let mut writer = multipart_writer(&store, &Path::from("b"), 0);
        let written = async {
            loop {
                writer.put(Bytes::from_static(&[0; 1 << 20])).await?;
            }
        };
        let written: Result<()> = written.await;
        let closed = finish_or_abort_upload(writer, written).await;
        assert!(closed.expect("nothing else is wrong").is_err());
        assert!(bucket.0.load(Ordering::Relaxed));
    }

    #[test]
    fn truncated_or_modified_snapshot_is_rejected() {
        let whole = snapshot_bytes(3);
        for length in [0, 20, 512, 600, whole.len() - 1] {
            assert!(verify_in_chunks(&whole[..length], 100).is_err(), "{length}");
        }
        // Removing a whole page leaves a valid length, so only the checksum detects it.
        let cut = [&whole[..1024], &whole[1536..]].concat();
        assert!(matches!(verify_in_chunks(&cut, 100), Err(SnapshotError::Damaged)));
        let mut changed = whole;
        changed[700] ^= 1;
        assert!(matches!(verify_in_chunks(&changed, 100), Err(SnapshotError::Damaged)));
    }
}
