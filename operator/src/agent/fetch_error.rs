//! The errors of selecting, downloading and preparing a backup for a restore.

use std::fmt;

use jiff::Timestamp;
use object_store::path::Path;

use super::{
    BackupManifest, CERTIFICATES_REQUIRED_MESSAGE, StoreError,
    catalog::{CatalogError, StoredBackup, format_backup_list},
    log::LogReadError,
    packing::{DecryptionKeyError, KeyFileError, UnpackError},
    snapshot::SnapshotError,
};
use crate::{
    api::{
        restore_target::RestoreTarget,
        version::{BackupVersionTooNewError, EtcdVersion},
    },
    database::{self, RewriteError},
    etcd::EtcdCallError,
    restorable::RevisionGap,
};

/// An error while fetching a backup for a restore.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] CatalogError),
    #[error("failed to read {0} from the store")]
    Read(String, #[source] object_store::Error),
    /// The `age` secret keys cannot be read.
    #[error(transparent)]
    Keys(#[from] KeyFileError),
    #[error("failed to decrypt {0}")]
    Encrypted(String, #[source] DecryptionKeyError),
    #[error("failed to decrypt or decompress {0}")]
    Unpack(String, #[source] UnpackError),
    #[error("there is no backup {name} of {cluster} in the store{}", describe_available_backups(.others))]
    NotFound {
        name: String,
        cluster: String,
        /// The names of the newest backups in the store, to list in the error message.
        others: Vec<String>,
    },
    #[error(
        "several clusters named {cluster} have a matching backup: {}. To choose one, add its UID \
         to the cluster name (NAMESPACE/NAME/UID)", format_backup_list(.found)
    )]
    Several {
        cluster: String,
        /// One matching backup for each cluster that had this name.
        found: Vec<StoredBackup>,
    },
    #[error("{} is not covered by any backup of {cluster}{nearest}. Available backups: {}",
        describe_restore_target(*.to), format_backup_list(.others))]
    NoMoment {
        to: RestoreTarget,
        cluster: String,
        nearest: NearestRestorableRevisions,
        /// The newest backups in the store.
        others: Vec<StoredBackup>,
    },
    /// The store lacks a snapshot or log file that is needed to restore the latest state.
    #[error(transparent)]
    Incomplete(#[from] LatestStateNotRestorableError),
    #[error("failed to read change log file {0}")]
    Log(String, #[source] LogReadError),
    /// The backup was taken by a newer minor version of etcd than the one that would restore it.
    #[error("backup {} {}: set spec.version to {}", .0, .1, .1.made)]
    Version(String, BackupVersionTooNewError),
    #[error(
        "cannot restore to {0}, because a snapshot file has no timestamps: specify a revision \
         instead"
    )]
    NoTimes(Timestamp),
    /// The raw snapshot or data directory is missing or unusable.
    #[error(transparent)]
    Unfit(#[from] RawSnapshotError),
    #[error("failed to read the database in {0}")]
    Unreadable(String, #[source] database::ReadError),
    /// The database exceeds the backend quota, so etcd would reject all writes.
    #[error(
        "the database in backup {name} takes {} MiB, but the backend quota is {} MiB: raise \
         spec.options.quotaBackendBytes. If you use the default quota, raise spec.storage.size \
         instead", size >> 20, quota >> 20
    )]
    Quota {
        name: String,
        /// The database size in bytes.
        size: u64,
        /// The backend quota in bytes.
        quota: u64,
    },
    /// The backup has etcd authentication enabled, but the new cluster's clients would have no certificates.
    #[error("backup {} {CERTIFICATES_REQUIRED_MESSAGE}", .0)]
    Authentication(String),
    #[error("backup {0} is corrupt")]
    Damaged(String, #[source] SnapshotError),
    #[error("failed to prepare backup {0} for the restore")]
    Rewrite(String, #[source] RewriteError),
    /// The sidecar etcd that reads a copied data directory did not start serving.
    #[error(
        "data directory {0} cannot be restored, because etcd did not start on a copy of it. To \
         see why, run `kubectl logs POD -c etcd` for the restore pod. The last request to etcd \
         failed with"
    )]
    NotServed(String, #[source] Box<EtcdCallError>),
    /// The data directory to restore has etcd authentication enabled, so the etcd started on it denies a snapshot.
    #[error(
        "data directory {0} has etcd authentication enabled, so it cannot be restored with \
         dataDir. Set spec.bootstrap.restore.file to the directory's `member/snap/db` file \
         instead. That file may lack the last writes, which are only in the WAL"
    )]
    Locked(String),
    /// The snapshot download from the sidecar etcd failed.
    #[error("failed to take a snapshot of data directory {0}")]
    NotRead(String, #[source] SnapshotError),
    #[error("failed to write to {0}")]
    Write(String, #[source] object_store::Error),
}

impl FetchError {
    pub(super) fn from_unpack_error(file: &Path, why: UnpackError) -> Self {
        match why {
            UnpackError::Store(error) => Self::Read(file.to_string(), error),
            UnpackError::Locked(why) => Self::Encrypted(file.to_string(), why),
            why => Self::Unpack(file.to_string(), why),
        }
    }

    /// Adds the backup's name and recipients to a decryption error. Other errors are returned unchanged.
    pub(super) fn with_backup_name_and_recipients(self, backup: &BackupManifest) -> Self {
        let Self::Encrypted(_, why) = self else { return self };
        let keys = backup.recipients.join(" or ");
        Self::Encrypted(format!("backup {} (encrypted for public key {keys})", backup.name), why)
    }
}

fn describe_available_backups(names: &[String]) -> String {
    match names {
        [] => ", and the cluster has no other backups".to_owned(),
        names => format!(". Available backups: {}", names.join(", ")),
    }
}

fn describe_restore_target(target: RestoreTarget) -> String {
    match target {
        RestoreTarget::Revision(revision) => format!("revision {revision}"),
        RestoreTarget::Time(time) => format!("the state at {time}"),
    }
}

/// The nearest restorable revisions before and after a restore target that cannot be reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NearestRestorableRevisions {
    pub(super) before: Option<i64>,
    pub(super) after: Option<i64>,
}

