//! The errors of selecting, downloading and preparing a backup for a restore.

use std::fmt;

use jiff::Timestamp;
use object_store::path::Path;

use super::{
    BackupManifest, RESTORE_NEEDS_CLIENT_CERTS_MESSAGE, StoreError,
    catalog::{CatalogError, StoredBackup, format_backup_list},
    log::ChangeLogReadError,
    other_targets::{NearestRestorableRevisions, describe_other_targets},
    packing::{DecryptionKeyError, KeyFileError, UnpackError},
    snapshot::SnapshotError,
};
use crate::{
    api::{
        restore_target::RestoreTarget,
        version::{BackupVersionTooNewError, EtcdVersion},
    },
    database::{self, DatabaseRewriteError},
    error::error_chain_to_string,
    etcd::EtcdCallError,
    restorable::RevisionGap,
};

#[derive(Debug, thiserror::Error)]
pub(crate) enum BackupFetchError {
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
    #[error("{}", describe_unpack_error(.0, .1))]
    Unpack(String, #[source] UnpackError),
    #[error("{}", describe_missing_backup(.name, .cluster, .others))]
    NotFound {
        name: String,
        cluster: String,
        /// The names of the newest backups in the store, to list in the error message.
        others: Vec<String>,
    },
    #[error(
        "several clusters named {cluster} have a matching backup. Set \
         spec.bootstrap.restore.cluster to the NAMESPACE/NAME/UID of one of them: {}",
        format_backup_list(.found)
    )]
    Several {
        cluster: String,
        /// The matching backups, one for each cluster (UID) that has used the name `cluster`.
        found: Vec<StoredBackup>,
    },
    #[error(
        "{} is not covered by any backup of {cluster}{}",
        describe_restore_target(*.to), describe_other_targets(*.to, *.nearest, .others)
    )]
    NoMoment {
        to: RestoreTarget,
        /// The cluster whose backups were searched, followed by the backup's name if the request gave one.
        cluster: String,
        nearest: NearestRestorableRevisions,
        /// The newest backups in the store.
        others: Vec<StoredBackup>,
    },
    /// The store lacks a snapshot or log file that is needed to restore the latest state.
    #[error(transparent)]
    Incomplete(#[from] LatestStateNotRestorableError),
    /// The backups' times and revisions disagree about which of them were taken after an in-place restore.
    #[error(
        "it is unclear which backup is the latest. Backup {newest} has a later time, but backup \
         {highest} has a higher revision, and a restore took place between them. Restore a backup \
         name or a revision instead"
    )]
    AmbiguousLatest { newest: String, highest: String },
    /// The latest state in the store, which has this revision, is from before an in-place restore.
    #[error(
        "an in-place restore was started after the latest state in the store, and no backup was \
         taken since, so that state may have been discarded. If that restore was cancelled, or you \
         want the data from before it, restore a backup by name or, with continuous backup, \
         revision {0}"
    )]
    Discarded(i64),
    #[error("failed to read change log file {0}")]
    Log(String, #[source] ChangeLogReadError),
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
    #[error("{}", describe_unreadable_database(.0, .1))]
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
    /// The backup was taken with etcd authentication enabled, so clients need certificates to log in to the restored
    /// cluster. But the cluster's spec does not require client certificates.
    #[error("backup {} {RESTORE_NEEDS_CLIENT_CERTS_MESSAGE}", .0)]
    Authentication(String),
    #[error("backup {0} is corrupt")]
    Damaged(String, #[source] SnapshotError),
    #[error("{}", describe_rewrite_error(.0, .1))]
    Rewrite(String, #[source] DatabaseRewriteError),
    /// The sidecar etcd that reads a copied data directory did not start serving.
    #[error(
        "etcd did not start on a copy of data directory {0}. To see why, run \
         `kubectl logs POD -c etcd`, where POD is the EtcdCluster's name followed by -restore. The \
         last error was"
    )]
    NotServed(String, #[source] Box<EtcdCallError>),
    /// The data directory to restore has etcd authentication enabled. The restore starts a temporary etcd on that
    /// directory to take a snapshot, and that etcd denies the request.
    #[error(
        "the restore pod cannot read data directory {0}, because etcd authentication is enabled in \
         that data. Restore the database file instead, which may lack the last writes. In \
         spec.bootstrap.restore, remove `dataDir` and set `file` to the path of `member/snap/db` \
         in that directory"
    )]
    Locked(String),
    /// The snapshot download from the sidecar etcd failed.
    #[error(
        "the restore pod started a temporary etcd on a copy of data directory {0}, but failed to \
         take a snapshot from that etcd"
    )]
    NotRead(String, #[source] SnapshotError),
    #[error("failed to write to {0}")]
    Write(String, #[source] object_store::Error),
}

impl BackupFetchError {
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
        let what = format!("backup {}, which is encrypted for public key {keys}", backup.name);
        Self::Encrypted(what, why)
    }
}

fn describe_unpack_error(file: &str, why: &UnpackError) -> String {
    match why {
        UnpackError::Damaged(_) | UnpackError::Cut => format!(
            "failed to unpack {file}, because {}. Replace the file with an intact copy, or \
             restore another backup",
            error_chain_to_string(why)
        ),
        _ => format!("failed to unpack {file}"),
    }
}

