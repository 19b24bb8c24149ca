//! Restarts members so that they check client certificates, while etcd authentication locks the operator out.
//!
//! The operator logs in with its client certificate, and a member reads that certificate only if it is configured to
//! check it. The member list is unknown until then, so a member counts as healthy if it responds and its pod is ready.

use super::{restart, template};
use crate::{
    observe::{Membership, Observed},
    plan::{Action, recovery::approval::is_force_new_cluster_set},
    validate::Desired,
};

/// Whether the operator is locked out of etcd, and applying the spec to the members would give it a login.
pub(in crate::plan) fn would_spec_give_operator_a_login(
    desired: &Desired,
    observed: &Observed,
) -> bool {
    observed.membership == Membership::Withheld
        && desired.size > 0
        && desired.requires_client_certificates()
        // The operator cannot tell whether external members are healthy, or whether a quorum recovery has finished.
        && observed.external_members.urls.is_empty()
        && !is_force_new_cluster_set(observed)
}

/// Restarts the next outdated pod, if all members respond and are ready.
pub(in crate::plan) fn restart_member_to_enable_login(
    desired: &Desired,
    observed: &Observed,
) -> Option<Action> {
    let mut ordinals = 0..observed.stateful_set_replicas();
    if !would_spec_give_operator_a_login(desired, observed)
        || observed.fleet_rollout_wait_reason.is_some()
        || !ordinals.clone().all(|ordinal| observed.is_member_ready_and_responding(ordinal))
    {
        return None;
    }
    // A PVC that is being deleted would go with its pod.
    let can_restart = |ordinal: &u32| {
        observed.is_pvc_intact(*ordinal)
            && observed.pods.get(ordinal).is_some_and(|pod| template::is_pod_outdated(desired, pod))
    };
    restart::action_to_restart_outdated_pod(desired, observed, ordinals.rfind(can_restart)?)
}
