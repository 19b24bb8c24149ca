//! Decides whether a Job has succeeded or failed, and maintains its conditions.
//!
//! Invariants: `SuccessCriteriaMet` precedes `Complete`, and `FailureTarget` precedes `Failed`. The decision is final.

use serde_json::{Value, json};

use super::JobSync;
use crate::controllers::{
    object::{Meta, timestamp_to_json},
    pods,
    workload::{integer_at, replace_condition},
};

/// The (interim, final) condition types for Job success and for Job failure. The interim condition is set once the
/// outcome is known. The final condition is set once all pods have ended.
const OUTCOME_CONDITION_TYPES: [(&str, &str); 2] =
    [(SUCCESS_CRITERIA_MET, "Complete"), (FAILURE_TARGET, "Failed")];
const SUCCESS_CRITERIA_MET: &str = "SuccessCriteriaMet";
const FAILURE_TARGET: &str = "FailureTarget";
const SUSPENDED: &str = "Suspended";

/// Returns the `Complete` or `Failed` condition of a Job that has finished.
pub(super) fn final_condition(job: &Value) -> Option<&Value> {
    let mut conditions = OUTCOME_CONDITION_TYPES.iter().filter_map(|(_, last)| job.condition(last));
    conditions.find(|condition| condition["status"] == "True")
}

impl JobSync<'_, '_> {
    pub(super) fn is_outcome_decided(&self) -> bool {
        OUTCOME_CONDITION_TYPES.iter().any(|(target, _)| self.job.condition_is_true(target))
    }

    pub(super) fn decide_outcome(&mut self) {
        if self.is_outcome_decided() {
            return;
        }
        let succeeded = integer_at(&self.job, "/status/succeeded");
        let completions = self.job["spec"]["completions"].as_i64().unwrap_or(1);
        let (kind, reason, message) = if self.exceeds_backoff_limit() {
            (FAILURE_TARGET, "BackoffLimitExceeded", "Job has reached the specified backoff limit")
        } else if self.active_deadline().is_some_and(|at| at <= self.cluster.now()) {
            (FAILURE_TARGET, "DeadlineExceeded", "Job was active longer than specified deadline")
        } else if succeeded >= completions && self.active_pods().is_empty() {
            (
                SUCCESS_CRITERIA_MET,
                "CompletionsReached",
                "Reached expected number of succeeded pods",
            )
        } else {
            return;
        };
        self.set_condition(kind, "True", reason, message);
    }

    /// Whether the Job has exceeded `backoffLimit`. With `restartPolicy: OnFailure`, container restarts count too.
    fn exceeds_backoff_limit(&self) -> bool {
        let limit = integer_at(&self.job, "/spec/backoffLimit");
        let running =
            self.pods.iter().filter(|it| matches!(pods::phase(it), "Running" | "Pending"));
        let statuses = running.flat_map(|pod| {
            let init = pod.items("/status/initContainerStatuses");
            init.iter().chain(pod.items("/status/containerStatuses"))
        });
        let restarts: i64 = statuses.map(|status| integer_at(status, "/restartCount")).sum();
        let restarts_count = self.job.text("/spec/template/spec/restartPolicy") == "OnFailure";
        integer_at(&self.job, "/status/failed") > limit
            || (restarts_count && restarts >= limit.max(1))
    }

    pub(super) fn finish_if_pods_ended(&mut self) {
        let outcome =
            OUTCOME_CONDITION_TYPES.iter().find(|(target, _)| self.job.condition_is_true(target));
        let Some(&(target, last)) = outcome else { return };
        if !self.pods.iter().all(|pod| pods::is_finished(pod)) {
            return;
        }
        let cause = self.job.condition(target).cloned().unwrap_or_default();
        self.set_condition(last, "True", cause.text("/reason"), cause.text("/message"));
        if target == SUCCESS_CRITERIA_MET {
            self.job["status"]["completionTime"] = timestamp_to_json(self.cluster.now());
        }
    }

    pub(super) fn record_event_if_finished(&mut self) {
        match final_condition(&self.job) {
            Some(it) if it["type"] == "Complete" => {
                self.cluster.record_event(&self.job, "Completed", "Job completed");
            }
            Some(it) => {
                self.cluster.record_warning(&self.job, it.text("/reason"), it.text("/message"))
            }
            None => {}
        }
    }

    pub(super) fn update_suspended_condition(&mut self) {
        match (self.is_suspended(), self.job.condition_is_true(SUSPENDED)) {
            (true, false) => {
                self.set_condition(SUSPENDED, "True", "JobSuspended", "Job suspended");
                self.cluster.record_event(&self.job, "Suspended", "Job suspended");
            }
            (false, true) => {
                self.set_condition(SUSPENDED, "False", "JobResumed", "Job resumed");
                self.cluster.record_event(&self.job, "Resumed", "Job resumed");
            }
            _ => {}
        }
    }

    fn set_condition(&mut self, kind: &str, status: &str, reason: &str, message: &str) {
        let now = timestamp_to_json(self.cluster.now());
        let condition = json!({
            "type": kind, "status": status, "reason": reason, "message": message,
            "lastProbeTime": now, "lastTransitionTime": now,
        });
        replace_condition(&mut self.job, kind, Some(condition));
    }
}
