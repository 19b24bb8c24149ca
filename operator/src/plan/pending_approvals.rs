//! Lists the approval annotations that the operator is waiting for the user to set, in machine-readable form.

use super::{Plan, Waiting};
use crate::{
    api::{PendingApproval, StepAction},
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
        self.action().render(&identity.name, &identity.namespace)
    }

    pub(super) fn action(&self) -> StepAction {
        StepAction::annotate(self.annotation, &self.value)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_one_shell_word() {
        for (value, word) in [
            ("c/@2026-12-20T10:03:00+01:00/anyway", "c/@2026-12-20T10:03:00+01:00/anyway"),
            ("c/@2026-12-20 10:03:00 UTC/anyway", "'c/@2026-12-20 10:03:00 UTC/anyway'"),
            ("c/it's;$HOME", r#""c/it's;"'$HOME'"#),
        ] {
            let approval = Approval { annotation: "key", value: value.to_owned() };
            let command = approval.kubectl_command(&ClusterIdentity::example());
            assert!(command.ends_with(&format!(" key={word}`")), "{command}");
        }
    }
}
