//! The condition reason and the category of each [`Waiting`] variant.
//!
//! Invariant: a reason is never renamed.

use super::Waiting;

/// The category of a wait, which decides how it is reported in the conditions.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitCategory {
    /// A normal step of an operation.
    Step,
    /// A normal step of an operation, in which the operator waits for a member's pod to start running.
    Start,
    /// A member is unhealthy. Reported as a fault, but may clear by itself once the member's pod is running.
    Unhealthy,
    /// A fault that needs the user's attention.
    Fault,
    /// The cluster is healthy, and the remaining work waits for a maintenance window.
    Scheduled,
    /// The spec cannot be applied, and the cluster stays unchanged.
    Refused,
}

impl Waiting {
    fn reason_and_category(&self) -> (&'static str, WaitCategory) {
        use WaitCategory::{Fault, Refused, Scheduled, Start, Step, Unhealthy};
        let fault_if = |fault: &bool| if *fault { Fault } else { Step };
        match self {
            Self::FirstMembers { .. } => ("FirstMembersStarting", Start),
            Self::Restoring { is_cancelled: true, .. } => ("Restoring", Step),
            Self::Restoring { fault, .. } => ("Restoring", fault_if(fault)),
            Self::RestorePending { fault, .. } => ("RestorePending", fault_if(fault)),
            Self::ExternalClusterRecreated => ("MembershipUnknown", Fault),
            Self::MembershipUnknown { .. } => ("MembershipUnknown", Fault),
            Self::QuorumLost { .. } => ("QuorumLost", Fault),
            Self::Recovering { .. } => ("Recovering", Fault),
            Self::CandidatePending { .. } | Self::LearnerStarting { .. } => {
                ("LearnerStarting", Start)
            }
            Self::LearnerBehind { .. } => ("LearnerBehind", Step),
            Self::OnlyEndpoint { .. } => ("MemberDraining", Start),
            Self::QuorumAtRisk { .. } => ("QuorumAtRisk", Fault),
            Self::DataDiffers { .. } => ("DataCorrupt", Fault),
            Self::NoRoomForSpare { .. } => ("NoRoomForSpare", Refused),
            Self::NoRoom { .. } => ("NoRoomForMember", Start),
            Self::Moving { .. } => ("MemberMisplaced", Step),
            Self::CorruptAlarm => ("DataCorrupt", Fault),
            Self::Leftovers { .. } => ("WaitingForCleanup", Step),
            Self::VolumeGoing { .. } => ("VolumeClaimTerminating", Fault),
            Self::VoterUnhealthy { .. } => ("MemberUnhealthy", Unhealthy),
            Self::Rollout { .. } => ("RollingOut", Step),
            Self::OutsideWindow { .. } => ("OutsideWindow", Scheduled),
            Self::RemovalBeforeRollout { .. } => ("RollingOut", Step),
            Self::Defragmentation { .. } => ("DefragmentationPending", Step),
            Self::VersionRefused(error) => (error.condition_reason(), Refused),
            Self::SpecRefused { .. } => ("InvalidSpec", Refused),
            Self::VolumeReplacement { .. } => ("ReplacingVolumes", Step),
            Self::VolumeShrinkRefused { .. } => ("VolumeShrinkRefused", Refused),
            Self::StorageClassRefused { .. } => ("StorageClassRefused", Refused),
            Self::Fenced { .. } => ("Fenced", Fault),
            Self::NotFenced { .. } => ("FencingRefused", Refused),
            Self::NewerOperator => ("ManagedByNewerOperator", Step),
            Self::Stopping => ("Stopping", Step),
            Self::ForeignMember { .. } => ("ForeignMember", Fault),
            Self::JoinRefused { .. } => ("JoinRefused", Fault),
            Self::Joining { .. } => ("Joining", Step),
            Self::OthersStay { .. } => ("OthersStay", Step),
            Self::BackupBeforeRemoval { .. } => ("BackupBeforeRemoval", Step),
            Self::OtherMembers { .. } => ("OtherMembers", Fault),
            Self::OthersTooFew { .. } => ("OthersTooFew", Fault),
            Self::OtherCluster { .. } => ("ClusterIDMismatch", Fault),
            Self::NotOurs(it) if it.kind == "StatefulSet" => ("StatefulSetNotOwned", Refused),
            Self::NotOurs(_) => ("ObjectNotOwned", Refused),
            Self::EarlierCluster { .. } => ("EarlierClusterKept", Fault),
            Self::VolumesNotTaken { .. } => ("EarlierClusterKept", Fault),
            Self::LoginRequired => ("LoginRequired", Fault),
            Self::KubernetesRefuses { .. } => ("KubernetesRefuses", Fault),
        }
    }

    /// Returns the stable reason used in conditions and metrics.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        self.reason_and_category().0
    }

    /// Whether this wait is reported as a fault rather than as a normal step.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        use WaitCategory::{Fault, Refused, Unhealthy};
        matches!(self.reason_and_category().1, Unhealthy | Fault | Refused)
    }

    /// Whether the spec cannot be applied, so that the cluster stays unchanged until the user acts.
    #[must_use]
    pub(crate) fn is_spec_rejected(&self) -> bool {
        self.reason_and_category().1 == WaitCategory::Refused
    }

    /// Whether the remaining work only waits for a maintenance window.
    #[must_use]
    pub(crate) fn awaits_maintenance_window(&self) -> bool {
        self.reason_and_category().1 == WaitCategory::Scheduled
    }

    /// Whether this wait may end once a member's pod is running.
    pub(crate) fn awaits_pod(&self) -> bool {
        matches!(self.reason_and_category().1, WaitCategory::Start | WaitCategory::Unhealthy)
    }
}
