//! Plans which pods of a StatefulSet to create, delete or repair. Covers scaling and rolling updates under both pod
//! management policies.
//!
//! Invariants: the plan depends only on the StatefulSet, its pods and the time. Scaling is planned before any rolling
//! update. A StatefulSet that is being deleted gets an empty plan.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use jiff::Timestamp;
use serde_json::Value;

use super::identity;
use crate::controllers::{object::Meta, pods};

/// The maximum number of pods created for one StatefulSet, even if it asks for more. Kubernetes has no such limit, but
/// all simulated pods share the memory of one process.
const MAX_PODS_PER_SET: i64 = 256;

/// The StatefulSet fields that planning needs, parsed once per reconcile.
#[derive(Clone, Debug)]
pub(super) struct StatefulSetSpec {
    pub(super) start: i64,
    pub(super) replicas: i64,
    pub(super) ordered: bool,
    pub(super) rolling: bool,
    /// The StatefulSet's `updateStrategy.rollingUpdate.partition`. Pods with a lower ordinal keep the old revision.
    ///
    /// `None` if `rollingUpdate` is absent, in which case a rolling update replaces all pods. A pod that is deleted
    /// before the update reaches it (judged by `status.currentReplicas`) is then recreated with the old revision.
    pub(super) partition: Option<i64>,
    pub(super) min_ready: i64,
    deleting: bool,
}

impl StatefulSetSpec {
    pub(super) fn from_stateful_set(set: &Value) -> Self {
        let spec = &set["spec"];
        let rolling = &spec["updateStrategy"]["rollingUpdate"];
        Self {
            start: spec["ordinals"]["start"].as_i64().unwrap_or(0),
            replicas: spec["replicas"].as_i64().unwrap_or(1),
            ordered: spec["podManagementPolicy"] != "Parallel",
            rolling: spec["updateStrategy"]["type"] != "OnDelete",
            partition: rolling.is_object().then(|| rolling["partition"].as_i64().unwrap_or(0)),
            min_ready: spec["minReadySeconds"].as_i64().unwrap_or(0),
            deleting: set.is_terminating(),
        }
    }

    pub(super) fn ordinals(&self) -> Range<i64> {
        self.start..self.start + self.replicas.min(MAX_PODS_PER_SET)
    }

    pub(super) fn contains_ordinal(&self, ordinal: i64) -> bool {
        (self.start..self.start + self.replicas).contains(&ordinal)
    }
}

/// One planned action of the StatefulSet controller. Actions run in order until one fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StatefulSetAction {
    /// Create the PVCs and the pod of this ordinal.
    Create(i64),
    Delete(String),
    /// Create the missing PVCs of the pending pod with this ordinal.
    EnsureClaims(i64),
    /// Correct any wrong identity labels, volumes or PVC owner references of the pod with this ordinal.
    Repair(i64),
    /// Apply the retention policy to the PVCs of this ordinal, before a scale-down deletes their pod.
    RetainClaims(i64),
    /// Delete the named pod as part of a rolling update. A later reconcile recreates it.
    Replace(String),
}

/// A StatefulSet's pods, split into those within its desired ordinal range and those that a scale-down removes.
pub(super) struct StatefulSetPods {
    pub(super) replicas: BTreeMap<i64, Arc<Value>>,
    /// Pods to remove in a scale-down, highest ordinal first.
    pub(super) condemned: Vec<(i64, Arc<Value>)>,
}

impl StatefulSetPods {
    pub(super) fn partition_by_ordinal_range(
        set_name: &str,
        spec: &StatefulSetSpec,
        pods: &[Arc<Value>],
    ) -> Self {
        let mut replicas = BTreeMap::new();
        let mut condemned = Vec::new();
        for pod in pods {
            match identity::parse_ordinal(set_name, pod.name()) {
                Some(ordinal) if spec.contains_ordinal(ordinal) => {
                    replicas.insert(ordinal, Arc::clone(pod));
                }
                Some(ordinal) => condemned.push((ordinal, Arc::clone(pod))),
                None => {}
            }
        }
        condemned.sort_by_key(|(ordinal, _)| Reverse(*ordinal));
        Self { replicas, condemned }
    }
}

