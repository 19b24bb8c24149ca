//! etcd's bucket names and row encodings (`storage/mvcc/revision.go` and `storage/schema` in etcd).
//!
//! Invariant: a row that is not in etcd's format is an error.

use bytes::Bytes;
use prost::Message as _;

use crate::{Database, ReadError, Row};

pub const KEY_BUCKET: &str = "key";
pub const META_BUCKET: &str = "meta";
const CONSISTENT_INDEX_KEY: &str = "consistent_index";
pub const LEASE_BUCKET: &str = "lease";
pub const AUTH_BUCKET: &str = "auth";

pub const SCHEDULED_COMPACTION_KEY: &str = "scheduledCompactRev";
pub const FINISHED_COMPACTION_KEY: &str = "finishedCompactRev";
pub(crate) const CLUSTER_BUCKET: &str = "cluster";
/// Key in the `cluster` bucket for the cluster version, which is the lowest minor release among the members.
pub(crate) const CLUSTER_VERSION_KEY: &str = "clusterVersion";

pub const AUTH_ENABLED_KEY: &str = "authEnabled";

/// The MVCC revision of one write, and whether the write is a deletion. etcd indexes its `key` bucket by this value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision {
    /// The revision of the transaction.
    pub main: i64,
    /// The index of the write within its transaction.
    pub sub: i64,
    pub is_deletion: bool,
}

impl Revision {
    /// Decodes the key of a row in the `key` bucket.
    ///
    /// # Errors
    /// Fails if the bytes are not an encoded revision.
    pub fn from_bytes(key: &[u8]) -> Result<Self, ReadError> {
        let read = || {
            let number = |from| Some(i64::from_be_bytes(key.get(from..from + 8)?.try_into().ok()?));
            let is_deletion = match key.get(17..)? {
                [] => false,
                [b't'] => true,
                _ => return None,
            };
            (key[8] == b'_').then_some(())?;
            Some(Self { main: number(0)?, sub: number(9)?, is_deletion })
        };
        read().ok_or(ReadError::Row(KEY_BUCKET))
    }

    /// Encodes the revision as a key of the `key` bucket.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let (main, sub) = (self.main.to_be_bytes(), self.sub.to_be_bytes());
        let end: &[u8] = if self.is_deletion { b"t" } else { b"" };
        [&main, b"_".as_slice(), &sub, end].concat().into()
    }
}

/// The key and lease of an `mvccpb.KeyValue`. Decoding skips the other fields.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct KeyAndLease {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(int64, tag = "6")]
    pub(super) lease: i64,
}

impl KeyAndLease {
    pub(super) fn from_row(row: &Row) -> Result<Self, ReadError> {
        Self::decode(row.value.clone()).map_err(|_| ReadError::Row(KEY_BUCKET))
    }
}

/// etcd's `mvccpb.KeyValue`: one version of a key, as stored and as sent to clients.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision at which this version was written.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// The number of writes to the key since it was created.
    #[prost(int64, tag = "4")]
    pub version: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    /// ID of the lease that the key is attached to, or 0.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// A put or delete, as delivered by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutOrDeleteEvent {
    pub is_deletion: bool,
    /// The key and its new value.
    pub kv: KeyValue,
}

impl PutOrDeleteEvent {
    /// Encodes this write as a row of etcd's `key` bucket. `sub` is the sub-revision: the write's index within its
    /// transaction.
    #[must_use]
    pub fn to_row(&self, sub: i64) -> Row {
        let is_deletion = self.is_deletion;
        let revision = Revision { main: self.kv.mod_revision, sub, is_deletion };
        let value = match is_deletion {
            true => KeyValue { key: self.kv.key.clone(), ..KeyValue::default() }.encode_to_vec(),
            false => self.kv.encode_to_vec(),
        };
        Row { key: revision.to_bytes(), value: value.into() }
    }
}

/// A lease as stored in the `lease` bucket (etcd's `leasepb.Lease`).
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Lease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The granted TTL in seconds.
    #[prost(int64, tag = "2")]
    pub granted: i64,
    /// The remaining TTL in seconds at the last checkpoint.
    #[prost(int64, tag = "3")]
    pub left: i64,
}

impl Lease {
    #[must_use]
    pub fn to_row(&self) -> Row {
        Row { key: self.id.to_be_bytes().to_vec().into(), value: self.encode_to_vec().into() }
    }
}

/// Metadata of a database: its compaction revision, auth setting, cluster version and consistent index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseMetadata {
    /// The revision of the last scheduled or finished compaction, or -1 if there was none.
    pub compacted: i64,
    pub authentication: bool,
    /// The cluster version, such as `3.6.0`. `None` until the members have agreed on one.
    pub version: Option<String>,
    /// The index of the last Raft entry that the database has applied.
    pub consistent_index: u64,
}

impl DatabaseMetadata {
    pub async fn read(database: &Database) -> Result<Self, ReadError> {
        let mut found =
            Self { compacted: -1, authentication: false, version: None, consistent_index: 0 };
        let mut rows = database.rows_in_bucket(META_BUCKET).await?;
        while let Some(row) = rows.next().await? {
            if row.key == SCHEDULED_COMPACTION_KEY || row.key == FINISHED_COMPACTION_KEY {
                let revision =
                    Revision::from_bytes(&row.value).map_err(|_| ReadError::Row(META_BUCKET))?;
                if revision.main > 0 {
                    found.compacted = found.compacted.max(revision.main);
                }
            } else if row.key == CONSISTENT_INDEX_KEY {
                let index = row.value.first_chunk().ok_or(ReadError::Row(META_BUCKET))?;
                found.consistent_index = u64::from_be_bytes(*index);
            }
        }
        let mut rows = database.rows_in_bucket(AUTH_BUCKET).await?;
        while let Some(row) = rows.next().await? {
            found.authentication |= row.key == AUTH_ENABLED_KEY && *row.value == [1];
        }
        let mut rows = database.rows_in_bucket(CLUSTER_BUCKET).await?;
        while let Some(row) = rows.next().await? {
            if row.key == CLUSTER_VERSION_KEY {
                found.version = Some(String::from_utf8_lossy(&row.value).into_owned());
            }
        }
        Ok(found)
    }
}
