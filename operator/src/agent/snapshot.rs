//! Streams a member's snapshot into a file and verifies it.
//!
//! Invariants: a truncated snapshot or a checksum mismatch is an error. etcd appends the SHA-256 of the database as the
//! last 32 bytes (`Snapshot` in its `v3rpc/maintenance.go`).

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

use crate::hex;

/// The download fails if no data arrives for this long. A member that cannot read its disk sends empty messages
/// forever.
const SILENCE: Duration = Duration::from_secs(60);

/// The length of the SHA-256 checksum at the end of a snapshot.
const CHECKSUM: usize = 32;
/// Database page sizes are a multiple of this many bytes. `etcdctl` uses the same value to detect a trailing checksum.
pub(super) const PAGE: u64 = 512;

/// The size of an upload part, which is buffered in memory. Larger only if the file would exceed `MAX_UPLOAD_PARTS`.
const PART: u64 = 8 << 20;
/// The maximum number of parts per upload. Stores allow 10,000, and some require equal sizes.
const PARTS: u64 = 9_000;
/// The number of parts that are uploaded concurrently.
const AT_ONCE: usize = 3;

/// An error while downloading or verifying a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotFailed {
    /// The member rejected the request, or the stream broke.
    #[error("the member's snapshot stream failed")]
    Member(#[source] Box<etcd_client::Error>),
    /// The member sent no data within `SNAPSHOT_IDLE_TIMEOUT`.
    #[error("the member sent nothing for {SILENCE:?}")]
    Silent,
    /// The snapshot is truncated. Holds the number of bytes received.
    #[error("the snapshot is truncated after {0} bytes")]
    Incomplete(u64),
    /// The snapshot does not match its checksum.
    #[error("the snapshot does not match its checksum")]
    Damaged,
    /// Writing to the staging directory failed.
    #[error("failed to write the snapshot to the staging directory")]
    Staging(#[source] object_store::Error),
}

/// The size and checksum of a complete, verified snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checked {
    pub(super) size: u64,
    /// SHA-256 in hexadecimal.
    pub(super) sha256: String,
}

/// Verifies a snapshot's trailing checksum incrementally.
#[derive(Default)]
pub(super) struct Check {
    size: u64,
    hash: Sha256,
    /// The last 32 bytes so far, which are the checksum if the snapshot ends here.
    last: Vec<u8>,
}

impl Check {
    pub(super) fn see(&mut self, bytes: &[u8]) {
        self.size += bytes.len() as u64;
        self.last.extend_from_slice(bytes);
        let data = self.last.len().saturating_sub(CHECKSUM);
        self.hash.update(&self.last[..data]);
        self.last.drain(..data);
    }

    pub(super) fn end(self) -> Result<Checked, SnapshotFailed> {
        if self.size % PAGE != CHECKSUM as u64 {
            return Err(SnapshotFailed::Incomplete(self.size));
        }
        let found = self.hash.finalize();
        if found.as_slice() != self.last {
            return Err(SnapshotFailed::Damaged);
        }
        Ok(Checked { size: self.size, sha256: hex::encoded(&found) })
    }
}

