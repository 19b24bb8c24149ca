//! What is written down of a backup, and how files in a store are named.
//!
//! Owns: the formats of the manifest, and the layout `NAMESPACE/NAME/UID/TIME-REVISION-ID.{db[.zst][.age],json}`.
//! Always holds: a backup exists when its manifest does, which is written last and deleted first. Both files lie in one
//! folder, so each is found from the other. Names of one cluster sort by time. A path is the text that the user wrote.

use std::{fmt, str::FromStr};

use jiff::{Timestamp, tz::TimeZone};
use object_store::path::{Path, PathPart};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::hex;

/// The format of a backup whose snapshot is stored as it is. Every release reads it.
pub(super) const FORMAT: u32 = 1;
/// That of one which is compressed or encrypted, and the latest that this release reads.
pub(super) const PACKED_FORMAT: u32 = 2;

/// What is known of a backup without reading it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// Format of the manifest.
    pub format: u32,
    /// Name of the backup.
    pub name: String,
    /// Whose data it is: `NAMESPACE/NAME/UID`.
    pub cluster: String,
    /// When it was asked for.
    pub time: Timestamp,
    /// Whether it is one of a schedule, and goes when the rule does not keep it any longer.
    #[serde(default)]
    pub scheduled: bool,
    /// Everything up to this revision is in it. Where an earlier release made it, there may be some later writes.
    pub revision: i64,
    /// Revision up to which the history is compacted in it; -1 where it never was.
    pub compact_revision: i64,
    /// etcd's own hash (`HashKV`) of all keys at `revision`.
    pub hash: u32,
    /// Bytes of the snapshot, as etcd has sent it.
    pub size: u64,
    /// SHA-256 of the snapshot without the 32 bytes at its end, which say the same.
    pub sha256: String,
    /// Version of the member that it was read from.
    pub etcd_version: String,
    /// Whether authentication was on; None where nobody has looked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<bool>,
    /// The cluster ID and the number of quorum recoveries. Earlier releases recorded it only with continuous backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<String>,
    /// Path of the snapshot in the store.
    pub path: String,
    /// Whether the snapshot is compressed with zstd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compressed: bool,
    /// The public keys for which it is encrypted; of a post-quantum one, the beginning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recipients: Vec<String>,
}

/// The endings of snapshots: as they are, compressed, encrypted, and both.
const ENDINGS: [&str; 4] = [DATABASE, ".db.zst", ".db.age", ".db.zst.age"];

/// The ending of a snapshot that is packed like this.
pub(super) fn ending(compressed: bool, recipients: &[String]) -> &'static str {
    ENDINGS[usize::from(compressed) + 2 * usize::from(!recipients.is_empty())]
}

/// Where the manifest of a snapshot belongs; None for a file that is no snapshot.
pub(super) fn manifest_of(file: &Path) -> Option<Path> {
    let ending = ENDINGS.into_iter().find(|it| file.as_ref().ends_with(it))?;
    Some(beside(file, ending, MANIFEST))
}

/// A public key as a manifest has it. A post-quantum one would take half the room for last words.
pub(super) fn shortened(recipient: &str) -> String {
    const USUAL: usize = 62;
    match recipient.trim().split_at_checked(USUAL) {
        Some((beginning, rest)) if !rest.is_empty() => format!("{beginning}…"),
        _ => recipient.trim().to_owned(),
    }
}

impl Manifest {
    /// The ending of its snapshot.
    pub(super) fn ending(&self) -> &'static str {
        ending(self.compressed, &self.recipients)
    }
}

/// Who a cluster is, in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its UID: two clusters that had one name stay apart. None means any of them.
    pub uid: Option<String>,
}

/// A text that names no cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a cluster is named NAMESPACE/NAME, not {0:?}")]
pub struct NotAName(String);

impl FromStr for Name {
    type Err = NotAName;

    fn from_str(text: &str) -> Result<Self, NotAName> {
        let parts: Vec<&str> = text.split('/').collect();
        let (namespace, name, uid) = match parts.as_slice() {
            [namespace, name] => (namespace, name, None),
            [namespace, name, uid] => (namespace, name, Some((*uid).to_owned())),
            _ => return Err(NotAName(text.to_owned())),
        };
        if parts.iter().any(|part| part.is_empty()) {
            return Err(NotAName(text.to_owned()));
        }
        Ok(Self { namespace: (*namespace).to_owned(), name: (*name).to_owned(), uid })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)?;
        self.uid.as_ref().map_or(Ok(()), |uid| write!(f, "/{uid}"))
    }
}

