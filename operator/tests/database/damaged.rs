//! Tests that corrupt or truncated database files cause errors, not panics.

use std::time::Duration;

use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory, path::Path};
use operator::database::{Database, RewriteOptions, hash_kv, rewrite};
use std::sync::Arc;

use super::{DATABASE_FILE, load_recordings};

/// Whether the file can be opened, hashed and rewritten without an error.
async fn is_readable(bytes: Vec<u8>) -> bool {
    let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let path = Path::from(DATABASE_FILE);
    folder.put(&path, bytes.into()).await.expect("room");
    let Ok(database) = Database::open(&folder, &path).await else {
        return false;
    };
    let edit = RewriteOptions { to: None, begin_at: Some(1 << 50), compact: None };
    let hashed = hash_kv(&database).await.is_ok();
    let changed = rewrite(&database, edit, &folder, &Path::from("other")).await;
    hashed && changed.is_ok()
}

#[tokio::test]
async fn truncated_file_is_rejected() {
    for (name, snapshot, _) in load_recordings() {
        assert!(is_readable(snapshot.clone()).await, "{name}");
        for length in (0..snapshot.len()).step_by(509) {
            let read = is_readable(snapshot[..length].to_vec());
            let read = tokio::time::timeout(Duration::from_secs(60), read).await;
            let is_readable = read.expect("no timeout");
            // Free pages may be at the end.
            assert!(!is_readable || length > snapshot.len() / 4, "{name}: {length}");
        }
    }
}

#[tokio::test]
async fn random_corruption_never_panics() {
    let mut random = fastrand::Rng::with_seed(7);
    for (_, snapshot, _) in load_recordings() {
        for _ in 0..150 {
            let mut damaged = snapshot.clone();
            for _ in 0..random.usize(1..4) {
                let page = random.usize(0..damaged.len() / 4096) * 4096;
                // Page headers and child pointers are at the start of each page, so corrupt that part more often.
                let length = if random.bool() { 64 } else { 4096 };
                let at = page + random.usize(0..length);
                damaged[at] = random.u8(..);
            }
            let read = tokio::time::timeout(Duration::from_secs(60), is_readable(damaged)).await;
            read.expect("no timeout");
        }
    }
}
