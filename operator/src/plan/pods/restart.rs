//! Builds the actions that restart a pod.

use super::template;
use crate::{
    observe::Observed,
    plan::{Action, RestartReason, Waiting, outcome::RuleOutcome},
    validate::Desired,
};

pub(super) const AWAITING_TEMPLATE_MESSAGE: &str =
    "the StatefulSet controller has seen the new template";

pub(in crate::plan) fn restart_pod_action(
    observed: &Observed,
    ordinal: u32,
    why: RestartReason,
) -> Option<Action> {
    let uid = observed.pods.get(&ordinal)?.uid.clone();
    Some(Action::RestartPod { ordinal, uid, why })
}

/// Returns the action that restarts an outdated pod. Returns `None` while the StatefulSet controller would still
/// recreate the pod from the old template.
pub(super) fn restart_outdated_pod(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> Option<Action> {
    restart_when_template_synced(desired, observed, ordinal).into_action()
}

/// Restarts the pod once the StatefulSet controller has seen the new pod template, and waits until then. If the pod
/// were deleted earlier, the controller would recreate it from the old template.
pub(super) fn restart_when_template_synced(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> RuleOutcome {
    let set = template::stateful_set_if_synced(observed);
    let seen = set.is_some_and(|set| set.template.as_ref() == Some(&desired.template_hash));
    match observed.pods.get(&ordinal) {
        Some(pod) if seen || template::is_manual_restart(observed, pod) => {
            let why =
                if pod.restart_asked { RestartReason::Requested } else { RestartReason::Outdated };
            RuleOutcome::Act(Action::RestartPod { ordinal, uid: pod.uid.clone(), why })
        }
        _ => RuleOutcome::Wait(Waiting::Rollout {
            change: template::current_and_desired_versions(desired, observed),
            done: 0,
            total: observed.pods.len(),
            next: desired.identity.member_name(ordinal),
            asked: false,
            why: AWAITING_TEMPLATE_MESSAGE.to_owned(),
        }),
    }
}
