//! Protects the volume of a deleted PVC while it may hold the last durable copy of the data.
//!
//! The operator deletes a removed member's PVC at once, and a user can delete any. Kubernetes keeps the volume until the
//! member's pod is gone. The voters can lose their volumes in between.

use super::deleted_claim::{
    has_voter_with_durable_data, is_deleted_without_retaining_volume,
    ordinal_of_voter_with_intact_pvc,
};
use crate::{
    observe::{ClaimView, Observed, PodView},
    plan::{Action, Plan, recovery::recover},
    validate::Desired,
};

/// Returns `plan` unchanged, unless a Terminating PVC may hold the last durable copy of the data, and `plan` or a drain
/// could delete its pod. In that case, returns a plan that retains the volume instead. A later reconcile continues.
pub(in crate::plan) fn retain_last_copy_before_pod_deletion(
    plan: Plan,
    desired: &Desired,
    observed: &Observed,
) -> Plan {
    let deletes_pod = |pod: u32| {
        matches!(plan.action, Some(Action::RestartPod { ordinal, .. }) if ordinal == pod)
            || plan.replicas.is_some_and(|it| (it..observed.stateful_set_replicas()).contains(&pod))
    };
    let mut claims = observed.claims.iter();
    let released = claims.find(|(ordinal, claim)| {
        deletes_pod(**ordinal)
            && (is_terminating_pvc_with_data(observed, claim)
                || may_be_unannotated_pvc_of_removed_member(desired, observed, **ordinal, claim))
    });
    let released = released.or_else(|| find_pvc_that_a_drain_would_release(&plan, observed));
    match released.filter(|_| !has_voter_with_durable_data(observed)) {
        Some((ordinal, claim)) => {
            Plan { action: Some(recover::retain_volume(*ordinal, claim)), replicas: None, ..plan }
        }
        None => plan,
    }
}

/// A PVC whose pod is already terminating does not count. It can disappear before the operator has annotated it, and
/// `status.keptVolumes` would then never list its volume.
fn find_pvc_that_a_drain_would_release<'a>(
    plan: &Plan,
    observed: &'a Observed,
) -> Option<(&'a u32, &'a ClaimView)> {
    if plan.restoring.is_some() || matches!(plan.action, Some(Action::KeepVolume { .. })) {
        return None;
    }
    observed.claims.iter().find(|(ordinal, claim)| {
        is_terminating_pvc_with_data(observed, claim)
            && observed.pods.get(*ordinal).is_some_and(|pod| !pod.terminating)
    })
}

/// Returns the ordinal of a voter with a durable copy of the data, if deleting the pod at `ordinal` would release a
/// deleted PVC's volume. The deletion is safe only while that voter keeps its PVC.
pub(in crate::plan) fn voter_making_pod_deletion_safe(
    observed: &Observed,
    ordinal: u32,
) -> Option<u32> {
    observed.claims.get(&ordinal).filter(|it| {
        is_terminating_pvc_with_data(observed, it)
            || !observed.membership.is_quorum_confirmed() && is_terminating_and_unannotated(it)
    })?;
    ordinal_of_voter_with_intact_pvc(observed)
}

/// Whether `claim` is a terminating PVC that holds data of this cluster, and the operator has not yet retained its volume.
fn is_terminating_pvc_with_data(observed: &Observed, claim: &ClaimView) -> bool {
    let Some(data) = &claim.data_of else { return false };
    is_deleted_without_retaining_volume(claim)
        && observed.status.cluster_id.as_ref() == Some(&data.cluster)
}

/// Like [`is_terminating_pvc_with_data`], for a PVC that was deleted before the operator could annotate it.
///
/// False while the cluster has quorum, or else a learner that cannot join would leave a retained volume after each
/// attempt.
fn may_be_unannotated_pvc_of_removed_member(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    claim: &ClaimView,
) -> bool {
    let (name, members) = (desired.identity.member_name(ordinal), &observed.status.members);
    // A new learner can have the removed member's name before it has a pod of its own.
    let is_removed = !members.is_empty() && members.iter().all(|it| it.name != name || it.learner);
    is_terminating_and_unannotated(claim)
        && is_removed
        && observed.pods.get(&ordinal).is_some_and(PodView::has_run)
        && !observed.membership.is_quorum_confirmed()
}

fn is_terminating_and_unannotated(claim: &ClaimView) -> bool {
    claim.data_of.is_none() && is_deleted_without_retaining_volume(claim)
}
