//! Back to what a cluster had, where the backup in its place does not start.
//!
//! Owns: when a restore in place is taken back, and how its first member makes room again.
//! Always holds: only on the user's word, and only while Kubernetes itself says that this member does not run. Nobody
//! starts as before until its pod is gone and the status has said so: caches that are behind may not show yet a pod
//! that was just made.
//! Deliberately does not know: how the cluster goes on; it is one whose members are away.

use super::{Plan, recover, restore};
use crate::{
    api::RestorePhase,
    legacy,
    observe::{Observed, has_begun},
    validate::Desired,
};

/// What is told meanwhile.
const TAKEN_BACK: &str =
    "taken back: the cluster starts as it was once the first member has stopped";

/// The next step back. None while the restore goes on.
pub(super) fn plan(desired: &Desired, observed: &Observed) -> Option<Plan> {
    if !is_reverting(desired, observed) {
        return None;
    }
    let is_gone = is_stopping(observed) && observed.pods.is_empty() && is_told(observed);
    let before = recover::recorded(desired, observed);
    Some(Plan {
        config: (is_gone && !before.is_empty()).then_some(before),
        replicas: Some(0),
        ..restore::waiting(None, Some(TAKEN_BACK.to_owned()), false)
    })
}

/// Whether the user has withdrawn a restore whose first member does not run.
pub(crate) fn is_reverting(desired: &Desired, observed: &Observed) -> bool {
    has_begun(&desired.identity, observed)
        && is_wanted(observed)
        && (is_stopping(observed) || does_not_start(observed))
}

fn is_stopping(observed: &Observed) -> bool {
    let replicas = observed.stateful_set.as_ref().map_or(0, |set| set.replicas);
    replicas == 0 && observed.pods.values().all(|pod| pod.terminating)
}

/// Whether the first member has not come to run with the data of the backup.
pub(super) fn does_not_start(observed: &Observed) -> bool {
    match observed.pods.get(&0) {
        Some(pod) => pod.trouble.is_some() && !pod.joined && !pod.ready,
        None => observed.refused_pods.contains_key(&0),
    }
}

/// The word is gone, or names another backup.
fn is_wanted(observed: &Observed) -> bool {
    let Some(view) = &observed.restore else {
        return true;
    };
    let restored = observed.claims.get(&0).and_then(|it| it.restored.as_ref());
    let named = view.source.as_ref().ok().map(|source| &source.backup);
    named.zip(restored).is_some_and(|(named, restored)| named != restored)
}

fn is_told(observed: &Observed) -> bool {
    match &observed.status.restore {
        Some(restore) => restore.phase == RestorePhase::Reverting,
        None => legacy::is_reverting(&observed.status),
    }
}
