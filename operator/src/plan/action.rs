//! The actions that a plan can contain, with their event reasons and messages.
//!
//! Invariants: an action identifies its target by UID or member ID, so it never affects a replacement with the same
//! name. `id` is an etcd member ID, and `uid` is the UID of the pod or PVC that the action changes.

use std::fmt;

use super::DataLossEvidence;
use crate::{api::version::EtcdVersion, cluster::identity::ClusterIdentity};

/// A change to the cluster. A plan has at most one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    AddLearner {
        ordinal: u32,
    },
    Promote {
        ordinal: u32,
        id: u64,
    },
    /// Transfer leadership, so that removing or restarting the leader causes no election. `from` and `to` are ordinals;
    /// `id` is the member ID of the new leader.
    MoveLeader {
        from: u32,
        to: u32,
        id: u64,
    },
    RemoveMember {
        ordinal: u32,
        id: u64,
        why: RemovalReason,
    },
    /// Transfer leadership to or from an external member. `id` is the member ID of the new leader.
    PassLeadership {
        from: String,
        to: String,
        id: u64,
    },
    /// Remove an external member (`MemberRemove`).
    RemoveOther {
        id: u64,
        name: String,
    },
    /// Change a member's peer URL to or from TLS (`MemberUpdate`).
    UpdatePeerUrl {
        ordinal: u32,
        id: u64,
        secure: bool,
    },
    /// Delete a pod, so that the StatefulSet recreates it.
    RestartPod {
        ordinal: u32,
        uid: String,
        why: RestartReason,
    },
    /// Patch the image of a stopped pod in place. Used when the PVC is terminating: deleting the pod would let
    /// Kubernetes delete the PVC and its data.
    UpdateImage {
        ordinal: u32,
        uid: String,
    },
    /// Annotate a pod, so that the kubelet syncs it again immediately.
    WakeKubelet {
        ordinal: u32,
        uid: String,
    },
    /// Expand a member's PVC.
    GrowVolume {
        ordinal: u32,
        uid: String,
        size: String,
    },
    /// Retain a member's PersistentVolume, so that the data survives when a quorum recovery or restore deletes the PVC.
    KeepVolume {
        ordinal: u32,
        uid: String,
        volume: String,
    },
    /// Disarm a `CORRUPT` alarm (`AlarmDeactivate`) once the corrupt member is gone. etcd rejects writes until then.
    DisarmAlarm {
        id: u64,
    },
    /// Defragment a member's database to release its free space (`Defragment`).
    Defragment {
        ordinal: u32,
        id: u64,
    },
    /// Disarm a `NOSPACE` alarm (`AlarmDeactivate`) once the database is below its quota. etcd rejects writes until
    /// then.
    DisarmSpaceAlarm {
        id: u64,
    },
    /// Have etcd convert its databases to the format of an earlier minor release (`Downgrade`). The patch
    /// number of `to` is ignored.
    EnableDowngrade {
        to: EtcdVersion,
    },
    CancelDowngrade,
    DeleteClaim {
        ordinal: u32,
        uid: String,
    },
    /// Delete the StatefulSet but not its pods, so that the next reconcile creates it with a new volume claim template.
    RecreateStatefulSet {
        uid: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartReason {
    /// The pod was created from an outdated template.
    Outdated,
    /// The user requested a restart with an annotation.
    Requested,
    /// The user has listed the member in the `fenced` annotation, to stop it and leave its volume untouched.
    Fenced,
    /// The user has taken the member off the `fenced` annotation, which kept it stopped, so it must start again.
    Released,
    /// The pod was created for an earlier member with the same ordinal.
    EarlierMember,
    /// The member keeps crashing, and another one starts in its place.
    Exchanged,
    /// The pod's PVC was deleted before the pod ran.
    VolumeGone,
    /// Quorum is lost, and the user has approved restarting the member with `force-new-cluster`.
    ForceNewCluster,
    /// The member ran with `force-new-cluster` and must restart without the flag.
    RecoveryOver,
    /// The survivor of a quorum recovery was removed, and its pod may still have the file with `force-new-cluster`.
    SurvivorRemoved,
    /// The container was killed and is in the kubelet's restart back-off.
    HeldBack,
    /// The member stays leaderless after a network partition, because its connections to its peers are stuck.
    Stranded,
    /// etcd keeps rejecting a membership change, perhaps because the leader wrongly counts the member as inactive.
    MarkedInactive,
    /// Several new members are stuck at startup, each waiting for another. Restarting one ends the deadlock.
    Standoff,
    /// The member trusts only CAs whose private keys are lost.
    Locked,
    /// The pod is no voter, and may have taken the node of one.
    Displacing,
    /// The pod belongs to a removed member, and its node does not confirm the deletion. The operator forces it.
    NodeUnreachable,
    /// The database is full, and the member's new pod may have a higher quota.
    DatabaseFull,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovalReason {
    /// The cluster has more members than `spec.size` asks for.
    ScaleDown,
    /// The learner did not start or catch up in time. It is added again afterwards.
    LearnerTimedOut,
    /// The learner read a stale member list and took the ID of a removed member. The operator removes the learner and
    /// adds it again.
    LearnerHasRemovedId,
    /// The member's data is lost. The operator removes the member and then adds it again.
    DataLost(DataLossEvidence),
    /// The member's PVC has the wrong StorageClass or is larger than the spec asks for. The member is removed, and then
    /// added again with a new PVC.
    VolumeOutdated,
    /// The learner may have corrupt data after a `CORRUPT` alarm. The operator removes it and adds it again.
    LearnerUnverified,
    /// The learner is from before a quorum recovery.
    LeftByRecovery,
    /// The other members regained quorum after a quorum recovery may have changed this member's log.
    RecoveryOvertaken,
    /// The learner has no node, or has one that a voter may need. It is added again once it has room.
    NoRoom,
    /// The member's node or zone would lower the failure tolerance. It is added again elsewhere.
    Misplaced,
    /// The voter has been down for `spec.replaceMemberAfter`. It is added again on a new volume.
    Down,
}

impl RemovalReason {
    /// Returns a relative clause that says what is wrong with the learner.
    fn describe_learner(self) -> Option<&'static str> {
        match self {
            Self::LearnerTimedOut => Some("which did not start or catch up in time"),
            Self::LearnerUnverified => Some("whose data may be corrupt"),
            Self::LeftByRecovery => Some("which is from before the quorum recovery"),
            _ => None,
        }
    }

    /// Whether the operator chose the moment, as opposed to repairing something.
    pub(super) fn is_planned(self) -> bool {
        matches!(self, Self::ScaleDown | Self::VolumeOutdated | Self::Misplaced)
    }
}

impl Action {
    #[must_use]
    pub(crate) fn event_reason(&self) -> &'static str {
        match self {
            Self::AddLearner { .. } => "MemberAdded",
            Self::Promote { .. } => "MemberPromoted",
            Self::MoveLeader { .. } | Self::PassLeadership { .. } => "LeaderMoved",
            Self::RemoveMember { .. } | Self::RemoveOther { .. } => "MemberRemoved",
            Self::UpdatePeerUrl { .. } => "PeerURLUpdated",
            Self::RestartPod { why, .. } => why.event_reason(),
            Self::UpdateImage { .. } => "PodImageUpdated",
            Self::WakeKubelet { .. } => "PodResynced",
            Self::GrowVolume { .. } => "VolumeGrown",
            Self::DeleteClaim { .. } => "VolumeDeleted",
            Self::KeepVolume { .. } => "VolumeKept",
            Self::RecreateStatefulSet { .. } => "StatefulSetRecreated",
            Self::Defragment { .. } => "MemberDefragmented",
            Self::EnableDowngrade { .. } => "DowngradeEnabled",
            Self::CancelDowngrade => "DowngradeCanceled",
            Self::DisarmAlarm { .. } | Self::DisarmSpaceAlarm { .. } => "AlarmDisarmed",
        }
    }

    /// Returns the ordinal of the affected member. `None` for cluster-wide actions and actions on external members.
    #[must_use]
    pub fn ordinal(&self) -> Option<u32> {
        match self {
            Self::DisarmAlarm { .. }
            | Self::DisarmSpaceAlarm { .. }
            | Self::EnableDowngrade { .. }
            | Self::CancelDowngrade
            | Self::RecreateStatefulSet { .. }
            | Self::PassLeadership { .. }
            | Self::RemoveOther { .. } => None,
            Self::MoveLeader { from, .. } => Some(*from),
            Self::AddLearner { ordinal }
            | Self::Promote { ordinal, .. }
            | Self::RemoveMember { ordinal, .. }
            | Self::UpdatePeerUrl { ordinal, .. }
            | Self::Defragment { ordinal, .. }
            | Self::RestartPod { ordinal, .. }
            | Self::UpdateImage { ordinal, .. }
            | Self::WakeKubelet { ordinal, .. }
            | Self::GrowVolume { ordinal, .. }
            | Self::KeepVolume { ordinal, .. }
            | Self::DeleteClaim { ordinal, .. } => Some(*ordinal),
        }
    }
}

