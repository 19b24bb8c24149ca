//! Members that Kubernetes keeps from starting although nothing is wrong with them.
//!
//! Owns: who is let out of the kubelet's back-off (10 s after the second end of a container, doubling
//! to 5 min: Kubernetes documentation, "Pod Lifecycle", container restart policy), and whose kubelet
//! looked too early for a volume.
//! Always holds: only a container that did its work and was killed from outside starts at once. One
//! that ends by itself, or for its memory, would do so again: for those the back-off is made.

use jiff::{SignedDuration, Timestamp};

use super::{Action, Restart, approval, damage, replace};
use crate::{
    observe::{Observed, PodView},
    validate::Desired,
};

/// A container that ran this long had started well. It also bounds how often a pod is made anew.
const RAN_WELL: SignedDuration = SignedDuration::from_secs(10);
/// A container that is started at once is running again after this time.
const AT_ONCE: SignedDuration = SignedDuration::from_secs(3);
/// A pod that has an address by then was not looked at too early. Creation times carry whole seconds.
const LOOKED_TOO_EARLY: SignedDuration = SignedDuration::from_secs(2);
/// Exit codes of a process that SIGKILL or SIGTERM has ended.
const KILLED: [i32; 2] = [137, 143];

/// A new pod for one of them: back-off is counted by pod.
pub(super) fn release(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Action> {
    if desired.size == 0 || approval::is_told(observed) {
        return None;
    }
    let mut pods = observed.pods.iter();
    let (ordinal, _) =
        pods.find(|(it, pod)| is_held_back(pod, now) && observed.answer_of(**it).is_none())?;
    replace::restart(observed, *ordinal, Restart::HeldBack)
}

/// A pod is given to its node a moment before its claim says that it is bound. A kubelet that looks in
/// between fails, and tries again only after 10 to 15 s (`backOffPeriod` in its `pod_workers.go`), or
/// when the pod changes.
pub(super) fn wake(observed: &Observed, now: Timestamp) -> Option<Action> {
    let mut pods = observed.pods.iter();
    // A seed pod has bound such a PVC before any member existed.
    let is_seeded =
        |ordinal| observed.claims.get(ordinal).is_some_and(|it| it.first_seed.is_some());
    let (ordinal, pod) =
        pods.find(|(it, pod)| !is_seeded(*it) && needs_resync(observed, **it, pod, now))?;
    Some(Action::WakeKubelet { ordinal: *ordinal, uid: pod.uid.clone() })
}

/// Whether the kubelet may be backing off from a pod whose PVC, the one of this ordinal, is bound by now.
pub(super) fn needs_resync(
    observed: &Observed,
    ordinal: u32,
    pod: &PodView,
    now: Timestamp,
) -> bool {
    let claim = observed.claims.get(&ordinal);
    let age = pod.created.map(|created| now.duration_since(created));
    let is_stuck = pod.node.is_some() && pod.ip.is_none() && !pod.running && !pod.terminating;
    is_stuck
        && !pod.resynced
        && claim.is_some_and(|claim| claim.bound && !claim.terminating)
        && age.is_some_and(|age| age >= LOOKED_TOO_EARLY)
}

/// The kubelet says so only when it looks again, 10 s later or more; but it starts what it does not
/// hold back within a second.
fn is_held_back(pod: &PodView, now: Timestamp) -> bool {
    let Some(exit) = pod.last_exit.as_ref().filter(|_| !pod.running) else {
        return false;
    };
    let waits = match &pod.trouble {
        Some(_) => damage::loops(pod),
        None => exit.finished.is_some_and(|finished| now.duration_since(finished) >= AT_ONCE),
    };
    let killed = KILLED.contains(&exit.code) && exit.reason != "OOMKilled";
    let ran_well = exit.ran.is_some_and(|ran| ran >= RAN_WELL);
    waits && killed && ran_well && !pod.terminating
}
