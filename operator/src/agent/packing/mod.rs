//! Packs files for the store (zstd compression, then `age` encryption) and unpacks them.
//!
//! Invariants: `age -d | zstd -d` can read every file. Files are streamed, so memory use is bounded. Packing needs only
//! public keys.

mod identities;
mod pack;
mod unpack;

pub(super) use identities::{Identities, KeysUnreadable, Locked};
pub(super) use pack::{Packer, Recipients, compressor};
pub(super) use unpack::{Pieces, UnpackFailed, decompressed, decrypted, pieces, unpacked};

#[cfg(test)]
mod tests;
