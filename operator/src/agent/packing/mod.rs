//! What is done to files on their way into a store, and undone on their way back.
//!
//! Owns: compressing with zstd, and then encrypting with age.
//! Always holds: `age -d | zstd -d` reads each file. In memory is a piece of it, however large it is. Packing takes no secret.
//! Deliberately does not know: what is in a file, and what it is called.

mod identities;
mod pack;
mod unpack;

pub(super) use identities::{Identities, KeysUnreadable, Locked};
pub(super) use pack::{Packer, Recipients, compressor};
pub(super) use unpack::{Pieces, UnpackFailed, decompressed, decrypted, pieces, unpacked};

#[cfg(test)]
mod tests;
