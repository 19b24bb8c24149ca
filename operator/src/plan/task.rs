//! Side tasks that a plan can contain besides its one membership action, such as backups and restore drills.
//!
//! Invariants: tasks do not depend on each other. A task that deletes an object identifies it by UID.

use std::fmt;

use jiff::Timestamp;

use crate::{api::DrillStatus, cluster::desired::RestoreSource};

/// A side task that is executed independently of the plan's single [`Action`](super::Action).
#[derive(Clone, Debug, PartialEq)]
pub enum Task {
    /// Create an EtcdBackup of the cluster.
    BackUp {
        name: String,
        why: BackupReason,
    },
    /// Create the continuous backup pod, which streams every etcd write to the backup store.
    Follow {
        pod: String,
    },
    /// Delete a log archiver pod that is no longer needed or is being replaced. `is_lost` is true if the kubelet on the
    /// pod's node is gone, and so cannot confirm that the pod has stopped.
    EndFollower {
        pod: String,
        uid: String,
        is_lost: bool,
    },
    /// Create the restore pod beside the first member, which keeps serving.
    PrepareRestore {
        pod: String,
    },
    /// Delete a marker pod or a restore pod without waiting for its kubelet.
    ForceDeletePod {
        pod: String,
        uid: String,
        why: String,
    },
    /// Delete the restore pod of a restore that was cancelled, or whose download has failed or is outdated.
    StopRestore {
        pod: String,
        uid: String,
    },
    /// Mark the restored data on member 0's PVC as unusable, so that the next restore downloads the backup again. Used
    /// if the data is damaged, or if the user cancelled the restore that wrote it.
    DiscardRestoredData {
        /// UID of the PVC.
        claim: String,
    },
    /// Start a restore drill: create a one-member cluster from a backup, to verify that the backup can be restored.
    /// `status` is the new `status.backup.drill`.
    BeginDrill {
        cluster: String,
        backup: String,
        status: DrillStatus,
    },
    RecordDrill(DrillStatus),
    /// Delete the EtcdCluster that was created for a restore drill.
    EndDrill {
        cluster: String,
        uid: String,
    },
    /// Check that the keys of this drill cluster match those of the named EtcdBackup.
    CompareWithBackup(String),
    /// Annotate a member's pod, so that the kubelet refreshes its configuration file now.
    RefreshConfig {
        pod: String,
        uid: String,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub enum BackupReason {
    /// The backup schedule was due at this time.
    Schedule(Timestamp),
    /// The log archiver (the continuous backup pod) needs a full backup before it can resume. Holds the time of its
    /// request.
    Log(Timestamp),
    /// The backup precedes a change of etcd's minor version.
    Upgrade,
    /// The backup precedes the removal of the external members (those that this operator does not run).
    Removal,
    /// The backup saves the current data before an in-place restore replaces it. Holds the source of that restore.
    Restore(Box<RestoreSource>),
    /// An in-place restore has completed, so the latest backup in the store has data that the user discarded.
    Restored,
}

impl BackupReason {
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Schedule(_) => "Schedule",
            Self::Log(_) => "ContinuousBackup",
            Self::Upgrade => "BeforeUpgrade",
            Self::Removal => "BeforeRemoval",
            Self::Restore(_) => "BeforeRestore",
            Self::Restored => "AfterRestore",
        }
    }
}

impl Task {
    pub(super) fn affects_members(&self) -> bool {
        match self {
            Self::PrepareRestore { .. } | Self::StopRestore { .. } | Self::RefreshConfig { .. } => {
                true
            }
            Self::BackUp { why, .. } => !matches!(
                why,
                BackupReason::Schedule(_) | BackupReason::Log(_) | BackupReason::Restored
            ),
            _ => false,
        }
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BackUp { name, why } => write!(f, "create EtcdBackup {name}: {why}"),
            Self::Follow { pod } => {
                write!(f, "create pod {pod} to archive writes for continuous backup")
            }
            Self::EndFollower { pod, .. } => {
                write!(
                    f,
                    "delete the continuous backup pod {pod}, which is outdated, unreachable \
                     or no longer needed"
                )
            }
            Self::PrepareRestore { pod } => write!(f, "create pod {pod} to prepare the restore"),
            Self::ForceDeletePod { pod, why, .. } => write!(f, "force-delete pod {pod}: {why}"),
            Self::StopRestore { pod, .. } => {
                write!(
                    f,
                    "delete pod {pod}: the restore was cancelled, or must download the backup again"
                )
            }
            Self::BeginDrill { cluster, backup, .. } => write!(
                f,
                "create EtcdCluster {cluster}, to prove that EtcdBackup {backup} can be restored"
            ),
            Self::RefreshConfig { pod, .. } => {
                write!(
                    f,
                    "annotate pod {pod}, so that the kubelet refreshes its etcd \
                     configuration file"
                )
            }
            Self::DiscardRestoredData { .. } => f.write_str(
                "mark the data on the first member's PVC as unusable, because it is damaged or \
                 comes from a cancelled restore",
            ),
            Self::RecordDrill(_) => f.write_str("update status.backup.drill"),
            Self::EndDrill { cluster, .. } => {
                write!(
                    f,
                    "delete EtcdCluster {cluster}: the restore test that used it has finished"
                )
            }
            Self::CompareWithBackup(backup) => {
                write!(f, "compare the restored keys with those of EtcdBackup {backup}")
            }
        }
    }
}

impl fmt::Display for BackupReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Schedule(time) => write!(f, "it is scheduled for {time}"),
            Self::Log(_) => f.write_str("continuous backup needs a new base backup"),
            Self::Upgrade => {
                f.write_str("a backup is required before etcd's minor version changes")
            }
            Self::Restored => f.write_str("the store has no backup of the restored data"),
            Self::Removal => {
                f.write_str("a backup is required before the external members are removed")
            }
            Self::Restore(source) => {
                write!(f, "a backup is required before the in-place restore of {}", source.backup)
            }
        }
    }
}
