//! Decides which members must leave the client Service before the operator stops or removes them.
//!
//! A client that loses its connection reconnects through the Service. If the Service still lists the stopped member,
//! the connection is refused, and gRPC waits a second before it tries again.
//!
//! Invariants: the last pod that serves clients is never drained. Repairs do not wait for a drain.

use std::collections::BTreeSet;

use super::{Action, DataLossEvidence, Plan, RemovalReason, is_rendered_by_newer_operator};
use crate::{
    observe::{Observed, PodView},
    validate::Desired,
};

impl Action {
    /// Returns the ordinal of the member that must leave the client Service before this action.
    #[must_use]
    pub fn member_to_drain(&self, observed: &Observed) -> Option<u32> {
        use RemovalReason::{DataLost, Misplaced, ScaleDown, VolumeOutdated};
        let target = match self {
            Self::RestartPod { ordinal, why, .. } if why.can_be_postponed() => *ordinal,
            Self::RemoveMember {
                ordinal,
                why:
                    ScaleDown | VolumeOutdated | Misplaced | DataLost(DataLossEvidence::VolumeGoing),
                ..
            } => *ordinal,
            _ => return None,
        };
        let mut others = observed.pods.iter().filter(|(ordinal, _)| **ordinal != target);
        let can_drain = pod_template_has_serving_label(observed)
            && observed.pods.get(&target).is_some_and(is_receiving_service_traffic)
            && others.any(|(_, pod)| is_serving_and_not_draining(pod));
        can_drain.then_some(target)
    }

    /// Returns the ordinals of all members that leave the client Service before this action.
    ///
    /// A scale-down drains all surplus members together. It then waits for kube-proxy only once, and the clients of
    /// a removed member do not reconnect to the member that is removed next.
    #[must_use]
    pub fn members_to_drain(&self, desired: &Desired, observed: &Observed) -> BTreeSet<u32> {
        let Some(target) = self.member_to_drain(observed) else { return BTreeSet::new() };
        let is_scale_down =
            matches!(self, Self::RemoveMember { why: RemovalReason::ScaleDown, .. });
        let surplus = surplus_members_safe_to_drain(desired, observed);
        if is_scale_down && surplus.contains(&target) { surplus } else { BTreeSet::from([target]) }
    }
}

impl Plan {
    /// Returns the members that must stay out of the client Service if they are already drained. During a scale-down,
    /// members beyond the desired size stay out between one removal and the next. They go back into the Service as soon
    /// as the scale-down has to wait.
    pub(crate) fn members_to_keep_out_of_service(
        &self,
        desired: &Desired,
        observed: &Observed,
    ) -> BTreeSet<u32> {
        match &self.action {
            Some(Action::MoveLeader { .. } | Action::DeleteClaim { .. }) => {
                surplus_members_safe_to_drain(desired, observed)
            }
            Some(action) => action.members_to_drain(desired, observed),
            None => BTreeSet::new(),
        }
    }

    /// Returns the members to put back into the client Service, because their restart or removal is no longer planned.
    #[must_use]
    pub fn members_to_undrain(&self, desired: &Desired, observed: &Observed) -> Vec<u32> {
        // A newer operator may be draining a member for a restart that this one does not plan.
        if is_rendered_by_newer_operator(observed)
            && observed.pods.values().any(is_serving_and_not_draining)
        {
            return Vec::new();
        }
        let keep_drained = self.members_to_keep_out_of_service(desired, observed);
        let pods = observed.pods.iter();
        let drained = pods.filter(|(_, pod)| pod.serving_label == Some(false) && !pod.terminating);
        drained
            .map(|(it, _)| *it)
            .filter(|it| {
                !keep_drained.contains(it) && may_return_to_service(desired, observed, *it)
            })
            .collect()
    }
}

/// Whether the drained pod with this ordinal may receive clients again. Normally the ordinal must belong to a voter.
/// Readiness is not enough, because a removed member's pod stays ready for a while, even after a new learner has taken
/// its ordinal.
fn may_return_to_service(desired: &Desired, observed: &Observed, ordinal: u32) -> bool {
    let Some(members) = observed.membership.members() else {
        // Without a member list, a pod that does not respond returns only if clients have no other.
        return observed.status_response_by_ordinal(ordinal).is_some()
            || !observed.pods.values().any(is_serving_and_not_draining);
    };
    let mut voters = members.iter().filter(|it| !it.learner);
    voters.any(|it| desired.identity.ordinal_of_member(&it.peer_urls) == Some(ordinal))
}

pub(super) fn is_only_serving_pod(observed: &Observed, ordinal: u32) -> bool {
    let serving = observed.pods.iter().filter(|(_, pod)| is_receiving_service_traffic(pod));
    serving.map(|(it, _)| *it).eq([ordinal])
}

/// Whether the client Service's selector must include the `etcd.etcd.io/serving` label. A drain needs it, and some
/// admission policies reject a Service with the same selector as the headless one.
///
/// False while a pod or the pod template lacks that label, because the selector would exclude unlabelled pods too. A
/// StatefulSet that has yet to be created will have it.
pub(crate) fn must_service_select_by_serving_label(observed: &Observed) -> bool {
    observed.stateful_set.as_ref().is_none_or(|set| set.has_serving_label)
        && observed.pods.values().all(|pod| pod.serving_label.is_some() || pod.terminating)
}

/// Returns the ordinals of the members beyond the desired size that still serve clients. The set is empty unless every
/// member that stays is healthy and in the client Service, because clients may otherwise still need the surplus
/// members.
fn surplus_members_safe_to_drain(desired: &Desired, observed: &Observed) -> BTreeSet<u32> {
    // Pod readiness is not enough: a pod stays ready for most of a minute after its node fails.
    let can_take_clients = |ordinal| {
        let report = observed.reports.get(&ordinal).and_then(|it| it.as_ref().ok());
        report.is_some_and(|it| it.leader.is_some() && !it.learner)
            && observed.pods.get(&ordinal).is_some_and(is_serving_and_not_draining)
    };
    if desired.size == 0 || !(0..desired.size).all(can_take_clients) {
        return BTreeSet::new();
    }
    let surplus = observed.pods.range(desired.size..);
    surplus
        .filter(|(_, pod)| is_receiving_service_traffic(pod))
        .map(|(ordinal, _)| *ordinal)
        .collect()
}

fn pod_template_has_serving_label(observed: &Observed) -> bool {
    observed.stateful_set.as_ref().is_some_and(|set| set.has_serving_label)
}

fn is_receiving_service_traffic(pod: &PodView) -> bool {
    pod.is_served && !pod.terminating
}

fn is_serving_and_not_draining(pod: &PodView) -> bool {
    is_receiving_service_traffic(pod) && pod.serving_label != Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::StatefulSetView;

    #[test]
    fn the_service_selects_by_the_serving_label_unless_a_pod_could_lack_it() {
        let selects = |has_serving_label, serving_label| {
            must_service_select_by_serving_label(&Observed {
                stateful_set: Some(StatefulSetView { has_serving_label, ..Default::default() }),
                pods: [(0, PodView { serving_label, ..PodView::default() })].into(),
                ..Observed::default()
            })
        };
        assert!(must_service_select_by_serving_label(&Observed::default()), "a new cluster");
        assert!(selects(true, Some(true)));
        assert!(!selects(true, None) && !selects(false, Some(true)));
    }
}