impl RestartReason {
    /// Whether the restart can be postponed until the other members are healthy. False for restarts that are repairs.
    #[must_use]
    pub fn can_be_postponed(self) -> bool {
        matches!(self, Self::Outdated | Self::Requested | Self::Fenced | Self::MarkedInactive)
    }

    pub(super) fn may_lack_member(self) -> bool {
        matches!(
            self,
            Self::VolumeGone | Self::Displacing | Self::NodeUnreachable | Self::SurvivorRemoved
        )
    }

    #[must_use]
    pub(crate) fn event_reason(self) -> &'static str {
        match self {
            Self::Outdated => "OutdatedPodRestarted",
            Self::Requested => "PodRestarted",
            Self::Fenced => "MemberFenced",
            Self::Released => "MemberReleased",
            Self::EarlierMember | Self::Exchanged | Self::SurvivorRemoved => "StalePodRestarted",
            Self::VolumeGone => "PodWithoutVolumeRestarted",
            Self::ForceNewCluster => "RecoveryStarted",
            Self::RecoveryOver => "RecoveryFinished",
            Self::HeldBack => "CrashBackoffSkipped",
            Self::Stranded | Self::MarkedInactive => "IsolatedMemberRestarted",
            Self::Standoff => "StartupDeadlockResolved",
            Self::Locked => "TrustRenewed",
            Self::Displacing => "NodeReleased",
            Self::NodeUnreachable => "PodForceDeleted",
            Self::DatabaseFull => "OutdatedPodRestarted",
        }
    }
}

