//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    Database, DatabaseWriter, KeyHasher, Lease, PutOrDeleteEvent, ReadError, Revision, Row,
    RowCursor,
};
use bytes::Bytes;

pub mod root {
    #[deprecated]
    pub use crate::HashKvResult as KeyHash;
    #[deprecated]
    pub use crate::{
        AUTH_BUCKET as AUTH, AUTH_ENABLED_KEY as AUTH_ENABLED, CLUSTER_BUCKET as CLUSTER,
        CLUSTER_VERSION_KEY as CLUSTER_VERSION, ChangeToReplay as Later, DEFAULT_PAGE_SIZE as PAGE,
        DatabaseMetadata as Summary, DatabaseRewriteError as RewriteFailed,
        DatabaseRewriteOutcome as Written, DatabaseWriter as Writer,
        FINISHED_COMPACTION_KEY as FINISHED_COMPACTION, KEY_BUCKET as KEY, LEASE_BUCKET as LEASE,
        META_BUCKET as META, PutOrDeleteEvent as Write, ReadError as Unreadable,
        ReplayStreamFactory as AllLater, RewriteOptions as Edit, RowCursor as Rows,
        SCHEDULED_COMPACTION_KEY as SCHEDULED_COMPACTION, hash_kv as hash,
        rewrite_and_replay_later_writes as rewrite_with,
    };
}

impl Database {
    #[deprecated = "renamed to `rows_in_bucket`"]
    pub async fn rows_of(&self, name: &str) -> Result<RowCursor<'_>, ReadError> {
        self.rows_in_bucket(name).await
    }
}

impl DatabaseWriter {
    #[deprecated = "renamed to `buffered_len`"]
    pub fn ready(&self) -> usize {
        self.buffered_len()
    }

    #[deprecated = "renamed to `take_pages`"]
    pub fn take(&mut self) -> Bytes {
        self.take_pages()
    }
}

impl KeyHasher {
    #[deprecated = "renamed to `finish`"]
    pub fn end(&self) -> u32 {
        self.finish()
    }
}

impl Lease {
    #[deprecated = "renamed to `to_row`"]
    pub fn write(&self) -> Row {
        self.to_row()
    }
}

impl Revision {
    #[deprecated = "renamed to `from_bytes`"]
    pub fn read(key: &[u8]) -> Result<Self, ReadError> {
        Self::from_bytes(key)
    }

    #[deprecated = "renamed to `to_bytes`"]
    pub fn write(&self) -> Bytes {
        self.to_bytes()
    }
}

impl PutOrDeleteEvent {
    #[deprecated = "renamed to `to_row`"]
    pub fn row(&self, sub: i64) -> Row {
        self.to_row(sub)
    }
}

impl crate::hash::KeyHasher {
    #[deprecated = "renamed to `add_row`"]
    pub fn add(&mut self, row: &crate::Row) {
        self.add_row(row)
    }
}
