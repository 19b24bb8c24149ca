//! The changes that a plan may ask for.
//!
//! Owns: every kind of change, why it is made, and the words for it.
//! Always holds: an action names the very object or member that it is about, by UID or ID, so that
//! another one of the same name survives it.
//! Deliberately does not know: when one is right, and how it is carried out.

use std::fmt;

use super::Damage;
use crate::version::EtcdVersion;

/// A change of the cluster. A plan has at most one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// `MemberAdd` as learner.
    AddLearner {
        /// Ordinal of the new member.
        ordinal: u32,
    },
    /// `MemberPromote`.
    Promote {
        /// Ordinal of the learner.
        ordinal: u32,
        /// Its ID.
        id: u64,
    },
    /// Hand leadership over, so that removing the leader costs no election.
    MoveLeader {
        /// Ordinal of the leader.
        from: u32,
        /// Ordinal of the member that takes over.
        to: u32,
        /// ID of the member that takes over.
        id: u64,
    },
    /// `MemberRemove`.
    RemoveMember {
        /// Ordinal of the member.
        ordinal: u32,
        /// Its ID.
        id: u64,
        /// Why it goes.
        why: Removal,
    },
    /// Hand leadership over where the members here take it from others, or leave it to them.
    PassLeadership {
        /// Name of the leader.
        from: String,
        /// Name of the member that takes over.
        to: String,
        /// Its ID.
        id: u64,
    },
    /// `MemberRemove` of one that somebody else runs.
    RemoveOther {
        /// Its ID.
        id: u64,
        /// Its name.
        name: String,
    },
    /// `MemberUpdate`: the others reach the member at another URL.
    UpdatePeerUrl {
        /// Ordinal of the member.
        ordinal: u32,
        /// Its ID.
        id: u64,
        /// Whether that is over TLS.
        secure: bool,
    },
    /// Delete a pod, so that the StatefulSet makes a new one.
    RestartPod {
        /// Its ordinal.
        ordinal: u32,
        /// Its UID: another pod of the same name must survive.
        uid: String,
        /// Why it is replaced.
        why: Restart,
    },
    /// Have a pod that does not run use the image that is wanted, without making it anew: its volume would go with it.
    UpdateImage {
        /// Its ordinal.
        ordinal: u32,
        /// Its UID.
        uid: String,
    },
    /// Change a pod in a way that matters to nobody, so that the kubelet looks at it again.
    WakeKubelet {
        /// Its ordinal.
        ordinal: u32,
        /// Its UID.
        uid: String,
    },
    /// Ask for a larger volume.
    GrowVolume {
        /// Ordinal of the member.
        ordinal: u32,
        /// UID of the claim.
        uid: String,
        /// Its new size.
        size: String,
    },
    /// Have a volume outlive its claim: a recovery goes on without the member whose data is on it.
    KeepVolume {
        /// Ordinal that the member had.
        ordinal: u32,
        /// UID of the claim.
        uid: String,
        /// Name of the volume.
        volume: String,
    },
    /// `AlarmDeactivate` for corrupt data that has left with its member; until then etcd takes no
    /// writes.
    DisarmAlarm {
        /// ID that the member had.
        id: u64,
    },
    /// `Defragment`: write a member's database anew, without what was freed in it.
    Defragment {
        /// Ordinal of the member.
        ordinal: u32,
        /// Its ID.
        id: u64,
    },
    /// `AlarmDeactivate` for a database that was full and has room again; until then etcd takes no writes.
    DisarmSpaceAlarm {
        /// ID of the member.
        id: u64,
    },
    /// `Downgrade`: have databases written in the format of an earlier minor release.
    EnableDowngrade {
        /// A release of it.
        to: EtcdVersion,
    },
    /// Take that back.
    CancelDowngrade,
    /// Delete the volume of a member that is no more.
    DeleteClaim {
        /// Ordinal that the member had.
        ordinal: u32,
        /// UID of the claim: another claim of the same name must survive.
        uid: String,
    },
}

