//! Encodes the versions of each key as rows of etcd's database, and computes the `HashKV` checksum of those rows.
//!
//! Invariants: simulated corruption changes the checksum, but not the keys and values that clients read. The corruption
//! is an unknown protobuf field, appended to each row.

use std::collections::BTreeSet;

use etcd_client::proto::PbKeyValue;
use etcd_database::{KeyHasher, Revision, Row};
use prost::Message as _;

use super::{FullRevision, KeyVersion, Store};

/// An encoded protobuf field that etcd does not define. Appended to rows to simulate corruption.
const CORRUPTION_MARKER: [u8; 2] = [0x78, 1];

impl Store {
    /// Returns all key versions as database rows, in revision order.
    pub(crate) fn database_rows(&self) -> impl Iterator<Item = Row> {
        self.versions.iter().map(|(at, version)| self.encode_row(*at, version))
    }

    fn encode_row(&self, at: FullRevision, version: &KeyVersion) -> Row {
        let kv = &version.kv;
        let mut value = match version.deleted {
            true => PbKeyValue { key: kv.key.clone(), ..PbKeyValue::default() }.encode_to_vec(),
            // Only the placeholder row that bumps a restored cluster's revision has an empty key.
            false if kv.key.is_empty() => Vec::new(),
            false => kv.encode_to_vec(),
        };
        if self.is_damaged {
            value.extend_from_slice(&CORRUPTION_MARKER);
        }
        let key = Revision { main: at.revision, sub: at.position, is_deletion: version.deleted };
        Row { key: key.to_bytes(), value: value.into() }
    }

    /// Computes etcd's `HashKV` checksum over the key versions up to `revision`.
    pub(crate) fn hash_kv(&self, revision: i64) -> u32 {
        let live = self.index.values().filter_map(|history| {
            let at = history.iter().rev().find(|at| at.revision <= revision)?;
            (!self.versions.get(at)?.deleted).then_some(*at)
        });
        let live: BTreeSet<FullRevision> = live.collect();
        let mut hasher = KeyHasher::default();
        for (at, version) in &self.versions {
            // A version at or below the compact revision is skipped, unless it is still live at `revision`.
            // Exception: if no key is live at `revision`, no such version is skipped.
            let is_old = at.revision <= self.compacted;
            if at.revision <= revision && (!is_old || live.is_empty() || live.contains(at)) {
                hasher.add_row(&self.encode_row(*at, version));
            }
        }
        hasher.finish()
    }
}

/// Returns the key-value in `row`, and whether the row has simulated corruption.
pub(crate) fn decode_key_row(revision: Revision, row: &Row) -> Option<(PbKeyValue, bool)> {
    let mut kv = PbKeyValue::decode(row.value.clone()).ok()?;
    let is_damaged = kv.encoded_len() != row.value.len();
    kv.mod_revision = revision.main;
    Some((kv, is_damaged))
}
