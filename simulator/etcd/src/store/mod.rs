//! The MVCC key-value store: key versions, revisions, compaction and size accounting.
//!
//! Invariants: the content at a revision never changes until it is compacted; a transaction creates at most one
//! revision.

mod range;
mod rows;
mod txn;

use std::collections::BTreeMap;

use etcd_client::proto::{
    PbDeleteRequest, PbDeleteResponse, PbEvent, PbKeyValue, PbPutRequest, PbPutResponse,
};

use super::failure::Failure;

pub(super) use range::{KeyRange, validate_range_request};
pub(super) use rows::decode_key_row;
pub(super) use txn::{check_put, check_txn, has_puts as txn_puts, has_writes as txn_writes};

const EMPTY_DATABASE_BYTES: i64 = 20_480;
const KEY_OVERHEAD_BYTES: usize = 64;

/// A revision, and the position of a write within it (etcd's sub-revision).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FullRevision {
    revision: i64,
    position: i64,
}

#[derive(Clone, Debug, PartialEq)]
struct KeyVersion {
    kv: PbKeyValue,
    deleted: bool,
}

impl KeyVersion {
    fn size_bytes(&self) -> i64 {
        let bytes = self.kv.key.len() + self.kv.value.len() + KEY_OVERHEAD_BYTES;
        i64::try_from(bytes).unwrap_or(i64::MAX)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Store {
    revision: i64,
    /// The compact revision, or -1 before the first compaction.
    compacted: i64,
    versions: BTreeMap<FullRevision, KeyVersion>,
    /// Maps each key to the positions of its entries in `versions`, oldest first.
    index: BTreeMap<Vec<u8>, Vec<FullRevision>>,
    bytes: i64,
    /// Fake bytes that simulate a large database. They are included in `bytes`, but no data is stored for them.
    synthetic: i64,
    /// Whether corruption is simulated. It changes the `HashKV` checksum, but not the data that clients read.
    is_damaged: bool,
}

impl Default for Store {
    fn default() -> Self {
        Self {
            revision: 1,
            compacted: -1,
            versions: BTreeMap::new(),
            index: BTreeMap::new(),
            bytes: EMPTY_DATABASE_BYTES,
            synthetic: 0,
            is_damaged: false,
        }
    }
}

impl Store {
    pub(super) fn is_corrupt(&self) -> bool {
        self.is_damaged
    }

    pub(super) fn with_corrupt_flag(self, is_damaged: bool) -> Self {
        Self { is_damaged, ..self }
    }

    /// Marks the store as corrupt, which changes its hash but no read results.
    pub(super) fn mark_corrupt(&mut self) {
        self.is_damaged = true;
    }

    pub(super) fn revision(&self) -> i64 {
        self.revision
    }

    pub(super) fn compact_revision(&self) -> i64 {
        self.compacted
    }

    /// Returns the database size in use, including synthetic bytes.
    pub(super) fn bytes(&self) -> i64 {
        self.bytes
    }

    pub(super) fn padding_bytes(&self) -> i64 {
        self.synthetic
    }

    /// Simulates a large database: raises the reported size to at least `bytes` without storing any data. 0 removes
    /// the padding.
    pub(super) fn pad_to_size(&mut self, bytes: i64) {
        let change = if bytes == 0 { -self.synthetic } else { (bytes - self.bytes).max(0) };
        self.synthetic += change;
        self.bytes += change;
    }

    pub(super) fn write(&mut self) -> WriteTxn<'_> {
        let now = FullRevision { revision: self.revision + 1, position: 0 };
        WriteTxn { store: self, now }
    }

    /// Compacts the history: discards the key versions that were overwritten or deleted at or before `revision`.
    pub(super) fn compact(&mut self, revision: i64) -> Result<(), Failure> {
        if revision <= self.compacted {
            return Err(Failure::Compacted);
        }
        if revision > self.revision {
            return Err(Failure::FutureRevision);
        }
        self.compacted = revision;
        let Self { index, versions, bytes, .. } = self;
        index.retain(|_, history| {
            let superseded = history.iter().rposition(|at| at.revision <= revision);
            let keep_from = superseded.map_or(0, |last| {
                let is_deletion = versions.get(&history[last]).is_some_and(|v| v.deleted);
                if is_deletion { last + 1 } else { last }
            });
            for at in history.drain(..keep_from) {
                *bytes -= versions.remove(&at).map_or(0, |version| version.size_bytes());
            }
            !history.is_empty()
        });
        Ok(())
    }

    /// Returns the watch events for a key range from `revision` onwards, optionally with previous values.
    pub(super) fn events_since(
        &self,
        revision: i64,
        span: &KeyRange,
        with_previous: bool,
    ) -> Vec<PbEvent> {
        let since = self.versions.range(FullRevision { revision, position: 0 }..);
        let changes = since.filter(|(_, version)| span.contains(&version.kv.key));
        let events = changes.map(|(at, version)| PbEvent {
            r#type: i32::from(version.deleted),
            kv: Some(version.kv.clone()),
            prev_kv: with_previous
                .then(|| self.previous_version_of_key(*at, &version.kv.key))
                .flatten(),
        });
        events.collect()
    }

    pub(super) fn keys_with_lease(&self, lease: i64) -> Vec<Vec<u8>> {
        let histories = self.index.values();
        let live = histories.filter_map(|it| self.visible_version_at(it, self.revision));
        live.filter(|kv| kv.lease == lease).map(|kv| kv.key.clone()).collect()
    }

    /// Lists every stored version of every key, oldest first, as `(sub-revision, is tombstone, key-value)`.
    pub(super) fn dump(&self) -> impl Iterator<Item = (i64, bool, &PbKeyValue)> {
        self.versions.iter().map(|(at, version)| (at.position, version.deleted, &version.kv))
    }

    pub(super) fn load(
        revision: i64,
        compacted: i64,
        synthetic: i64,
        versions: impl IntoIterator<Item = (i64, bool, PbKeyValue)>,
    ) -> Self {
        let bytes = EMPTY_DATABASE_BYTES + synthetic;
        let mut store = Self { revision, compacted, synthetic, bytes, ..Self::default() };
        for (position, deleted, kv) in versions {
            let at = FullRevision { revision: kv.mod_revision, position };
            store.insert(at, KeyVersion { kv, deleted });
        }
        store
    }

    fn insert(&mut self, position: FullRevision, version: KeyVersion) {
        self.bytes += version.size_bytes();
        self.index.entry(version.kv.key.clone()).or_default().push(position);
        self.versions.insert(position, version);
    }

    fn get_at_revision(&self, key: &[u8], revision: i64) -> Option<&PbKeyValue> {
        self.visible_version_at(self.index.get(key)?, revision)
    }

    fn visible_version_at(&self, history: &[FullRevision], revision: i64) -> Option<&PbKeyValue> {
        let at = history.iter().rev().find(|at| at.revision <= revision)?;
        self.versions.get(at).filter(|version| !version.deleted).map(|version| &version.kv)
    }

    fn previous_version_of_key(&self, position: FullRevision, key: &[u8]) -> Option<PbKeyValue> {
        let earlier = self.index.get(key)?.iter().rev().find(|other| **other < position)?;
        self.versions.get(earlier).filter(|version| !version.deleted).map(|v| v.kv.clone())
    }
}

/// A write transaction in progress. It sees its own writes.
pub(super) struct WriteTxn<'a> {
    store: &'a mut Store,
    now: FullRevision,
}

