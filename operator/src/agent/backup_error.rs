//! The errors of a full backup, and their mapping to the `BackupWaitReason` that the operator receives.

use super::{
    StoreError,
    catalog::{CatalogError, StoredBackup, format_backup_list},
    fetch_error::FetchError,
    snapshot::SnapshotError,
};
use crate::{
    api::{BackupWaitReason, InvalidRecipients},
    database::ReadError,
    etcd::EtcdCallError,
    tls::TlsError,
};

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] CatalogError),
    /// The backup to reuse is ambiguous: several earlier clusters of the same name each have a backup with this name.
    #[error(
        "the store has several backups with this name: {}. To take a new backup, choose another \
         name", format_backup_list(.0)
    )]
    Several(Vec<StoredBackup>),
    #[error(
        "the backup name is taken: an earlier cluster of the same name already stored backup {0}. To back up \
         the current data, choose another name for the EtcdBackup. To restore the stored backup, \
         create a new cluster whose spec.bootstrap.restore refers to it"
    )]
    Unclear(Box<StoredBackup>),
    /// The EtcdBackup is older than the cluster, so it must refer to an existing backup, but none was found.
    #[error(
        "this backup is not among the stored backups of cluster {0}. The EtcdBackup predates the \
         cluster, so it refers to earlier data. No new backup is taken. To restore a backup stored \
         elsewhere, create a cluster whose spec.bootstrap.restore names the original store, prefix, \
         namespace and cluster name"
    )]
    NotFound(String),
    #[error(transparent)]
    Recipients(#[from] InvalidRecipients),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("failed to reach member {0}")]
    Unreachable(String, #[source] Box<etcd_client::Error>),
    /// The linearizable read before the snapshot failed, because the member has no leader or rejected the request.
    #[error("member {0} cannot serve a linearizable read")]
    Behind(String, #[source] EtcdCallError),
    #[error("failed to read a snapshot from member {0}")]
    Snapshot(String, #[source] SnapshotError),
    #[error("failed to parse the snapshot from member {0}")]
    Unreadable(String, #[source] ReadError),
    #[error(
        "member {member} sent an outdated snapshot: the snapshot ends at revision {sent}, but the \
         member had already reached revision {confirmed}"
    )]
    Older {
        member: String,
        /// The last revision in the snapshot.
        sent: i64,
        /// The member's revision just before the snapshot, according to a linearizable read.
        confirmed: i64,
    },
    /// An in-place restore is planned after this backup, but the store lacks usable files for the restore's target.
    #[error("the backup store cannot restore {0}")]
    NoWay(String, #[source] Box<FetchError>),
    /// No key decrypts the files for the restore that follows this backup. Reported even if the backup also failed.
    #[error("the backup store cannot restore {0} without the decryption key")]
    NoKey(String, #[source] Box<FetchError>),
    #[error("failed to compress or encrypt the snapshot")]
    Packing(#[from] std::io::Error),
    #[error("failed to store {0}")]
    Upload(String, #[source] object_store::Error),
    #[error("incomplete upload: the store has {found} bytes of {path}, but {sent} were sent")]
    Cut {
        path: String,
        /// The object's size in the store, in bytes.
        found: u64,
        sent: u64,
    },
}

impl BackupError {
    pub(super) fn wait_reason(&self) -> BackupWaitReason {
        use BackupError::*;
        match self {
            Unreachable(..) | Behind(..) | Snapshot(..) | Unreadable(..) | Older { .. } => {
                BackupWaitReason::MemberUnavailable
            }
            Upload(..) | Cut { .. } => BackupWaitReason::UploadFailed,
            NoWay(..) | NoKey(..) => BackupWaitReason::RestoreSourceUnusable,
            Store(_) | Unknown(_) | Several(_) | Unclear(_) | NotFound(_) | Recipients(_)
            | Tls(_) | Packing(_) => BackupWaitReason::AttemptFailed,
        }
    }
}
