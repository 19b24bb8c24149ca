//! Deletes a stuck pod that keeps the StatefulSet from creating a member's pod.
//!
//! For example, the members have ordinals 0 and 2, and pod 2 is missing. The StatefulSet also has a pod for the unused
//! ordinal 1, which is pending because its PVC is terminating. The StatefulSet controller treats that PVC as an error
//! and skips all higher ordinals (`createMissingPersistentVolumeClaims` in `stateful_pod_control.go`). Member 2
//! therefore stays down. While it is down, etcd rejects the new member that would replace pod 1.
//!
//! Invariants: the deleted pod belongs to no member, has never run, and never will, because its PVC is being deleted.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::restart;
use crate::{
    observe::Observed,
    plan::{Action, RestartReason},
    resources::member_config,
    validate::Desired,
};

/// Without etcd's member list, every ordinal that has a configuration file is assumed to be a member.
pub(in crate::plan) fn restart_blocking_pod(
    desired: &Desired,
    observed: &Observed,
    _: Timestamp,
) -> Option<Action> {
    let identity = &desired.identity;
    let files = observed.config.iter().flat_map(|it| it.keys()).filter(|_| desired.size > 0);
    let members: BTreeSet<u32> = match observed.membership.members() {
        Some(all) => {
            all.iter().filter_map(|it| identity.ordinal_of_member(&it.peer_urls)).collect()
        }
        None => files.filter_map(|it| member_config::ordinal_of_file(identity, it)).collect(),
    };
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
