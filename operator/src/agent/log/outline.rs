//! By what the last revision of an encrypted file is known again without a key.
//!
//! Owns: the name `FIRST-LAST-UNTIL-OUTLINE.jsonl.zst.age`.
//! Always holds: no byte of a key or a value goes into it. Whoever lists the store could else try guesses against it.

use object_store::path::Path;
use sha2::{Digest, Sha256};

use super::ENDING;
use crate::{agent::manifest::beside, api::ENCRYPTED, database::Write};

/// A hash of the numbers and lengths that the puts of one revision have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Outline(u32);

impl Outline {
    /// Deletions do not count: once history is compacted up to their revision, etcd may not tell them again.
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

    /// What a file of the log is called once it is encrypted.
    pub(in super::super) fn name(self, plain: &Path) -> Path {
        beside(plain, ENDING, &format!("-{:08x}{ENDING}{ENCRYPTED}", self.0))
    }

    /// That of an encrypted file; None for every other.
    pub(in super::super) fn read(file: &Path) -> Option<Self> {
        Some(Self::split(file.filename()?)?.1)
    }

    /// The same, with what its name has before.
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