impl Drop for WriteTxn<'_> {
    fn drop(&mut self) {
        if self.now.position > 0 {
            self.store.revision = self.now.revision;
        }
    }
}

impl WriteTxn<'_> {
    /// Returns the revision that reads in this transaction see.
    fn revision(&self) -> i64 {
        if self.now.position > 0 { self.now.revision } else { self.store.revision }
    }

    pub(super) fn put(&mut self, request: &PbPutRequest) -> Result<PbPutResponse, Failure> {
        let previous = self.store.get_at_revision(&request.key, self.now.revision).cloned();
        let (mut value, mut lease) = (request.value.clone(), request.lease);
        if request.ignore_value || request.ignore_lease {
            let previous = previous.as_ref().ok_or(Failure::KeyNotFound)?;
            if request.ignore_value {
                value.clone_from(&previous.value);
            }
            if request.ignore_lease {
                lease = previous.lease;
            }
        }
        let kv = PbKeyValue {
            key: request.key.clone(),
            value,
            lease,
            create_revision: previous.as_ref().map_or(self.now.revision, |kv| kv.create_revision),
            mod_revision: self.now.revision,
            version: previous.as_ref().map_or(0, |kv| kv.version) + 1,
        };
        self.record_key_version(KeyVersion { kv, deleted: false });
        Ok(PbPutResponse { header: None, prev_kv: previous.filter(|_| request.prev_kv) })
    }

    pub(super) fn delete(&mut self, request: &PbDeleteRequest) -> PbDeleteResponse {
        let span = KeyRange::new(&request.key, &request.range_end);
        let deleted_kvs: Vec<PbKeyValue> =
            self.store.live_keys_in_range(&span, self.now.revision).into_iter().cloned().collect();
        for old in &deleted_kvs {
            let (key, mod_revision) = (old.key.clone(), self.now.revision);
            let kv = PbKeyValue { key, mod_revision, ..PbKeyValue::default() };
            self.record_key_version(KeyVersion { kv, deleted: true });
        }
        let deleted = i64::try_from(deleted_kvs.len()).unwrap_or(i64::MAX);
        let prev_kvs = if request.prev_kv { deleted_kvs } else { Vec::new() };
        PbDeleteResponse { header: None, deleted, prev_kvs }
    }

    fn record_key_version(&mut self, version: KeyVersion) {
        self.store.insert(self.now, version);
        self.now.position += 1;
    }
}

#[cfg(test)]
mod tests;