fn describe_unreadable_database(name: &str, why: &database::ReadError) -> String {
    match why {
        database::ReadError::File(_) => format!(
            "the restore pod failed to read the database in its temporary copy of {name}. The \
             error was"
        ),
        _ => format!("{name} cannot be restored, because {why}. Restore another backup"),
    }
}

/// Describes why the backup `name` could not be prepared. Each text contains the text of `why`, so that
/// [`error_chain_to_string`] appends only the causes of `why`.
fn describe_rewrite_error(name: &str, why: &DatabaseRewriteError) -> String {
    match why {
        DatabaseRewriteError::Unreadable(why) => {
            describe_unreadable_database(&format!("backup {name}"), why)
        }
        DatabaseRewriteError::NotThere { .. } => {
            format!("{why}. To restore backup {name}, choose a revision in that range")
        }
        DatabaseRewriteError::Leases(_) => format!(
            "backup {name} cannot be restored, because {why}. Restore a backup or revision that \
             has fewer leases"
        ),
        DatabaseRewriteError::Later(cause) => format!(
            "the restore pod {why} named {name}. Cause: {}. If this persists, that continuous \
             backup file is probably damaged. Restore a revision from before the damage, which \
             loses all later writes",
            error_chain_to_string(&**cause)
        ),
        DatabaseRewriteError::Write(_) => format!(
            "the restore pod {why} of backup {name} to its emptyDir volume. Check the free disk \
             space on the pod's node. The error was"
        ),
    }
}

fn describe_missing_backup(name: &str, cluster: &str, available: &[String]) -> String {
    match available {
        [] => format!(
            "the store has no backups of cluster {cluster}. Check the store and the cluster name"
        ),
        names => format!(
            "there is no backup named {name} in the store for cluster {cluster}. Available \
             backups: {}",
            names.join(", ")
        ),
    }
}

pub(super) fn describe_restore_target(target: RestoreTarget) -> String {
    match target {
        RestoreTarget::Revision(revision) => format!("revision {revision}"),
        RestoreTarget::Time(time) => format!("the state at {time}"),
    }
}

/// The latest state cannot be restored, because a snapshot or log file is missing from the store.
#[derive(Debug, thiserror::Error)]
pub(crate) struct LatestStateNotRestorableError {
    pub(super) gap: RevisionGap,
    /// The name of the backup whose snapshot file is missing, although its manifest is in the store.
    pub(super) backup: Option<String>,
}

impl fmt::Display for LatestStateNotRestorableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the latest revision, {}, needs ", self.gap.known)?;
        match (&self.backup, self.gap.restorable) {
            (Some(name), _) => write!(f, "the snapshot of backup {name}")?,
            (None, Some(last)) => write!(f, "the continuous backup file after revision {last}")?,
            (None, None) => f.write_str("a full backup to start from")?,
        }
        f.write_str(". That file is missing. If the store is still being replicated, wait. ")?;
        match self.gap.restorable {
            Some(last) => write!(
                f,
                "Otherwise, accept the loss of all writes after revision {last}. For a new \
                 cluster, set `to: {last}` in spec.bootstrap.restore. For an in-place restore, \
                 repeat your command with `@{last}` instead of `@latest`"
            ),
            None => f.write_str(
                "Otherwise, restore an older backup by name, which loses all later writes",
            ),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RawSnapshotError {
    #[error(
        "file {file} was not found in the store{}. Check the path in spec.bootstrap.restore.file",
        describe_files_found_instead(.nearby)
    )]
    NotFound {
        file: String,
        /// Files near the missing snapshot, listed to help the user correct the path.
        nearby: Vec<String>,
    },
    /// The `db` file or data directory changed while it was being copied, so a member is still writing to it.
    #[error(
        "{0} changed while the restore pod was copying it, so it is in use by a running member. \
         Stop that member first, or restore a snapshot taken with `etcdctl snapshot save`"
    )]
    InUse(String),
    #[error(
        "the volume has no etcd data directory at the path {folder}{}. Set \
         spec.bootstrap.restore.dataDir to the directory that contains `member` as a subdirectory",
        describe_files_found_instead(.nearby)
    )]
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

fn describe_files_found_instead(names: &[String]) -> String {
    match names {
        [] => ". No other files were found nearby".to_owned(),
        names => format!(". Found instead: {}", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_a_failed_rewrite_is_stated_once() {
        let store_error = || object_store::Error::Generic { store: "test", source: "full".into() };
        for why in [
            DatabaseRewriteError::Unreadable(database::ReadError::File(store_error())),
            DatabaseRewriteError::Unreadable(database::ReadError::Unknown),
            DatabaseRewriteError::NotThere { wanted: 1, first: 2, last: 3 },
            DatabaseRewriteError::Leases(1),
            DatabaseRewriteError::Later("a gap".into()),
            DatabaseRewriteError::Write(store_error()),
        ] {
            let cause = why.to_string();
            let error = BackupFetchError::Rewrite("nightly".to_owned(), why);
            assert!(error.to_string().contains(&cause), "{error}");
            assert_eq!(error_chain_to_string(&error).matches(&cause).count(), 1, "{error}");
        }
    }
}
