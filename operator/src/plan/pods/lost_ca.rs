//! Restarts members that trust only CAs whose private keys are lost, because the cluster's TLS Secrets were deleted.
//!
//! Such members reject all new connections and cannot load another CA while they run. They are restarted one at a time,
//! while all others are ready, already restarted, or unable to start or restart. Restarted members cannot connect to the
//! remaining ones, so the cluster has no leader for a few seconds, until a majority has restarted.

use jiff::Timestamp;

use super::{fence, restart};
use crate::{
    observe::{Observed, PodView},
    plan::{Action, QuorumLoss, RestartReason, membership::deleted_claim, quorum_size},
    validate::Desired,
};

pub(in crate::plan) fn has_member_trusting_only_lost_cas(observed: &Observed) -> bool {
    observed.pods.values().any(|pod| pod_trusts_only_lost_cas(observed, pod))
}

pub(in crate::plan) fn pod_trusts_only_lost_cas(observed: &Observed, pod: &PodView) -> bool {
    !pod.terminating && observed.has_obsolete_ca_bundle(pod)
}

/// Whether the operator must leave it to the user to restart `pod`, a running pod that trusts only lost CAs. The
/// restart would give the member a certificate from a new CA, which the external members may reject.
pub(super) fn is_restart_left_to_user(
    desired: &Desired,
    observed: &Observed,
    pod: &PodView,
) -> bool {
    desired.withholds_lost_ca_restarts
        && pod.running
        && !pod.restart_asked
        && pod_trusts_only_lost_cas(observed, pod)
}

/// Returns the members that need a restart because they trust only lost CAs, but cannot be restarted: their PVCs would
/// be deleted with their pods.
fn lost_ca_members_unsafe_to_restart(desired: &Desired, observed: &Observed) -> Vec<u32> {
    let locked = observed.pods.iter().filter(|(_, pod)| pod_trusts_only_lost_cas(observed, pod));
    locked
        .map(|(ordinal, _)| *ordinal)
        .filter(|it| deleted_claim::would_pod_deletion_lose_data(desired, observed, *it))
        .collect()
}

/// Returns the voters that are fenced or have lost their data. Waiting for them would never end, because the operator
/// cannot replace a member before it can connect to the cluster again.
fn voters_unable_to_start(desired: &Desired, observed: &Observed, now: Timestamp) -> Vec<u32> {
    let lost = QuorumLoss::from_observed(desired, observed, now).lost;
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let unable = voters.filter_map(|voter| {
        let ordinal = desired.identity.ordinal_of_name(&voter.name)?;
        let is_lost = lost.iter().any(|(name, _)| *name == voter.name);
        (is_lost || fence::is_member_fenced_in_config(desired, observed, ordinal))
            .then_some(ordinal)
    });
    unable.collect()
}

/// Whether the pod `next` may restart, given the state of another member's `pod`.
fn does_member_allow_restart(
    desired: &Desired,
    observed: &Observed,
    (ordinal, pod): (u32, &PodView),
    (next_ordinal, next): (u32, &PodView),
) -> bool {
    let is_voter = observed.voter_status(&desired.identity.member_name(ordinal)).is_some();
    // A learner with the new CA exits until the voters trust it too.
    let is_up = pod.is_running_and_not_deleted() || !is_voter;
    // The CA bundle may change again during these restarts, so a restarted pod need not have the latest one.
    let is_restarted = observed.does_pod_trust_active_cas(desired, pod);
    // While neither CA has a majority, no member is ready, and only the next restart can end the outage.
    // Readiness lags behind etcd, so an unready member that sees a leader may be needed for quorum.
    let is_needed =
        observed.does_member_see_leader(next_ordinal) && !observed.does_member_see_leader(ordinal);
    is_up && (pod.ready || is_restarted || !next.ready && !is_needed)
}

pub(in crate::plan) fn restart_member_trusting_only_lost_cas(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Action> {
    if desired.withholds_lost_ca_restarts || !has_member_trusting_only_lost_cas(observed) {
        return None;
    }
    let pinned = lost_ca_members_unsafe_to_restart(desired, observed);
    // If the restarted members are no majority, they would be isolated, and new writes would reach only the deleted
    // volumes.
    let voters = observed.status.members.iter().filter(|it| !it.learner).count();
    if !pinned.is_empty() && voters.saturating_sub(pinned.len()) < quorum_size(voters) {
        return None;
    }
    let replicas = observed.stateful_set.as_ref()?.replicas;
    if !(0..replicas).all(|ordinal| observed.pods.contains_key(&ordinal)) {
        return None;
    }
    let unable = voters_unable_to_start(desired, observed, now);
    let left_out = unable.len() + pinned.iter().filter(|it| !unable.contains(it)).count();
    let are_others_a_majority = voters.saturating_sub(left_out) >= quorum_size(voters);
    // A member that must keep its pod cannot reconnect either, once it has lost a peer connection.
    let is_skipped = |ordinal: &u32, pod: &PodView| {
        let is_down = unable.contains(ordinal) && !pod.running && !pod.terminating;
        are_others_a_majority && (is_down || pinned.contains(ordinal))
    };
    let (ordinal, pod) = observed.pods.iter().rev().find(|(ordinal, pod)| {
        let mut others =
            observed.pods.iter().filter(|(other, it)| other != ordinal && !is_skipped(other, it));
        pod_trusts_only_lost_cas(observed, pod)
            && !pinned.contains(ordinal)
            && others.all(|(other, it)| {
                does_member_allow_restart(desired, observed, (*other, it), (**ordinal, pod))
            })
    })?;
    restart::action_to_restart_outdated_pod(desired, observed, *ordinal)?;
    Some(Action::RestartPod { ordinal: *ordinal, uid: pod.uid.clone(), why: RestartReason::Locked })
}
