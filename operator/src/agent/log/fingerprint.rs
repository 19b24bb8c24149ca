//! Fingerprints (hashes) that let a restarted log archiver check that the cluster still matches an encrypted change
//! log.
//!
//! The archiver cannot decrypt the log. Each file's name therefore includes a hash of the writes in the file's last
//! revision: `FIRST-LAST-UNTIL-HASH.jsonl.zst.age`.
//!
//! Invariants: the contents of keys and values are not hashed. Otherwise, anyone who sees a file name could guess a
//! secret value and confirm the guess against the hash.

use object_store::path::Path;
use sha2::{Digest, Sha256};

use super::LOG_FILE_SUFFIX;
use crate::{agent::manifest::replace_suffix, api::ENCRYPTED_SUFFIX, database::PutOrDeleteEvent};

/// A hash of the puts in one etcd revision. It covers their metadata and the lengths of their keys and values, but not
/// the contents, which may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct RevisionPutsFingerprint(u32);

impl RevisionPutsFingerprint {
    /// Hashes the puts in `writes`. Deletions are skipped so that the hash stays reproducible: once etcd has compacted
    /// at a revision, a watch may no longer return that revision's deletions.
    pub(in super::super) fn from_writes(writes: &[PutOrDeleteEvent]) -> Self {
        let mut hash = Sha256::new();
        for PutOrDeleteEvent { kv, .. } in writes.iter().filter(|it| !it.is_deletion) {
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

    /// Returns the path for an encrypted change log file: the path `plain`, plus this fingerprint and an `.age` suffix.
    pub(in super::super) fn encrypted_log_file_path(self, plain: &Path) -> Path {
        let suffix = format!("-{:08x}{LOG_FILE_SUFFIX}{ENCRYPTED_SUFFIX}", self.0);
        replace_suffix(plain, LOG_FILE_SUFFIX, &suffix)
    }

    /// Parses the fingerprint from an encrypted log file's path. Returns `None` for any other file.
    pub(in super::super) fn from_path(file: &Path) -> Option<Self> {
        Some(Self::split_off_fingerprint(file.filename()?)?.1)
    }

    /// Splits an encrypted log file's name into its stem and its fingerprint. For example,
    /// `7-9-20261220T100300Z-000000ab.jsonl.zst.age` gives `7-9-20261220T100300Z` and `0xab`.
    pub(super) fn split_off_fingerprint(name: &str) -> Option<(&str, Self)> {
        let (span, own) =
            name.strip_suffix(ENCRYPTED_SUFFIX)?.strip_suffix(LOG_FILE_SUFFIX)?.rsplit_once('-')?;
        Some((span, Self(u32::from_str_radix(own, 16).ok()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::LogFileRange, *};
    use crate::database::KeyValue;

    fn put(version: i64, value: &'static str) -> PutOrDeleteEvent {
        let kv =
            KeyValue { key: "pin".into(), version, value: value.into(), ..KeyValue::default() };
        PutOrDeleteEvent { is_deletion: false, kv }
    }

    #[test]
    fn fingerprint_depends_on_metadata_but_not_on_content() {
        let original = RevisionPutsFingerprint::from_writes(&[put(1, "1234")]);
        assert_ne!(original, RevisionPutsFingerprint::from_writes(&[put(2, "1234")]));
        assert_ne!(original, RevisionPutsFingerprint::from_writes(&[put(1, "12345")]));
        assert_eq!(original, RevisionPutsFingerprint::from_writes(&[put(1, "9876")]));
        let deletion = PutOrDeleteEvent { is_deletion: true, ..put(0, "") };
        assert_eq!(original, RevisionPutsFingerprint::from_writes(&[deletion, put(1, "1234")]));
    }

    #[test]
    fn encrypted_file_name_encodes_the_same_span() {
        let plain = Path::from("u/log/c1-0/7-9-20261220T100300Z.jsonl.zst");
        let file = RevisionPutsFingerprint(0xab).encrypted_log_file_path(&plain);
        assert_eq!(file.filename(), Some("7-9-20261220T100300Z-000000ab.jsonl.zst.age"));
        let span = |file: &Path| LogFileRange::parse_path(file).expect("a span");
        assert_eq!(span(&file), span(&plain));
        assert_eq!(RevisionPutsFingerprint::from_path(&file), Some(RevisionPutsFingerprint(0xab)));
        assert_eq!(RevisionPutsFingerprint::from_path(&plain), None);
    }
}
