//! Prepares a move to another StorageClass or to smaller volumes. The StatefulSet's volume claim template is immutable,
//! so the operator recreates the StatefulSet. The membership procedure then replaces the members one at a time.
//!
//! Invariant: each step follows from the observed PVCs, so a reverted edit is just another replacement.

use jiff::Timestamp;

use super::outdated_volumes as volumes;
use crate::plan::{
    Action, ClusterWithKnownMembers, effective_spec,
    pods::{maintenance, rollout},
};

/// Whether a voter's PVC must be replaced and nothing blocks that, such as an invalid spec or a `NOSPACE` alarm.
pub(in crate::plan) fn may_replace_outdated_pvcs(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> bool {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    volumes::voters_with_outdated_pvc(cluster).next().is_some()
        && desired.refused.is_none()
        && !(volumes::is_claim_template_outdated(desired, observed)
            && is_stateful_set_recreation_blocked(cluster, now))
        && volumes::database_size_if_too_large_to_shrink(desired, observed).is_none()
        && may_replace_serving_members(cluster)
}

pub(in crate::plan) fn may_replace_serving_members(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    cluster.external_members.is_empty()
        && !cluster.observed.has_nospace_alarm()
        // A fence that names the spare would take effect once the spare has joined, and withdraw it again.
        && cluster.desired.fenced.is_empty()
}

/// Whether recreating the StatefulSet is blocked by a pending pre-upgrade backup, a rejected etcd version, or a pod
/// template from a newer operator.
///
/// To replace volumes, the operator adds an extra member and needs a StatefulSet with the new volume claim template. If
/// recreating the StatefulSet is blocked, the operator does not keep that extra member, because the blocker can last
/// indefinitely. The status reports the blocker.
fn is_stateful_set_recreation_blocked(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> bool {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let awaits_upgrade_backup = !maintenance::is_outside_maintenance_window(desired, now)
        && effective_spec::must_keep_current_pod_template(desired, observed, now);
    awaits_upgrade_backup
        || desired.version_refused.is_some()
        || rollout::is_rendered_by_newer_operator(observed)
}

/// Returns the action that recreates the StatefulSet, if its immutable volume claim template has to change.
///
/// The change normally waits for the maintenance window, because volumes are replaced afterwards. It does not wait if
/// it only corrects an unusable StorageClass or size in the template, because no volumes are replaced then.
pub(in crate::plan) fn plan_claim_template_update(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<Action> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let is_due = may_replace_outdated_pvcs(cluster, now)
        && !maintenance::is_outside_maintenance_window(desired, now)
        && volumes::is_claim_template_outdated(desired, observed);
    let set = observed.stateful_set.as_ref().filter(|set| !set.terminating)?;
    // While a spec edit is postponed or invalid, the StatefulSet is the only record of the settings in use.
    let is_safe = set.template.as_ref() == Some(&desired.template_hash)
        && desired.refused.is_none()
        && !is_stateful_set_recreation_blocked(cluster, now);
    let is_repair = volumes::is_storage_class_change_reverted(desired, observed)
        || volumes::is_claim_template_too_small(desired, observed);
    (is_safe && (is_due || is_repair)).then(|| Action::RecreateStatefulSet { uid: set.uid.clone() })
}
