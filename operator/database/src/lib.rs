//! Reads, hashes and rewrites etcd database files and snapshots without running etcd.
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
mod rows;
mod write;

pub use hash::{KeyHash, KeyHasher, hash};
pub use pages::{Row, Unreadable};
pub use read::{Bucket, Database, Rows};
pub use rewrite::{AllLater, Edit, Later, RewriteFailed, Written, rewrite, rewrite_with};
pub use rows::{
    AUTH, AUTH_ENABLED, CLUSTER, CLUSTER_VERSION, FINISHED_COMPACTION, KEY, KeyValue, LEASE, Lease,
    META, Revision, SCHEDULED_COMPACTION, Summary, Write,
};
pub use write::{PAGE, Writer};
