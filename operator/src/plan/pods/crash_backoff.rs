//! Cuts short two kubelet back-offs that delay a healthy member: after a killed container, and after a failed mount.
//!
//! The restart back-off is 10 s after a container's second exit and doubles up to 5 min (Kubernetes documentation, "Pod
//! Lifecycle", container restart policy).
//!
//! Invariants: the restart back-off is skipped only for a container that ran normally and was killed from outside. A
//! container that exited by itself or ran out of memory would just fail again.

use jiff::{SignedDuration, Timestamp};

use super::restart;
use crate::{
    observe::{Observed, PodView},
    plan::{Action, RestartReason, membership::data_loss, recovery::approval},
    validate::Desired,
};

/// The operator recreates a pod to skip the kubelet's restart back-off only if the killed container had run for at
/// least this long. The minimum also limits how often a pod is recreated.
const MIN_UPTIME_TO_SKIP_BACKOFF: SignedDuration = SignedDuration::from_secs(10);
/// A container that has not restarted this long after its exit is assumed to be in the kubelet's restart back-off.
const RESTART_BACKOFF_DETECTION_DELAY: SignedDuration = SignedDuration::from_secs(3);
/// How old a scheduled pod without an IP address must be before the operator assumes that the kubelet is backing off
/// from mounting its volume. Includes a margin, because creation times have a resolution of one second.
const MIN_POD_AGE_TO_ASSUME_MOUNT_BACKOFF: SignedDuration = SignedDuration::from_secs(2);
/// Like [`MIN_POD_AGE_TO_ASSUME_MOUNT_BACKOFF`], for a PVC that the operator created during bootstrap. It is higher
/// because a needless retry delays the pod's start or deletion by a second.
const MIN_POD_AGE_TO_ASSUME_MOUNT_BACKOFF_OF_SEEDED_PVC: SignedDuration =
    SignedDuration::from_secs(3);
/// The operator leaves older member pods to the kubelet's own retries. If the annotation keeps failing, for example
/// because a webhook is down, the repeated attempts would otherwise block more important actions for good.
const MAX_POD_AGE_TO_WAKE_KUBELET: SignedDuration = SignedDuration::from_secs(30);
const SIGKILL_SIGTERM_EXIT_CODES: [i32; 2] = [137, 143];

/// Recreates a pod whose container was killed and now waits in the kubelet's restart back-off. This skips the wait,
/// because a new pod starts without back-off.
pub(in crate::plan) fn recreate_pod_to_skip_backoff(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    if desired.size == 0 || approval::is_force_new_cluster_set(observed) {
        return None;
    }
    let mut pods = observed.pods.iter();
    let (ordinal, _) = pods.find(|(it, pod)| {
        is_killed_and_backing_off(pod, now) && observed.status_response_by_ordinal(**it).is_none()
    })?;
    restart::action_to_restart_pod(observed, *ordinal, RestartReason::HeldBack)
}

/// Returns an action that annotates a pod whose first start failed because the kubelet could not use its PVC yet: the
/// PVC was not bound, or the node authorizer had not seen the pod and denied access to the PVC. Any change to a pod
/// makes the kubelet retry at once, instead of after 10 to 15 s (`backOffPeriod` in `pod_workers.go`).
pub(in crate::plan) fn wake_kubelet_for_stuck_pod(
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    let is_recent = |created| now.duration_since(created) <= MAX_POD_AGE_TO_WAKE_KUBELET;
    let (ordinal, pod) = observed.pods.iter().find(|(it, pod)| {
        pod.created.is_some_and(is_recent) && is_stuck_in_volume_backoff(observed, **it, pod, now)
    })?;
    Some(Action::WakeKubelet { ordinal: *ordinal, uid: pod.uid.clone() })
}

/// Whether `pod` seems stuck in the kubelet's volume back-off, although the PVC of `ordinal` is now bound.
pub(in crate::plan) fn is_stuck_in_volume_backoff(
    observed: &Observed,
    ordinal: u32,
    pod: &PodView,
    now: Timestamp,
) -> bool {
    let Some(claim) = observed.claims.get(&ordinal) else { return false };
    let min_age = if claim.first_seed.is_some() {
        MIN_POD_AGE_TO_ASSUME_MOUNT_BACKOFF_OF_SEEDED_PVC
    } else {
        MIN_POD_AGE_TO_ASSUME_MOUNT_BACKOFF
    };
    let age = pod.created.map(|created| now.duration_since(created));
    let is_stuck = pod.node.is_some() && pod.ip.is_none() && !pod.running && !pod.terminating;
    is_stuck
        && !pod.resynced
        && claim.bound
        && !claim.terminating
        && age.is_some_and(|age| age >= min_age)
}

/// Whether a container ran normally, was killed, and now waits in the kubelet's restart back-off.
fn is_killed_and_backing_off(pod: &PodView, now: Timestamp) -> bool {
    let Some(exit) = pod.last_exit.as_ref().filter(|_| !pod.running) else { return false };
    let is_overdue = |finished| now.duration_since(finished) >= RESTART_BACKOFF_DETECTION_DELAY;
    let waits = match &pod.not_running_reason {
        Some(_) => data_loss::is_crash_looping(pod),
        // The kubelet reports `CrashLoopBackOff` at least 10 s late. A normal restart takes about one second, so a much
        // longer downtime already indicates back-off.
        None => exit.finished.is_some_and(is_overdue),
    };
    let killed = SIGKILL_SIGTERM_EXIT_CODES.contains(&exit.code) && exit.reason != "OOMKilled";
    let ran_well = exit.ran.is_some_and(|ran| ran >= MIN_UPTIME_TO_SKIP_BACKOFF);
    waits && killed && ran_well && !pod.terminating
}
