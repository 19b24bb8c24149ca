//! Aborts an in-place restore whose first member does not start, and returns to the cluster's previous data.
//!
//! Invariants:
//! - A restore is aborted only at the user's request, and only while the restored member is not known to run.
//! - The old members start only after the restored member's pod is gone and the status records the abort. A missing pod
//!   alone is no proof, because the cache may not show a pod that was just created.

use crate::{
    api::{RestorePhase, legacy_messages},
    observe::{Observed, has_member_0_been_restored},
    plan::{Plan, Waiting, recovery::recover},
    validate::Desired,
};

pub(in crate::plan) fn plan_restore_abort(desired: &Desired, observed: &Observed) -> Option<Plan> {
    if !is_restore_being_aborted(desired, observed) {
        return None;
    }
    let is_gone =
        are_all_pods_stopping(observed) && observed.pods.is_empty() && is_abort_recorded(observed);
    let before = recover::voter_config_files_from_status(desired, observed);
    Some(Plan {
        config: (is_gone && !before.is_empty()).then_some(before),
        replicas: Some(0),
        ..Plan::wait(Waiting::Restoring { trouble: None, fault: false, is_cancelled: true })
    })
}

/// Whether an in-place restore is being aborted: the user cancelled it while the restored member was not running.
pub(crate) fn is_restore_being_aborted(desired: &Desired, observed: &Observed) -> bool {
    has_member_0_been_restored(&desired.identity, observed)
        && is_abort_requested(observed)
        && (are_all_pods_stopping(observed) || is_first_member_failing(observed))
}

fn are_all_pods_stopping(observed: &Observed) -> bool {
    let replicas = observed.stateful_set_replicas();
    replicas == 0 && observed.pods.values().all(|pod| pod.terminating)
}

pub(in crate::plan) fn is_first_member_failing(observed: &Observed) -> bool {
    match observed.pods.get(&0) {
        Some(pod) => pod.not_running_reason.is_some() && !pod.joined && !pod.ready,
        None => observed.refused_pods.contains_key(&0),
    }
}

/// Whether the restore annotation was removed or names another backup.
fn is_abort_requested(observed: &Observed) -> bool {
    let Some(view) = &observed.restore else { return true };
    let restored = observed.claims.get(&0).and_then(|it| it.restored.as_ref());
    let named = view.source.as_ref().ok().map(|source| &source.backup);
    named.zip(restored).is_some_and(|(named, restored)| named != restored)
}

fn is_abort_recorded(observed: &Observed) -> bool {
    match &observed.status.restore {
        Some(restore) => restore.phase == RestorePhase::Reverting,
        None => legacy_messages::is_restore_being_reverted(&observed.status),
    }
}
