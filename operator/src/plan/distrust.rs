//! Restarts members that trust only CAs whose private keys are lost, because the cluster's TLS Secrets were deleted.
//!
//! Such members reject all new connections and cannot load another CA while they run. They are restarted one at a time,
//! while all others are ready or already restarted. Restarted members cannot connect to the remaining ones, so the
//! cluster has no leader for a few seconds, until a majority has restarted.

use super::{Action, Restart, evacuate::takes_data_along, quorum, rollout};
use crate::{
    observe::{Observed, PodView},
    validate::Desired,
};

/// Whether a member trusts only CAs whose keys are gone, so that it rejects every new client.
pub(super) fn locks_clients_out(observed: &Observed) -> bool {
    observed.pods.values().any(|pod| is_locked(observed, pod))
}

pub(super) fn is_locked(observed: &Observed, pod: &PodView) -> bool {
    let mut useless = observed.certificates.iter().flat_map(|it| &it.useless);
    !pod.terminating && useless.any(|it| pod.accepted.as_ref() == Some(it))
}

/// Returns the members with a lost CA that cannot be restarted, because their PVCs would be deleted with their pods.
fn on_deleted_claims(desired: &Desired, observed: &Observed) -> Vec<u32> {
    let locked = observed.pods.iter().filter(|(_, pod)| is_locked(observed, pod));
    locked
        .map(|(ordinal, _)| *ordinal)
        .filter(|it| takes_data_along(desired, observed, *it))
        .collect()
}

/// Restarts the next member that trusts only lost CAs.
pub(super) fn renew(desired: &Desired, observed: &Observed) -> Option<Action> {
    let pinned = on_deleted_claims(desired, observed);
    // If the restarted members are no majority, they would be isolated, and new writes would reach only the deleted
    // volumes.
    let voters = observed.status.members.iter().filter(|it| !it.learner).count();
    if !pinned.is_empty() && voters.saturating_sub(pinned.len()) < quorum(voters) {
        return None;
    }
    let replicas = usize::try_from(observed.stateful_set.as_ref()?.replicas).ok()?;
    if observed.pods.len() < replicas {
        return None;
    }
    let can_be_left = |(ordinal, pod): (&u32, &PodView)| {
        let name = desired.identity.member(*ordinal);
        let is_voter = observed.status.members.iter().any(|it| it.name == name && !it.learner);
        // A learner with the new CA exits until the voters trust it too.
        (pod.runs_on() || !is_voter) && (pod.ready || pod.accepted == desired.accepted)
    };
    let (ordinal, pod) = observed.pods.iter().rev().find(|(ordinal, pod)| {
        let mut others = observed.pods.iter().filter(|(other, _)| other != ordinal);
        is_locked(observed, pod) && !pinned.contains(ordinal) && others.all(can_be_left)
    })?;
    rollout::restart(desired, observed, *ordinal).map(|_| Action::RestartPod {
        ordinal: *ordinal,
        uid: pod.uid.clone(),
        why: Restart::Locked,
    })
}
