//! Backup file names and manifest format versions. A backup is two files: a snapshot (`.db[.zst][.age]`) and a manifest
//! (`.json` metadata). Both are named `PREFIX/NAMESPACE/NAME/UID/TIME-REVISION-ID`. `PREFIX` is the store's prefix,
//! exactly as the user wrote it.
//!
//! Invariants: a snapshot without a manifest does not count as a backup. The manifest is therefore written last and
//! deleted first. Sorting a cluster's file names puts them in time order.

use std::{fmt, str::FromStr};

use jiff::{Timestamp, tz::TimeZone};
use object_store::path::{Path, PathPart};
use sha2::{Digest, Sha256};

use super::protocol::BackupManifest;
use crate::tls::hex;

/// The manifest format version for an uncompressed, unencrypted snapshot. Every release reads it.
pub(super) const PLAIN_SNAPSHOT_MANIFEST_VERSION: u32 = 1;
/// The backup manifest version used for compressed or encrypted snapshots. This release rejects higher versions.
pub(super) const COMPRESSED_OR_ENCRYPTED_MANIFEST_VERSION: u32 = 2;

const SNAPSHOT_SUFFIXES: [&str; 4] = [PLAIN_SNAPSHOT_SUFFIX, ".db.zst", ".db.age", ".db.zst.age"];

pub(super) fn snapshot_suffix(compressed: bool, recipients: &[String]) -> &'static str {
    SNAPSHOT_SUFFIXES[usize::from(compressed) + 2 * usize::from(!recipients.is_empty())]
}

pub(super) fn manifest_path_for(file: &Path) -> Option<Path> {
    let suffix = SNAPSHOT_SUFFIXES.into_iter().find(|it| file.as_ref().ends_with(it))?;
    Some(replace_suffix(file, suffix, MANIFEST_SUFFIX))
}

/// Shortens a long `age` public key before it is recorded in a backup's manifest. The agent returns the manifest in its
/// pod's termination message, which holds only 4 KiB. One whole post-quantum key would take half of that.
pub(super) fn truncate_public_key(recipient: &str) -> String {
    const AGE_X25519_PUBLIC_KEY_LENGTH: usize = 62;
    match recipient.trim().split_at_checked(AGE_X25519_PUBLIC_KEY_LENGTH) {
        Some((beginning, rest)) if !rest.is_empty() => format!("{beginning}…"),
        _ => recipient.trim().to_owned(),
    }
}

impl BackupManifest {
    pub(super) fn snapshot_suffix(&self) -> &'static str {
        snapshot_suffix(self.compressed, &self.recipients)
    }

    /// Returns the lowest revision that the backup can be rolled back to.
    pub(super) fn first_revision(&self) -> i64 {
        self.compact_revision.max(1)
    }
}

/// Identifies a cluster in a backup store, as `NAMESPACE/NAME` or `NAMESPACE/NAME/UID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterPathInStore {
    pub namespace: String,
    pub name: String,
    /// The EtcdCluster's UID, which tells apart clusters that had the same name. `None` matches every UID.
    pub uid: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a cluster as NAMESPACE/NAME or NAMESPACE/NAME/UID, got {0:?}")]
pub struct InvalidClusterPath(String);

impl FromStr for ClusterPathInStore {
    type Err = InvalidClusterPath;

    fn from_str(text: &str) -> Result<Self, InvalidClusterPath> {
        let parts: Vec<&str> = text.split('/').collect();
        let (namespace, name, uid) = match parts.as_slice() {
            [namespace, name] => (namespace, name, None),
            [namespace, name, uid] => (namespace, name, Some((*uid).to_owned())),
            _ => return Err(InvalidClusterPath(text.to_owned())),
        };
        if parts.iter().any(|part| part.is_empty()) {
            return Err(InvalidClusterPath(text.to_owned()));
        }
        Ok(Self { namespace: (*namespace).to_owned(), name: (*name).to_owned(), uid })
    }
}

impl fmt::Display for ClusterPathInStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)?;
        self.uid.as_ref().map_or(Ok(()), |uid| write!(f, "/{uid}"))
    }
}

impl ClusterPathInStore {
    pub(super) fn directory_in_store(&self, prefix: &str) -> Path {
        let part = |part| PathPart::parse(part).unwrap_or_else(|_| PathPart::from(part));
        self.path_segments(prefix).map(part).collect()
    }

    /// Returns the store directories that may hold the cluster's files. The first is the one that this release writes
    /// to. Older releases percent-encoded paths twice, so their directory follows if it differs.
    pub(super) fn current_and_legacy_backup_dirs(&self, prefix: &str) -> Vec<Path> {
        let escaped: Path = self.path_segments(prefix).collect();
        let mut folders = vec![self.directory_in_store(prefix), Path::from(escaped.as_ref())];
        folders.dedup();
        folders
    }

