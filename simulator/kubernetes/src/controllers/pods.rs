//! Pod accessors and predicates shared by the controllers: phase, readiness, availability, node, IP and PVCs.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::object::{Meta, timestamp_from_json};

/// Returns the pod's `status.phase`, or an empty string if it is not set yet.
#[must_use]
pub(crate) fn phase(pod: &Value) -> &str {
    pod.text("/status/phase")
}

#[must_use]
pub(crate) fn is_finished(pod: &Value) -> bool {
    matches!(phase(pod), "Succeeded" | "Failed")
}

#[must_use]
pub(crate) fn is_ready(pod: &Value) -> bool {
    pod.condition_is_true("Ready")
}

#[must_use]
pub(crate) fn is_running_and_ready(pod: &Value) -> bool {
    phase(pod) == "Running" && is_ready(pod)
}

/// Returns when the pod will have been ready for `min_ready_seconds`, or `None` if it is not ready.
#[must_use]
pub(crate) fn available_at(pod: &Value, min_ready_seconds: i64) -> Option<Timestamp> {
    let ready = pod.condition("Ready").filter(|entry| entry["status"] == "True")?;
    let since = timestamp_from_json(&ready["lastTransitionTime"])?;
    Some(since + SignedDuration::from_secs(min_ready_seconds))
}

#[must_use]
pub(crate) fn is_available(pod: &Value, min_ready_seconds: i64, now: Timestamp) -> bool {
    is_ready(pod)
        && (min_ready_seconds == 0
            || available_at(pod, min_ready_seconds).is_some_and(|at| at <= now))
}

#[must_use]
pub(crate) fn node_name(pod: &Value) -> Option<&str> {
    pod["spec"]["nodeName"].as_str().filter(|name| !name.is_empty())
}

#[must_use]
pub(crate) fn ip(pod: &Value) -> Option<&str> {
    pod["status"]["podIP"].as_str().filter(|ip| !ip.is_empty())
}

pub(crate) fn claim_names(pod: &Value) -> impl Iterator<Item = &str> {
    let volumes = pod.items("/spec/volumes").iter();
    volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
}
