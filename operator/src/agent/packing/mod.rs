//! Packs files for the store (zstd compression, then `age` encryption) and unpacks them.
//!
//! Invariants: `age -d | zstd -d` can read every file. Files are streamed, so memory use is bounded. Packing needs only
//! public keys.

mod identities;
mod pack;
mod unpack;

pub(super) use identities::{DecryptionKeyError, DecryptionKeys, KeyFileError};
pub(super) use pack::{CompressingEncryptor, Recipients, zstd_encoder};
pub(super) use unpack::{
    ChunkStream, UnpackError, decompress_stream, decrypt_stream, stream_raw_file, unpack_stream,
};

#[cfg(test)]
mod tests;
