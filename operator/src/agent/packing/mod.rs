//! Compresses (zstd) and then encrypts (`age`) files for the backup store, and reverses both steps on download.
//!
//! Invariants: users can read every file without the operator, with `age -d | zstd -d`. Files are streamed, so memory
//! use is bounded. Encryption needs only public keys.

mod foreign;
mod identities;
mod pack;
mod unpack;

pub(super) use foreign::{GZIP_MAGIC, ZIP_MAGIC, unpack_snapshot_file};
pub(super) use identities::{DecryptionKeyError, DecryptionKeys, KeyFileError};
pub(super) use pack::{CompressingEncryptor, EncryptionRecipients, zstd_encoder};
pub(super) use unpack::{
    ChunkStream, UnpackError, decompress_stream, decrypt_stream, stream_raw_file, unpack_stream,
};

#[cfg(test)]
mod tests;
