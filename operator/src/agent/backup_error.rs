//! The errors of a full backup, and their mapping to the `BackupWaitReason` that the operator receives.

use super::{
    StoreError,
    catalog::{CatalogError, StoredBackup, format_backup_list},
    fetch_error::BackupFetchError,
    snapshot::SnapshotError,
};
use crate::{
    api::{BackupWaitReason, InvalidRecipients},
    database::ReadError,
    etcd::EtcdCallError,
    tls::TlsError,
};

#[derive(Debug, thiserror::Error)]
pub(crate) enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] CatalogError),
    /// Several earlier clusters with this cluster's name have a backup of the requested name, so reuse is ambiguous.
    #[error(
        "this EtcdCluster was recreated, and several of its predecessors have a backup with this \
         name. The operator cannot tell which one you mean. For a new backup, choose another name. \
         Existing backups: {}", format_backup_list(.0)
    )]
    Several(Vec<StoredBackup>),
    #[error(
        "a backup with this name exists from before the EtcdCluster was recreated. For a new \
         backup, choose another name. To restore the old one, set spec.bootstrap.restore in a new \
         cluster. Existing backup: {0}"
    )]
    Unclear(Box<StoredBackup>),
    /// The EtcdBackup was copied from an earlier cluster, but the backup that it describes is not in the store.
    #[error(
        "this EtcdBackup seems to be a copy, for example from Velero, so it takes no new snapshot. \
         Its original snapshot is not in the store of EtcdCluster {0}. For a new backup, create \
         another EtcdBackup. If another store has the original, you can restore it with \
         spec.bootstrap.restore in a new EtcdCluster"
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
        "member {member} sent an outdated snapshot. The snapshot ends at revision {sent}, but the \
         member had already reached revision {confirmed}"
    )]
    Older {
        member: String,
        /// The last revision in the snapshot.
        sent: i64,
        /// The revision that the member had reached before the snapshot was requested.
        confirmed: i64,
    },
    #[error(
        "the snapshot from member {member} has other data than {}, so one of them is corrupt. The \
         next attempt uses another member", others.join(" and ")
    )]
    Differs { member: String, others: Vec<String> },
    /// The check before an in-place restore failed: the files to restore are missing, unusable or cannot be read.
    #[error("the backup store cannot restore {0} now")]
    NoWay(String, #[source] Box<BackupFetchError>),
    /// The files needed for an in-place restore cannot be decrypted. The agent checks them when it takes the
    /// pre-restore backup, and reports this error even if that backup also failed.
    #[error("the backup store cannot restore {0} now")]
    NoKey(String, #[source] Box<BackupFetchError>),
    #[error("failed to compress or encrypt the snapshot")]
    Packing(#[from] std::io::Error),
    #[error("failed to store {0}")]
    Upload(String, #[source] object_store::Error),
    #[error("the upload of {path} is incomplete ({sent} bytes sent, {found} bytes stored)")]
    Cut {
        path: String,
        /// The object's size in the store, in bytes.
        found: u64,
        sent: u64,
    },
}

impl BackupError {
    pub(super) fn to_backup_wait_reason(&self) -> BackupWaitReason {
        use BackupError::*;
        match self {
            Unreachable(..)
            | Behind(..)
            | Snapshot(..)
            | Unreadable(..)
            | Older { .. }
            | Differs { .. } => BackupWaitReason::MemberUnavailable,
            Upload(..) | Cut { .. } => BackupWaitReason::UploadFailed,
            NoWay(..) | NoKey(..) => BackupWaitReason::RestoreSourceUnusable,
            Store(_) | Unknown(_) | Several(_) | Unclear(_) | NotFound(_) | Recipients(_)
            | Tls(_) | Packing(_) => BackupWaitReason::AttemptFailed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::legacy_messages::infer_backup_wait_reason, error::error_chain_to_string};

    /// An older CRD prunes `status.reason`, so the operator then has only the message.
    #[test]
    fn the_wait_reason_can_be_inferred_from_the_message() {
        let cause = || Box::new(BackupFetchError::Locked("data".to_owned()));
        let store_error = object_store::Error::Generic { store: "test", source: "full".into() };
        for error in [
            BackupError::NoWay("revision 7".to_owned(), cause()),
            BackupError::NoKey("revision 7".to_owned(), cause()),
            BackupError::Behind("demo-0".to_owned(), EtcdCallError::Stopped),
            BackupError::Older { member: "demo-0".to_owned(), sent: 1, confirmed: 2 },
            BackupError::Upload("a.db".to_owned(), store_error),
            BackupError::Several(Vec::new()),
            BackupError::NotFound("shop/demo".to_owned()),
        ] {
            let message = format!("attempt 1 failed: {}", error_chain_to_string(&error));
            let inferred = infer_backup_wait_reason(&message);
            assert_eq!(inferred, error.to_backup_wait_reason(), "{message}");
        }
    }
}
