//! Computes a Deployment's replica counts and its `Available`, `Progressing` and `ReplicaFailure` conditions.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use self::ProgressingReason::{
    DeploymentPaused, DeploymentResumed, NewReplicaSetAvailable, ProgressDeadlineExceeded,
    ReplicaSetUpdated,
};
use super::DeploymentSyncContext;
use crate::controllers::{
    object::{Meta, timestamp_from_json, timestamp_to_json},
    queue::Requeue,
    replica_set::REPLICA_FAILURE,
    workload::{integer_at, replace_condition, set_status_counts},
};

const PROGRESSING: &str = "Progressing";

#[derive(Clone, Copy, Debug)]
pub(super) enum ProgressingReason {
    NewReplicaSetCreated,
    FoundNewReplicaSet,
    ReplicaSetUpdated,
    NewReplicaSetAvailable,
    ReplicaSetCreateError,
    ProgressDeadlineExceeded,
    DeploymentPaused,
    DeploymentResumed,
}

impl ProgressingReason {
    fn condition_status(self) -> &'static str {
        match self {
            Self::ReplicaSetCreateError | Self::ProgressDeadlineExceeded => "False",
            Self::DeploymentPaused | Self::DeploymentResumed => "Unknown",
            _ => "True",
        }
    }
}

impl DeploymentSyncContext<'_, '_> {
    /// Updates the replica counts and the `Available` condition.
    pub(super) fn update_counts_and_availability(&mut self) {
        let available = self.sum_over_replica_sets("/status/availableReplicas");
        let unavailable = (self.sum_over_replica_sets("/spec/replicas") - available).max(0);
        let updated = self.new.map_or(0, |new| integer_at(&self.sets[new], "/status/replicas"));
        let counts = [
            ("observedGeneration", self.deployment.generation()),
            ("replicas", self.sum_over_replica_sets("/status/replicas")),
            ("updatedReplicas", updated),
            ("readyReplicas", self.sum_over_replica_sets("/status/readyReplicas")),
            ("availableReplicas", available),
            ("unavailableReplicas", unavailable),
        ];
        set_status_counts(&mut self.deployment, &counts);
        let (status, reason, message) = if available >= self.spec.min_available {
            ("True", "MinimumReplicasAvailable", "Deployment has minimum availability.")
        } else {
            (
                "False",
                "MinimumReplicasUnavailable",
                "Deployment does not have minimum availability.",
            )
        };
        self.set_condition_if_changed("Available", status, reason, message);
    }

    /// Updates the replica counts and conditions in the Deployment's status. If a rollout is in progress, schedules a
    /// reconcile for just after its progress deadline.
    pub(super) fn update_rollout_status(&mut self) -> Requeue {
        let before = self.deployment["status"].clone();
        self.update_counts_and_availability();
        self.update_progressing_condition(&before);
        let newest_first = self.new.into_iter().chain(self.old_replica_set_indexes());
        let mut failures = newest_first.filter_map(|it| self.sets[it].condition(REPLICA_FAILURE));
        match failures.next().cloned() {
            Some(it) => {
                let (status, reason) = (it.text("/status"), it.text("/reason"));
                self.set_condition_if_changed(REPLICA_FAILURE, status, reason, it.text("/message"));
            }
            None => replace_condition(&mut self.deployment, REPLICA_FAILURE, None),
        }
        let deadline = self.progress_deadline();
        deadline.map_or(Requeue::No, |at| Requeue::At(at + SignedDuration::from_secs(1)))
    }

