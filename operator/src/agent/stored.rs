//! Lists and reads a cluster's backups in a store. Clusters that had the same name are kept apart by UID.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use futures::TryStreamExt;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, path::Path};
use tracing::warn;

use super::{
    Manifest, Name,
    log::{File, History, Span},
    manifest::{MANIFEST, PACKED_FORMAT, beside, may_be_of},
    store::is_refused,
};

/// An error while listing the backups in a store or reading a manifest.
#[derive(Debug, thiserror::Error)]
pub enum Unknown {
    /// A read from the store failed.
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    /// The credentials lack permission to list objects.
    #[error(
        "the store's credentials are not allowed to list objects, so existing backups cannot be \
         found: grant s3:ListBucket on the bucket, or storage.objects.list"
    )]
    NotListed(#[source] object_store::Error),
    /// The file is not a valid manifest.
    #[error("failed to parse backup manifest {0}")]
    Damaged(String, #[source] serde_json::Error),
    /// The manifest has a format version from a later release.
    #[error(
        "backup {name} has format version {format}, but this release supports only up to \
         {PACKED_FORMAT}: use a newer operator"
    )]
    Format {
        /// The path of the manifest.
        name: String,
        /// The manifest's format version.
        format: u32,
    },
}

/// A backup in a store.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    pub manifest: Manifest,
    /// The path of the manifest in the store.
    pub(super) file: Path,
}

impl Stored {
    /// Returns the snapshot's path. It is derived from the manifest's location, not from its `path` field.
    pub(super) fn database(&self) -> Path {
        beside(&self.file, MANIFEST, self.manifest.ending())
    }
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Manifest { name, cluster, time, revision, size, .. } = &self.manifest;
        write!(f, "{name} of {cluster} ({time}, revision {revision}, {size} bytes)")
    }
}

/// Formats the first few `backups` for an error message.
pub(super) fn list(backups: &[Stored]) -> String {
    const TOLD: usize = 5;
    let told: Vec<String> = backups.iter().take(TOLD).map(Stored::to_string).collect();
    let rest = backups.len().saturating_sub(TOLD);
    let more = if rest > 0 { format!(" and {rest} more") } else { String::new() };
    format!("{}{more}", told.join(", "))
}

/// Lists a cluster's backup and change log files. If `cluster` has no UID, includes every cluster with that name.
pub(super) async fn listed(
    store: &Arc<dyn ObjectStore>,
    cluster: &Name,
    prefix: &str,
) -> Result<Vec<ObjectMeta>, Unknown> {
    let mut found = Vec::new();
    for folder in cluster.folders(prefix) {
        let depth = folder.parts().count() + if cluster.uid.is_some() { 1 } else { 2 };
        let files = store.list(Some(&folder)).try_collect::<Vec<_>>().await;
        let files = files.map_err(|error| match is_refused(&error) {
            true => Unknown::NotListed(error),
            false => Unknown::Read(folder.to_string(), error),
        })?;
        let is_one = |file: &ObjectMeta| {
            // Log files are two levels deeper, in `log/HISTORY/`.
            let deeper = if Span::read(&file.location).is_some() { 2 } else { 0 };
            file.location.parts().count() == depth + deeper
        };
        found.extend(files.into_iter().filter(is_one));
    }
    Ok(found)
}

/// The files that a store has for one cluster UID.
#[derive(Clone, Debug, Default)]
pub(super) struct OfCluster {
    /// The manifests of the full backups, newest first.
    pub(super) manifests: Vec<Path>,
    /// The change log files of each history, sorted by first revision.
    pub(super) log: BTreeMap<History, Vec<File>>,
    /// Every file that was listed.
    all: BTreeSet<Path>,
}

impl OfCluster {
    /// Whether the snapshot of a backup is in the store. In a replicated bucket, its manifest may arrive hours earlier.
    pub(super) fn has_snapshot(&self, backup: &Stored) -> bool {
        self.all.contains(&backup.database())
    }
}