/// Why a pod is replaced by a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It was made from an earlier template: the spec has changed since.
    Outdated,
    /// The user has asked for it.
    Requested,
    /// The user wants it stopped, and its volume kept as it is.
    Fenced,
    /// It was stopped so, and is to run again.
    Released,
    /// It was made for an earlier member with the same ordinal.
    EarlierMember,
    /// Its volume went before it ran.
    VolumeGone,
    /// It is to start as a cluster of its own, since quorum is lost and the user has said so.
    ForceNewCluster,
    /// It has started as a cluster of its own and must not do so again.
    RecoveryOver,
    /// It was killed, and the kubelet holds it back from starting again.
    HeldBack,
    /// Its connections to the others are stuck since it was cut off.
    Stranded,
    /// It and another one wait for each other to start.
    Standoff,
    /// It trusts no certificate that anybody still has.
    Locked,
    /// Its member was removed, and has begun an empty cluster of its own.
    #[deprecated = "never planned: members can no longer bootstrap a cluster"]
    SecondCluster,
}

/// Why a member is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// Fewer members are wanted.
    ScaleDown,
    /// A learner that did not start or catch up in time; it is added anew afterwards.
    LearnerLate,
    /// A learner that took itself for the member before it; it is added anew afterwards.
    LearnerMisled,
    /// Its data is lost; it is added anew afterwards.
    DataLost(Damage),
}

impl Action {
    /// A stable word for the event.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::AddLearner { .. } => "MemberAdded",
            Self::Promote { .. } => "MemberPromoted",
            Self::MoveLeader { .. } | Self::PassLeadership { .. } => "LeaderMoved",
            Self::RemoveMember { .. } | Self::RemoveOther { .. } => "MemberRemoved",
            Self::UpdatePeerUrl { .. } => "PeerURLUpdated",
            Self::RestartPod { why, .. } => why.reason(),
            Self::UpdateImage { .. } => "PodImageUpdated",
            Self::WakeKubelet { .. } => "PodResynced",
            Self::GrowVolume { .. } => "VolumeGrown",
            Self::DeleteClaim { .. } => "VolumeDeleted",
            Self::KeepVolume { .. } => "VolumeKept",
            Self::Defragment { .. } => "MemberDefragmented",
            Self::EnableDowngrade { .. } => "DowngradeEnabled",
            Self::CancelDowngrade => "DowngradeCanceled",
            Self::DisarmAlarm { .. } | Self::DisarmSpaceAlarm { .. } => "AlarmDisarmed",
        }
    }

    /// Ordinal of the member that it is about, if it is about one.
    #[must_use]
    pub fn ordinal(&self) -> Option<u32> {
        match self {
            Self::DisarmAlarm { .. }
            | Self::DisarmSpaceAlarm { .. }
            | Self::EnableDowngrade { .. }
            | Self::CancelDowngrade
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

impl Restart {
    /// Whether nothing is wrong with the member, so that it can wait for the others.
    #[must_use]
    pub fn can_wait(self) -> bool {
        matches!(self, Self::Outdated | Self::Requested | Self::Fenced)
    }

    /// A stable word for the event.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Outdated => "OutdatedPodRestarted",
            Self::Requested => "PodRestarted",
            Self::Fenced => "MemberFenced",
            Self::Released => "MemberReleased",
            #[expect(deprecated)]
            Self::EarlierMember | Self::SecondCluster => "StalePodRestarted",
            Self::VolumeGone => "PodWithoutVolumeRestarted",
            Self::ForceNewCluster => "RecoveryStarted",
            Self::RecoveryOver => "RecoveryFinished",
            Self::HeldBack => "CrashBackoffSkipped",
            Self::Stranded => "IsolatedMemberRestarted",
            Self::Standoff => "StartupDeadlockResolved",
            Self::Locked => "TrustRenewed",
        }
    }
}

