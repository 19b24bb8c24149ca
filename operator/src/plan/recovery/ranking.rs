//! Ranks the copies of the data on the members' volumes, for a quorum recovery and for the adoption of PVCs.

use std::cmp::Reverse;

use crate::{
    observe::{Observed, VolumeReachability},
    plan::membership::deleted_claim::would_pod_deletion_lose_data,
    validate::Desired,
};

/// Sorts `copies` so that the best one to start from comes first. `ordinal_of` returns the ordinal of a copy's PVC.
///
/// Committed entries form one sequence, so the running member with the most has all that the others have, whatever its
/// term. The operator knows no Raft index for the remaining copies. Of those, an original PVC precedes a recreated one,
/// which may be older, and a volume that can be mounted precedes one that may not. Then comes the least recently tried.
pub(in crate::plan) fn sort_best_copy_first<T>(
    desired: &Desired,
    observed: &Observed,
    copies: &mut [T],
    ordinal_of: impl Fn(&T) -> u32,
) {
    let index = |ordinal| {
        let served = observed.status_response_by_ordinal(ordinal).map(|it| it.raft_index);
        served.or(observed.applied_index_of_starting_members.get(&ordinal).copied())
    };
    let revision = |ordinal| observed.revision_from_metrics(ordinal);
    // One failed metrics request must not rank a running member last.
    let are_comparable =
        copies.iter().map(&ordinal_of).all(|it| revision(it).is_some() || index(it).is_none());
    copies.sort_by_key(|copy| {
        let ordinal = ordinal_of(copy);
        let progress = (revision(ordinal).filter(|_| are_comparable), index(ordinal));
        let claim = observed.claims.get(&ordinal).or(observed.unadopted_claims.get(&ordinal));
        let prospects = claim.filter(|_| progress.1.is_none()).map(|claim| {
            let is_original = claim.data_of.as_ref().is_some_and(|it| it.claim == claim.uid);
            let exists = claim.home != VolumeReachability::Gone;
            let waits_since = observed.pods.get(&ordinal).and_then(|it| it.created);
            (is_original, exists, has_mounted_volume(observed, ordinal), Reverse(waits_since))
        });
        let is_doomed = would_pod_deletion_lose_data(desired, observed, ordinal);
        (Reverse((progress, prospects)), is_doomed, ordinal)
    });
}

/// Even a container that exits at once shows that its volume can be mounted.
pub(in crate::plan) fn has_mounted_volume(observed: &Observed, ordinal: u32) -> bool {
    observed.pods.get(&ordinal).is_some_and(|pod| pod.has_run() && !pod.terminating)
}
