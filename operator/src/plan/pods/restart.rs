//! Builds the actions that restart a pod.

use super::template;
use crate::{
    observe::{Observed, PodView, RestartRoom},
    plan::{Action, RestartReason, Waiting, outcome::PlannerRuleOutcome},
    validate::Desired,
};

/// After this many container restarts, the operator assumes that only recreating the pod can repair the member.
pub(super) const RESTARTS_BEFORE_POD_RECREATION: u32 = 3;

pub(super) const STATEFUL_SET_SYNC_WAIT_REASON: &str =
    "the StatefulSet controller has seen the new template";

pub(in crate::plan) fn action_to_restart_pod(
    observed: &Observed,
    ordinal: u32,
    why: RestartReason,
) -> Option<Action> {
    use RestartReason::{HeldBack, MarkedInactive, Stranded};
    let uid = observed.pods.get(&ordinal)?.uid.clone();
    let only_saves_time = matches!(why, HeldBack | Stranded | MarkedInactive);
    let is_harmful = only_saves_time && is_better_off_in_old_pod(observed, ordinal);
    (!is_harmful).then_some(Action::RestartPod { ordinal, uid, why })
}

/// Whether the member may recover in its current pod, while a new one would find no node. A member that keeps exiting
/// loses nothing, and its Pending pod can make an autoscaler add a node.
pub(super) fn is_better_off_in_old_pod(observed: &Observed, ordinal: u32) -> bool {
    let may_recover = |it: &PodView| it.running || it.restarts < RESTARTS_BEFORE_POD_RECREATION;
    observed.room_to_restart(ordinal) == RestartRoom::Missing
        && observed.pods.get(&ordinal).is_some_and(may_recover)
}

/// Returns the action that restarts an outdated pod. Returns `None` while the StatefulSet controller would still
/// recreate the pod from the old template.
pub(super) fn action_to_restart_outdated_pod(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> Option<Action> {
    restart_pod_once_template_is_synced(desired, observed, ordinal).into_action()
}

/// Restarts the pod once the StatefulSet controller has seen the new pod template, and waits until then. If the pod
/// were deleted earlier, the controller would recreate it from the old template.
pub(super) fn restart_pod_once_template_is_synced(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> PlannerRuleOutcome {
    let set = template::stateful_set_if_generation_observed(observed);
    let seen = set.is_some_and(|set| set.template.as_ref() == Some(&desired.template_hash));
    match observed.pods.get(&ordinal) {
        Some(pod) if seen || template::needs_only_user_requested_restart(observed, pod) => {
            let why =
                if pod.restart_asked { RestartReason::Requested } else { RestartReason::Outdated };
            PlannerRuleOutcome::Act(Action::RestartPod { ordinal, uid: pod.uid.clone(), why })
        }
        _ => PlannerRuleOutcome::Wait(Waiting::Rollout {
            change: template::current_and_desired_versions(desired, observed),
            done: 0,
            total: observed.pods.len(),
            next: desired.identity.member_name(ordinal),
            asked: false,
            why: STATEFUL_SET_SYNC_WAIT_REASON.to_owned(),
        }),
    }
}
