//! What has to be asked right before a step: caches lag, and some steps cannot be taken back.
//!
//! Owns: which step needs which answers, in the order in which they are asked.
//! Always holds: whoever carries a plan out asks what stands here, no more and no less.
//! Deliberately does not know: how anything is asked.

use std::fmt;

use super::{Action, Damage, Plan, Removal, Restart};
use crate::{
    observe::{ClaimView, Observed},
    validate::Desired,
};

/// A question. The step is taken only if the answer is yes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// Is the size still too large for the member of this ID, and does the data of the others outlive it?
    IsTooMany(u64),
    /// Is what shows that the data of this member is lost as it was?
    IsLost(u32, Damage),
    /// Does the user still want this member to leave, and do all others still see a leader?
    IsDismissed(u64),
    /// Do all members but this one still see a leader?
    OthersAnswer(u32),
    /// Does the data of this member outlive its pod?
    KeepsVolume(u32),
    /// Does this member still lack a usable PVC: it has none, or the one that was observed still has no volume?
    LacksClaim(u32),
    /// Does this node take new pods?
    IsOpen(String),
    /// Would Kubernetes make another pod for this member?
    MayBeMade(u32),
    /// Does the data of all members outlive their pods?
    MayStop,
    /// Does the user still want another backup in place of this very cluster?
    MakesRoom,
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::IsTooMany(_) => {
                f.write_str("the size is the same and the others keep their volumes")
            }
            Self::IsLost(..) => f.write_str("its data is still seen to be lost"),
            Self::IsDismissed(_) => {
                f.write_str("it is still to leave, and the others still answer")
            }
            Self::OthersAnswer(_) => f.write_str("the others still answer"),
            Self::KeepsVolume(_) => f.write_str("its volume stays"),
            Self::LacksClaim(_) => f.write_str("it has no new volume claim"),
            Self::IsOpen(node) => write!(f, "node {node} is open to new pods"),
            Self::MayBeMade(_) => f.write_str("Kubernetes would take its new pod"),
            Self::MayStop => f.write_str("all members keep their volumes"),
            Self::MakesRoom => f.write_str("the backup is still wanted in place of this cluster"),
        }
    }
}

impl Plan {
    /// What is asked before pods are stopped, all at once.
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
    /// What is asked before it is done.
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

/// A member that serves without a usable PVC gets a replacement, but the PVC cache may only be lagging.
fn before_adding(observed: &Observed) -> Vec<Option<Question>> {
    let serving = observed.pods.keys().filter(|ordinal| observed.answer_of(**ordinal).is_some());
    let question = |ordinal: &u32| {
        let is_usable = observed.claims.get(ordinal).is_some_and(ClaimView::has_volume);
        (!is_usable).then_some(Question::LacksClaim(*ordinal))
    };
    serving.map(question).collect()
}

/// A pod that does not run has nothing to lose, and a recovery goes on wherever it can.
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