/// Groups the change log files among `files` by history, sorted by first revision.
pub(super) fn logs<'a>(files: impl IntoIterator<Item = &'a Path>) -> BTreeMap<History, Vec<File>> {
    let mut found: BTreeMap<History, Vec<File>> = BTreeMap::new();
    for file in files {
        if let Some((history, span)) = Span::read(file) {
            found.entry(history).or_default().push((span, file.clone()));
        }
    }
    found.values_mut().for_each(|files| files.sort());
    found
}

/// Lists the files of each cluster that had this name, keyed by UID.
pub(super) async fn by_uid(
    store: &Arc<dyn ObjectStore>,
    cluster: &Name,
    prefix: &str,
) -> Result<BTreeMap<String, OfCluster>, Unknown> {
    let mut files: BTreeMap<String, Vec<Path>> = BTreeMap::new();
    for file in listed(store, cluster, prefix).await? {
        let file = file.location;
        let uid = file.parts().nth_back(if Span::read(&file).is_some() { 3 } else { 1 });
        if let Some(uid) = uid.map(|it| it.as_ref().to_owned()) {
            files.entry(uid).or_default().push(file);
        }
    }
    let of_cluster = |files: Vec<Path>| {
        let log = logs(&files);
        let manifests = files.iter().filter(|it| it.as_ref().ends_with(MANIFEST));
        let mut manifests: Vec<Path> = manifests.cloned().collect();
        // File names start with the timestamp, so this sorts the newest first.
        manifests.sort_by(|one, other| other.filename().cmp(&one.filename()));
        OfCluster { manifests, log, all: files.into_iter().collect() }
    };
    let found = files.into_iter().map(|(uid, files)| (uid, of_cluster(files)));
    Ok(found.filter(|(_, it)| !it.manifests.is_empty() || !it.log.is_empty()).collect())
}

/// Reads the manifests among `files` that belong to a backup called `name`, preserving their order.
pub(super) async fn named(
    store: &Arc<dyn ObjectStore>,
    files: &[Path],
    name: &str,
) -> Result<Vec<Stored>, Unknown> {
    let files: Vec<&Path> = files.iter().filter(|it| may_be_of(it, name)).collect();
    let mut found = Vec::new();
    for file in files {
        let stored = read(store, file).await?;
        if stored.manifest.name == name {
            found.push(stored);
        }
    }
    Ok(found)
}

/// Reads and parses the manifest at `file`.
pub(super) async fn read(store: &Arc<dyn ObjectStore>, file: &Path) -> Result<Stored, Unknown> {
    let failed = |error| Unknown::Read(file.to_string(), error);
    let text = store.get(file).await.map_err(failed)?.bytes().await;
    let text = text.map_err(failed)?;
    let format = serde_json::from_slice::<serde_json::Value>(&text).unwrap_or_default()["format"]
        .as_u64()
        .and_then(|it| u32::try_from(it).ok());
    if let Some(format) = format.filter(|it| *it > PACKED_FORMAT) {
        let name = file.to_string();
        return Err(Unknown::Format { name, format });
    }
    let manifest: Manifest =
        serde_json::from_slice(&text).map_err(|error| Unknown::Damaged(file.to_string(), error))?;
    let path = beside(file, MANIFEST, manifest.ending()).to_string();
    Ok(Stored {
        // Earlier releases recorded a path that differs from the actual location.
        manifest: Manifest { path, ..manifest },
        file: file.clone(),
    })
}

/// Reads the manifest at `file`. Returns `None` if it is corrupt or from a later release, so that the caller can try
/// other backups.
pub(super) async fn read_sound(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<Option<Stored>, Unknown> {
    match read(store, file).await {
        Err(why @ (Unknown::Damaged(..) | Unknown::Format { .. })) => {
            warn!(%why, "skipping an unreadable backup");
            Ok(None)
        }
        read => read.map(Some),
    }
}