/// Returns the pod and PVC actions that a StatefulSet needs next.
///
/// `stale_pvc_ordinals` lists the ordinals whose PVC is still owned by a deleted pod. Such a PVC will be garbage
/// collected, so its ordinal gets no new pod until the PVC is gone.
pub(super) fn plan_stateful_set_actions(
    spec: &StatefulSetSpec,
    pods: &StatefulSetPods,
    update_revision: &str,
    stale_pvc_ordinals: &BTreeSet<i64>,
    now: Timestamp,
) -> Vec<StatefulSetAction> {
    if spec.deleting {
        return Vec::new();
    }
    let mut steps = Vec::new();
    if plan_desired_pods(spec, pods, stale_pvc_ordinals, now, &mut steps) == ContinueToNextPod::Wait
    {
        return steps;
    }
    let condemned = pods.condemned.iter();
    steps.extend(condemned.map(|(ordinal, _)| StatefulSetAction::RetainClaims(*ordinal)));
    if plan_scale_down(spec, pods, now, &mut steps) == ContinueToNextPod::Wait {
        return steps;
    }
    if spec.rolling {
        steps.extend(plan_rolling_update(spec, pods, update_revision, now));
    }
    steps
}

/// Whether planning may continue with the next pod. An `OrderedReady` StatefulSet handles one pod at a time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ContinueToNextPod {
    Go,
    Wait,
}

fn plan_desired_pods(
    spec: &StatefulSetSpec,
    pods: &StatefulSetPods,
    stale_pvc_ordinals: &BTreeSet<i64>,
    now: Timestamp,
    steps: &mut Vec<StatefulSetAction>,
) -> ContinueToNextPod {
    for ordinal in spec.ordinals() {
        let flow = match pods.replicas.get(&ordinal) {
            None if stale_pvc_ordinals.contains(&ordinal) => ContinueToNextPod::Wait,
            None => {
                steps.push(StatefulSetAction::Create(ordinal));
                ContinueToNextPod::Wait
            }
            Some(pod) => plan_existing_pod(spec, ordinal, pod, now, steps),
        };
        if flow == ContinueToNextPod::Wait && spec.ordered {
            return ContinueToNextPod::Wait;
        }
    }
    ContinueToNextPod::Go
}

fn plan_existing_pod(
    spec: &StatefulSetSpec,
    ordinal: i64,
    pod: &Value,
    now: Timestamp,
    steps: &mut Vec<StatefulSetAction>,
) -> ContinueToNextPod {
    if pods::is_finished(pod) {
        if !pod.is_terminating() {
            steps.push(StatefulSetAction::Delete(pod.name().to_owned()));
        }
        return ContinueToNextPod::Wait;
    }
    if pods::phase(pod) == "Pending" {
        steps.push(StatefulSetAction::EnsureClaims(ordinal));
    }
    if spec.ordered && is_unavailable(pod, spec, now) {
        return ContinueToNextPod::Wait;
    }
    steps.push(StatefulSetAction::Repair(ordinal));
    ContinueToNextPod::Go
}

fn plan_scale_down(
    spec: &StatefulSetSpec,
    pods: &StatefulSetPods,
    now: Timestamp,
    steps: &mut Vec<StatefulSetAction>,
) -> ContinueToNextPod {
    let first_unavailable = first_unavailable_pod_name(spec, pods, now);
    for (_, pod) in &pods.condemned {
        if pod.is_terminating() {
            if spec.ordered {
                return ContinueToNextPod::Wait;
            }
            continue;
        }
        let healthy =
            pods::is_running_and_ready(pod) && pods::is_available(pod, spec.min_ready, now);
        let blocks = !healthy && first_unavailable != Some(pod.name());
        if spec.ordered && blocks {
            return ContinueToNextPod::Wait;
        }
        steps.push(StatefulSetAction::Delete(pod.name().to_owned()));
        if spec.ordered {
            return ContinueToNextPod::Wait;
        }
    }
    ContinueToNextPod::Go
}

fn first_unavailable_pod_name<'a>(
    spec: &StatefulSetSpec,
    pods: &'a StatefulSetPods,
    now: Timestamp,
) -> Option<&'a str> {
    let condemned = pods.condemned.iter().rev().map(|(_, pod)| pod);
    let mut all = pods.replicas.values().chain(condemned);
    all.find(|pod| is_unavailable(pod, spec, now)).map(|pod| pod.name())
}

