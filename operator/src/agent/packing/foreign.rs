//! Unpacks snapshots that other tools have compressed: gzip (Gardener) and zip (k3s, RKE2).
//!
//! Invariants: the gzip or zip checksum is verified. Unpacking fails once the output exceeds the caller's size limit.

use std::{io, sync::Arc};

use async_compression::futures::bufread::GzipDecoder;
use async_zip::{
    base::read1::{ZipOptions, seek::ZipArchiveReader},
    error::ZipError,
    spec::constructs::CDR,
};
use bytes::Bytes;
use futures::{AsyncRead, AsyncReadExt, StreamExt, TryStreamExt, future::ready, stream};
use object_store::{ObjectMeta, ObjectStore, buffered::BufReader};
use tokio_util::compat::TokioAsyncReadCompatExt;

use super::{
    DecryptionKeys,
    unpack::{
        CHUNK_BYTES, ChunkStream, UnpackError, stream_raw_file, stream_starts_with, unpack_stream,
    },
};

pub(in super::super) const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
pub(in super::super) const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

/// The size of one read of a zip archive from the store.
const ZIP_READ_BUFFER_BYTES: usize = 8 << 20;

/// Streams the unpacked snapshot in `file`. `header` is the file's first bytes. `limit` caps the decompressed size.
pub(in super::super) async fn unpack_snapshot_file(
    store: &Arc<dyn ObjectStore>,
    file: &ObjectMeta,
    header: &[u8],
    keys: &DecryptionKeys,
    limit: u64,
) -> Result<ChunkStream, UnpackError> {
    if header.starts_with(ZIP_MAGIC) {
        return Ok(fail_if_larger_than(unzip(store, file, limit).await?, limit));
    }
    let unpacked = unpack_stream(stream_raw_file(store, &file.location), keys).await?;
    let (is_gzip, unpacked) = stream_starts_with(unpacked, GZIP_MAGIC).await?;
    let unpacked = if is_gzip { gunzip(unpacked) } else { unpacked };
    // An uncompressed file is accepted at any size.
    Ok(fail_if_larger_than(unpacked, if is_gzip { limit } else { limit.max(file.size) }))
}

fn gunzip(file: ChunkStream) -> ChunkStream {
    let file: stream::BoxStream<'static, io::Result<Bytes>> =
        file.map_err(io::Error::other).boxed();
    let mut decoder = GzipDecoder::new(file.into_async_read());
    decoder.multiple_members(true);
    read_in_chunks(decoder)
}

async fn unzip(
    store: &Arc<dyn ObjectStore>,
    file: &ObjectMeta,
    limit: u64,
) -> Result<ChunkStream, UnpackError> {
    let reader = BufReader::with_capacity(Arc::clone(store), file, ZIP_READ_BUFFER_BYTES);
    let options = ZipOptions {
        max_uncompressed_size_per_file: u64::MAX,
        max_compressed_size_per_file: u64::MAX,
        // Some tools pad an archive.
        validate_eor_is_eoa: false,
        ..ZipOptions::untrusted()
    };
    let archive = ZipArchiveReader::open_with_options(reader.compat(), options).await?;
    let entries = archive.cdrs().iter().enumerate();
    let files: Vec<_> = entries.filter(|(_, entry)| is_regular_zip_entry(entry)).collect();
    let [(index, entry)] = files[..] else { return Err(UnpackError::NotOneFile(files.len())) };
    if entry.uncompressed_size()? > limit {
        return Err(UnpackError::TooLarge(limit));
    }
    Ok(read_in_chunks(archive.file_oneshot(index).await?))
}

/// Whether the zip `entry` is an ordinary file, as opposed to a directory or macOS Finder metadata.
fn is_regular_zip_entry(entry: &CDR) -> bool {
    let name = entry.insecure_file_name.as_bytes();
    !name.ends_with(b"/") && !name.starts_with(b"__MACOSX/")
}

fn read_in_chunks(reader: impl AsyncRead + Unpin + Send + 'static) -> ChunkStream {
    let chunks = stream::try_unfold(reader, |mut reader| async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        let length = reader.read(&mut chunk).await?;
        // Writers buffer many chunks and count their length, not their capacity.
        chunk.truncate(length);
        chunk.shrink_to_fit();
        Ok((length > 0).then(|| (chunk.into(), reader)))
    });
    chunks.boxed()
}

