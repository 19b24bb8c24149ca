//! Checks that each backup manifest on a simulated volume has its snapshot. Snapshot contents are not inspected.

use chaos::observation::ForbiddenBehavior;
use futures::{FutureExt, TryStreamExt};
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use serde_json::Value;
use simulator::etcd::Disk;

/// Returns a violation for each backup on `volume` whose snapshot file is missing, or differs in size from what the
/// backup's JSON manifest records.
#[must_use]
pub fn incomplete_backup_violations(volume: &Disk) -> Vec<ForbiddenBehavior> {
    // In-memory file operations complete immediately.
    find_incomplete_backups(&*volume.non_etcd_files()).now_or_never().unwrap_or_default()
}

#[must_use]
pub fn has_file(volume: &Disk, path: &str) -> bool {
    let Ok(path) = Path::parse(path) else { return false };
    let found = async { volume.non_etcd_files().head(&path).await.is_ok() };
    found.now_or_never().unwrap_or_default()
}

async fn find_incomplete_backups(files: &dyn ObjectStore) -> Vec<ForbiddenBehavior> {
    let listed = files.list(None).try_collect::<Vec<_>>().await;
    let mut violations = Vec::new();
    for file in listed.unwrap_or_default() {
        let manifest = file.location;
        if manifest.as_ref().ends_with(".json")
            && let Some(why) = describe_snapshot_mismatch(files, &manifest).await
        {
            violations.push(ForbiddenBehavior::HalfABackup(format!("{why}. Manifest: {manifest}")));
        }
    }
    violations
}

async fn describe_snapshot_mismatch(files: &dyn ObjectStore, manifest: &Path) -> Option<String> {
    let text = files.get(manifest).await.ok()?.bytes().await.ok()?;
    let fields: Value = serde_json::from_slice(&text).ok()?;
    let (path, size) = (fields["path"].as_str()?, fields["size"].as_u64()?);
    // `size` is that of the snapshot before it is compressed or encrypted.
    let is_packed = fields["compressed"] == true || fields.get("recipients").is_some();
    match files.head(&Path::from(path)).await {
        Err(_) => Some(format!("a backup has a manifest but no snapshot. Missing file: {path}")),
        Ok(found) if found.size != size && !is_packed => {
            Some(format!("a snapshot has {} bytes, but its manifest says {size}", found.size))
        }
        Ok(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_without_its_snapshot_is_incomplete() {
        let disk = Disk::new();
        let put = |path: &str, content: &'static [u8]| {
            let files = disk.non_etcd_files();
            let put = async { files.put(&Path::from(path), content.into()).await.is_ok() };
            assert_eq!(put.now_or_never(), Some(true));
        };
        put("a/1.json", br#"{"path": "a/1.db", "size": 3}"#);
        assert_eq!(incomplete_backup_violations(&disk).len(), 1);
        put("a/1.db", b"ab");
        assert_eq!(incomplete_backup_violations(&disk).len(), 1);
        put("a/1.db", b"abc");
        assert_eq!(incomplete_backup_violations(&disk), []);
        put("a/2.json", br#"{"path": "a/2.db.zst", "size": 3, "compressed": true}"#);
        assert_eq!(incomplete_backup_violations(&disk).len(), 1);
        put("a/2.db.zst", b"z");
        assert_eq!(incomplete_backup_violations(&disk), []);
    }
}
