//! Preconditions that the executor confirms right before a step, because caches lag and some steps cannot be undone.
//!
//! Invariants: the executor checks exactly the preconditions listed here, in this order.

use std::fmt;

use super::{
    Action, DataLossEvidence, Plan, RemovalReason, RestartReason, Waiting,
    membership::{deleted_claim, last_copy},
};
use crate::{
    observe::{ClaimView, Observed},
    validate::Desired,
};

/// A condition that must still hold immediately before a step is executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// The member with this ID may still be removed for a scale-down: the spec is unchanged, and every other member
    /// still has its PVC.
    IsTooMany(u64),
    /// The member with this ordinal still shows the same evidence of data loss.
    IsLost(u32, DataLossEvidence),
    /// The user still approves removing the external member with this ID, and every other responding voter sees a
    /// leader.
    IsDismissed(u64),
    /// All members except the one with this ordinal still have a leader.
    OthersAnswer(u32),
    /// The PVC of the member with this ordinal is not being deleted.
    KeepsVolume(u32),
    /// The member with this ordinal has no usable PVC: the PVC is missing, terminating, or still unbound.
    LacksClaim(u32),
    /// The named node accepts new pods.
    IsOpen(String),
    /// Kubernetes would admit a new pod for the member with this ordinal.
    MayBeMade(u32),
    /// No member's PVC is being deleted, so stopping all pods loses no data.
    MayStop,
    /// The user still requests an in-place restore of this cluster.
    MakesRoom,
    /// The managed members, except the one with this ID, still have their PVCs.
    OthersKeepVolumes(u64),
    /// The responding voters have the same data, so that a change removes no intact copy in favour of a corrupt one.
    HaveSameData,
}

impl fmt::Display for Precondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::IsTooMany(_) => {
                f.write_str("spec.size is unchanged; no other member's PVC is being deleted")
            }
            Self::IsLost(..) => f.write_str("the member's data is still lost"),
            Self::IsDismissed(_) => {
                f.write_str("the removal is still approved; the other members still answer")
            }
            Self::OthersAnswer(_) => f.write_str("the other members still answer"),
            Self::KeepsVolume(ordinal) => {
                write!(f, "the PVC of member {ordinal} is not being deleted")
            }
            Self::LacksClaim(_) => f.write_str("the member still has no usable PVC"),
            Self::IsOpen(node) => write!(f, "node {node} accepts new pods"),
            Self::MayBeMade(_) => f.write_str("Kubernetes would admit the member's new pod"),
            Self::HaveSameData => f.write_str("the voters have the same data"),
            Self::MayStop => f.write_str("no member's PVC is being deleted"),
            Self::MakesRoom => f.write_str("the in-place restore is still requested"),
            Self::OthersKeepVolumes(_) => f.write_str("no other member's PVC is being deleted"),
        }
    }
}

impl Plan {
    /// Returns the preconditions for lowering the StatefulSet's replicas, if the plan does that.
    pub(crate) fn preconditions_for_lowering_replicas(
        &self,
        desired: &Desired,
        observed: &Observed,
    ) -> Vec<Precondition> {
        let general = self.precondition_for_stopping_pods(desired, observed);
        let stops_for_restore = self.replicas == Some(0)
            && matches!(self.waiting, Some(Waiting::Restoring { .. }))
            && (observed.stateful_set_replicas() > 0 || observed.membership.is_quorum_confirmed());
        let deleted_pods =
            self.replicas.into_iter().flat_map(|it| it..observed.stateful_set_replicas());
        let voters =
            deleted_pods.filter_map(|it| last_copy::voter_making_pod_deletion_safe(observed, it));
        let stopping =
            general.into_iter().chain(stops_for_restore.then_some(Precondition::MayStop));
        stopping.chain(voters.map(Precondition::KeepsVolume)).collect()
    }

    /// Returns the precondition for stopping all pods at once, if the plan does that.
    #[must_use]
    pub(crate) fn precondition_for_stopping_pods(
        &self,
        desired: &Desired,
        observed: &Observed,
    ) -> Option<Precondition> {
        let runs = observed.stateful_set_replicas() > 0;
        match (self.replicas, desired.size) {
            (Some(0), 0) => runs.then_some(Precondition::MayStop),
            (Some(0), _) => Some(Precondition::MakesRoom),
            _ => None,
        }
    }
}

