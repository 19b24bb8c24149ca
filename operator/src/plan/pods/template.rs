//! Compares a member's pod with the pod template.

use crate::{
    observe::{Observed, PodView, StatefulSetView},
    validate::Desired,
};

pub(in crate::plan) fn is_pod_outdated(desired: &Desired, pod: &PodView) -> bool {
    let is_current = pod.template.as_deref() == Some(desired.template_hash.as_str());
    let is_from_recovery = pod.wal_commit_image.is_some();
    !pod.terminating && (!is_current || pod.misconfigured || pod.restart_asked || is_from_recovery)
}

pub(in crate::plan) fn differs_from_stateful_set_template(
    observed: &Observed,
    pod: &PodView,
) -> bool {
    stateful_set_if_generation_observed(observed).is_some_and(|set| set.template != pod.template)
}

pub(super) fn stateful_set_if_generation_observed(observed: &Observed) -> Option<&StatefulSetView> {
    observed.stateful_set.as_ref().filter(|set| set.up_to_date && !set.terminating)
}

/// Whether the user requested a restart of `pod`, and the pod already matches the StatefulSet's template.
pub(super) fn needs_only_user_requested_restart(observed: &Observed, pod: &PodView) -> bool {
    let set = stateful_set_if_generation_observed(observed);
    pod.restart_asked && set.is_some_and(|set| set.template == pod.template)
}

/// Returns the current and desired etcd versions, if they differ.
pub(super) fn current_and_desired_versions(
    desired: &Desired,
    observed: &Observed,
) -> Option<(String, String)> {
    let target = desired.version.to_string();
    let reports = observed.reports.values().flatten();
    let mut differing = reports.filter(|report| report.version != target);
    differing.next().map(|report| (report.version.clone(), target.clone()))
}