impl Name {
    /// Its folder in a store.
    pub(super) fn folder(&self, prefix: &str) -> Path {
        let part = |part| PathPart::parse(part).unwrap_or_else(|_| PathPart::from(part));
        self.parts(prefix).map(part).collect()
    }

    /// Its folder, and that of earlier releases. They wrote the same text, escaped twice.
    pub(super) fn folders(&self, prefix: &str) -> Vec<Path> {
        let escaped: Path = self.parts(prefix).collect();
        let mut folders = vec![self.folder(prefix), Path::from(escaped.as_ref())];
        folders.dedup();
        folders
    }

    fn parts<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        let own = [Some(&self.namespace), Some(&self.name), self.uid.as_ref()];
        let own = own.into_iter().flatten().map(String::as_str);
        prefix.split('/').filter(|it| !it.is_empty()).chain(own)
    }
}

/// The other file of a backup.
pub(super) fn beside(file: &Path, ending: &str, other: &str) -> Path {
    let stem = file.as_ref().strip_suffix(ending);
    let path = Path::parse(format!("{}{other}", stem.unwrap_or(file.as_ref())));
    path.expect("a path with another ending is one")
}

/// What the two files of a backup are called, without what tells them apart. Whole numbers of one width sort
/// as text. Two backups that are asked for in one second may well have one revision, so the name is part of it.
pub(super) fn stem(time: Timestamp, revision: i64, name: &str) -> String {
    let time = time.to_zoned(TimeZone::UTC).strftime("%Y%m%dT%H%M%SZ");
    format!("{time}-{revision:019}-{}", id(name))
}

fn id(name: &str) -> String {
    hex::encoded(&Sha256::digest(name)[..4])
}

/// Whether a file may be one of a backup of this name. Earlier releases did not tell that in a file's name.
pub(super) fn may_be_of(file: &Path, name: &str) -> bool {
    let stem = file.filename().and_then(|it| it.split('.').next());
    let own = stem.and_then(|it| it.splitn(3, '-').nth(2));
    own.is_none_or(|own| own == id(name))
}

/// Of a manifest.
pub(super) const MANIFEST: &str = ".json";
/// Of a snapshot.
pub(super) const DATABASE: &str = ".db";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_has_the_text_of_its_user_and_that_of_earlier_releases_is_known() {
        let name: Name = "shop/demo/u".parse().expect("a name");
        for (prefix, earlier) in [
            ("größe", "gr%25C3%25B6%25C3%259Fe"),
            ("Kunde #7 (neu)", "Kunde %25237 (neu)"),
            ("~etcd", "%257Eetcd"),
        ] {
            let folders: Vec<String> = name.folders(prefix).iter().map(Path::to_string).collect();
            let expected = [prefix, earlier].map(|it| format!("{it}/shop/demo/u"));
            assert_eq!(folders, expected);
        }
        assert_eq!(name.folders("prod/x"), [name.folder("prod/x")]);
        // What can be no part of a path is escaped.
        assert_eq!(name.folder("..").as_ref(), "%2E%2E/shop/demo/u");
    }

    #[test]
    fn both_files_of_a_backup_know_each_other_and_its_name() {
        let stem = stem(Timestamp::UNIX_EPOCH, 7, "b");
        let file = Path::parse(format!("größe/a/b/u/{stem}{MANIFEST}")).expect("a path");
        let database = beside(&file, MANIFEST, DATABASE);
        assert_eq!(database.as_ref(), format!("größe/a/b/u/{stem}.db"));
        assert_eq!(beside(&database, DATABASE, MANIFEST), file);
        assert!(may_be_of(&file, "b") && !may_be_of(&file, "c"));
        let earlier = Path::from("a/b/u/20261220T060000Z-0000000000000000042.json");
        assert!(may_be_of(&earlier, "b") && may_be_of(&earlier, "c"));
    }

    #[test]
    fn files_are_found_by_cluster_and_sort_by_time() {
        let name: Name = "shop/demo/3f2a".parse().expect("a name");
        assert_eq!(name.to_string(), "shop/demo/3f2a");
        assert_eq!(name.folder("/prod//x/").as_ref(), "prod/x/shop/demo/3f2a");
        assert!("demo".parse::<Name>().is_err() && "a//b".parse::<Name>().is_err());
        let at = |text: &str| text.parse::<Timestamp>().expect("a time");
        let (early, late) = (at("2026-12-20T06:00:00Z"), at("2026-12-20T18:00:00Z"));
        let stem = |time, revision| stem(time, revision, "b");
        assert_eq!(stem(early, 42), "20261220T060000Z-0000000000000000042-3e23e816");
        assert!(stem(early, 1_000) < stem(late, 2) && stem(late, 99) < stem(late, 100));
    }
}
