//! The condition types, and those condition reasons that the operator's code checks for. These strings must not change,
//! because users' alerts match on them.

/// Condition type: a quorum of members responds, and the client Service has an endpoint.
pub const AVAILABLE: &str = "Available";
/// Condition type: the operator is changing the cluster, or is waiting to.
pub const PROGRESSING: &str = "Progressing";
/// Condition type: the cluster matches its spec. Intended for `kubectl wait` and GitOps tools.
pub const READY: &str = "Ready";
/// Condition type: the cluster has a problem that needs attention.
pub const DEGRADED: &str = "Degraded";
/// Condition type: the latest backup is recent enough. Set only on clusters that schedule backups.
pub const BACKED_UP: &str = "BackedUp";
/// Condition type: the members' server certificates match the spec and have not expired. Set only on clusters with TLS.
pub(crate) const CERTIFICATES_VALID: &str = "CertificatesValid";
/// Condition type: quorum survives the failure of any one node or zone. Set only on clusters of three or more members.
pub const MEMBERS_SPREAD: &str = "MembersSpread";
/// Condition type: the external members have bootstrapped a second cluster. Absent unless that is suspected or confirmed.
pub(crate) const SPLIT_BRAIN: &str = "SplitBrain";
/// Condition type: the cluster has yet to restore a backup or join another cluster. Absent otherwise.
pub(crate) const BOOTSTRAP_SOURCE_PENDING: &str = "BootstrapSourcePending";

/// Reason for `Available=False`: the cluster had quorum and has lost it.
pub(crate) const REASON_QUORUM_LOST: &str = "QuorumLost";
/// Reason for `Available=False`: an in-place restore is in progress.
pub(crate) const REASON_RESTORING: &str = "Restoring";
/// Reason for `Progressing=False`: the cluster matches its spec.
pub(crate) const REASON_UP_TO_DATE: &str = "UpToDate";
/// Reason for `Available=False`: `spec.size` is 0.
pub(crate) const REASON_STOPPED: &str = "Stopped";
/// Reason for `Available=False`: the members have not started yet.
pub(crate) const REASON_BOOTSTRAPPING: &str = "Bootstrapping";
/// Reason for `Available=False`: the cluster is starting again after being scaled to 0.
pub(crate) const REASON_RESUMING: &str = "Resuming";
/// Reason for `Available=False`: the members are joining an existing cluster, and none is a voter yet.
pub(crate) const REASON_JOINING: &str = "Joining";
/// Reason for `Available=False`: `spec.size` is 0, and the etcd cluster has been handed over to external members, which
/// this EtcdCluster does not manage.
pub(crate) const REASON_MOVED_OUT: &str = "MovedOut";
/// Reason for `Ready=False`: a restore request was rejected, and its annotation is still set.
pub(crate) const REASON_RESTORE_REJECTED: &str = "RestoreRejected";
