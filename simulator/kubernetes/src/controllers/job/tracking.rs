//! Counts a Job's pods, and writes its status.
//!
//! Invariants: each ended pod is counted exactly once, even if an API write fails. Counting therefore takes three
//! steps:
//! 1. List the pod in `status.uncountedTerminatedPods`.
//! 2. Remove the pod's finalizer.
//! 3. Take the pod off that list, and increment `status.succeeded` or `status.failed` in the same write.

use serde_json::{Value, json};

use super::{JobSync, TRACKING_FINALIZER, remove_tracking_finalizer};
use crate::{
    api::resource::JOBS,
    controllers::{
        client::ApiResult,
        object::Meta,
        pods,
        workload::{count_matching, integer_at, set_status_counts},
    },
};

const UNCOUNTED_PODS_FIELD: &str = "uncountedTerminatedPods";
const SUCCEEDED_FIELD: &str = "succeeded";
const FAILED_FIELD: &str = "failed";

impl JobSync<'_, '_> {
    /// Adds the pods that have ended to `status.succeeded` and `status.failed`, and removes their finalizers.
    pub(super) fn add_ended_pods_to_status(&mut self) -> ApiResult {
        let mut released = self.pods.clone();
        released.retain(|pod| {
            pod.has_finalizer(TRACKING_FINALIZER)
                && (self.job_status_field_counting_pod(pod).is_some() || self.job.is_terminating())
        });
        let mut newly_ended = Vec::new();
        for pod in &released {
            let Some(counter) = self.job_status_field_counting_pod(pod) else { continue };
            let uids = &mut self.job["status"][UNCOUNTED_PODS_FIELD][counter];
            let mut list = uids.as_array().cloned().unwrap_or_default();
            if !list.iter().any(|uid| uid == pod.uid()) {
                list.push(pod.uid().into());
                newly_ended.push((&**pod, counter == SUCCEEDED_FIELD));
            }
            *uids = list.into();
        }
        if !newly_ended.is_empty() {
            self.write_status()?;
            self.backoff.record_pod_outcomes(&newly_ended);
        }
        for pod in &released {
            remove_tracking_finalizer(self.cluster, pod)?;
        }
        for counter in [SUCCEEDED_FIELD, FAILED_FIELD] {
            let status = &self.job["status"];
            let uncounted = status[UNCOUNTED_PODS_FIELD][counter].as_array().into_iter().flatten();
            let total =
                uncounted.fold(integer_at(status, &format!("/{counter}")), |sum, _| sum + 1);
            set_status_counts(&mut self.job, &[(counter, total)]);
        }
        self.job["status"][UNCOUNTED_PODS_FIELD] = json!({});
        self.reload_pods();
        Ok(())
    }

    /// Returns the name of the Job status field that counts `pod`: `succeeded` or `failed`. Returns `None` if the pod
    /// does not count as ended yet.
    fn job_status_field_counting_pod(&self, pod: &Value) -> Option<&'static str> {
        let is_given_up = self.can_replace_terminating_pods() || self.is_outcome_decided();
        match pods::phase(pod) {
            "Succeeded" => Some(SUCCEEDED_FIELD),
            "Failed" => Some(FAILED_FIELD),
            _ => (pod.is_terminating() && is_given_up).then_some(FAILED_FIELD),
        }
    }

    /// Updates the counts of running pods, and writes the status if it has changed.
    pub(super) fn write_status(&mut self) -> ApiResult {
        let active = self.active_pods();
        set_status_counts(&mut self.job, &[("active", count_matching(&active, |_| true))]);
        self.job["status"]["ready"] = count_matching(&active, pods::is_ready).into();
        self.job["status"]["terminating"] = self.count_terminating_pods().into();
        if self.job["status"] != self.stored["status"] {
            self.stored = self.cluster.update_status(&JOBS, self.job.clone())?;
            self.job = (*self.stored).clone();
        }
        Ok(())
    }
}