/// Reads a member's snapshot into a file.
pub(super) async fn read(
    client: &mut Client,
    staging: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<Checked, SnapshotFailed> {
    let broke = |error| SnapshotFailed::Member(Box::new(error));
    let mut stream = client.snapshot().await.map_err(broke)?;
    let mut writer = writer(staging, file, 0);
    let received = receive(&mut stream, &mut writer).await;
    let closed = close(writer, received).await;
    closed.map_err(SnapshotFailed::Staging)?
}

async fn receive(
    stream: &mut SnapshotStreaming,
    writer: &mut BufWriter,
) -> Result<Checked, SnapshotFailed> {
    let broke = |error| SnapshotFailed::Member(Box::new(error));
    let mut check = Check::default();
    let mut until = Instant::now() + SILENCE;
    loop {
        let message = timeout_at(until, stream.message()).await;
        let message = message.map_err(|_| SnapshotFailed::Silent)?;
        let Some(message) = message.map_err(broke)? else {
            break;
        };
        if Instant::now() >= until {
            return Err(SnapshotFailed::Silent);
        }
        let blob = message.blob();
        if blob.is_empty() {
            continue;
        }
        until = Instant::now() + SILENCE;
        check.see(blob);
        let written = writer.put(Bytes::copy_from_slice(blob)).await;
        written.map_err(SnapshotFailed::Staging)?;
    }
    check.end()
}

/// Returns a writer with a part size suitable for a file of `size` bytes. The file appears only once it is complete.
pub(super) fn writer(store: &Arc<dyn ObjectStore>, file: &Path, size: u64) -> BufWriter {
    let part = usize::try_from(part(size)).unwrap_or(usize::MAX);
    BufWriter::with_capacity(Arc::clone(store), file.clone(), part).with_max_concurrency(AT_ONCE)
}

fn part(size: u64) -> u64 {
    size.div_ceil(PARTS).next_multiple_of(1 << 20).max(PART)
}

/// Completes the upload if `written` is `Ok`. Otherwise aborts it, because stores keep and bill for incomplete parts.
pub(super) async fn close<T, E>(
    mut writer: BufWriter,
    written: Result<T, E>,
) -> object_store::Result<Result<T, E>> {
    if written.is_err() {
        if let Err(error) = writer.abort().await {
            warn!(%error, "failed to abort an incomplete upload");
        }
        return Ok(written);
    }
    let closed = writer.shutdown().await;
    // The writer wraps the store's error in an I/O error.
    closed.map_err(|error| object_store::Error::Generic {
        store: "store",
        source: Box::new(error),
    })?;
    Ok(written)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures::{StreamExt, stream::BoxStream};
    use object_store::{
        CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
        PutMultipartOptions, PutOptions, PutPayload, PutResult, UploadPart,
    };

    use super::*;

    fn snapshot(pages: usize) -> Vec<u8> {
        let mut bytes: Vec<u8> = (0..pages * 512).map(|at| (at % 251) as u8).collect();
        let checksum = Sha256::digest(&bytes);
        bytes.extend_from_slice(&checksum);
        bytes
    }

    fn check(bytes: &[u8], piece: usize) -> Result<Checked, SnapshotFailed> {
        let mut check = Check::default();
        bytes.chunks(piece).for_each(|piece| check.see(piece));
        check.end()
    }

    #[test]
    fn a_snapshot_is_whole_in_whatever_pieces_it_comes() {
        let whole = snapshot(3);
        for piece in [1, 7, 31, 32, 33, 1000, 5000] {
            let checked = check(&whole, piece).expect("a whole snapshot");
            assert_eq!(checked.size, 3 * 512 + 32);
        }
    }

    #[test]
    fn parts_grow_with_the_file_so_that_a_store_takes_all() {
        assert_eq!((part(0), part(1 << 30)), (8 << 20, 8 << 20));
        for size in [75_u64 << 30, 100 << 30, 5 << 40] {
            assert!(size.div_ceil(part(size)) <= 9_000, "{size}");
        }
        assert_eq!(part(100 << 30), 12 << 20);
    }

    /// A fake bucket that rejects every upload part and records whether the upload was aborted.
    #[derive(Clone, Debug, Default)]
    struct TakesNoPart(Arc<AtomicBool>);

    impl std::fmt::Display for TakesNoPart {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a bucket")
        }
    }

    fn refused() -> object_store::Error {
        object_store::Error::NotSupported { source: "out of room".into() }
    }

    #[async_trait::async_trait]
    impl MultipartUpload for TakesNoPart {
        fn put_part(&mut self, _: PutPayload) -> UploadPart {
            Box::pin(async { Err(refused()) })
        }

        async fn complete(&mut self) -> object_store::Result<PutResult> {
            Err(refused())
        }

        async fn abort(&mut self) -> object_store::Result<()> {
            self.0.store(true, Ordering::Relaxed);
            Ok(())
        }
    }

    #[async_trait::async_trait]
    impl ObjectStore for TakesNoPart {
        async fn put_opts(
            &self,
            _: &Path,
            _: PutPayload,
            _: PutOptions,
        ) -> object_store::Result<PutResult> {
            Err(refused())
        }

        async fn put_multipart_opts(
            &self,
            _: &Path,
            _: PutMultipartOptions,
        ) -> object_store::Result<Box<dyn MultipartUpload>> {
            Ok(Box::new(self.clone()))
        }

        async fn get_opts(&self, _: &Path, _: GetOptions) -> object_store::Result<GetResult> {
            Err(refused())
        }

        fn delete_stream(
            &self,
            _: BoxStream<'static, object_store::Result<Path>>,
        ) -> BoxStream<'static, object_store::Result<Path>> {
            futures::stream::empty().boxed()
        }

        fn list(&self, _: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
            futures::stream::empty().boxed()
        }

        async fn list_with_delimiter(&self, _: Option<&Path>) -> object_store::Result<ListResult> {
            Err(refused())
        }

        async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> object_store::Result<()> {
            Err(refused())
        }
    }

    #[tokio::test]
    async fn an_upload_that_fails_midway_is_taken_back() {
        let bucket = TakesNoPart::default();
        let store: Arc<dyn ObjectStore> = Arc::new(bucket.clone());
        let mut writer = writer(&store, &Path::from("b"), 0);
        let written = async {
            loop {
                writer.put(Bytes::from_static(&[0; 1 << 20])).await?;
            }
        };
        let written: object_store::Result<()> = written.await;
        let closed = close(writer, written).await;
        assert!(closed.expect("nothing else is wrong").is_err());
        assert!(bucket.0.load(Ordering::Relaxed));
    }

    #[test]
    fn one_that_was_cut_off_or_changed_is_none() {
        let whole = snapshot(3);
        for length in [0, 20, 512, 600, whole.len() - 1] {
            assert!(check(&whole[..length], 100).is_err(), "{length}");
        }
        // Removing a whole page leaves a valid length, so only the checksum detects it.
        let cut = [&whole[..1024], &whole[1536..]].concat();
        assert!(matches!(check(&cut, 100), Err(SnapshotFailed::Damaged)));
        let mut changed = whole;
        changed[700] ^= 1;
        assert!(matches!(check(&changed, 100), Err(SnapshotFailed::Damaged)));
    }
}
