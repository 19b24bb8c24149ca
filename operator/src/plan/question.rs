//! Preconditions that the executor confirms right before a step, because caches lag and some steps cannot be undone.
//!
//! Invariants: the executor checks exactly the preconditions listed here, in this order.

use std::fmt;

use super::{Action, Damage, Plan, Removal, Restart};
use crate::{
    observe::{ClaimView, Observed},
    validate::Desired,
};

/// A condition that must still hold immediately before a step is executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// The desired size still requires removing the member with this ID, and the other members keep their PVCs.
    IsTooMany(u64),
    /// The evidence that the member with this ordinal has lost its data is unchanged.
    IsLost(u32, Damage),
    /// The user still approves removing the external member with this ID, and all other members have a leader.
    IsDismissed(u64),
    /// All members except the one with this ordinal still have a leader.
    OthersAnswer(u32),
    /// The PVC of the member with this ordinal is not being deleted.
    KeepsVolume(u32),
    /// The member with this ordinal still lacks a usable PVC: it has none, or the observed one has no volume.
    LacksClaim(u32),
    /// The named node accepts new pods.
    IsOpen(String),
    /// Kubernetes would admit a new pod for the member with this ordinal.
    MayBeMade(u32),
    /// No member's PVC is being deleted, so stopping all pods loses no data.
    MayStop,
    /// The user still requests an in-place restore of this cluster.
    MakesRoom,
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::IsTooMany(_) => {
                f.write_str("spec.size is unchanged and the other members keep their volumes")
            }
            Self::IsLost(..) => f.write_str("the member's data is still lost"),
            Self::IsDismissed(_) => {
                f.write_str("the removal is still approved and the other members still answer")
            }
            Self::OthersAnswer(_) => f.write_str("the other members still answer"),
            Self::KeepsVolume(_) => f.write_str("the member's PVC is not being deleted"),
            Self::LacksClaim(_) => f.write_str("the member has no new PVC"),
            Self::IsOpen(node) => write!(f, "node {node} accepts new pods"),
            Self::MayBeMade(_) => f.write_str("Kubernetes would admit the member's new pod"),
            Self::MayStop => f.write_str("all members keep their volumes"),
            Self::MakesRoom => f.write_str("the in-place restore is still requested"),
        }
    }
}

impl Plan {
    /// Returns the precondition for stopping all pods at once, if the plan does that.
    #[must_use]
    pub fn asked_before_a_stop(&self, desired: &Desired, observed: &Observed) -> Option<Question> {
        let runs = observed.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);
        match (self.replicas, desired.size) {
            (Some(0), 0) => runs.then_some(Question::MayStop),
            (Some(0), _) => Some(Question::MakesRoom),
            _ => None,
        }
    }
}

impl Action {
    /// Returns the preconditions to confirm before this action is executed.
    #[must_use]
    pub fn asked_before(&self, observed: &Observed) -> Vec<Question> {
        let all = match self {
            Self::RemoveMember { ordinal, id, why } => {
                let cause = match why {
                    Removal::ScaleDown => Some(Question::IsTooMany(*id)),
                    Removal::DataLost(damage) => Some(Question::IsLost(*ordinal, *damage)),
                    _ => None,
                };
                vec![cause, Some(Question::OthersAnswer(*ordinal))]
            }
            Self::AddLearner { .. } => before_adding(observed),
            Self::RemoveOther { id, .. } => vec![Some(Question::IsDismissed(*id))],
            Self::Defragment { ordinal, .. } => vec![Some(Question::OthersAnswer(*ordinal))],
            Self::RestartPod { ordinal, why, .. } => before_restart(*ordinal, *why, observed),
            _ => Vec::new(),
        };
        all.into_iter().flatten().collect()
    }
}

/// Returns the preconditions for adding a learner. A member that serves without a usable PVC gets a replacement, but
/// the PVC cache may only be lagging.
fn before_adding(observed: &Observed) -> Vec<Option<Question>> {
    let serving = observed.pods.keys().filter(|ordinal| observed.answer_of(**ordinal).is_some());
    let question = |ordinal: &u32| {
        let is_usable = observed.claims.get(ordinal).is_some_and(ClaimView::has_volume);
        (!is_usable).then_some(Question::LacksClaim(*ordinal))
    };
    serving.map(question).collect()
}

/// Returns the preconditions for a restart. The node is not checked if the pod is already down, or during a quorum
/// recovery.
fn before_restart(ordinal: u32, why: Restart, observed: &Observed) -> Vec<Option<Question>> {
    let (pod, is_outdated) = (observed.pods.get(&ordinal), why.can_wait());
    let is_needed = matches!(why, Restart::ForceNewCluster | Restart::RecoveryOver);
    let runs = pod.filter(|pod| pod.running && !is_needed);
    let serves = is_outdated && pod.is_some_and(|pod| pod.ready);
    vec![
        (why == Restart::VolumeGone).then_some(Question::LacksClaim(ordinal)),
        runs.and_then(|pod| pod.node.clone()).map(Question::IsOpen),
        serves.then_some(Question::MayBeMade(ordinal)),
        // The last request to the API server before the restart: a PVC that is deleted after it loses its data.
        is_outdated.then_some(Question::KeepsVolume(ordinal)),
        serves.then_some(Question::OthersAnswer(ordinal)),
    ]
}
