//! Errors of the log archiver: those that end one connection, and those that end the process.

use std::{io, net::SocketAddr, time::Duration};

use jiff::Timestamp;
use tonic::Code;

use crate::{
    agent::{StoreError, catalog::CatalogError, log::LogReadError},
    api::InvalidRecipients,
    etcd::CallFailed,
    tls::TlsError,
};

/// The maximum wait for a watch to deliver a revision that the member has already committed.
pub(super) const WATCH_DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// An error that makes the log archiver exit.
#[derive(Debug, thiserror::Error)]
pub enum ArchiverError {
    /// The backup store cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backups in the store cannot be listed or read.
    #[error(transparent)]
    Unknown(#[from] CatalogError),
    /// The `age` recipients are invalid.
    #[error(transparent)]
    Recipients(#[from] InvalidRecipients),
    /// The TLS certificates for etcd are invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The change log cannot continue without a new full backup.
    #[error("a full backup is needed: {0}")]
    NoBackup(String),
    /// The newest change log file is unreadable.
    #[error("a full backup is needed: failed to read the last change log file {0}")]
    Damaged(String, #[source] LogReadError),
    /// The cluster is not the one that wrote the log, or was reset to an earlier state.
    #[error(
        "the cluster does not match the change log in the store: {0}. After a quorum recovery, \
         increase --recoveries"
    )]
    OtherHistory(String),
    /// The cluster stopped responding.
    #[error("writes since {until:.0} are not backed up")]
    Lost {
        /// The store has every write that was acknowledged before this time.
        until: Timestamp,
        /// The last connection error.
        #[source]
        why: ConnectionError,
    },
    /// No member has responded since the archiver started.
    #[error("failed to reach the cluster")]
    Unreached(#[source] ConnectionError),
    /// The upload of a log file failed.
    #[error("writes since {until:.0} are not backed up: failed to store {file}")]
    NotStored {
        /// The store has every write that was acknowledged before this time.
        until: Timestamp,
        file: String,
        #[source]
        why: object_store::Error,
    },
    /// The HTTP server for `/readyz` and `/metrics` cannot bind its address.
    #[error("failed to listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    /// Compressing or encrypting a log file failed.
    #[error("failed to compress or encrypt the change log")]
    Packing(#[from] io::Error),
}

impl ArchiverError {
    /// Whether a new full backup would let the archiver continue.
    pub(in super::super) fn needs_full_backup(&self) -> bool {
        matches!(self, Self::NoBackup(_) | Self::Damaged(..))
    }

    /// Whether the pod must be recreated, because it may predate its ServiceAccount's cloud identity.
    pub(in super::super) fn needs_new_pod(&self) -> bool {
        matches!(self, Self::Store(StoreError::NoIdentity(_) | StoreError::NotIdentified(_)))
    }
}

/// An error that ends one connection to a member. Reconnecting may help.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The connection could not be established or was interrupted.
    #[error("the connection to the member was lost")]
    Connection(#[from] etcd_client::Error),
    /// The member has no leader, or rejected the request.
    #[error("the member cannot serve a linearizable read")]
    Behind(#[from] CallFailed),
    /// The member closed the watch stream.
    #[error("the member closed the watch")]
    Ended,
    /// The member canceled the watch, for the given reason.
    #[error("the member canceled the watch: {0}")]
    Refused(String),
    /// The watch's start revision is compacted. Holds the compaction revision.
    #[error("etcd has compacted its history up to revision {0}")]
    Compacted(i64),
    /// The watch did not deliver a committed revision in time.
    #[error("the member's watch did not deliver revision {0} within {WATCH_DELIVERY_TIMEOUT:?}")]
    Silent(i64),
}

impl ConnectionError {
    /// Whether a watch response exceeded the size limit of this client or of etcd's gRPC server.
    pub(super) fn is_too_large(&self) -> bool {
        let codes = [Code::OutOfRange, Code::ResourceExhausted];
        matches!(self, Self::Connection(etcd_client::Error::GRpcStatus(status)) if codes.contains(&status.code()))
    }
}

/// An error that ends either the current connection (`Here`) or the whole archiver (`All`).
pub(super) enum SessionError {
    Here(ConnectionError),
    All(ArchiverError),
}

impl From<ConnectionError> for SessionError {
    fn from(lost: ConnectionError) -> Self {
        Self::Here(lost)
    }
}

impl From<CallFailed> for SessionError {
    fn from(failed: CallFailed) -> Self {
        Self::Here(failed.into())
    }
}

impl From<ArchiverError> for SessionError {
    fn from(failed: ArchiverError) -> Self {
        Self::All(failed)
    }
}

impl From<io::Error> for SessionError {
    fn from(error: io::Error) -> Self {
        Self::All(error.into())
    }
}
