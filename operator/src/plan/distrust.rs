//! Members that trust nobody any more who still has a key.
//!
//! Owns: what is done when somebody has deleted all Secrets of a cluster.
//! Always holds: such members let nobody in but those who are connected already, and cannot be told of another
//! authority while they run. They are restarted one by one, while all others are ready or have come back from that. They
//! do not find those who have the old authorities, so there is no leader from the moment when half of them have come
//! back until a majority has: seconds.

use super::{Action, Restart, rollout};
use crate::{
    observe::{Observed, PodView},
    validate::Desired,
};

/// Whether a member trusts only CAs whose keys are gone, so that it rejects every new client.
pub(super) fn locks_clients_out(observed: &Observed) -> bool {
    observed.pods.values().any(|pod| is_locked(observed, pod))
}

fn is_locked(observed: &Observed, pod: &PodView) -> bool {
    let mut useless = observed.certificates.iter().flat_map(|it| &it.useless);
    !pod.terminating && useless.any(|it| pod.accepted.as_ref() == Some(it))
}

/// Restarts one of them.
pub(super) fn renew(desired: &Desired, observed: &Observed) -> Option<Action> {
    let mut pods = observed.pods.iter().rev();
    let (ordinal, pod) = pods.find(|(_, pod)| is_locked(observed, pod))?;
    let mut others = observed.pods.iter().filter(|(other, _)| *other != ordinal);
    let came_back = |pod: &PodView| pod.accepted == desired.accepted;
    let replicas = usize::try_from(observed.stateful_set.as_ref()?.replicas).ok()?;
    if observed.pods.len() < replicas
        || !others.all(|(_, pod)| pod.runs_on() && (pod.ready || came_back(pod)))
    {
        return None;
    }
    rollout::restart(desired, observed, *ordinal).map(|_| Action::RestartPod {
        ordinal: *ordinal,
        uid: pod.uid.clone(),
        why: Restart::Locked,
    })
}