    fn update_progressing_condition(&mut self, previous_status: &Value) {
        if self.spec.progress_deadline.is_none() {
            return replace_condition(&mut self.deployment, PROGRESSING, None);
        }
        let status = &self.deployment["status"];
        // After a complete rollout, pods that fail or are added do not start the deadline again.
        if old_replica_count(status) == 0 && self.has_progress_reason(NewReplicaSetAvailable) {
            return;
        }
        let subject = match self.new {
            Some(new) => format!("ReplicaSet {:?}", self.sets[new].name()),
            None => format!("Deployment {:?}", self.deployment.name()),
        };
        if self.is_rollout_complete() {
            let message = format!("{subject} has successfully progressed.");
            self.set_progressing_condition(NewReplicaSetAvailable, &message);
        } else if has_progressed(previous_status, status) {
            let message = format!("{subject} is progressing.");
            self.write_condition(PROGRESSING, "True", &reason_text(ReplicaSetUpdated), &message);
        } else if self.progress_deadline().is_some_and(|at| at < self.cluster.now()) {
            let message = format!("{subject} has timed out progressing.");
            self.set_progressing_condition(ProgressDeadlineExceeded, &message);
        }
    }

    fn progress_deadline(&self) -> Option<Timestamp> {
        let ended = [NewReplicaSetAvailable, ProgressDeadlineExceeded];
        if ended.into_iter().any(|reason| self.has_progress_reason(reason)) {
            return None;
        }
        let since = timestamp_from_json(&self.deployment.condition(PROGRESSING)?["lastUpdateTime"]);
        since?.checked_add(self.spec.progress_deadline?).ok()
    }

    /// Whether the rollout is complete: the status shows all replicas as updated and available, and no old pods.
    pub(super) fn is_rollout_complete(&self) -> bool {
        let status = &self.deployment["status"];
        let counts = ["/replicas", "/updatedReplicas", "/availableReplicas"];
        counts.into_iter().all(|count| integer_at(status, count) == self.spec.replicas)
            && integer_at(status, "/observedGeneration") >= self.deployment.generation()
    }

    /// Updates the `Progressing` condition when the Deployment is paused or resumed. This keeps paused time from
    /// counting towards the progress deadline.
    pub(super) fn update_paused_condition(&mut self) {
        if self.has_progress_reason(ProgressDeadlineExceeded) {
            return;
        }
        if self.spec.paused {
            self.set_progressing_condition(DeploymentPaused, "Deployment is paused");
        } else if self.has_progress_reason(DeploymentPaused) {
            self.set_progressing_condition(DeploymentResumed, "Deployment is resumed");
        }
    }

    fn has_progress_reason(&self, reason: ProgressingReason) -> bool {
        self.deployment.condition(PROGRESSING).is_some_and(|it| it["reason"] == reason_text(reason))
    }

    pub(super) fn set_progressing_condition(&mut self, reason: ProgressingReason, message: &str) {
        if self.spec.progress_deadline.is_some() {
            let status = reason.condition_status();
            self.set_condition_if_changed(PROGRESSING, status, &reason_text(reason), message);
        }
    }

    /// Writes a condition, unless it already has this status and reason.
    fn set_condition_if_changed(&mut self, kind: &str, status: &str, reason: &str, message: &str) {
        let current = self.deployment.condition(kind);
        if !current.is_some_and(|it| it["status"] == status && it["reason"] == reason) {
            self.write_condition(kind, status, reason, message);
        }
    }

    fn write_condition(&mut self, kind: &str, status: &str, reason: &str, message: &str) {
        let now = timestamp_to_json(self.cluster.now());
        let unchanged = self.deployment.condition(kind).filter(|it| it["status"] == status);
        let condition = json!({
            "type": kind, "status": status, "reason": reason, "message": message,
            "lastUpdateTime": now,
            "lastTransitionTime": unchanged.map_or(&now, |it| &it["lastTransitionTime"]),
        });
        replace_condition(&mut self.deployment, kind, Some(condition));
    }
}

fn reason_text(reason: ProgressingReason) -> String {
    format!("{reason:?}")
}

fn old_replica_count(status: &Value) -> i64 {
    integer_at(status, "/replicas") - integer_at(status, "/updatedReplicas")
}

fn has_progressed(before: &Value, after: &Value) -> bool {
    let counts = ["/updatedReplicas", "/readyReplicas", "/availableReplicas"];
    old_replica_count(after) < old_replica_count(before)
        || counts.into_iter().any(|count| integer_at(after, count) > integer_at(before, count))
}
