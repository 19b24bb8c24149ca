//! Reads, hashes and rewrites etcd database files and snapshots without running etcd. `wal` edits a write-ahead log.
//!
//! The format is little-endian bbolt (`page.go`, `meta.go` and `node.go` in bbolt). `pages` has the page layout, `read`
//! and `write` handle the B+ trees, and `schema` has etcd's buckets and encodings. A *row* is one key-value pair of a
//! bucket.
//!
//! Invariants: files of any size are read row by row. A corrupt or truncated file returns an error.

mod hash;
mod pages;
mod read;
mod rewrite;
mod schema;
mod wal;
mod write;

pub use crate::schema::{
    AUTH_BUCKET, AUTH_ENABLED_KEY, DatabaseMetadata, FINISHED_COMPACTION_KEY, KEY_BUCKET, KeyValue,
    LEASE_BUCKET, Lease, META_BUCKET, PutOrDeleteEvent, Revision, SCHEDULED_COMPACTION_KEY,
};

pub use hash::{HashKvResult, KeyHasher, hash_kv};
pub use pages::{ReadError, Row};
pub use read::{Database, RowCursor};

pub use rewrite::{
    ChangeToReplay, DatabaseRewriteError, DatabaseRewriteOutcome, FALLBACK_REVISION_BUMP,
    ReplayStreamFactory, RewriteOptions, rewrite, rewrite_and_replay_later_writes,
};
pub use wal::{WalError, force_new_cluster};
pub use write::{DEFAULT_PAGE_SIZE, DatabaseWriter};
