//! Why nobody follows a cluster any more.
//!
//! Owns: what ends a connection, what ends the program, and which words it leaves.
//! Always holds: whoever reads them knows until when everything is in the store, and what to do.

use std::{io, net::SocketAddr, time::Duration};

use jiff::Timestamp;
use tonic::Code;

use crate::{
    agent::{StoreFailed, log::Unreadable, stored::Unknown},
    api::RecipientsRefused,
    etcd::CallFailed,
    tls::TlsFailed,
};

/// A member that has something to tell does so within this time.
pub(super) const SILENCE: Duration = Duration::from_secs(20);

/// Why nobody follows the cluster any more.
#[derive(Debug, thiserror::Error)]
pub enum FollowFailed {
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreFailed),
    /// It does not tell what it has.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// It is not known for whom to encrypt.
    #[error(transparent)]
    Recipients(#[from] RecipientsRefused),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsFailed),
    /// The log has nothing to go on from.
    #[error("a full backup is needed: {0}")]
    NoBackup(String),
    /// The newest file of the log cannot be read.
    #[error("a full backup is needed: failed to read {0}, the end of the log")]
    Damaged(String, #[source] Unreadable),
    /// There is another cluster, or an earlier state of it.
    #[error(
        "this is not the cluster whose log is in the store: {0}. If it went on from a single member, say so with a higher --recoveries"
    )]
    OtherHistory(String),
    /// The cluster does not answer.
    #[error("nothing that was written since {until:.0} is in the store")]
    Lost {
        /// Everything that was acknowledged before is there.
        until: Timestamp,
        /// What went wrong last.
        #[source]
        why: Lost,
    },
    /// No member has ever answered.
    #[error("failed to reach the cluster")]
    Unreached(#[source] Lost),
    /// The store does not take it.
    #[error("nothing that was written since {until:.0} is in the store: failed to store {file}")]
    NotStored {
        /// Everything that was acknowledged before is there.
        until: Timestamp,
        /// The file.
        file: String,
        /// What the store says.
        #[source]
        why: object_store::Error,
    },
    /// Nobody can ask how it is.
    #[error("failed to listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    /// There is no memory for it.
    #[error("failed to pack the log")]
    Packing(#[from] io::Error),
}

impl FollowFailed {
    /// Whether it can go on as soon as there is another full backup.
    pub(in super::super) fn wants_backup(&self) -> bool {
        matches!(self, Self::NoBackup(_) | Self::Damaged(..))
    }

    /// Whether its pod was created before its ServiceAccount was known to the cloud.
    pub(in super::super) fn wants_pod(&self) -> bool {
        matches!(self, Self::Store(StoreFailed::NoIdentity(_) | StoreFailed::NotIdentified(_)))
    }
}

/// Why a connection came to its end. Another one may do better.
#[derive(Debug, thiserror::Error)]
pub enum Lost {
    /// There is none.
    #[error("the connection to the member was lost")]
    Connection(#[from] etcd_client::Error),
    /// It knows no leader, or refuses.
    #[error("the member cannot confirm a read with the others")]
    Behind(#[from] CallFailed),
    /// It ended the watch.
    #[error("the member has ended the watch")]
    Ended,
    /// It refuses to tell.
    #[error("the member refuses the watch: {0}")]
    Refused(String),
    /// History was compacted up to there.
    #[error("history is compacted up to revision {0}")]
    Compacted(i64),
    /// It says nothing of what was written.
    #[error("the member has not told of revision {0} for {SILENCE:?}")]
    Silent(i64),
}

impl Lost {
    /// Whether a watch response exceeded the size limit of this client or of etcd's gRPC server.
    pub(super) fn is_too_large(&self) -> bool {
        let codes = [Code::OutOfRange, Code::ResourceExhausted];
        matches!(self, Self::Connection(etcd_client::Error::GRpcStatus(status)) if codes.contains(&status.code()))
    }
}

/// What ends a connection, or all of them.
pub(super) enum Broken {
    Here(Lost),
    All(FollowFailed),
}

impl From<Lost> for Broken {
    fn from(lost: Lost) -> Self {
        Self::Here(lost)
    }
}

impl From<CallFailed> for Broken {
    fn from(failed: CallFailed) -> Self {
        Self::Here(failed.into())
    }
}

impl From<FollowFailed> for Broken {
    fn from(failed: FollowFailed) -> Self {
        Self::All(failed)
    }
}

impl From<io::Error> for Broken {
    fn from(error: io::Error) -> Self {
        Self::All(error.into())
    }
}