impl fmt::Display for RestartReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Outdated => "its template is outdated",
            Self::Requested => "a restart was requested by annotation",
            Self::Fenced => {
                "the annotation etcd.etcd.io/fenced lists the member. In the new pod, \
                etcd stays stopped"
            }
            Self::Released => {
                "the annotation etcd.etcd.io/fenced no longer applies to the member. In the new \
                 pod, etcd runs again"
            }
            Self::EarlierMember => "the pod was created for an earlier member with the same name",
            Self::Exchanged => "it keeps crashing, and another member starts in its place",
            Self::VolumeGone => "it is stuck waiting for a PVC that was deleted",
            Self::ForceNewCluster => {
                "the approved quorum recovery makes this member a cluster of its own"
            }
            Self::RecoveryOver => {
                "the quorum recovery is done, and the member needs its ordinary configuration"
            }
            Self::SurvivorRemoved => {
                "its member was removed, and could restart with force-new-cluster"
            }
            Self::HeldBack => {
                "its container was killed, and a new pod avoids the kubelet's restart back-off"
            }
            Self::Displacing => "it may have taken the node that a member needs",
            Self::NodeUnreachable => "it belongs to a removed member, and its node is unreachable",
            Self::DatabaseFull => "the database is full, and a new pod may have a higher quota or a later patch release",
            Self::Stranded => "it has had no leader for too long",
            Self::MarkedInactive => {
                "etcd rejects a membership change until the member connects again"
            }
            Self::Standoff => {
                "this member and another are deadlocked, each waiting for the other to start"
            }
            Self::Locked => {
                "the member must load a new CA (the private keys of the old CAs are lost)"
            }
        })
    }
}

impl Action {
    /// Describes the action for users, such as "restart the pod of member demo-1, because its template is outdated".
    /// Unlike `Display`, it uses member names, and "because" instead of a colon.
    pub(crate) fn describe(&self, identity: &ClusterIdentity) -> String {
        let name = |ordinal: u32| identity.member_name(ordinal);
        let mut text = String::new();
        self.write_description(&mut text, &name, ", because")
            .expect("writing to a String cannot fail");
        text
    }

    pub(crate) fn describe_as_finished(&self, identity: &ClusterIdentity) -> String {
        format!("the operator's last step was to {}", self.describe(identity))
    }

