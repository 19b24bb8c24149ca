//! Graceful pod shutdown: stops the containers, kills them after the grace period, and removes the sandbox.
//!
//! Invariants: the pod object is deleted only after the pod is fully removed from the node.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{
    container::ContainerWorker,
    pod::{PodLifecycleStage, PodWorker},
    pod_context::PodSyncContext,
};
use crate::{
    controllers::object::{Meta, duration_from_seconds},
    runtime::{ContainerId, Signal},
};

const MIN_GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(2);

impl PodWorker {
    /// Sends SIGTERM to every running container, or starts the teardown if none runs.
    pub(super) fn stop_containers(&mut self, context: &mut PodSyncContext) {
        if matches!(self.stage, PodLifecycleStage::Leaving | PodLifecycleStage::Gone) {
            return;
        }
        let until = context.now() + self.grace_period();
        for container in &mut self.containers {
            container.start_at = None;
            let Some(id) = container.running_container_id() else { continue };
            match container.kill_at {
                Some(at) => container.kill_at = Some(at.min(until)),
                None => {
                    let message = format!("Stopping container {}", container.name);
                    terminate_container(context, &self.pod, (container, id), &message, until);
                }
            }
        }
        self.stage = PodLifecycleStage::Stopping;
        self.stage_at = None;
        self.schedule_teardown_if_stopped(context);
    }

    pub(super) fn schedule_teardown_if_stopped(&mut self, context: &mut PodSyncContext) {
        let running =
            self.containers.iter().any(|container| container.running_container_id().is_some());
        if self.stage != PodLifecycleStage::Stopping || running {
            return;
        }
        self.update_reported_states(context.now());
        self.stage = PodLifecycleStage::Leaving;
        self.stage_at = Some(context.time_after_random_delay(context.timings.teardown));
    }

    /// Returns the pod's termination grace period, which is at least two seconds.
    pub(super) fn grace_period(&self) -> SignedDuration {
        let given = self.pod["metadata"]["deletionGracePeriodSeconds"].as_i64();
        let own = self.pod["spec"]["terminationGracePeriodSeconds"].as_i64();
        duration_from_seconds(given.or(own).unwrap_or(30)).max(MIN_GRACE_PERIOD)
    }

    pub(super) fn remove_sandbox_and_delete_pod(&mut self, context: &mut PodSyncContext) {
        self.remove_sandbox_if_present(context);
        self.stage = PodLifecycleStage::Gone;
        self.reload_pod_object(context);
        if self.removed {
            return;
        }
        self.write_status(context);
        // The pod may already be gone or replaced by one of the same name; both are fine.
        let _ = context.cluster.force_delete_pod(&self.pod);
    }

    /// Marks the pod as finished and removes its sandbox, after all containers exited on their own.
    pub(super) fn mark_finished(&mut self, context: &mut PodSyncContext) {
        self.stage = PodLifecycleStage::Finished;
        self.remove_sandbox_if_present(context);
    }
}

/// Begins to stop a container: records a `Killing` event, sends SIGTERM after the `preStop` hook, and schedules SIGKILL
/// for the time `kill_deadline`.
pub(super) fn terminate_container(
    context: &mut PodSyncContext,
    pod: &Value,
    (container, id): (&mut ContainerWorker, ContainerId),
    event_message: &str,
    kill_deadline: Timestamp,
) {
    let event = ("Normal", "Killing");
    context.cluster.record_container_event(pod, &container.name, event, event_message);
    let key = (pod.namespace(), pod.name());
    context.cluster.trace(format_args!("stop {}/{} {}", key.0, key.1, container.name));
    container.stopping = true;
    let Some(sleep) = pre_stop_sleep_duration(pod, &container.name) else {
        container.kill_at = Some(kill_deadline);
        return context.runtime.signal(id, Signal::Terminate);
    };
    // The hook counts towards the grace period, but the container always gets the minimum after it.
    let hook_ends = kill_deadline.min(context.now() + sleep);
    container.terminate_at = Some(hook_ends);
    container.kill_at = Some(kill_deadline.max(hook_ends + MIN_GRACE_PERIOD));
}

/// Returns how long the container's `preStop` hook sleeps, or `None` if it has no such hook. Also returns `None` if the
/// pod was deleted with a grace period of zero, because the kubelet then skips the hook.
fn pre_stop_sleep_duration(pod: &Value, container: &str) -> Option<SignedDuration> {
    let spec = pod.items("/spec/containers").iter().find(|it| it["name"] == container)?;
    let seconds = spec["lifecycle"]["preStop"]["sleep"]["seconds"].as_i64()?;
    (pod["metadata"]["deletionGracePeriodSeconds"] != 0).then(|| duration_from_seconds(seconds))
}
