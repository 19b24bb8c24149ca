//! Decrypts and decompresses files as streams. A file's format is detected from its first bytes, not from its name.
//!
//! Invariants: a truncated or modified file causes an error. A wrong key is reported before any data is returned.

use std::{io, sync::Arc};

use age::{DecryptError, Decryptor};
use bytes::{Buf, Bytes};
use futures::{
    AsyncReadExt, FutureExt, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::{ObjectStore, path::Path};
use zstd::stream::raw::{Decoder, Operation};

use super::{DecryptionKeyError, DecryptionKeys};
use crate::agent::retry;

/// The number of bytes decrypted or decompressed at a time. Matches the chunk size of the `age` encryption format.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
const AGE_MAGIC: &[u8] = b"age-encryption.org/";
const ZSTD_MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";

/// An error while downloading, decrypting or decompressing a file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnpackError {
    #[error(transparent)]
    Store(#[from] object_store::Error),
    /// No secret key decrypts the file.
    #[error(transparent)]
    Locked(#[from] DecryptionKeyError),
    #[error("the file is corrupt")]
    Damaged(#[source] io::Error),
    #[error("the file is truncated")]
    Cut,
    /// The file unpacks to more than this many bytes.
    #[error(
        "the file exceeds the decompression limit of {} MiB. Upload the extracted snapshot to the \
         store, or raise spec.options.quotaBackendBytes. The limit is twice that quota, but at \
         least 10 GiB",
        .0 >> 20
    )]
    TooLarge(u64),
    /// The zip archive does not contain exactly one file. Holds the actual number of files.
    #[error(
        "the zip archive has {0} files instead of one. Upload the extracted snapshot to the store"
    )]
    NotOneFile(usize),
    #[error(
        "the zip archive cannot be read. Upload the extracted snapshot to the store. The zip error \
         was: {0}"
    )]
    Unsupported(async_zip::error::ZipError),
}

impl From<io::Error> for UnpackError {
    /// Converts an I/O error from decryption or decompression. If `error` wraps an `UnpackError` or a store error,
    /// returns the wrapped error. Any other error means that the file is truncated or corrupt.
    fn from(error: io::Error) -> Self {
        let inner = error.downcast().or_else(|error| error.downcast().map(Self::Store));
        inner.unwrap_or_else(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Cut,
            _ => Self::Damaged(error),
        })
    }
}

pub(in super::super) type ChunkStream = BoxStream<'static, Result<Bytes, UnpackError>>;

/// Streams a file from the store without decrypting or decompressing it.
pub(in super::super) fn stream_raw_file(store: &Arc<dyn ObjectStore>, file: &Path) -> ChunkStream {
    retry::read_resumable(store, file).err_into().boxed()
}

/// Decrypts `file` if it is encrypted, then decompresses it if it is compressed.
pub(in super::super) async fn unpack_stream(
    file: ChunkStream,
    keys: &DecryptionKeys,
) -> Result<ChunkStream, UnpackError> {
    let (is_compressed, file) =
        stream_starts_with(decrypt_stream(file, keys).await?, ZSTD_MAGIC).await?;
    if is_compressed { decompress_stream(file) } else { Ok(file) }
}

pub(in super::super) async fn decrypt_stream(
    file: ChunkStream,
    keys: &DecryptionKeys,
) -> Result<ChunkStream, UnpackError> {
    let (is_encrypted, file) = stream_starts_with(file, AGE_MAGIC).await?;
    if !is_encrypted {
        return Ok(file);
    }
    let file: BoxStream<'static, io::Result<Bytes>> = file.map_err(io::Error::other).boxed();
    let header = Decryptor::new_async_buffered(file.into_async_read()).boxed().await;
    let reader =
        header.and_then(|it| it.decrypt_async(keys.iter_keys())).map_err(|why| match why {
            DecryptError::NoMatchingKeys => UnpackError::Locked(keys.decryption_failure_reason()),
            DecryptError::Io(error) => error.into(),
            other => UnpackError::Damaged(io::Error::other(other)),
        })?;
    let chunks = stream::try_unfold(reader, |mut reader| async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        let length = reader.read(&mut chunk).await?;
        chunk.truncate(length);
        Ok((length > 0).then(|| (chunk.into(), reader)))
    });
    Ok(chunks.boxed())
}

/// Returns whether `file` starts with `magic`, and a stream of the complete file.
pub(super) async fn stream_starts_with(
    file: ChunkStream,
    magic: &[u8],
) -> Result<(bool, ChunkStream), UnpackError> {
    // `age` polls the stream again after it has ended.
    let mut file: ChunkStream = file.fuse().boxed();
    let mut seen: Vec<Bytes> = Vec::new();
    while seen.iter().map(Bytes::len).sum::<usize>() < magic.len() {
        let Some(chunk) = file.try_next().await? else { break };
        seen.push(chunk);
    }
    let has_magic = seen.iter().flatten().take(magic.len()).eq(magic);
    Ok((has_magic, stream::iter(seen).map(Ok).chain(file).boxed()))
}

pub(in super::super) fn decompress_stream(file: ChunkStream) -> Result<ChunkStream, UnpackError> {
    let (decoder, packed) = (Decoder::new()?, Bytes::new());
    let state = DecompressionState { file, decoder, packed, has_more: false, is_whole: false };
    Ok(stream::try_unfold(state, DecompressionState::next_chunk).boxed())
}

struct DecompressionState {
    file: ChunkStream,
    decoder: Decoder<'static>,
    packed: Bytes,
    /// Whether the last output chunk was full, so the decoder may have more output.
    has_more: bool,
    /// Whether the zstd frame has ended with a valid checksum.
    is_whole: bool,
}

impl DecompressionState {
    async fn next_chunk(mut self) -> Result<Option<(Bytes, Self)>, UnpackError> {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            while self.packed.is_empty() && !self.has_more {
                match self.file.try_next().await? {
                    Some(packed) => self.packed = packed,
                    None if self.is_whole => return Ok(None),
                    None => return Err(UnpackError::Cut),
                }
            }
            let done = self.decoder.run_on_buffers(&self.packed, &mut chunk)?;
            self.packed.advance(done.bytes_read);
            self.is_whole = done.remaining == 0;
            self.has_more = !self.is_whole && done.bytes_written == CHUNK_BYTES;
            if done.bytes_written > 0 {
                // Writers buffer many chunks and count their length, not their capacity.
                chunk.truncate(done.bytes_written);
                chunk.shrink_to_fit();
                return Ok(Some((chunk.into(), self)));
            }
        }
    }
}
