//! Deletes a stuck pod that keeps the StatefulSet from creating a member's pod.
//!
//! For example, the members have ordinals 0 and 2, and pod 2 is missing. The StatefulSet also has a pod for the unused
//! ordinal 1, which is pending because its PVC is terminating. The StatefulSet controller treats that PVC as an error
//! and skips all higher ordinals (`createMissingPersistentVolumeClaims` in `stateful_pod_control.go`). Member 2
//! therefore stays down. While it is down, etcd rejects the new member that would replace pod 1.
//!
//! Invariants: the deleted pod belongs to no member, has never run, and never will, because its PVC is being deleted.

use std::collections::BTreeSet;

use super::restart;
use crate::{
    observe::Observed,
    plan::{Action, ClusterWithKnownMembers, RestartReason},
    resources::member_config,
    validate::Desired,
};

pub(in crate::plan) fn restart_pod_blocking_member_pod(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Action> {
    restart_pod_that_blocks_stateful_set(
        cluster.observed,
        &cluster.members.keys().copied().collect(),
    )
}

/// In a cluster without quorum, restarts a stuck pod that keeps the StatefulSet from creating a member's pod. Because
/// etcd's member list is unavailable without quorum, every ordinal that has an etcd configuration file is assumed to be
/// a member.
pub(in crate::plan) fn restart_blocking_pod_during_quorum_loss(
    desired: &Desired,
    observed: &Observed,
) -> Option<Action> {
    let files = observed.config.iter().flat_map(|files| files.keys());
    let members = files.filter_map(|name| member_config::ordinal_of_file(&desired.identity, name));
    (desired.size > 0)
        .then(|| restart_pod_that_blocks_stateful_set(observed, &members.collect()))?
}

fn restart_pod_that_blocks_stateful_set(
    observed: &Observed,
    members: &BTreeSet<u32>,
) -> Option<Action> {
    let without_pod = members.iter().rev().find(|ordinal| !observed.pods.contains_key(ordinal))?;
    let mut below = observed.pods.range(..without_pod);
    let (ordinal, _) = below.find(|(ordinal, pod)| {
        let claim = observed.claims.get(ordinal);
        let never_ran = !pod.running && pod.last_exit.is_none();
        never_ran
            && !pod.terminating
            && !members.contains(ordinal)
            && claim.is_some_and(|claim| claim.terminating)
    })?;
    restart::action_to_restart_pod(observed, *ordinal, RestartReason::VolumeGone)
}
