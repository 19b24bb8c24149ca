//! The backups that a store has of a cluster.
//!
//! Owns: finding them, and telling apart clusters that had one name.
//! Always holds: which backup somebody means is never guessed: where several clusters have one, they are listed.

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

/// Why it is not known what a store has.
#[derive(Debug, thiserror::Error)]
pub enum Unknown {
    /// It does not answer, or refuses.
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    /// These credentials may not ask.
    #[error(
        "the credentials may not list what is in the store, so nobody can tell which backups it has: allow that (s3:ListBucket on the bucket, storage.objects.list)"
    )]
    NotListed(#[source] object_store::Error),
    /// What stands there is no manifest.
    #[error("failed to understand {0}, which tells of a backup")]
    Damaged(String, #[source] serde_json::Error),
    /// A later release has made it.
    #[error(
        "backup {name} has format {format}, and this release reads {PACKED_FORMAT}: use a newer operator"
    )]
    Format {
        /// Its name.
        name: String,
        /// Its format.
        format: u32,
    },
}

/// A backup in a store.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    /// What is known of it.
    pub manifest: Manifest,
    /// Where that stands.
    pub(super) file: Path,
}

impl Stored {
    /// Its snapshot: beside the manifest, whatever path that names.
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

/// Some backups, for a message that has to be short.
pub(super) fn list(backups: &[Stored]) -> String {
    const TOLD: usize = 5;
    let told: Vec<String> = backups.iter().take(TOLD).map(Stored::to_string).collect();
    let rest = backups.len().saturating_sub(TOLD);
    let more = if rest > 0 { format!(" and {rest} more") } else { String::new() };
    format!("{}{more}", told.join(", "))
}

/// Every file of a cluster's full backups and of its log, and those of each cluster of its name where no UID is given.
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
            // The log has a folder of its own, and one for each history.
            let deeper = if Span::read(&file.location).is_some() { 2 } else { 0 };
            file.location.parts().count() == depth + deeper
        };
        found.extend(files.into_iter().filter(is_one));
    }
    Ok(found)
}

/// What a store has of a cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct OfCluster {
    /// The manifests of its full backups, the newest first.
    pub(super) manifests: Vec<Path>,
    /// The files of its log, by their first revision.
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

/// Files of a log by whose they are, each by their first revision.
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

/// What there is of each cluster that had this name, by its UID.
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
        // Names begin with the time.
        manifests.sort_by(|one, other| other.filename().cmp(&one.filename()));
        OfCluster { manifests, log, all: files.into_iter().collect() }
    };
    let found = files.into_iter().map(|(uid, files)| (uid, of_cluster(files)));
    Ok(found.filter(|(_, it)| !it.manifests.is_empty() || !it.log.is_empty()).collect())
}

/// The backups of this name among some files of one cluster, in their order.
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

/// Reads what is known of a backup.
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
        // Earlier releases wrote down another one than that where it is.
        manifest: Manifest { path, ..manifest },
        file: file.clone(),
    })
}

/// The same; None for what nobody can read here, as after a fault of the store, or from a later release: others may do.
pub(super) async fn read_sound(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
) -> Result<Option<Stored>, Unknown> {
    match read(store, file).await {
        Err(why @ (Unknown::Damaged(..) | Unknown::Format { .. })) => {
            warn!(%why, "passing over a backup");
            Ok(None)
        }
        read => read.map(Some),
    }
}
