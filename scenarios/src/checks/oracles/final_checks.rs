//! Decides whether the final expectations of an unscripted scenario are met; see [`Oracle`](crate::scenario::Oracle).

use chaos::{json_path, observation::ObservedCluster};
use serde_json::Value;

use self::ExpectationProgress::{Done, Waiting};
use super::{
    evidence::ClusterEvidence,
    state::{degraded_reason, progressing_reason},
};
use crate::client::object_fields::FlattenedObjectFields;

pub(crate) enum ExpectationProgress {
    Done,
    /// The expectation is not met yet. The text says what is still missing.
    Waiting(String),
}

impl ClusterEvidence<'_> {
    /// The first half of `Oracle::Recovers`. Returns `None` if the members have recovered.
    pub(crate) fn find_unrecovered_members(&self) -> Option<ExpectationProgress> {
        let is_unhealthy =
            self.observed.check_voters_healthy_and_agreeing(self.resource.wanted).is_err();
        let is_corrupt = degraded_reason(self.resource) == Some("DataCorrupt");
        (is_unhealthy || is_corrupt).then(|| waiting_on_stuck_operator(self.resource))
    }

    /// The second half of `Oracle::Recovers`. `is_served` says whether clients can write and read.
    pub(crate) fn check_available(&self, is_served: bool) -> ExpectationProgress {
        let failing = "client requests fail, although all members report the same member list";
        match (is_served, self.resource.condition_status("Available")) {
            (true, Some(true)) => Done,
            (true, _) => waiting_on_stuck_operator(self.resource),
            (false, _) => Waiting(failing.to_owned()),
        }
    }

    pub(crate) fn check_converged(&self) -> ExpectationProgress {
        let Self { observed, resource, .. } = *self;
        let is_ready = resource.condition_status("Ready") == Some(true)
            && resource.condition_status("Progressing") == Some(false);
        match observed.check_converged(resource.wanted) {
            Ok(()) if is_ready => Done,
            Err(missing) if is_ready => Waiting(format!("the cluster is Ready, but {missing}")),
            _ => waiting_on_stuck_operator(resource),
        }
    }

    pub(crate) fn check_backup_completed(&self, name: &str) -> ExpectationProgress {
        if self.observed.backups.iter().any(|it| it.name == name && it.content.is_some()) {
            return Done;
        }
        Waiting("the cluster is healthy, but its backup does not complete".to_owned())
    }
}

/// Explains a `patch` that the operator has neither applied nor rejected.
pub(crate) fn diagnose_ignored_patch(patch: &Value) -> ExpectationProgress {
    let field = json_path::first_leaf_path(patch);
    Waiting(format!("the operator neither applied nor rejected the change to {field}"))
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
    let mut conditions = resource.conditions.iter();
    let outage = conditions.find(|it| it.kind == "Available" && it.reason == "NoSpace");
    let outage = outage.map(|it| it.reason.as_str());
    let Some(reason) = outage.or(degraded_reason(resource)).or(progressing_reason(resource)) else {
        return Waiting("the operator is stuck, and the status gives no reason".to_owned());
    };
    Waiting(format!("the operator is stuck (status condition reason: {reason})"))
}
