//! A fingerprint of the last revision in an encrypted log file, so that the archiver can recognize that revision
//! without a decryption key. It is part of the file name: `FIRST-LAST-UNTIL-FINGERPRINT.jsonl.zst.age`.
//!
//! Invariants: key and value contents are never hashed. Otherwise, anyone who can list the store could test guesses
//! against it.

use object_store::path::Path;
use sha2::{Digest, Sha256};

use super::ENDING;
use crate::{agent::manifest::beside, api::ENCRYPTED, database::Write};

/// A hash of the metadata and the key and value lengths of the puts in one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Outline(u32);

impl Outline {
    /// Computes the fingerprint of `writes`. Ignores deletions, which etcd may not resend after compacting up to their
    /// revision.
    pub(in super::super) fn of(writes: &[Write]) -> Self {
        let mut hash = Sha256::new();
        for Write { kv, .. } in writes.iter().filter(|it| !it.is_deletion) {
            for number in [kv.mod_revision, kv.create_revision, kv.version, kv.lease] {
                hash.update(number.to_be_bytes());
            }
            for length in [kv.key.len(), kv.value.len()] {
                hash.update((length as u64).to_be_bytes());
            }
        }
        let hash = hash.finalize();
        Self(u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]))
    }

    /// Returns the path of the encrypted form of the log file `plain`.
    pub(in super::super) fn name(self, plain: &Path) -> Path {
        beside(plain, ENDING, &format!("-{:08x}{ENDING}{ENCRYPTED}", self.0))
    }

    /// Parses the fingerprint from an encrypted log file's path. Returns `None` for any other file.
    pub(in super::super) fn read(file: &Path) -> Option<Self> {
        Some(Self::split(file.filename()?)?.1)
    }

    /// Splits an encrypted log file's name into `FIRST-LAST-UNTIL` and the fingerprint.
    pub(super) fn split(name: &str) -> Option<(&str, Self)> {
        let (span, own) = name.strip_suffix(ENCRYPTED)?.strip_suffix(ENDING)?.rsplit_once('-')?;
        Some((span, Self(u32::from_str_radix(own, 16).ok()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Span, *};
    use crate::database::KeyValue;

    fn put(version: i64, value: &'static str) -> Write {
        let kv =
            KeyValue { key: "pin".into(), version, value: value.into(), ..KeyValue::default() };
        Write { is_deletion: false, kv }
    }

    #[test]
    fn it_tells_writes_apart_and_nothing_of_what_they_say() {
        let outline = Outline::of(&[put(1, "1234")]);
        assert_ne!(outline, Outline::of(&[put(2, "1234")]));
        assert_ne!(outline, Outline::of(&[put(1, "12345")]));
        assert_eq!(outline, Outline::of(&[put(1, "9876")]));
        let deletion = Write { is_deletion: true, ..put(0, "") };
        assert_eq!(outline, Outline::of(&[deletion, put(1, "1234")]));
    }

    #[test]
    fn the_name_of_an_encrypted_file_says_as_much_as_that_of_another() {
        let plain = Path::from("u/log/c1-0/7-9-20261220T100300Z.jsonl.zst");
        let file = Outline(0xab).name(&plain);
        assert_eq!(file.filename(), Some("7-9-20261220T100300Z-000000ab.jsonl.zst.age"));
        assert_eq!(Span::read(&file).expect("a span"), Span::read(&plain).expect("a span"));
        assert_eq!((Outline::read(&file), Outline::read(&plain)), (Some(Outline(0xab)), None));
    }
}
