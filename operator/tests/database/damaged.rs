//! Tests that corrupt or truncated database files cause errors, not panics.

use std::time::Duration;

use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory, path::Path};
use operator::database::{Database, Edit, hash, rewrite};
use std::sync::Arc;

use super::{FILE, recordings};

/// Whether the file can be opened, hashed and rewritten without an error.
async fn is_readable(bytes: Vec<u8>) -> bool {
    let folder: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let path = Path::from(FILE);
    folder.put(&path, bytes.into()).await.expect("room");
    let Ok(database) = Database::open(&folder, &path).await else {
        return false;
    };
    let edit = Edit { to: None, begin_at: Some(1 << 50), compact: None };
    let hashed = hash(&database).await.is_ok();
    let changed = rewrite(&database, edit, &folder, &Path::from("other")).await;
    hashed && changed.is_ok()
}

#[tokio::test]
async fn a_file_that_is_cut_is_refused() {
    for (name, snapshot, _) in recordings() {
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
async fn damage_ends_in_an_error_or_in_other_values_and_never_in_a_panic() {
    let mut random = fastrand::Rng::with_seed(7);
    for (_, snapshot, _) in recordings() {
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
