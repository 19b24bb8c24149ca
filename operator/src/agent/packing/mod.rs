//! Packs files for the store (zstd compression, then `age` encryption) and unpacks them.
//!
//! Invariants: `age -d | zstd -d` can read every file. Files are streamed, so memory use is bounded. Packing needs only
//! public keys.

mod identities;
mod pack;
mod unpack;

pub(super) use identities::{DecryptionKeyError, Identities, KeyFileError};
pub(super) use pack::{Packer, Recipients, zstd_encoder};
pub(super) use unpack::{
    ChunkStream, UnpackError, decompress_stream, decrypt_stream, read_chunks, unpack_stream,
};

#[cfg(test)]
mod tests;
