//! Decides whether the final expectations of an unscripted scenario are met; see [`Oracle`](crate::scenario::Oracle).

use chaos::{json_path, observation::ObservedCluster};
use serde_json::Value;

use self::ExpectationProgress::{Done, Unmeetable, Waiting};
use super::{
    dead_end_kind::DeadEnd,
    dead_ends::{dead_end_if_spec_is_rejected, dead_end_if_store_blocks_version_change},
    evidence::ClusterEvidence,
    state::{degraded_reason, progressing_reason},
};
use crate::client::object_fields::FlattenedObjectFields;

pub(crate) enum ExpectationProgress {
    Done,
    /// The expectation is not met yet. The text says what is still missing.
    Waiting(String),
    Unmeetable(DeadEnd),
}

impl ClusterEvidence<'_> {
    /// The first half of `Oracle::Recovers`. Returns `None` if the members have recovered.
    pub(crate) fn find_unrecovered_members(&self) -> Option<ExpectationProgress> {
        if let Some(dead_end) = self.dead_end_if_corruption_is_inconclusive() {
            return Some(Unmeetable(dead_end));
        }
        let is_unhealthy =
            self.observed.check_voters_healthy_and_agreeing(self.resource.wanted).is_err();
        (is_unhealthy && !self.may_keep_members()).then(|| self.diagnose_unmet_expectation())
    }

    /// The second half of `Oracle::Recovers`. `is_served` says whether clients can write and read.
    pub(crate) fn check_available(&self, is_served: bool) -> ExpectationProgress {
        let failing = "client requests fail, although all members report the same member list";
        match (is_served, self.resource.condition_status("Available")) {
            (true, Some(true)) => Done,
            (true, _) => self
                .dead_end_if_join_waits()
                .map_or_else(|| waiting_on_stuck_operator(self.resource), Unmeetable),
            (false, _) => self
                .dead_end_if_all_pvcs_terminate()
                .map_or_else(|| Waiting(failing.to_owned()), Unmeetable),
        }
    }

    pub(crate) fn check_converged(&self) -> ExpectationProgress {
        let Self { oracles, observed, resource, .. } = *self;
        if let Some(dead_end) = dead_end_if_spec_is_rejected(&oracles.object) {
            return Unmeetable(dead_end);
        }
        let is_ready = resource.condition_status("Ready") == Some(true)
            && resource.condition_status("Progressing") == Some(false);
        let blocked = dead_end_if_store_blocks_version_change(&oracles.object);
        match (observed.check_converged(resource.wanted), blocked) {
            (Ok(()), _) if is_ready => Done,
            (_, Some(dead_end)) => Unmeetable(dead_end),
            (Err(missing), None) if is_ready => {
                Waiting(format!("the cluster is Ready, but {missing}"))
            }
            (_, None) => self.diagnose_unmet_expectation(),
        }
    }

    pub(crate) fn check_backup_completed(&self, name: &str) -> ExpectationProgress {
        if self.observed.backups.iter().any(|it| it.name == name && it.content.is_some()) {
            return Done;
        }
        Waiting("the cluster is healthy, but its backup does not complete".to_owned())
    }

    fn diagnose_unmet_expectation(&self) -> ExpectationProgress {
        self.dead_end_if_corruption_is_inconclusive()
            .or_else(|| self.find_unrecoverable_state())
            .map_or_else(|| waiting_on_stuck_operator(self.resource), Unmeetable)
    }
}

/// Explains a `patch` of `cluster` that the operator has neither applied nor rejected.
pub(crate) fn diagnose_ignored_patch(cluster: &Value, patch: &Value) -> ExpectationProgress {
    let field = json_path::first_leaf_path(patch);
    let missing = format!("the operator neither applied nor rejected the change to {field}");
    dead_end_if_store_blocks_version_change(cluster).map_or(Waiting(missing), Unmeetable)
}

pub(crate) fn check_same_objects(
    edited: &FlattenedObjectFields,
    new: &FlattenedObjectFields,
) -> ExpectationProgress {
    edited.first_differing_path_and_values(new).map_or(Done, |[path, edited, new]| {
        Waiting(format!(
            "{path} is {edited} in the edited cluster, but {new} in a new cluster with the same spec"
        ))
    })
}

/// Returns `Waiting`, with a message saying that the operator is stuck.
///
/// The message quotes only the `reason` of the `Degraded` or `Progressing` condition, so that failures with the same
/// cause have the same text.
fn waiting_on_stuck_operator(resource: &ObservedCluster) -> ExpectationProgress {
    let Some(reason) = degraded_reason(resource).or(progressing_reason(resource)) else {
        return Waiting("the operator is stuck, and the status gives no reason".to_owned());
    };
    Waiting(format!("the operator is stuck (status condition reason: {reason})"))
}