/// Plans the next step of a rolling update: replacing the outdated pod with the highest ordinal.
///
/// Returns `None` if no pod at or above the partition is outdated, or if the update must wait. The update waits until
/// all pods with higher ordinals are available.
fn plan_rolling_update(
    spec: &StatefulSetSpec,
    pods: &StatefulSetPods,
    update_revision: &str,
    now: Timestamp,
) -> Option<StatefulSetAction> {
    let first = spec.start + spec.partition.unwrap_or(0);
    for ordinal in (first..spec.start + spec.replicas).rev() {
        // A pod that is created in this pass is not available yet.
        let pod = pods.replicas.get(&ordinal)?;
        if identity::pod_revision(pod) != update_revision && !pod.is_terminating() {
            return Some(StatefulSetAction::Replace(pod.name().to_owned()));
        }
        if is_unavailable(pod, spec, now) {
            return None;
        }
    }
    None
}

fn is_unavailable(pod: &Value, spec: &StatefulSetSpec, now: Timestamp) -> bool {
    pod.is_terminating()
        || !pods::is_running_and_ready(pod)
        || !pods::is_available(pod, spec.min_ready, now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controllers::object::timestamp_to_json;

    fn timestamp_at(second: i64) -> Timestamp {
        Timestamp::from_second(1_000 + second).unwrap()
    }

    fn set(replicas: i64, policy: &str) -> Value {
        json!({
            "metadata": {"name": "demo"},
            "spec": {
                "replicas": replicas, "podManagementPolicy": policy,
                "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
            },
        })
    }

    fn pod(ordinal: i64, phase: &str, ready: bool) -> Arc<Value> {
        let status = if ready { "True" } else { "False" };
        Arc::new(json!({
            "metadata": {"name": format!("demo-{ordinal}"), "labels": {identity::REVISION_LABEL: "new"}},
            "status": {
                "phase": phase,
                "conditions": [{
                    "type": "Ready", "status": status, "lastTransitionTime": timestamp_to_json(timestamp_at(0)),
                }],
            },
        }))
    }

    fn edited(pod: &Arc<Value>, edit: impl FnOnce(&mut Value)) -> Arc<Value> {
        let mut pod = (**pod).clone();
        edit(&mut pod);
        Arc::new(pod)
    }

    fn terminating(pod: &Arc<Value>) -> Arc<Value> {
        edited(pod, |pod| pod["metadata"]["deletionTimestamp"] = timestamp_to_json(timestamp_at(0)))
    }

    fn old(ordinal: i64) -> Arc<Value> {
        edited(&pod(ordinal, "Running", true), |pod| {
            pod["metadata"]["labels"][identity::REVISION_LABEL] = "old".into();
        })
    }

    fn steps(set: &Value, pods: &[Arc<Value>]) -> Vec<StatefulSetAction> {
        let spec = StatefulSetSpec::from_stateful_set(set);
        let sorted = StatefulSetPods::partition_by_ordinal_range("demo", &spec, pods);
        let steps =
            plan_stateful_set_actions(&spec, &sorted, "new", &BTreeSet::new(), timestamp_at(60));
        let upkeep = |step: &StatefulSetAction| {
            use StatefulSetAction::{EnsureClaims, Repair, RetainClaims};
            matches!(step, Repair(_) | EnsureClaims(_) | RetainClaims(_))
        };
        steps.into_iter().filter(|step| !upkeep(step)).collect()
    }

    fn delete(ordinal: i64) -> StatefulSetAction {
        StatefulSetAction::Delete(format!("demo-{ordinal}"))
    }

    #[test]
    fn an_ordered_set_creates_one_pod_and_waits_until_it_is_ready() {
        let set = set(3, "OrderedReady");
        assert_eq!(steps(&set, &[]), [StatefulSetAction::Create(0)]);
        assert_eq!(steps(&set, &[pod(0, "Running", false)]), []);
        assert_eq!(steps(&set, &[pod(0, "Running", true)]), [StatefulSetAction::Create(1)]);
    }

    #[test]
    fn a_parallel_set_creates_all_pods_at_once() {
        let expected = [StatefulSetAction::Create(0), StatefulSetAction::Create(2)];
        let pods = [pod(1, "Pending", false)];
        assert_eq!(steps(&set(3, "Parallel"), &pods), expected);
    }

    #[test]
    fn a_huge_set_gets_a_limited_number_of_pods() {
        let expected: Vec<_> = (0..MAX_PODS_PER_SET).map(StatefulSetAction::Create).collect();
        assert_eq!(steps(&set(2_000_000_000, "Parallel"), &[]), expected);
    }

    #[test]
    fn an_ordered_set_removes_the_highest_ordinal_and_waits_for_termination() {
        let set = set(1, "OrderedReady");
        let pods = [0, 1, 2].map(|ordinal| pod(ordinal, "Running", true));
        assert_eq!(steps(&set, &pods), [delete(2)]);
        let leaving = [pods[0].clone(), pods[1].clone(), terminating(&pods[2])];
        assert_eq!(steps(&set, &leaving), []);
        assert_eq!(steps(&set, &pods[..2]), [delete(1)]);
    }

    #[test]
    fn an_ordered_set_does_not_remove_a_pod_while_another_is_unhealthy() {
        let pods = [pod(0, "Running", true), pod(1, "Running", false), pod(2, "Pending", false)];
        // Only the unhealthy pod with the lowest ordinal may be deleted, and it is not next in order.
        assert_eq!(steps(&set(1, "OrderedReady"), &pods), []);
        assert_eq!(steps(&set(1, "OrderedReady"), &pods[..2]), [delete(1)]);
    }

    #[test]
    fn a_parallel_set_removes_all_surplus_pods_at_once_and_the_healthy_too() {
        let pods = [pod(0, "Pending", false), pod(1, "Running", true), pod(2, "Pending", false)];
        assert_eq!(steps(&set(1, "Parallel"), &pods), [delete(2), delete(1)]);
    }

    #[test]
    fn a_finished_pod_is_deleted_to_be_recreated() {
        for phase in ["Failed", "Succeeded"] {
            let pods = [pod(0, phase, false)];
            assert_eq!(steps(&set(2, "OrderedReady"), &pods), [delete(0)]);
            assert_eq!(steps(&set(2, "OrderedReady"), &[terminating(&pods[0])]), []);
        }
    }

    #[test]
    fn a_rolling_update_replaces_the_highest_old_pod_and_waits_for_it() {
        let set = set(3, "Parallel");
        let replace = |ordinal: i64| StatefulSetAction::Replace(format!("demo-{ordinal}"));
        assert_eq!(steps(&set, &[old(0), old(1), old(2)]), [replace(2)]);
        assert_eq!(steps(&set, &[old(0), old(1), terminating(&old(2))]), []);
        assert_eq!(steps(&set, &[old(0), old(1)]), [StatefulSetAction::Create(2)]);
        assert_eq!(steps(&set, &[old(0), old(1), pod(2, "Running", false)]), []);
        assert_eq!(steps(&set, &[old(0), old(1), pod(2, "Running", true)]), [replace(1)]);
    }

    #[test]
    fn pods_below_the_partition_and_pods_of_on_delete_sets_stay_old() {
        let mut set = set(2, "Parallel");
        set["spec"]["updateStrategy"]["rollingUpdate"]["partition"] = 1.into();
        assert_eq!(steps(&set, &[old(0), pod(1, "Running", true)]), []);
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
        assert_eq!(steps(&set, &[old(0), old(1)]), []);
    }

    #[test]
    fn a_set_that_is_being_deleted_does_nothing() {
        let mut set = set(3, "Parallel");
        set["metadata"]["deletionTimestamp"] = timestamp_to_json(timestamp_at(0));
        assert_eq!(steps(&set, &[pod(4, "Running", true)]), []);
    }

    #[test]
    fn ordinals_respect_the_start_ordinal() {
        let mut set = set(2, "Parallel");
        set["spec"]["ordinals"] = json!({"start": 5});
        let expected = [StatefulSetAction::Create(6), delete(0)];
        let pods = [pod(0, "Running", true), pod(5, "Running", true)];
        assert_eq!(steps(&set, &pods), expected);
    }

    #[test]
    fn min_ready_seconds_hold_an_ordered_set_back() {
        let mut set = set(2, "OrderedReady");
        set["spec"]["minReadySeconds"] = 120.into();
        assert_eq!(steps(&set, &[pod(0, "Running", true)]), []);
        set["spec"]["minReadySeconds"] = 60.into();
        assert_eq!(steps(&set, &[pod(0, "Running", true)]), [StatefulSetAction::Create(1)]);
    }

    #[test]
    fn nothing_is_created_on_a_claim_of_an_earlier_pod() {
        let set = set(2, "Parallel");
        let spec = StatefulSetSpec::from_stateful_set(&set);
        let sorted = StatefulSetPods::partition_by_ordinal_range("demo", &spec, &[]);
        let stale = BTreeSet::from([0]);
        let steps = plan_stateful_set_actions(&spec, &sorted, "new", &stale, timestamp_at(0));
        assert_eq!(steps, [StatefulSetAction::Create(1)]);
    }
}