impl fmt::Display for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Outdated => "its template is outdated",
            Self::Requested => "its annotation asks for it",
            Self::Fenced => "it is to stop, since the annotation etcd.etcd.io/fenced names it",
            Self::Released => "it is to run again",
            Self::EarlierMember => "it belongs to an earlier member",
            Self::VolumeGone => "its volume was deleted before it started",
            Self::ForceNewCluster => "it starts with force-new-cluster, as approved",
            Self::RecoveryOver => "it ran with force-new-cluster and must not start with it again",
            Self::HeldBack => "its container was killed and is in restart back-off",
            Self::Stranded => "it is isolated from the other members",
            Self::Standoff => "it and another member wait for each other to start",
            Self::Locked => "it trusts no certificate that anybody still has",
            #[expect(deprecated)]
            Self::SecondCluster => "its member was removed, and serves an empty cluster of its own",
        })
    }
}

impl Action {
    /// What is done to databases and alarms.
    fn write_upkeep(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DisarmAlarm { id: 0 } => {
                f.write_str("disarm the CORRUPT alarm, since all members have the same data")
            }
            Self::DisarmAlarm { id } => {
                write!(f, "disarm the CORRUPT alarm of {id:x}, whose cause is gone")
            }
            Self::Defragment { ordinal, .. } => {
                write!(f, "defragment the database of member {ordinal}")
            }
            Self::EnableDowngrade { to } => {
                write!(f, "have databases written in the format of etcd {}.{}", to.major, to.minor)
            }
            Self::CancelDowngrade => {
                f.write_str("have databases written in the format of the release that runs")
            }
            Self::DisarmSpaceAlarm { id } => {
                write!(f, "disarm the NOSPACE alarm of {id:x}: there is room again")
            }
            _ => f.write_str(self.reason()),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddLearner { ordinal } => write!(f, "add member {ordinal} as learner"),
            Self::Promote { ordinal, .. } => write!(f, "promote member {ordinal}"),
            Self::MoveLeader { from, to, .. } => {
                write!(f, "move leadership from member {from} to member {to}")
            }
            Self::PassLeadership { from, to, .. } => {
                write!(f, "move leadership from {from} to {to}")
            }
            Self::RemoveOther { id, name } => write!(
                f,
                "remove member {name} ({id:x}), which somebody else runs, as requested by the annotation"
            ),
            Self::RemoveMember { ordinal, why: Removal::ScaleDown, .. } => {
                write!(f, "remove member {ordinal}")
            }
            Self::RemoveMember { ordinal, why: Removal::LearnerLate, .. } => {
                write!(f, "remove learner {ordinal}, which missed its deadline")
            }
            Self::RemoveMember { ordinal, why: Removal::LearnerMisled, .. } => {
                write!(f, "remove learner {ordinal}, which took itself for the member before it")
            }
            Self::RemoveMember { ordinal, why: Removal::DataLost(damage), .. } => {
                write!(f, "remove member {ordinal} to add it anew: {damage}")
            }
            Self::UpdatePeerUrl { ordinal, secure, .. } => {
                let how = if *secure { "over TLS" } else { "without TLS" };
                write!(f, "have the others reach member {ordinal} {how}")
            }
            Self::RestartPod { ordinal, why, .. } => {
                write!(f, "restart the pod of member {ordinal}: {why}")
            }
            Self::UpdateImage { ordinal, .. } => write!(
                f,
                "update the image of the pod of member {ordinal}, whose volume would go with the pod"
            ),
            Self::WakeKubelet { ordinal, .. } => write!(
                f,
                "trigger a resync of the pod of member {ordinal}: its volume is bound now"
            ),
            Self::GrowVolume { ordinal, size, .. } => {
                write!(f, "grow the volume of member {ordinal} to {size}")
            }
            Self::DeleteClaim { ordinal, .. } => write!(f, "delete the volume of member {ordinal}"),
            Self::KeepVolume { ordinal, volume, .. } => write!(
                f,
                "keep volume {volume} of the earlier member {ordinal}, which may hold what is nowhere else; when nobody needs it, set its persistentVolumeReclaimPolicy to Delete"
            ),
            other => other.write_upkeep(f),
        }
    }
}