impl NearestRestorableRevisions {
    pub(super) fn record_restorable_revision(&mut self, revision: i64, target: i64) {
        if revision <= target {
            self.before = self.before.max(Some(revision));
        } else {
            self.after = Some(self.after.map_or(revision, |it| it.min(revision)));
        }
    }
}

impl fmt::Display for NearestRestorableRevisions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.before, self.after) {
            (Some(before), Some(after)) => {
                write!(f, ". The nearest restorable revisions are {before} and {after}")
            }
            (Some(it), None) | (None, Some(it)) => {
                write!(f, ". The nearest restorable revision is {it}")
            }
            (None, None) => Ok(()),
        }
    }
}

/// The latest state cannot be restored, because a snapshot or log file is missing from the store.
#[derive(Debug, thiserror::Error)]
pub struct LatestStateNotRestorableError {
    pub(super) gap: RevisionGap,
    /// The name of the backup whose snapshot file is missing, although its manifest is in the store.
    pub(super) backup: Option<String>,
}

impl fmt::Display for LatestStateNotRestorableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the latest state (revision {}) cannot be restored, because ", self.gap.known)?;
        match (&self.backup, self.gap.restorable) {
            (Some(name), _) => write!(f, "the snapshot of backup {name} is not in the store")?,
            (None, Some(last)) => {
                write!(f, "the change log file after revision {last} is not in the store")?
            }
            (None, None) => {
                f.write_str("the full backup that the change log starts from is not in the store")?
            }
        }
        match self.gap.restorable {
            Some(last) => write!(
                f,
                ". If the store is still being replicated, wait for the file. Otherwise, accept \
                 the loss of all writes after revision {last}. For a new cluster, set `to: \
                 {last}` in spec.bootstrap.restore. For an existing cluster, restore `@{last}` \
                 instead of `@latest`"
            ),
            None => f.write_str(
                ". If the store is still being replicated, wait for the file. \
                Otherwise, restore an older backup by name",
            ),
        }
    }
}

/// The reason why a raw snapshot or data directory cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum RawSnapshotError {
    #[error("file {file} was not found in the store{}", describe_nearby_files(.nearby))]
    NotFound {
        file: String,
        /// Files near the missing snapshot, listed to help the user correct the path.
        nearby: Vec<String>,
    },
    /// The `db` file or data directory changed while it was being copied, so a member is still writing to it.
    #[error(
        "{0} is in use by a running member: stop the member first, or take a snapshot with \
         `etcdctl snapshot save`"
    )]
    InUse(String),
    #[error("data directory {folder} was not found on the volume{}. Specify the directory that \
    contains `member` as a subdirectory", describe_nearby_files(.nearby))]
    NoDataDir {
        folder: String,
        /// Files near the missing data directory, listed to help the user correct the path.
        nearby: Vec<String>,
    },
    #[error("{0} is empty")]
    Empty(String),
    #[error(
        "{file} is in the unsupported format {with}: extract the snapshot and upload the extracted file"
    )]
    Packed {
        file: String,
        /// The name of the format, such as `gzip`.
        with: &'static str,
    },
    /// The file is from a newer etcd minor version than `reader`, the version that would restore it.
    #[error(
        "{file} was written by etcd {made}, and etcd {reader} cannot read it: set spec.version to \
         a {made} release"
    )]
    Version {
        file: String,
        /// The minor version of etcd that wrote the file.
        made: String,
        /// The version of etcd that would restore the file.
        reader: EtcdVersion,
    },
}

fn describe_nearby_files(names: &[String]) -> String {
    match names {
        [] => " (no other files found)".to_owned(),
        names => format!(" (found instead: {})", names.join(", ")),
    }
}
