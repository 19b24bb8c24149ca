//! Lists the approval annotations that the operator is waiting for the user to set, in machine-readable form.

use super::{Plan, Waiting};
use crate::{
    api::PendingApproval,
    cluster::identity::{
        ClusterIdentity, MAINTENANCE_ANNOTATION, START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION,
    },
};

/// An annotation that the user can set to approve a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approval {
    pub annotation: &'static str,
    pub value: String,
}

impl Approval {
    /// Returns the `kubectl annotate` command that sets the annotation, in backticks.
    pub(super) fn kubectl_command(&self, identity: &ClusterIdentity) -> String {
        let (Self { annotation, value }, ClusterIdentity { name, namespace, .. }) =
            (self, identity);
        format!(
            "`kubectl annotate etcdcluster {name} -n {namespace} --overwrite {annotation}={value}`"
        )
    }
}

/// The approvals that the plan waits for, the recommended one first.
pub(crate) fn pending_approvals(plan: &Plan) -> Vec<PendingApproval> {
    let Some(waiting) = &plan.waiting else { return Vec::new() };
    let annotations = match waiting {
        Waiting::OutsideWindow { .. } => vec![(MAINTENANCE_ANNOTATION, None)],
        Waiting::EarlierCluster { earlier, .. } => [USE_VOLUMES_ANNOTATION, START_EMPTY_ANNOTATION]
            .map(|key| (key, Some(earlier.uid.clone())))
            .into(),
        Waiting::QuorumLost { .. }
        | Waiting::Restoring { .. }
        | Waiting::Recovering { .. }
        | Waiting::MembershipUnknown { .. }
        | Waiting::OthersStay { .. }
        | Waiting::OtherMembers { .. }
        | Waiting::BackupBeforeRemoval { .. }
        | Waiting::RemovalBeforeRollout { .. }
        | Waiting::VoterUnhealthy { .. } => {
            plan.approvals.iter().map(|it| (it.annotation, Some(it.value.clone()))).collect()
        }
        _ => Vec::new(),
    };
    let pending = |(annotation, value): (&str, _)| PendingApproval {
        annotation: annotation.to_owned(),
        value,
        reason: waiting.reason().to_owned(),
    };
    annotations.into_iter().map(pending).collect()
}
