//! Decides which member must leave the client Service before the plan's action stops or removes it.
//!
//! A client that loses its connection reconnects through the Service. If the Service still lists the stopped member,
//! the connection is refused, and gRPC waits a second before it tries again.
//!
//! Invariants: the last pod that serves clients is never drained. Repairs do not wait for a drain.

use super::{Action, DataLoss, Plan, RemovalReason, is_rendered_by_newer_operator};
use crate::{
    observe::{Observed, PodView},
    validate::Desired,
};

impl Action {
    /// Returns the ordinal of the member that must leave the client Service before this action.
    #[must_use]
    pub fn member_to_drain(&self, observed: &Observed) -> Option<u32> {
        use RemovalReason::{DataLost, ScaleDown, VolumeOutdated};
        let target = match self {
            Self::RestartPod { ordinal, why, .. } if why.can_be_postponed() => *ordinal,
            Self::RemoveMember {
                ordinal,
                why: ScaleDown | VolumeOutdated | DataLost(DataLoss::VolumeGoing),
                ..
            } => *ordinal,
            _ => return None,
        };
        let mut others = observed.pods.iter().filter(|(ordinal, _)| **ordinal != target);
        let can_drain = template_has_serving_label(observed)
            && observed.pods.get(&target).is_some_and(is_serving)
            && others.any(|(_, pod)| is_serving_and_not_draining(pod));
        can_drain.then_some(target)
    }
}

impl Plan {
    /// Returns the members to put back into the client Service, because their restart or removal is no longer planned.
    #[must_use]
    pub fn members_to_undrain(&self, desired: &Desired, observed: &Observed) -> Vec<u32> {
        // A newer operator may be draining a member for a restart that this one does not plan.
        if is_rendered_by_newer_operator(observed)
            && observed.pods.values().any(is_serving_and_not_draining)
        {
            return Vec::new();
        }
        let target = self.action.as_ref().and_then(|it| it.member_to_drain(observed));
        let is_member = |ordinal: u32| {
            observed.membership.members().is_none_or(|members| {
                let mut urls = members.iter().map(|it| &it.peer_urls);
                urls.any(|it| desired.identity.ordinal_of_member(it) == Some(ordinal))
            })
        };
        let pods = observed.pods.iter();
        let drained = pods.filter(|(_, pod)| pod.serving_label == Some(false) && !pod.terminating);
        drained.map(|(it, _)| *it).filter(|it| Some(*it) != target && is_member(*it)).collect()
    }
}

/// Whether the client Service must select pods by their serving label, so that a pod being drained gets no traffic.
///
/// False until all pods and the pod template have that label. Otherwise the selector would also exclude unlabelled
/// pods.
pub(crate) fn must_select_by_serving_label(observed: &Observed) -> bool {
    let pods = || observed.pods.values();
    template_has_serving_label(observed)
        && pods().any(|pod| pod.serving_label == Some(false) && pod.is_served)
        && pods().all(|pod| pod.serving_label.is_some() || pod.terminating)
}

fn template_has_serving_label(observed: &Observed) -> bool {
    observed.stateful_set.as_ref().is_some_and(|set| set.has_serving_label)
}

fn is_serving(pod: &PodView) -> bool {
    pod.is_served && !pod.terminating
}

/// Whether `pod` serves clients and is not being drained.
fn is_serving_and_not_draining(pod: &PodView) -> bool {
    is_serving(pod) && pod.serving_label != Some(false)
}
