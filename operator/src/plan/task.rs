//! What a cluster needs beside what its members do.
//!
//! Owns: every kind of task, and the words for it.
//! Always holds: no task waits for another. One that deletes names the very object, by UID.
//! Deliberately does not know: when one is due, and how it is done.

use std::fmt;

use jiff::Timestamp;

use crate::{api::DrillStatus, desired::RestoreSource};

/// Something to do beside the one [`Action`](super::Action).
#[derive(Clone, Debug, PartialEq)]
pub enum Task {
    /// Have the cluster backed up.
    BackUp {
        /// Name of the EtcdBackup.
        name: String,
        /// What it is for.
        why: BackupReason,
    },
    /// Have a pod store every write.
    Follow {
        /// Its name.
        pod: String,
    },
    /// Delete that pod: nobody wants it any more, or another one takes its place.
    EndFollower {
        /// Its name.
        pod: String,
        /// Its UID.
        uid: String,
        /// Whether nobody is left to say that it has ended.
        is_lost: bool,
    },
    /// Delete a pod that fetches a backup which nobody wants restored any more.
    StopRestore {
        /// Its name.
        pod: String,
        /// Its UID.
        uid: String,
    },
    /// Mark the restored data on the first member's PVC as unusable: it is damaged, or left by a withdrawn `@latest` restore.
    DiscardRestoredData {
        /// UID of the PVC.
        claim: String,
    },
    /// Make a cluster of one member from a backup, to prove that it can be restored.
    BeginDrill {
        /// Name of that cluster.
        cluster: String,
        /// Name of the EtcdBackup.
        backup: String,
        /// What the status says of drills from then on.
        status: DrillStatus,
    },
    /// Have the status say how a drill goes.
    RecordDrill(DrillStatus),
    /// Delete the cluster that was made for a drill.
    EndDrill {
        /// Its name.
        cluster: String,
        /// Its UID.
        uid: String,
    },
    /// Find out whether this cluster, made for a drill, has all that was backed up.
    CompareWithBackup(String),
    /// Annotate a member's pod, so that the kubelet refreshes its configuration file now.
    RefreshConfig {
        /// Its name.
        pod: String,
        /// Its UID.
        uid: String,
    },
}

/// What a backup is for.
#[derive(Clone, Debug, PartialEq)]
pub enum BackupReason {
    /// This time of the schedule.
    Schedule(Timestamp),
    /// The log goes on from it. The follower that could not go on was started at this time.
    Log(Timestamp),
    /// Members go to another minor release of etcd once it is complete.
    Upgrade,
    /// Another backup is restored in place of the cluster once it is complete.
    Restore(Box<RestoreSource>),
}

impl Task {
    /// Whether it prepares a change of the cluster, or takes one back.
    pub(super) fn is_for_members(&self) -> bool {
        match self {
            Self::StopRestore { .. } | Self::RefreshConfig { .. } => true,
            Self::BackUp { why, .. } => {
                !matches!(why, BackupReason::Schedule(_) | BackupReason::Log(_))
            }
            _ => false,
        }
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BackUp { name, why } => write!(f, "create EtcdBackup {name}: {why}"),
            Self::Follow { pod } => write!(f, "create pod {pod}: it stores every write"),
            Self::EndFollower { pod, .. } => {
                write!(f, "delete pod {pod}: it is not the one that is to store every write")
            }
            Self::StopRestore { pod, .. } => {
                write!(f, "delete pod {pod}: no backup is to be restored any more")
            }
            Self::BeginDrill { cluster, backup, .. } => {
                write!(
                    f,
                    "create EtcdCluster {cluster}, to prove that EtcdBackup {backup} can be restored"
                )
            }
            Self::RefreshConfig { pod, .. } => {
                write!(f, "annotate pod {pod}: its configuration file has changed")
            }
            Self::DiscardRestoredData { .. } => f.write_str(
                "annotate the first member's PVC: its restored data is out of date or damaged",
            ),
            Self::RecordDrill(_) => f.write_str("update status.backup.drill"),
            Self::EndDrill { cluster, .. } => {
                write!(f, "delete EtcdCluster {cluster}: its drill is over")
            }
            Self::CompareWithBackup(backup) => {
                write!(f, "compare the keys with those of EtcdBackup {backup}")
            }
        }
    }
}

impl fmt::Display for BackupReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Schedule(time) => write!(f, "the schedule asks for one of {time}"),
            Self::Log(_) => f.write_str("whoever stores every write goes on from it"),
            Self::Upgrade => f.write_str("members go to another minor release of etcd after it"),
            Self::Restore(source) => {
                write!(f, "{} is restored in place of the cluster after it", source.backup)
            }
        }
    }
}