impl Action {
    #[must_use]
    pub fn preconditions(&self, observed: &Observed) -> Vec<Precondition> {
        let all = match self {
            Self::RemoveMember { ordinal, id, why } => {
                preconditions_for_member_removal(*ordinal, *id, *why, observed)
            }
            Self::AddLearner { .. } => preconditions_for_adding_learner(observed),
            Self::RemoveOther { id, .. } => vec![
                Some(Precondition::OthersKeepVolumes(*id)),
                Some(Precondition::IsDismissed(*id)),
            ],
            Self::Defragment { ordinal, .. } => vec![Some(Precondition::OthersAnswer(*ordinal))],
            Self::RestartPod { ordinal, why, .. } => {
                restart_preconditions(*ordinal, *why, observed)
            }
            // The planner deletes a volume without retaining it only because a voter still has its own.
            Self::DeleteClaim { ordinal, .. } => {
                let voter = deleted_claim::ordinal_of_voter_with_intact_pvc(observed);
                vec![voter.filter(|it| it != ordinal).map(Precondition::KeepsVolume)]
            }
            _ => Vec::new(),
        };
        all.into_iter().flatten().collect()
    }
}

fn preconditions_for_member_removal(
    ordinal: u32,
    id: u64,
    why: RemovalReason,
    observed: &Observed,
) -> Vec<Option<Precondition>> {
    let cause = match why {
        _ if why.is_planned() => Some(Precondition::IsTooMany(id)),
        RemovalReason::Down => Some(Precondition::OthersKeepVolumes(id)),
        RemovalReason::DataLost(loss) => Some(Precondition::IsLost(ordinal, loss)),
        _ => None,
    };
    // After a move to external members, the volume remains as a fallback copy.
    let must_keep_volume = why == RemovalReason::ScaleDown
        && !observed.external_members.urls.is_empty()
        && observed.is_pvc_intact(ordinal);
    // Unlike other members with a data loss, this one still serves a full copy.
    let runs_on_deleted_pvc = why == RemovalReason::DataLost(DataLossEvidence::VolumeGoing);
    let has_copy = observed.status_response_by_member_id(id).is_some_and(|it| !it.learner);
    vec![
        // First, because it can take long.
        (has_copy && (why.is_planned() || runs_on_deleted_pvc))
            .then_some(Precondition::HaveSameData),
        must_keep_volume.then_some(Precondition::KeepsVolume(ordinal)),
        cause,
        runs_on_deleted_pvc.then_some(Precondition::OthersKeepVolumes(id)),
        Some(Precondition::OthersAnswer(ordinal)),
    ]
}

/// Returns the preconditions for adding a learner: each responding member that has no usable PVC in the operator's
/// cache must also have none on the API server.
///
/// Otherwise a stale cache could make the operator add a learner to replace a member whose data is intact.
fn preconditions_for_adding_learner(observed: &Observed) -> Vec<Option<Precondition>> {
    let serving = observed
        .pods
        .keys()
        .filter(|ordinal| observed.status_response_by_ordinal(**ordinal).is_some());
    let precondition = |ordinal: &u32| {
        let is_usable = observed.claims.get(ordinal).is_some_and(ClaimView::has_persistent_volume);
        (!is_usable).then_some(Precondition::LacksClaim(*ordinal))
    };
    // A new member copies the leader, so a later comparison might not tell which copy is corrupt.
    [Some(Precondition::HaveSameData)].into_iter().chain(serving.map(precondition)).collect()
}

/// Returns what must still be true right before a pod is restarted, for example that its node is not cordoned.
fn restart_preconditions(
    ordinal: u32,
    why: RestartReason,
    observed: &Observed,
) -> Vec<Option<Precondition>> {
    let (pod, is_outdated) =
        (observed.pods.get(&ordinal), why.can_be_postponed() || why == RestartReason::DatabaseFull);
    // A quorum recovery restarts the pod even if its node is cordoned.
    let is_needed = matches!(why, RestartReason::ForceNewCluster | RestartReason::RecoveryOver)
        // These pods need no node afterwards.
        || why.may_lack_member();
    let runs = pod.filter(|pod| pod.running && !is_needed);
    let serves = is_outdated && pod.is_some_and(|pod| pod.ready);
    let is_volume_gone = why == RestartReason::VolumeGone;
    let relies_on_pvc = is_outdated || (observed.is_pvc_intact(ordinal) && !is_volume_gone);
    vec![
        last_copy::voter_making_pod_deletion_safe(observed, ordinal).map(Precondition::KeepsVolume),
        is_volume_gone.then_some(Precondition::LacksClaim(ordinal)),
        runs.and_then(|pod| pod.node.clone()).map(Precondition::IsOpen),
        serves.then_some(Precondition::MayBeMade(ordinal)),
        // The last request to the API server before the restart: a PVC that is deleted after it loses its data.
        relies_on_pvc.then_some(Precondition::KeepsVolume(ordinal)),
        serves.then_some(Precondition::OthersAnswer(ordinal)),
    ]
}
