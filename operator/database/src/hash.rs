//! Computes etcd's `HashKV` from a database file, without a running member (`storage/mvcc/hash.go` in etcd).
//!
//! The result equals the hash that a member with this database would return once any pending compaction has finished.
//! It needs a fixed amount of memory, plus one bit for each key version at or below the compacted revision.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use crc_fast::{CrcAlgorithm, Digest};

use crate::{
    Database, ReadError, Row,
    schema::{DatabaseMetadata, KEY_BUCKET, KeyAndLease, Revision},
};

/// Maximum number of keys held in memory. Larger databases need several passes over the file.
const MAX_KEYS_IN_MEMORY: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKvResult {
    /// The latest revision in the database.
    pub revision: i64,
    /// The revision up to which history is compacted, or -1 before the first compaction.
    pub compact_revision: i64,
    /// CRC-32C of the `key` bucket's rows.
    pub hash: u32,
}

/// Incremental `HashKV` checksum over rows of the `key` bucket.
#[derive(Clone, Debug)]
pub struct KeyHasher(Digest);

impl Default for KeyHasher {
    fn default() -> Self {
        let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
        digest.update(KEY_BUCKET.as_bytes());
        Self(digest)
    }
}

impl KeyHasher {
    pub fn add_row(&mut self, row: &Row) {
        self.0.update(&row.key);
        self.0.update(&row.value);
    }

    #[must_use]
    pub fn finish(&self) -> u32 {
        // The CRC-32 is in the low half of the 64-bit result.
        self.0.finalize() as u32
    }
}

pub async fn hash_kv(database: &Database) -> Result<HashKvResult, ReadError> {
    hash_kv_in_passes(database, MAX_KEYS_IN_MEMORY).await
}

async fn hash_kv_in_passes(
    database: &Database,
    max_keys: usize,
) -> Result<HashKvResult, ReadError> {
    let compacted = DatabaseMetadata::read(database).await?.compacted;
    let mut kept = RowsSurvivingCompaction::default();
    if compacted > 0 {
        kept = RowsSurvivingCompaction::find(database, compacted, i64::MAX, max_keys).await?;
        if kept.is_empty {
            // If no live key remains, etcd hashes every row that the compaction left.
            kept = RowsSurvivingCompaction::find(database, compacted, compacted, max_keys).await?;
        }
    }
    let (mut hasher, mut revision) = (KeyHasher::default(), 1.max(compacted));
    let (mut rows, mut number) = (database.rows_in_bucket(KEY_BUCKET).await?, 0);
    while let Some(row) = rows.next().await? {
        let at = Revision::from_bytes(&row.key)?.main;
        if at > compacted || kept.contains(number) {
            hasher.add_row(&row);
        }
        revision = revision.max(at);
        number += 1;
    }
    Ok(HashKvResult { revision, compact_revision: compacted, hash: hasher.finish() })
}

/// A bit set of the rows that survive compaction. A row at or below the compaction revision survives if it is its key's
/// latest version.
#[derive(Debug, Default)]
struct RowsSurvivingCompaction {
    bits: Vec<u64>,
    is_empty: bool,
}

/// The row number used for every row that is newer than the compaction revision.
///
/// A row is an entry in etcd's `key` bucket, and its number is its position in that bucket. The hash uses the numbers
/// to skip the rows that compaction removes. Compaction never removes newer rows, so they need no real number.
const UNNUMBERED_ROW: u64 = u64::MAX;

impl RowsSurvivingCompaction {
    fn contains(&self, row_number: u64) -> bool {
        let bits = self.bits.get((row_number / 64) as usize);
        bits.is_some_and(|bits| bits & (1 << (row_number % 64)) != 0)
    }

    fn set_row_retained(&mut self, row_number: u64, is_retained: bool) {
        let at = (row_number / 64) as usize;
        if self.bits.len() <= at {
            self.bits.resize(at + 1, 0);
        }
        let bit = 1 << (row_number % 64);
        self.bits[at] = if is_retained { self.bits[at] | bit } else { self.bits[at] & !bit };
    }

    /// Finds the rows at or below `compact_revision` that are still their key's latest version at `revision`.
    ///
    /// To limit memory use, reads the file in several passes of at most `max_keys` keys each.
    async fn find(
        database: &Database,
        compact_revision: i64,
        revision: i64,
        max_keys: usize,
    ) -> Result<Self, ReadError> {
        let mut kept = Self { bits: Vec::new(), is_empty: true };
        let mut from = 0;
        loop {
            let mut until = u64::MAX;
            let mut live: BTreeMap<u64, u64> = BTreeMap::new();
            let (mut rows, mut number) = (database.rows_in_bucket(KEY_BUCKET).await?, 0);
            while let Some(row) = rows.next().await? {
                let at = Revision::from_bytes(&row.key)?;
                if at.main > revision {
                    break;
                }
                let key = key_fingerprint(&KeyAndLease::from_row(&row)?.key);
                if (from..=until).contains(&key) {
                    let this = if at.main > compact_revision { UNNUMBERED_ROW } else { number };
                    let before =
                        if at.is_deletion { live.remove(&key) } else { live.insert(key, this) };
                    if let Some(before) = before.filter(|it| *it != UNNUMBERED_ROW) {
                        kept.set_row_retained(before, false);
                    }
                    if !at.is_deletion && this != UNNUMBERED_ROW {
                        kept.set_row_retained(this, true);
                    }
                }
                while live.len() > max_keys && until > from {
                    until = from + (until - from) / 2;
                    live.split_off(&(until + 1));
                }
                number += 1;
            }
            kept.is_empty &= live.is_empty();
            if until == u64::MAX {
                return Ok(kept);
            }
            from = until + 1;
        }
    }
}

/// Returns a 64-bit hash that stands in for `key` to save memory. Even among a billion keys, the chance that any two
/// collide is below 10%.
fn key_fingerprint(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}
