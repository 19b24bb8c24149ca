//! Restarts a pod in which etcd can never start.

use jiff::{SignedDuration, Timestamp};

use super::restart;
use crate::{
    etcd::exit_cause::ExitCause,
    observe::{ClaimView, Observed, PodView},
    plan::{
        Action, ClusterWithKnownMembers, RestartReason, membership::data_loss,
        outcome::PlannerRuleOutcome,
    },
    resources::member_config,
    validate::Desired,
};

/// The time that a new pod gets to receive its configuration file and volume before it counts as stuck.
const POD_STARTUP_GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(5);

/// Restarts a pod in which etcd can never start. There are three cases: the PVC was deleted before the pod ran; a new
/// member's pod still mounts the previous member's volume; or a new member's pod has no configuration file.
pub(in crate::plan) fn restart_pod_that_cannot_start_etcd(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let unusable = cluster.members.iter().find_map(|(ordinal, member)| {
        let observed = cluster.observed;
        if will_never_get_volume(observed, *ordinal, now) {
            return restart::action_to_restart_pod(observed, *ordinal, RestartReason::VolumeGone);
        }
        let pod = observed.pods.get(ordinal).filter(|pod| !pod.terminating)?;
        if member.has_started() {
            return None;
        }
        let claim = observed.claims.get(ordinal);
        let holds_old_volume = member.learner && claim.is_some_and(|claim| claim.terminating);
        // The kubelet restarts the container by itself, and a new pod could lose the node to a pod that waits for one.
        let lacks_file = lacks_config_file(pod, now)
            && !(member.learner && observed.pods.values().any(PodView::is_unschedulable))
            && observed.status_response_by_member_id(member.id).is_none();
        restart::action_to_restart_pod(observed, *ordinal, RestartReason::EarlierMember)
            .filter(|_| holds_old_volume || lacks_file)
    });
    unusable.into()
}

/// Restarts a pod that will never get its volume, or that started before its configuration file existed. Safe even
/// without quorum, because etcd cannot be running in that pod.
pub(in crate::plan) fn plan_restart_of_pod_with_lost_volume(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    observed.pods.iter().filter(|_| desired.size > 0).find_map(|(&ordinal, pod)| {
        let file = member_config::file_name(&desired.identity, ordinal);
        let has_file = || observed.config.as_ref().is_some_and(|it| it.contains_key(&file));
        let why = if will_never_get_volume(observed, ordinal, now) {
            RestartReason::VolumeGone
        } else if lacks_config_file(pod, now)
            && has_file()
            && observed.status_response_by_ordinal(ordinal).is_none()
        {
            RestartReason::EarlierMember
        } else {
            return None;
        };
        restart::action_to_restart_pod(observed, ordinal, why)
    })
}

fn lacks_config_file(pod: &PodView, now: Timestamp) -> bool {
    is_pod_stuck_starting(pod, now)
        && data_loss::last_exit_cause(pod) == Some(ExitCause::NoConfiguration)
}

/// Whether a stuck pod will never get a volume, because its PVC is missing or was recreated after the pod was
/// scheduled. The StatefulSet controller does not repair this while the pod exists.
pub(in crate::plan) fn will_never_get_volume(
    observed: &Observed,
    ordinal: u32,
    now: Timestamp,
) -> bool {
    let pod = observed.pods.get(&ordinal).filter(|pod| is_pod_stuck_starting(pod, now));
    let claim = observed.claims.get(&ordinal);
    let has_no_volume =
        |pod| claim.is_none_or(|claim| is_claim_recreated_after_pod_scheduled(claim, pod));
    // A member that responds is running, even if the kubelet has not reported that yet.
    observed.status_response_by_ordinal(ordinal).is_none() && pod.is_some_and(has_no_volume)
}

/// Whether the PVC was recreated after its pod was scheduled. With `WaitForFirstConsumer`, such a PVC never gets a
/// volume: only the scheduler triggers provisioning, and the scheduler ignores pods that are already scheduled.
fn is_claim_recreated_after_pod_scheduled(claim: &ClaimView, pod: &PodView) -> bool {
    let is_pending = !claim.has_persistent_volume() && !claim.terminating;
    is_pending && claim.created >= pod.created && pod.node.is_some() && !pod.has_run()
}

fn is_pod_stuck_starting(pod: &PodView, now: Timestamp) -> bool {
    let age = pod.created.map(|created| now.duration_since(created));
    !pod.terminating && !pod.running && age.is_some_and(|age| age > POD_STARTUP_GRACE_PERIOD)
}
