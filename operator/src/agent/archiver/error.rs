//! Errors of the log archiver: those that end one connection, and those that end the process.

use std::{io, net::SocketAddr, time::Duration};

use jiff::Timestamp;
use tonic::Code;

use crate::{
    agent::{StoreError, catalog::CatalogError, log::ChangeLogReadError},
    api::InvalidRecipients,
    error::error_chain_to_string,
    etcd::EtcdCallError,
    tls::TlsError,
};

/// The maximum wait for a watch to deliver a revision that the member has already committed.
pub(super) const WATCH_DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

const FULL_BACKUP_NEEDED_MESSAGE: &str = "so a full backup is needed. The operator will take one";

#[derive(Debug, thiserror::Error)]
pub(crate) enum ArchiverError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] CatalogError),
    #[error(transparent)]
    Recipients(#[from] InvalidRecipients),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("{0}, {FULL_BACKUP_NEEDED_MESSAGE}")]
    NoBackup(String),
    #[error(
        "the continuous backup's last file cannot be read, {FULL_BACKUP_NEEDED_MESSAGE}. Reading \
         {} failed with: {}",
        .0, error_chain_to_string(.1)
    )]
    Damaged(String, #[source] ChangeLogReadError),
    /// The cluster does not match the stored change log: it is a different cluster, or it has lost logged revisions.
    #[error("the cluster does not match its continuous backup: {0}")]
    OtherHistory(String),
    /// The archiver lost its connection to the cluster, and gave up reconnecting.
    #[error(
        "the continuous backup pod cannot read from etcd, so writes since {until:.0} are not \
         backed up. Last error"
    )]
    Lost {
        /// The time up to which all writes are safely in the backup store.
        until: Timestamp,
        #[source]
        why: ConnectionError,
    },
    /// No member has responded since the archiver started.
    #[error("the continuous backup pod cannot reach etcd. Last error")]
    Unreached(#[source] ConnectionError),
    #[error(
        "the continuous backup pod failed to store {file}, so writes since {until:.0} are not \
         backed up. The error was"
    )]
    NotStored {
        /// The time up to which all writes are safely in the backup store.
        until: Timestamp,
        file: String,
        #[source]
        why: object_store::Error,
    },
    #[error("the store's Secret names another storage account, so the continuous backup restarts")]
    OtherAccount,
    /// The HTTP server for `/readyz` and `/metrics` cannot bind its address.
    #[error("failed to listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("failed to compress or encrypt a continuous backup file")]
    Packing(#[from] io::Error),
}

impl ArchiverError {
    pub(in super::super) fn needs_full_backup(&self) -> bool {
        matches!(self, Self::NoBackup(_) | Self::Damaged(..))
    }

    /// Whether the pod must be recreated to fix this error. This is the case if the pod has no cloud workload identity,
    /// because Kubernetes injects an identity only when it creates a pod.
    pub(in super::super) fn needs_new_pod(&self) -> bool {
        matches!(self, Self::Store(StoreError::NoIdentity(_) | StoreError::NotIdentified(_)))
    }
}

/// An error that ends one connection to a member. Reconnecting may help.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectionError {
    #[error("a request to the member failed")]
    Connection(#[from] etcd_client::Error),
    /// The linearizable read failed, because the member has no leader or rejected the request.
    #[error("the member cannot serve a linearizable read")]
    Behind(#[from] EtcdCallError),
    #[error("the member closed the watch")]
    Ended,
    #[error("the member canceled the watch: {0}")]
    Refused(String),
    #[error("the watch cannot continue, because etcd has compacted its history up to revision {0}")]
    Compacted(i64),
    #[error("the member's watch did not deliver revision {0} within {WATCH_DELIVERY_TIMEOUT:?}")]
    Silent(i64),
}

impl ConnectionError {
    /// Whether a watch response exceeded the size limit of this client or of etcd's gRPC server.
    pub(super) fn is_response_too_large(&self) -> bool {
        let codes = [Code::OutOfRange, Code::ResourceExhausted];
        matches!(self, Self::Connection(etcd_client::Error::GRpcStatus(status)) if codes.contains(&status.code()))
    }
}

pub(super) enum ConnectionOrFatalError {
    Connection(ConnectionError),
    Fatal(ArchiverError),
}

impl From<ConnectionError> for ConnectionOrFatalError {
    fn from(lost: ConnectionError) -> Self {
        Self::Connection(lost)
    }
}

impl From<EtcdCallError> for ConnectionOrFatalError {
    fn from(failed: EtcdCallError) -> Self {
        Self::Connection(failed.into())
    }
}

impl From<ArchiverError> for ConnectionOrFatalError {
    fn from(failed: ArchiverError) -> Self {
        Self::Fatal(failed)
    }
}

impl From<io::Error> for ConnectionOrFatalError {
    fn from(error: io::Error) -> Self {
        Self::Fatal(error.into())
    }
}
