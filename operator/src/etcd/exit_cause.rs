//! Classifies why an etcd member exited, from its container's termination message.
//!
//! Invariants: only unambiguous log fragments are matched. For example, `discovery failed` is not matched, because etcd
//! prints it for any failed start.
//!
//! The fragments come from etcd 3.5.21 and 3.6.16 run on damaged data directories; `operator/tests/last_words` has the
//! full messages. The kubelet keeps the last 2048 bytes or 80 lines of the log (Kubernetes docs, "Customizing the
//! termination message"). A truncated database causes a bus error, but the kubelet cuts off the lines that show this,
//! so the operator sees only a crash loop.

use std::fmt;

/// The cause of an etcd member's exit, as inferred from its termination message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitCause {
    /// The member found its data directory empty, tried to join as a new member, and failed. etcd rejects such a join
    /// if the member has run before.
    NoData,
    /// The Raft log is missing entries that the member had acknowledged.
    LogLost,
    /// The write-ahead log is unreadable.
    LogCorrupt,
    DatabaseCorrupt,
    NoConfiguration,
    /// The member is fenced: its configuration file deliberately prevents it from starting. See
    /// `member_config::config_with_startup_blocked`.
    Fenced,
    DiskFull,
    /// The member lacks permission to read or write its volume.
    NoAccess,
    /// The member runs an older minor release of etcd than the version that the cluster has been upgraded to.
    LeftBehind,
    /// The member's Raft log has diverged from another member's: they committed different entries.
    Parted,
}

const EXIT_CAUSE_LOG_PATTERNS: [(&str, ExitCause); 18] = [
    (".strict-reconfig-check", ExitCause::Fenced),
    // Raft logs diverge if members restored from older volume snapshots elect a leader and accept writes before the
    // up-to-date member returns. In 3.6 the leader then exits; 3.5 silently leaves that member out. Raft reports a
    // conflict with a committed entry where it first detects one (`maybeAppend` in `log.go`).
    ("conflict with committed entry", ExitCause::Parted),
    ("panic: need non-empty snapshot", ExitCause::Parted),
    ("no space left on device", ExitCause::DiskFull),
    (": permission denied", ExitCause::NoAccess),
    ("invalid downgrade; server version is lower", ExitCause::LeftBehind),
    (r#"\" is not supported""#, ExitCause::LeftBehind),
    ("is out of range [lastIndex(", ExitCause::LogLost),
    ("walpb: crc mismatch", ExitCause::LogCorrupt),
    ("panic: cannot use none as id", ExitCause::LogCorrupt),
    ("\"error\":\"invalid database\"", ExitCause::DatabaseCorrupt),
    ("panic: failed to recover v3 backend from snapshot", ExitCause::DatabaseCorrupt),
    ("failed to find database snapshot file", ExitCause::DatabaseCorrupt),
    ("has already been bootstrapped", ExitCause::NoData),
    ("member count is unequal", ExitCause::NoData),
    ("no match found for existing member", ExitCause::NoData),
    ("could not retrieve cluster information from the given URLs", ExitCause::NoData),
    ("failed to verify flags\",\"error\":\"open ", ExitCause::NoConfiguration),
];

impl ExitCause {
    /// Infers the exit cause from a container's termination message. `None` if no known etcd log text is in it.
    #[must_use]
    pub fn from_message(message: &str) -> Option<Self> {
        let mut patterns = EXIT_CAUSE_LOG_PATTERNS.into_iter();
        patterns.find(|(text, _)| message.contains(text)).map(|(_, cause)| cause)
    }

    /// Whether the member's data is lost, as opposed to temporarily inaccessible.
    #[must_use]
    pub fn is_data_loss(self) -> bool {
        use ExitCause::*;
        match self {
            NoData | LogLost | LogCorrupt | DatabaseCorrupt => true,
            NoConfiguration | Fenced | DiskFull | NoAccess | LeftBehind | Parted => false,
        }
    }

    /// Describes the cause for a seed or restore pod, whose volume may not hold complete data yet.
    pub(crate) fn describe_for_setup_pod(self) -> String {
        match self {
            Self::DiskFull => {
                "the volume is full. To get more space, raise spec.storage.size".into()
            }
            cause => cause.to_string(),
        }
    }
}

impl fmt::Display for ExitCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoData => "its data directory is empty",
            Self::LogLost => "its Raft log is missing entries that it had acknowledged",
            Self::LogCorrupt => "its write-ahead log is corrupt",
            Self::DatabaseCorrupt => "its database is corrupt",
            Self::NoConfiguration => "its configuration file was missing",
            Self::Fenced => {
                "it is stopped because it is listed in the annotation etcd.etcd.io/fenced, which \
                 makes its container exit at every start"
            }
            Self::DiskFull => {
                "it has run out of disk space. Although its volume is full, its data is there and \
                 intact. To give the member more space, raise spec.storage.size"
            }
            Self::LeftBehind => {
                "the cluster already runs a later minor release of etcd than this member, or the \
                 member's volume holds data of such a release. To fix this, set spec.version to \
                 that minor release"
            }
            Self::Parted => {
                "its Raft log has diverged from another member's, possibly after a volume was \
                 restored from an older snapshot. Do not delete either member's volume: each may \
                 hold data that the other lacks. Reattach the original volume, or restore from a \
                 backup"
            }
            Self::NoAccess => {
                "it cannot access its volume (permission denied). Make the volume writable for \
                 the pod's group (fsGroup)"
            }
        })
    }
}
