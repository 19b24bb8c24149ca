//! Checks that each backup manifest on a volume has its snapshot. Snapshot contents are not inspected.

use chaos::{observation::ForbiddenBehavior, world::Volume};
use serde_json::Value;

/// Returns a violation for each backup on `volume` whose snapshot file is missing, or differs in size from what the
/// backup's JSON manifest records.
#[must_use]
pub(crate) fn incomplete_backup_violations(volume: &dyn Volume) -> Vec<ForbiddenBehavior> {
    let manifests = volume.list_files().into_iter().filter(|(path, _)| path.ends_with(".json"));
    let violations = manifests.filter_map(|(manifest, _)| {
        let why = describe_snapshot_mismatch(volume, &manifest)?;
        // A real backup pod may have deleted the whole backup since the manifest was read.
        volume.file_size(&manifest)?;
        Some(ForbiddenBehavior::HalfABackup(format!("{why}. Manifest: {manifest}")))
    });
    violations.collect()
}

fn describe_snapshot_mismatch(volume: &dyn Volume, manifest: &str) -> Option<String> {
    let fields: Value = serde_json::from_slice(&volume.read_file(manifest)?).ok()?;
    let (path, size) = (fields["path"].as_str()?, fields["size"].as_u64()?);
    // `size` is that of the snapshot before it is compressed or encrypted.
    let is_packed = fields["compressed"] == true || fields.get("recipients").is_some();
    match volume.file_size(object_store::path::Path::from(path).as_ref()) {
        None => Some(format!("a backup has a manifest but no snapshot. Missing file: {path}")),
        Some(found) if found != size && !is_packed => {
            Some(format!("a snapshot has {found} bytes, but its manifest says {size}"))
        }
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use simulator::etcd::Disk;

    use super::*;

    #[test]
    fn manifest_without_its_snapshot_is_incomplete() {
        let disk = Disk::new();
        let put = |path: &str, content: &'static [u8]| {
            disk.remove_file(path);
            disk.create_file_if_absent(path, content.into());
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
