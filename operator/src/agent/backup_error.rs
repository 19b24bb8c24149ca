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
    /// The store has several backups with the requested name, so the agent cannot choose one to reuse. Each belongs to
    /// a different earlier EtcdCluster with this cluster's name.
    #[error(
        "the store has several backups with this name: {}. To take a new backup, choose another \
         name", format_backup_list(.0)
    )]
    Several(Vec<StoredBackup>),
    #[error(
        "the backup name is taken: the store already has backup {0}, from before this cluster \
         was recreated. To back up the current data, choose another name for the EtcdBackup. \
         To restore the stored backup, create a new cluster whose spec.bootstrap.restore refers to it"
    )]
    Unclear(Box<StoredBackup>),
    /// The store lacks the backup that the EtcdBackup refers to. No new backup is taken, because the EtcdBackup is
    /// older than the cluster and so stands for an earlier cluster's data.
    #[error(
        "the store has no backup with this name for cluster {0}. No new backup is taken, because \
         this EtcdBackup is older than the cluster. If the backup is stored elsewhere, restore it \
         into a new cluster: set the original store, prefix, namespace and cluster name in \
         spec.bootstrap.restore"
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
        /// The revision that the member had reached before the snapshot was requested.
        confirmed: i64,
    },
    /// The files needed for an in-place restore are missing or unusable. The safety backup that precedes the restore
    /// checks them.
    #[error("the backup store cannot restore {0}")]
    NoWay(String, #[source] Box<FetchError>),
    /// The files needed for an in-place restore cannot be decrypted. The safety backup that precedes the restore checks
    /// them. This error takes precedence over a failure of the safety backup itself.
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
