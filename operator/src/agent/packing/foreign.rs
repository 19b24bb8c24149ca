//! Unpacks snapshots that other tools have compressed: gzip (Gardener) and zip (k3s, RKE2).
//!
//! Invariants: the gzip or zip checksum is verified. Unpacking fails once the output exceeds the caller's size limit.

use std::{io, sync::Arc};

use async_compression::futures::bufread::GzipDecoder;
use async_zip::{
    StoredZipEntry,
    base::read1::{ZipOptions, seek::ZipArchiveReader},
    error::ZipError,
};
use bytes::Bytes;
use futures::{AsyncRead, AsyncReadExt, StreamExt, TryStreamExt, future::ready, stream};
use object_store::{ObjectMeta, ObjectStore, buffered::BufReader};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};

use super::{
    DecryptionKeys,
    unpack::{
        CHUNK_BYTES, ChunkStream, UnpackError, stream_raw_file, stream_starts_with, unpack_stream,
    },
};

pub(in super::super) const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
pub(in super::super) const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

const ZIP_READ_BUFFER_BYTES: usize = 8 << 20;

/// Streams the snapshot in `file`, decrypting and decompressing it as needed. `header` holds the file's first bytes,
/// which identify a zip archive. The stream fails if decompression yields more than `limit` bytes.
pub(in super::super) async fn unpack_snapshot_file(
    store: &Arc<dyn ObjectStore>,
    file: &ObjectMeta,
    header: &[u8],
    keys: &DecryptionKeys,
    limit: u64,
) -> Result<ChunkStream, UnpackError> {
    if header.starts_with(ZIP_MAGIC) {
        if is_zip_encrypted(header) {
            return Err(ZipError::FeatureNotSupported("encryption").into());
        }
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
    // The decoder verifies the checksum itself.
    read_in_chunks(decoder, |_| Ok(()))
}

async fn unzip(
    store: &Arc<dyn ObjectStore>,
    file: &ObjectMeta,
    limit: u64,
) -> Result<ChunkStream, UnpackError> {
    let open = || BufReader::with_capacity(Arc::clone(store), file, ZIP_READ_BUFFER_BYTES).compat();
    check_zip_directory_size(open).await?;
    #[expect(deprecated, reason = "only this reader parses every Zip64 field")]
    let archive = async_zip::base::read::seek::ZipFileReader::new(open()).await?;
    let entries = archive.file().entries().iter().enumerate();
    let files: Vec<_> = entries.filter(|(_, entry)| is_regular_zip_entry(entry)).collect();
    let [(index, entry)] = files[..] else { return Err(UnpackError::NotOneFile(files.len())) };
    if entry.uncompressed_size() > limit {
        return Err(UnpackError::TooLarge(limit));
    }
    let checksum = entry.crc32();
    Ok(read_in_chunks(archive.into_entry(index).await?, move |reader| {
        if reader.compute_hash() == checksum {
            Ok(())
        } else {
            Err(ZipError::CRC32CheckError.into())
        }
    }))
}

/// Rejects a zip archive whose central directory is too large. Uses async_zip's newer reader, because the older one has
/// no size limits.
///
/// The caller still unpacks with the older reader, because the newer one cannot parse a Zip64 field with only one size.
/// Info-ZIP writes such a field if a file of 4 GiB or more compresses to less than 4 GiB.
async fn check_zip_directory_size(open: impl Fn() -> Compat<BufReader>) -> Result<(), ZipError> {
    let limits = || ZipOptions {
        max_uncompressed_size_per_file: u64::MAX,
        max_compressed_size_per_file: u64::MAX,
        // Some tools pad an archive.
        validate_eor_is_eoa: false,
        ..ZipOptions::untrusted()
    };
    match ZipArchiveReader::open_with_options(open(), limits()).await {
        Err(ZipError::BinaryParseError(_)) => {}
        result => return result.map(drop),
    }
    // Confirm that the reader had already checked the number of entries when it failed.
    let no_files = ZipOptions { max_cd_num_files: 0, ..limits() };
    match ZipArchiveReader::open_with_options(open(), no_files).await {
        Err(ZipError::NumFilesAboveMax(_)) => Ok(()),
        result => result.map(drop),
    }
}

/// Whether the local file header at the start of a zip archive has the encryption flag (APPNOTE.TXT, section 4.4.4).
fn is_zip_encrypted(header: &[u8]) -> bool {
    const ZIP_HEADER_FLAGS_OFFSET: usize = 6;
    header.get(ZIP_HEADER_FLAGS_OFFSET).is_some_and(|flags| flags & 1 == 1)
}

/// Whether the zip `entry` is an ordinary file, as opposed to a directory or macOS Finder metadata.
fn is_regular_zip_entry(entry: &StoredZipEntry) -> bool {
    let name = entry.filename().as_bytes();
    !name.ends_with(b"/") && !name.starts_with(b"__MACOSX/")
}

/// Streams `reader` to its end, and then calls `verify`.
fn read_in_chunks<R: AsyncRead + Unpin + Send + 'static>(
    reader: R,
    verify: impl Fn(&mut R) -> Result<(), UnpackError> + Copy + Send + 'static,
) -> ChunkStream {
    let chunks = stream::try_unfold(reader, move |mut reader| async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        let length = reader.read(&mut chunk).await?;
        if length == 0 {
            return verify(&mut reader).map(|()| None);
        }
        // Writers buffer many chunks and count their length, not their capacity.
        chunk.truncate(length);
        chunk.shrink_to_fit();
        Ok(Some((chunk.into(), reader)))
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

    /// Created with `printf snapshot >db && zip -X -fz zip64.zip db`. `-fz` forces the format of large files.
    #[tokio::test]
    async fn a_zip64_field_with_only_the_uncompressed_size_is_read() {
        let file = include_bytes!("../../../tests/zip/zip64.zip").to_vec();
        assert_eq!(unpack(file, 100).await.expect("the data"), b"snapshot");
    }

    #[tokio::test]
    async fn a_zip64_end_record_with_a_huge_entry_count_is_rejected() {
        let mut file = include_bytes!("../../../tests/zip/zip64.zip").to_vec();
        let find =
            |signature: &[u8]| file.windows(4).position(|it| it == signature).expect("a record");
        let (zip64_end, end) = (find(b"PK\x06\x06"), find(b"PK\x05\x06"));
        // Each end record has two entry counts.
        file[zip64_end + 24..zip64_end + 40].fill(0xff);
        file[end + 8..end + 12].fill(0xff);
        assert!(unpack(file.clone(), 100).await.is_err());
        file[zip64_end] = 0;
        assert!(unpack(file, 100).await.is_err(), "with a damaged signature");
    }

    /// Created with `zip -X -P secret encrypted.zip db`.
    #[tokio::test]
    async fn an_encrypted_zip_archive_is_not_reported_as_corrupt() {
        let file = include_bytes!("../../../tests/zip/encrypted.zip").to_vec();
        assert!(matches!(unpack(file, 100).await, Err(UnpackError::Unsupported(_))));
    }

    #[tokio::test]
    async fn a_padded_zip_archive_is_read() {
        let mut file = zip(&["db"], b"snapshot", Compression::Deflate).await;
        file.resize(10_240, 0);
        assert_eq!(unpack(file, 100).await.expect("the data"), b"snapshot");
    }

    #[tokio::test]
    async fn a_zip_archive_with_two_files_is_rejected() {
        let file = zip(&["one", "two"], b"data", Compression::Deflate).await;
        assert!(matches!(unpack(file, 100).await, Err(UnpackError::NotOneFile(2))));
    }
}
