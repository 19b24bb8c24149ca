//! The names of conditions, and the reasons that code goes by.
//!
//! Owns: the words; people alert on them, so they stay.

/// A majority answers, so clients are served.
pub const AVAILABLE: &str = "Available";
/// The operator is working on the cluster, or waiting.
pub const PROGRESSING: &str = "Progressing";
/// The cluster is as its spec asks for: what `kubectl wait` and GitOps tools look at.
pub const READY: &str = "Ready";
/// Something needs attention.
pub const DEGRADED: &str = "Degraded";
/// The latest backup is young enough. Only of clusters that schedule backups.
pub const BACKED_UP: &str = "BackedUp";
/// What members show to clients is what was asked for, and has not ended. Only of clusters with TLS.
pub const CERTIFICATES_VALID: &str = "CertificatesValid";

/// Why it is not available: a majority answered once and does not now.
pub(crate) const QUORUM_LOST: &str = "QuorumLost";
/// Why it is not available: it makes room for a backup, as the user wants.
pub(crate) const RESTORING: &str = "Restoring";
/// Why it is not available: its size is 0.
pub(crate) const STOPPED: &str = "Stopped";
/// Why it is not available: its members have not started yet.
pub(crate) const BOOTSTRAPPING: &str = "Bootstrapping";
/// Why it is not available: its size was 0 a moment ago.
pub(crate) const RESUMING: &str = "Resuming";
/// Why it is not available: its members join a cluster that runs, and none of them has a vote yet.
pub(crate) const JOINING: &str = "Joining";
/// The same: its size is 0, and others serve the cluster.
pub(crate) const MOVED_OUT: &str = "MovedOut";
/// Why it is not ready: a restore request will never run, and its annotation is still there.
pub(crate) const RESTORE_REJECTED: &str = "RestoreRejected";