fn fail_if_larger_than(chunks: ChunkStream, limit: u64) -> ChunkStream {
    let mut total = 0;
    let checked = chunks.and_then(move |chunk| {
        total += chunk.len() as u64;
        ready(if total > limit { Err(UnpackError::TooLarge(limit)) } else { Ok(chunk) })
    });
    checked.boxed()
}

impl From<ZipError> for UnpackError {
    fn from(error: ZipError) -> Self {
        match error {
            ZipError::UpstreamReadError(error) => error.into(),
            ZipError::UnableToLocateEOCDR => Self::Cut,
            ZipError::CompressionNotSupported(_) | ZipError::FeatureNotSupported(_) => {
                Self::Unsupported(error)
            }
            error => Self::Damaged(io::Error::other(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use async_compression::futures::bufread::GzipEncoder;
    use async_zip::{Compression, ZipEntryBuilder, base::write::ZipFileWriter};
    use futures::AsyncWriteExt;
    use object_store::{ObjectStoreExt, memory::InMemory, path::Path};

    use super::*;

    async fn gzip(data: &[u8]) -> Vec<u8> {
        let mut packed = Vec::new();
        GzipEncoder::new(data).read_to_end(&mut packed).await.expect("a gzip file");
        packed
    }

    /// Writes sizes and checksums after the data, as Go's `archive/zip` in k3s does.
    async fn zip(names: &[&str], data: &[u8], how: Compression) -> Vec<u8> {
        let mut writer = ZipFileWriter::new(Vec::new());
        for name in names {
            let entry = ZipEntryBuilder::new((*name).into(), how);
            let mut file = writer.write_entry_stream(entry).await.expect("an entry");
            file.write_all(data).await.expect("written");
            file.close().await.expect("closed");
        }
        writer.close().await.expect("a zip file")
    }

    async fn unpack(file: Vec<u8>, limit: u64) -> Result<Vec<u8>, UnpackError> {
        let (store, path): (Arc<dyn ObjectStore>, _) = (Arc::new(InMemory::new()), Path::from("f"));
        store.put(&path, file.clone().into()).await?;
        let (found, keys) = (store.head(&path).await?, DecryptionKeys::default());
        let chunks = unpack_snapshot_file(&store, &found, &file, &keys, limit).await?;
        Ok(chunks.try_collect::<Vec<_>>().await?.concat())
    }

    fn sample() -> Vec<u8> {
        (0..50_000_u32).flat_map(|it| it.wrapping_mul(it).to_le_bytes()).collect()
    }

    async fn packed_forms(data: &[u8]) -> [Vec<u8>; 5] {
        [
            gzip(data).await,
            [gzip(&data[..100]).await, gzip(&data[100..]).await].concat(),
            zip(&["snapshot"], data, Compression::Deflate).await,
            zip(&["snapshot"], data, Compression::Stored).await,
            zip(&["folder/", "folder/db", "__MACOSX/folder/._db"], data, Compression::Deflate)
                .await,
        ]
    }

    #[tokio::test]
    async fn a_file_is_unpacked_up_to_the_limit_and_rejected_past_it() {
        let data = sample();
        let size = data.len() as u64;
        for file in packed_forms(&data).await {
            assert!(unpack(file.clone(), size).await.expect("the data") == data);
            assert!(matches!(unpack(file, size - 1).await, Err(UnpackError::TooLarge(_))));
        }
    }

    #[tokio::test]
    async fn a_truncated_or_changed_file_is_rejected() {
        for mut file in packed_forms(&sample()).await {
            let middle = file.len() / 2;
            let cut = unpack(file[..middle].to_vec(), u64::MAX).await;
            assert!(matches!(cut, Err(UnpackError::Cut)), "{:?}", cut.map(|it| it.len()));
            file[middle] ^= 0x10;
            assert!(unpack(file, u64::MAX).await.is_err());
        }
    }

    #[tokio::test]
    async fn a_zip_archive_with_two_files_is_rejected() {
        let file = zip(&["one", "two"], b"data", Compression::Deflate).await;
        assert!(matches!(unpack(file, 100).await, Err(UnpackError::NotOneFile(2))));
    }
}