    fn fmt_maintenance_action(&self, f: &mut dyn fmt::Write, member: &str) -> fmt::Result {
        use Action::*;
        match self {
            DisarmAlarm { id: 0 } => {
                f.write_str("disarm the CORRUPT alarm, since all members have the same data")
            }
            DisarmAlarm { id } => {
                write!(
                    f,
                    "disarm the CORRUPT alarm of member {id:x}, because that member was removed \
                     or its data proved to be intact"
                )
            }
            Defragment { .. } => write!(f, "defragment the database of member {member}"),
            EnableDowngrade { to } => {
                write!(f, "enable the downgrade to etcd {}.{}", to.major, to.minor)
            }
            GrowVolume { size, .. } => write!(f, "grow the volume of member {member} to {size}"),
            CancelDowngrade => f.write_str("cancel the etcd downgrade"),
            RecreateStatefulSet { .. } => f.write_str(
                "recreate the StatefulSet with a new volume claim template, keeping its pods",
            ),
            RemoveMember { why: RemovalReason::VolumeOutdated, .. } => {
                write!(f, "remove member {member} to add it again with a new volume")
            }
            RemoveMember { why: RemovalReason::Misplaced, .. } => {
                write!(f, "remove member {member} to add it again in another node or zone")
            }
            RemoveMember { why: RemovalReason::NoRoom, .. } => {
                write!(f, "remove learner {member} until it has a node and a volume")
            }
            RemoveMember { why: RemovalReason::RecoveryOvertaken, .. } => {
                write!(f, "remove member {member}, because quorum returned during its recovery")
            }
            RemoveMember { why: RemovalReason::Down, .. } => {
                write!(f, "remove member {member}, which has been down for too long, to replace it")
            }
            DisarmSpaceAlarm { id } => {
                write!(
                    f,
                    "disarm the NOSPACE alarm of member {id:x}, because the database is below its \
                     quota again"
                )
            }
            _ => f.write_str(self.event_reason()),
        }
    }

    fn write_description(
        &self,
        f: &mut dyn fmt::Write,
        member_name: &dyn Fn(u32) -> String,
        before_reason: &str,
    ) -> fmt::Result {
        let member = self.ordinal().map(member_name).unwrap_or_default();
        match self {
            Self::AddLearner { .. } => write!(f, "add member {member} as learner"),
            Self::Promote { .. } => write!(f, "promote member {member}"),
            Self::MoveLeader { to, .. } => {
                write!(f, "move leadership from member {member} to member {}", member_name(*to))
            }
            Self::PassLeadership { from, to, .. } => {
                write!(f, "move leadership from {from} to {to}")
            }
            Self::RemoveOther { id, name } => write!(
                f,
                "remove external member {name} ({id:x}), as requested by the \
                 remove-members annotation"
            ),
            Self::RemoveMember { why: RemovalReason::ScaleDown, .. } => {
                write!(f, "remove member {member}")
            }
            Self::RemoveMember { why, .. } if why.describe_learner().is_some() => {
                write!(f, "remove learner {member}, {}", why.describe_learner().unwrap_or_default())
            }
            Self::RemoveMember { why: RemovalReason::LearnerHasRemovedId, .. } => write!(
                f,
                "remove learner {member}{before_reason} it started with the ID of an earlier \
                 member of the same name. The operator will add the learner again"
            ),
            Self::RemoveMember { why: RemovalReason::DataLost(loss), .. } => {
                write!(f, "remove member {member} to replace it{before_reason} {loss}")
            }
            Self::UpdatePeerUrl { secure, .. } => {
                let how = if *secure { "TLS" } else { "plain HTTP" };
                write!(f, "switch the peer URL of member {member} to {how}")
            }
            // The pod may belong to no member.
            Self::RestartPod { why, .. } if why.may_lack_member() => {
                write!(f, "restart pod {member}{before_reason} {why}")
            }
            Self::RestartPod { why, .. } => {
                write!(f, "restart the pod of member {member}{before_reason} {why}")
            }
            Self::UpdateImage { .. } => write!(
                f,
                "update the image of member {member} in its existing pod. The member's PVC is \
                 being deleted, so recreating the pod would lose the data"
            ),
            Self::WakeKubelet { .. } => write!(
                f,
                "annotate the pod of member {member} to make the kubelet retry mounting its volume"
            ),
            Self::DeleteClaim { .. } => write!(f, "delete the PVC of member {member}"),
            Self::KeepVolume { volume, .. } => write!(
                f,
                "keep volume {volume} of member {member} even if its PVC is deleted. It may hold \
                 the only copy of some writes. Once you no longer need this PersistentVolume, set \
                 its persistentVolumeReclaimPolicy to Delete"
            ),
            other => other.fmt_maintenance_action(f, &member),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_description(f, &|ordinal: u32| ordinal.to_string(), ":")
    }
}
