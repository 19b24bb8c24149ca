//! Computes the replica counts and revision names in a StatefulSet's `status`.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{identity, plan::StatefulSetSpec};
use crate::controllers::{object::Meta, pods};

pub(super) struct ControllerRevisionStatusFields<'a> {
    pub(super) current: &'a str,
    pub(super) update: &'a str,
    pub(super) collisions: i64,
}

pub(super) fn compute_status<'a>(
    set: &Value,
    spec: &StatefulSetSpec,
    revisions: &ControllerRevisionStatusFields,
    pods: impl Iterator<Item = &'a Value>,
    deleted_outdated_pod: bool,
    now: Timestamp,
) -> Value {
    let (mut replicas, mut ready, mut available, mut current, mut updated) = (0, 0, 0, 0, 0);
    for pod in pods {
        replicas += 1;
        if pods::is_running_and_ready(pod) {
            ready += 1;
            available += i64::from(pods::is_available(pod, spec.min_ready, now));
        }
        if !pod.is_terminating() {
            let revision = identity::pod_revision(pod);
            current += i64::from(revision == revisions.current);
            updated += i64::from(revision == revisions.update);
        }
    }
    if deleted_outdated_pod {
        current -= 1;
    }
    let mut current_revision = revisions.current;
    let all = spec.replicas;
    if spec.rolling && (updated, ready, replicas) == (all, all, all) {
        current = updated;
        current_revision = revisions.update;
    }
    let mut status = json!({
        "observedGeneration": set["metadata"]["generation"],
        "replicas": replicas, "availableReplicas": available,
        "currentRevision": current_revision, "updateRevision": revisions.update,
        "collisionCount": revisions.collisions,
    });
    // The API server omits these fields when they are zero.
    let counts =
        [("readyReplicas", ready), ("currentReplicas", current), ("updatedReplicas", updated)];
    for (field, count) in counts.into_iter().filter(|(_, count)| *count != 0) {
        status[field] = count.into();
    }
    if !set["status"]["conditions"].is_null() {
        status["conditions"] = set["status"]["conditions"].clone();
    }
    status
}

/// Whether the status must be written: `new` has a later `observedGeneration` than `old`, or different replica counts
/// or revisions. A missing count is treated as zero.
pub(super) fn status_needs_update(old: &Value, new: &Value) -> bool {
    let generation = |status: &Value| status["observedGeneration"].as_i64().unwrap_or(0);
    let same = |field: &str| {
        let zero = |value: &Value| value.as_i64().unwrap_or(0);
        old[field] == new[field]
            || (!new[field].is_string() && zero(&old[field]) == zero(&new[field]))
    };
    let counts =
        ["replicas", "readyReplicas", "availableReplicas", "currentReplicas", "updatedReplicas"];
    let mut fields = counts.into_iter().chain(["currentRevision", "updateRevision"]);
    generation(new) > generation(old) || !fields.all(same)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::object::timestamp_to_json;

    fn timestamp_at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn set() -> Value {
        json!({"metadata": {"generation": 4}, "spec": {"replicas": 2, "minReadySeconds": 10}})
    }

    fn pod(revision: &str, ready_since: i64) -> Value {
        json!({
            "metadata": {"labels": {identity::REVISION_LABEL: revision}},
            "status": {"phase": "Running", "conditions": [{
                "type": "Ready", "status": "True", "lastTransitionTime": timestamp_to_json(timestamp_at(ready_since)),
            }]},
        })
    }

    fn status_at(set: &Value, pods: &[Value], now: i64) -> Value {
        let revisions =
            ControllerRevisionStatusFields { current: "old", update: "new", collisions: 0 };
        let spec = StatefulSetSpec::from_stateful_set(set);
        compute_status(set, &spec, &revisions, pods.iter(), false, timestamp_at(now))
    }

    #[test]
    fn pods_are_counted_by_readiness_availability_and_revision() {
        let status = status_at(&set(), &[pod("old", 0), pod("new", 95)], 100);
        let expected = json!({
            "observedGeneration": 4, "replicas": 2, "readyReplicas": 2, "availableReplicas": 1,
            "currentReplicas": 1, "updatedReplicas": 1, "currentRevision": "old",
            "updateRevision": "new", "collisionCount": 0,
        });
        assert_eq!(status, expected);
    }

    #[test]
    fn a_finished_rolling_update_makes_the_new_revision_current() {
        let status = status_at(&set(), &[pod("new", 0), pod("new", 0)], 100);
        assert_eq!(status["currentRevision"], "new");
        assert_eq!(status["currentReplicas"], 2);
        let mut on_delete = set();
        on_delete["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        let status = status_at(&on_delete, &[pod("new", 0), pod("new", 0)], 100);
        assert_eq!(status["currentRevision"], "old");
    }

    #[test]
    fn an_absent_count_and_a_zero_are_the_same() {
        let old = json!({"observedGeneration": 1, "replicas": 0, "availableReplicas": 0});
        let mut new = old.clone();
        new["readyReplicas"] = 0.into();
        assert!(!status_needs_update(&old, &new));
        new["readyReplicas"] = 1.into();
        assert!(status_needs_update(&old, &new));
    }
}
