//! Decrypting and decompressing a file while it comes.
//!
//! Owns: telling by its first bytes how a file is packed, so that those of other tools need no certain name.
//! Always holds: a file that was cut or changed ends in an error. A key that does not fit is known before the first piece.

use std::{io, sync::Arc};

use age::{DecryptError, Decryptor};
use bytes::{Buf, Bytes};
use futures::{
    AsyncReadExt, FutureExt, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::{ObjectStore, path::Path};
use zstd::stream::raw::{Decoder, Operation};

use super::{Identities, Locked};
use crate::agent::patience;

/// Bytes that are unpacked at once: a chunk of age.
pub(super) const PIECE: usize = 64 << 10;
/// How files begin.
const AGE: &[u8] = b"age-encryption.org/";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";

/// Why what is in a file cannot be had.
#[derive(Debug, thiserror::Error)]
pub enum UnpackFailed {
    /// The store does not give it.
    #[error(transparent)]
    Store(#[from] object_store::Error),
    /// There is no key for it.
    #[error(transparent)]
    Locked(#[from] Locked),
    /// It was changed since it was written.
    #[error("it is damaged")]
    Damaged(#[source] io::Error),
    /// Its end is missing.
    #[error("it is cut")]
    Cut,
}

impl From<io::Error> for UnpackFailed {
    /// What the store has said comes out of age as it went in.
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Cut,
            _ => Self::Damaged(error),
        })
    }
}

/// A file on its way.
pub(in super::super) type Pieces = BoxStream<'static, Result<Bytes, UnpackFailed>>;

/// A file as it is stored.
pub(in super::super) fn pieces(store: &Arc<dyn ObjectStore>, file: &Path) -> Pieces {
    patience::read(store, file).err_into().boxed()
}

/// What was packed into a file, if anything was; else the file itself.
pub(in super::super) async fn unpacked(
    file: Pieces,
    keys: &Identities,
) -> Result<Pieces, UnpackFailed> {
    let (is_compressed, file) = begins_with(decrypted(file, keys).await?, ZSTD).await?;
    if is_compressed { decompressed(file) } else { Ok(file) }
}

/// A file without its encryption, if it has any.
pub(in super::super) async fn decrypted(
    file: Pieces,
    keys: &Identities,
) -> Result<Pieces, UnpackFailed> {
    let (is_encrypted, file) = begins_with(file, AGE).await?;
    if !is_encrypted {
        return Ok(file);
    }
    let file: BoxStream<'static, io::Result<Bytes>> = file.map_err(io::Error::other).boxed();
    let header = Decryptor::new_async_buffered(file.into_async_read()).boxed().await;
    let reader = header.and_then(|it| it.decrypt_async(keys.all())).map_err(|why| match why {
        DecryptError::NoMatchingKeys => UnpackFailed::Locked(keys.locked()),
        DecryptError::Io(error) => error.into(),
        other => UnpackFailed::Damaged(io::Error::other(other)),
    })?;
    let pieces = stream::try_unfold(reader, |mut reader| async move {
        let mut piece = vec![0; PIECE];
        let length = reader.read(&mut piece).await?;
        piece.truncate(length);
        Ok((length > 0).then(|| (piece.into(), reader)))
    });
    Ok(pieces.boxed())
}

/// Looks at the beginning of a file, and gives all of it back.
async fn begins_with(file: Pieces, magic: &[u8]) -> Result<(bool, Pieces), UnpackFailed> {
    // age asks once more after the end.
    let mut file: Pieces = file.fuse().boxed();
    let mut seen: Vec<Bytes> = Vec::new();
    while seen.iter().map(Bytes::len).sum::<usize>() < magic.len() {
        let Some(piece) = file.try_next().await? else { break };
        seen.push(piece);
    }
    let does = seen.iter().flatten().take(magic.len()).eq(magic);
    Ok((does, stream::iter(seen).map(Ok).chain(file).boxed()))
}

/// What a file of zstd has in it.
pub(in super::super) fn decompressed(file: Pieces) -> Result<Pieces, UnpackFailed> {
    let (decoder, packed) = (Decoder::new()?, Bytes::new());
    let state = Decompressing { file, decoder, packed, has_more: false, is_whole: false };
    Ok(stream::try_unfold(state, Decompressing::next).boxed())
}

struct Decompressing {
    file: Pieces,
    decoder: Decoder<'static>,
    packed: Bytes,
    /// Whether there was no room for all that can be unpacked of what was read.
    has_more: bool,
    /// Whether the checksum at the end was right.
    is_whole: bool,
}

impl Decompressing {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, UnpackFailed> {
        let mut piece = vec![0; PIECE];
        loop {
            while self.packed.is_empty() && !self.has_more {
                match self.file.try_next().await? {
                    Some(packed) => self.packed = packed,
                    None if self.is_whole => return Ok(None),
                    None => return Err(UnpackFailed::Cut),
                }
            }
            let done = self.decoder.run_on_buffers(&self.packed, &mut piece)?;
            self.packed.advance(done.bytes_read);
            self.is_whole = done.remaining == 0;
            self.has_more = !self.is_whole && done.bytes_written == PIECE;
            if done.bytes_written > 0 {
                // Writers hold many pieces, and count only what is in them.
                piece.truncate(done.bytes_written);
                piece.shrink_to_fit();
                return Ok(Some((piece.into(), self)));
            }
        }
    }
}