    fn path_segments<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        let own = [Some(&self.namespace), Some(&self.name), self.uid.as_ref()];
        let own = own.into_iter().flatten().map(String::as_str);
        prefix.split('/').filter(|it| !it.is_empty()).chain(own)
    }
}

pub(super) fn replace_suffix(file: &Path, suffix: &str, new_suffix: &str) -> Path {
    let stem = file.as_ref().strip_suffix(suffix);
    let path = Path::parse(format!("{}{new_suffix}", stem.unwrap_or(file.as_ref())));
    path.expect("replacing the suffix keeps a path valid")
}

/// Returns `TIME-REVISION-HASH`, the file stem of a backup's snapshot and manifest. Zero-padding the revision makes
/// stems sort correctly. The hash of `name` keeps stems unique if two backups have the same second and revision.
pub(super) fn backup_file_stem(time: Timestamp, revision: i64, name: &str) -> String {
    let time = time.to_zoned(TimeZone::UTC).strftime("%Y%m%dT%H%M%SZ");
    format!("{time}-{revision:019}-{}", hash_backup_name(name))
}

/// Returns the revision in the name of a backup's snapshot or manifest.
pub(super) fn revision_in_file_name(file: &Path) -> Option<i64> {
    file.filename()?.split('-').nth(1)?.parse().ok()
}

fn hash_backup_name(name: &str) -> String {
    hex::encode(&Sha256::digest(name)[..4])
}

/// Whether `file` may belong to the backup called `name`, judging by the file name alone. File names include a hash of
/// the backup name. Those from older releases have no hash, and so always match.
pub(super) fn path_may_match_backup_name(file: &Path, name: &str) -> bool {
    let stem = file.filename().and_then(|it| it.split('.').next());
    let own = stem.and_then(|it| it.splitn(3, '-').nth(2));
    own.is_none_or(|own| own == hash_backup_name(name))
}

pub(super) const MANIFEST_SUFFIX: &str = ".json";
pub(super) const PLAIN_SNAPSHOT_SUFFIX: &str = ".db";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_is_used_verbatim_and_legacy_escaping_is_recognized() {
        let name: ClusterPathInStore = "shop/demo/u".parse().expect("a name");
        for (prefix, earlier) in [
            ("größe", "gr%25C3%25B6%25C3%259Fe"),
            ("Kunde #7 (neu)", "Kunde %25237 (neu)"),
            ("~etcd", "%257Eetcd"),
        ] {
            let folders: Vec<String> =
                name.current_and_legacy_backup_dirs(prefix).iter().map(Path::to_string).collect();
            let expected = [prefix, earlier].map(|it| format!("{it}/shop/demo/u"));
            assert_eq!(folders, expected);
        }
        let folders = name.current_and_legacy_backup_dirs("prod/x");
        assert_eq!(folders, [name.directory_in_store("prod/x")]);
        // An invalid path segment is escaped.
        assert_eq!(name.directory_in_store("..").as_ref(), "%2E%2E/shop/demo/u");
    }

    #[test]
    fn snapshot_and_manifest_share_a_stem_derived_from_the_name() {
        let stem = backup_file_stem(Timestamp::UNIX_EPOCH, 7, "b");
        let file = Path::parse(format!("größe/a/b/u/{stem}{MANIFEST_SUFFIX}")).expect("a path");
        let database = replace_suffix(&file, MANIFEST_SUFFIX, PLAIN_SNAPSHOT_SUFFIX);
        assert_eq!(database.as_ref(), format!("größe/a/b/u/{stem}.db"));
        assert_eq!(replace_suffix(&database, PLAIN_SNAPSHOT_SUFFIX, MANIFEST_SUFFIX), file);
        assert!(path_may_match_backup_name(&file, "b") && !path_may_match_backup_name(&file, "c"));
        let earlier = Path::from("a/b/u/20261220T060000Z-0000000000000000042.json");
        assert!(path_may_match_backup_name(&earlier, "b"));
        assert!(path_may_match_backup_name(&earlier, "c"));
    }

    #[test]
    fn files_are_found_by_cluster_and_sort_by_time() {
        let name: ClusterPathInStore = "shop/demo/3f2a".parse().expect("a name");
        assert_eq!(name.to_string(), "shop/demo/3f2a");
        assert_eq!(name.directory_in_store("/prod//x/").as_ref(), "prod/x/shop/demo/3f2a");
        assert!("demo".parse::<ClusterPathInStore>().is_err());
        assert!("a//b".parse::<ClusterPathInStore>().is_err());
        let at = |text: &str| text.parse::<Timestamp>().expect("a time");
        let (early, late) = (at("2026-12-20T06:00:00Z"), at("2026-12-20T18:00:00Z"));
        let stem = |time, revision| backup_file_stem(time, revision, "b");
        assert_eq!(stem(early, 42), "20261220T060000Z-0000000000000000042-3e23e816");
        assert!(stem(early, 1_000) < stem(late, 2) && stem(late, 99) < stem(late, 100));
    }
}
