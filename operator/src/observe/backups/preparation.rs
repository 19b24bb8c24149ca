//! Observes the data that an in-place restore has written to the first member's volume while the members serve.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::{
    cluster::desired::{Desired, RestoreSource},
    observe::{AgentState, Observed},
    resources::backup::agent_pod::{
        PREPARATION_VALIDITY_PERIOD, PREPARED_FOR_ANNOTATION, REHEARSAL_ANNOTATION,
        preparation_fingerprint,
    },
};

/// The part of an in-place restore that runs before the members stop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestorePreparation {
    /// Whether the request ends in `/anyway`, which skips the preparation.
    pub is_skipped: bool,
    /// Whether a restore pod can run beside the first member.
    pub is_possible: bool,
    /// Whether a safety backup for this restore has completed. A target time or revision may need it.
    pub has_safety_backup: bool,
    /// The use of the restore pod's data. `None` without a pod, or if it was created after the members stopped.
    pub data: Option<PreparedData>,
}

/// The use of the data of a restore pod that ran beside the first member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreparedData {
    /// The restored member can start from it.
    Usable,
    /// It shows that the restore works, but depends on the old cluster's last writes.
    Rehearsal,
    /// The request, the spec or the volume has changed since.
    Outdated,
}

/// `request` is the value of the `restore` annotation. `source` is `None` if it cannot be looked up.
pub(super) fn classify_prepared_data(
    pod: &Pod,
    (request, source): (&str, Option<&RestoreSource>),
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<PreparedData> {
    let recorded = pod.annotations().get(PREPARED_FOR_ANNOTATION)?;
    let claim = observed.claims.get(&0).filter(|it| !it.terminating);
    let is_same = claim.is_some_and(|claim| {
        source
            .is_none_or(|it| preparation_fingerprint(desired, request, &claim.uid, it) == *recorded)
    });
    let created = pod.creation_timestamp();
    let is_old = created.is_none_or(|it| now.duration_since(it.0) > PREPARATION_VALIDITY_PERIOD);
    // The member would wait for the volume to be detached from the pod's node.
    let nodes = pod.spec.as_ref().and_then(|it| it.node_name.as_ref());
    let nodes = nodes.zip(observed.pods.get(&0).and_then(|it| it.node.as_ref()));
    let has_member_moved = nodes.is_some_and(|(own, of_member)| own != of_member);
    Some(if !is_same || is_old || has_member_moved {
        PreparedData::Outdated
    } else if pod.annotations().contains_key(REHEARSAL_ANNOTATION) {
        PreparedData::Rehearsal
    } else {
        PreparedData::Usable
    })
}

impl Observed {
    pub(crate) fn prepared_data(&self) -> Option<PreparedData> {
        self.restore_request.as_ref()?.preparation.data
    }

    /// Whether the restore pod ran beside the first member, and must run again now that the members have stopped.
    pub(crate) fn must_restore_pod_run_again(&self) -> bool {
        let pod = self.restore.as_ref().and_then(|it| it.pod.as_ref());
        // Without a node, the pod is tied to one that it no longer needs. A failure may be due to the member beside it.
        let may_succeed = pod
            .is_some_and(|it| it.node.is_some() && !matches!(it.state, AgentState::Failed { .. }));
        self.prepared_data().is_some_and(|it| it != PreparedData::Usable || !may_succeed)
    }
}
