//! Computes the pod status that a kubelet writes: phase, conditions and QoS class.
//!
//! Invariants: the status depends only on the kubelet's observations and the pod object. A terminal phase never
//! changes. Conditions set by other controllers are preserved.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::container_status::{ReportedContainerState, ReportedContainerStatus, container_status};
use crate::{
    api::pod_qos_class,
    controllers::object::{Meta, set_condition, timestamp_to_json},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PodView {
    /// The init containers, in spec order.
    pub inits: Vec<ReportedContainerStatus>,
    /// The regular containers, in spec order.
    pub containers: Vec<ReportedContainerStatus>,
    /// The pod IP. It is kept after the pod terminates.
    pub ip: Option<String>,
    pub sandbox: bool,
    pub host_ip: String,
    /// The time at which the kubelet accepted the pod (`startTime`).
    pub start: Timestamp,
    /// Whether the pod will start no more containers.
    pub terminal: bool,
}

impl PodView {
    /// Adds `offset` to the pod's start time and all container times, to match a node clock that is ahead by `offset`.
    pub(super) fn shift_times(&mut self, offset: SignedDuration) {
        self.start += offset;
        for container in self.inits.iter_mut().chain(&mut self.containers) {
            let current = match &mut container.state {
                ReportedContainerState::Waiting { .. } => None,
                ReportedContainerState::Running { since, .. } => {
                    *since += offset;
                    None
                }
                ReportedContainerState::Terminated(ended) => Some(ended),
            };
            for ended in current.into_iter().chain(&mut container.last) {
                ended.started += offset;
                ended.finished += offset;
            }
        }
    }
}

#[must_use]
pub(crate) fn pod_status(pod: &Value, view: &PodView, now: Timestamp) -> Value {
    let before = pod.text("/status/phase");
    let phase = match before {
        "Succeeded" | "Failed" => before,
        _ => pod_phase(pod, view),
    };
    // The kubelet sorts these by name, but keeps the init containers in the order of the spec.
    let mut containers = container_statuses(pod.items("/spec/containers"), &view.containers);
    containers.sort_by(|a, b| a["name"].as_str().cmp(&b["name"].as_str()));
    let mut status = json!({
        "phase": phase, "startTime": timestamp_to_json(view.start), "hostIP": view.host_ip,
        "hostIPs": [{"ip": view.host_ip}], "qosClass": qos_class(pod),
        "conditions": pod_conditions(pod, view, phase, now),
        "containerStatuses": containers,
    });
    if !view.inits.is_empty() {
        status["initContainerStatuses"] = build_init_container_statuses(pod, view);
        if !is_pod_initialized(view) {
            for container in status["containerStatuses"].as_array_mut().into_iter().flatten() {
                container["state"] = json!({"waiting": {"reason": "PodInitializing"}});
            }
        }
    }
    if let Some(generation) = pod["metadata"]["generation"].as_i64() {
        status["observedGeneration"] = generation.into();
    }
    if let Some(ip) = &view.ip {
        status["podIP"] = ip.clone().into();
        status["podIPs"] = json!([{"ip": ip}]);
    }
    for field in ["reason", "message", "nominatedNodeName"] {
        if before == phase && !pod["status"][field].is_null() {
            status[field] = pod["status"][field].clone();
        }
    }
    status
}

fn has_succeeded(container: &ReportedContainerStatus) -> bool {
    matches!(&container.state, ReportedContainerState::Terminated(ended) if ended.code == 0)
}

fn is_pod_initialized(view: &PodView) -> bool {
    view.inits.iter().all(has_succeeded)
}

/// Builds `initContainerStatuses`. `ready` is true once the init container has succeeded. `started` is always false.
fn build_init_container_statuses(pod: &Value, view: &PodView) -> Value {
    let mut statuses = container_statuses(pod.items("/spec/initContainers"), &view.inits);
    for (status, container) in statuses.iter_mut().zip(&view.inits) {
        status["ready"] = has_succeeded(container).into();
        status["started"] = false.into();
        if status["state"]["waiting"]["reason"] == "ContainerCreating" {
            status["state"] = json!({"waiting": {"reason": "PodInitializing"}});
        }
    }
    statuses.into()
}

fn pod_phase(pod: &Value, view: &PodView) -> &'static str {
    if !is_pod_initialized(view) {
        let failed = |it: &ReportedContainerStatus| matches!(&it.state, ReportedContainerState::Terminated(end) if end.code != 0);
        let is_final = pod["spec"]["restartPolicy"] == "Never";
        return if is_final && view.inits.iter().any(failed) { "Failed" } else { "Pending" };
    }
    let (mut waiting, mut running, mut stopped, mut succeeded) = (0, 0, 0, 0);
    for container in &view.containers {
        match (&container.state, &container.last) {
            (ReportedContainerState::Running { .. }, _) => running += 1,
            (ReportedContainerState::Terminated(ended), _) => {
                stopped += 1;
                succeeded += usize::from(ended.code == 0);
            }
            (ReportedContainerState::Waiting { .. }, Some(_)) => stopped += 1,
            (ReportedContainerState::Waiting { .. }, None) => waiting += 1,
        }
    }
    let all_succeeded = stopped == succeeded;
    let policy = pod["spec"]["restartPolicy"].as_str().unwrap_or("Always");
    match policy {
        _ if waiting > 0 => "Pending",
        _ if running > 0 => "Running",
        _ if stopped == 0 => "Pending",
        _ if view.terminal && all_succeeded => "Succeeded",
        _ if view.terminal => "Failed",
        "Always" => "Running",
        _ if all_succeeded => "Succeeded",
        "Never" => "Failed",
        _ => "Running",
    }
}

fn pod_conditions(pod: &Value, view: &PodView, phase: &str, now: Timestamp) -> Vec<Value> {
    let generation = &pod["metadata"]["generation"];
    let mut conditions = pod.items("/status/conditions").to_vec();
    let mut put = |kind: &str, holds: bool, reason: &str, message: &str| {
        let status = if holds { "True" } else { "False" };
        let mut condition = json!({"type": kind, "status": status});
        if !generation.is_null() {
            condition["observedGeneration"] = generation.clone();
        }
        for (field, text) in [("reason", reason), ("message", message)] {
            if !text.is_empty() {
                condition[field] = text.into();
            }
        }
        set_condition(&mut conditions, condition, now);
    };
    put("PodReadyToStartContainers", view.sandbox, "", "");
    let completed = if phase == "Succeeded" { "PodCompleted" } else { "" };
    let pending = pod.items("/spec/initContainers").iter().zip(&view.inits);
    let pending = pending.filter(|(_, it)| !has_succeeded(it));
    let pending: Vec<&str> = pending.map(|(spec, _)| spec.text("/name")).collect();
    if pending.is_empty() {
        put("Initialized", true, completed, "");
    } else {
        let message = format!("containers with incomplete status: [{}]", pending.join(" "));
        put("Initialized", false, "ContainersNotInitialized", &message);
    }
    let (ready, reason, message) = containers_readiness(pod, view, phase);
    let unmet = unmet_readiness_gates_message(pod);
    if ready && !unmet.is_empty() {
        put("Ready", false, "ReadinessGatesNotReady", &unmet);
    } else {
        put("Ready", ready, reason, &message);
    }
    put("ContainersReady", ready, reason, &message);
    put("PodScheduled", true, "", "");
    conditions
}

/// Returns whether all containers are ready, with the reason and message for the pod's conditions.
fn containers_readiness(pod: &Value, view: &PodView, phase: &str) -> (bool, &'static str, String) {
    match phase {
        "Succeeded" => return (false, "PodCompleted", String::new()),
        "Failed" => return (false, "PodFailed", String::new()),
        _ => {}
    }
    let containers = pod.items("/spec/containers").iter().zip(&view.containers);
    let unready = containers.filter(|(_, container)| !container.ready);
    let unready: Vec<&str> = unready.map(|(spec, _)| spec.text("/name")).collect();
    if unready.is_empty() {
        return (true, "", String::new());
    }
    let message = format!("containers with unready status: [{}]", unready.join(" "));
    (false, "ContainersNotReady", message)
}

/// Returns a message that lists the pod's unmet readiness gates, or an empty string if all are met.
fn unmet_readiness_gates_message(pod: &Value) -> String {
    let gates = pod.items("/spec/readinessGates").iter();
    let unmet = gates.filter_map(|gate| {
        let gate = gate.text("/conditionType");
        match pod.condition(gate).map(|it| it.text("/status")) {
            None => Some(format!(
                "corresponding condition of pod readiness gate {gate:?} does not exist."
            )),
            Some("True") => None,
            Some(status) => Some(format!(
                "the status of pod readiness gate {gate:?} is not \"True\", but {status}"
            )),
        }
    });
    unmet.collect::<Vec<_>>().join(", ")
}

fn container_statuses(containers: &[Value], views: &[ReportedContainerStatus]) -> Vec<Value> {
    containers.iter().zip(views).map(|(spec, view)| container_status(spec, view)).collect()
}

/// Returns the pod's QoS class, derived from its containers' requests and limits unless already set.
fn qos_class(pod: &Value) -> Value {
    pod["status"]["qosClass"].as_str().unwrap_or_else(|| pod_qos_class(&pod["spec"])).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        kubelet::container_status::{ContainerExit, TerminationCause},
        runtime::ContainerId,
    };

    fn timestamp_at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn pod(policy: &str) -> Value {
        json!({
            "metadata": {"name": "demo-0", "generation": 1},
            "spec": {
                "restartPolicy": policy,
                "containers": [{"name": "etcd", "image": "etcd:v3.5.21"}],
            },
        })
    }

    fn exit_with_code(code: i32) -> ContainerExit {
        ContainerExit {
            id: ContainerId(1),
            code,
            cause: TerminationCause::Exited,
            message: String::new(),
            started: timestamp_at(1),
            finished: timestamp_at(2),
        }
    }

    fn view(state: ReportedContainerState, last: Option<ContainerExit>) -> PodView {
        let ready = matches!(state, ReportedContainerState::Running { .. });
        let container = ReportedContainerStatus { state, last, restarts: 0, ready, started: ready };
        PodView {
            inits: Vec::new(),
            containers: vec![container],
            ip: Some("10.0.0.7".to_owned()),
            sandbox: true,
            host_ip: "10.9.0.1".to_owned(),
            start: timestamp_at(0),
            terminal: false,
        }
    }

    fn running() -> ReportedContainerState {
        ReportedContainerState::Running { id: ContainerId(1), since: timestamp_at(1) }
    }

    fn waiting(reason: &str) -> ReportedContainerState {
        ReportedContainerState::Waiting { reason: reason.to_owned(), message: String::new() }
    }

    fn phase_of(policy: &str, view: &PodView) -> String {
        pod_status(&pod(policy), view, timestamp_at(9)).text("/phase").to_owned()
    }

    #[test]
    fn the_phase_follows_containers_and_restart_policy() {
        assert_eq!(phase_of("Always", &view(waiting("ContainerCreating"), None)), "Pending");
        assert_eq!(phase_of("Always", &view(running(), None)), "Running");
        let crashing = view(waiting("CrashLoopBackOff"), Some(exit_with_code(1)));
        assert_eq!(phase_of("Always", &crashing), "Running");
        for (policy, code, phase) in [
            ("Always", 0, "Running"),
            ("Always", 1, "Running"),
            ("OnFailure", 0, "Succeeded"),
            ("OnFailure", 1, "Running"),
            ("Never", 0, "Succeeded"),
            ("Never", 1, "Failed"),
        ] {
            let view = view(ReportedContainerState::Terminated(exit_with_code(code)), None);
            assert_eq!(phase_of(policy, &view), phase, "{policy} {code}");
        }
    }

    #[test]
    fn exit_codes_determine_the_phase_of_a_stopped_pod() {
        for (code, phase) in [(0, "Succeeded"), (137, "Failed")] {
            let mut view = view(ReportedContainerState::Terminated(exit_with_code(code)), None);
            view.terminal = true;
            assert_eq!(phase_of("Always", &view), phase);
        }
    }

    #[test]
    fn a_pod_waits_for_its_init_containers_and_fails_with_them() {
        let with = |policy: &str, state: ReportedContainerState| {
            let mut pod = pod(policy);
            pod["spec"]["initContainers"] = json!([{"name": "fetch", "image": "x"}]);
            let mut view = view(waiting("ContainerCreating"), None);
            view.inits = vec![ReportedContainerStatus { state, ..view.containers[0].clone() }];
            pod_status(&pod, &view, timestamp_at(9))
        };
        let failed = with("Never", ReportedContainerState::Terminated(exit_with_code(1)));
        assert_eq!(failed["phase"], "Failed");
        let pending = with("Always", ReportedContainerState::Terminated(exit_with_code(1)));
        assert_eq!(pending["phase"], "Pending");
        let reason = &pending["containerStatuses"][0]["state"]["waiting"]["reason"];
        assert_eq!(reason, "PodInitializing");
        let done = with("Never", ReportedContainerState::Terminated(exit_with_code(0)));
        assert_eq!(done["initContainerStatuses"][0]["ready"], true);
    }

    #[test]
    fn a_terminal_phase_never_changes() {
        let mut pod = pod("Always");
        pod["status"] = json!({"phase": "Failed", "reason": "Evicted", "message": "full"});
        let status = pod_status(&pod, &view(running(), None), timestamp_at(9));
        assert_eq!(status["phase"], "Failed");
        assert_eq!(status["reason"], "Evicted");
    }

    #[test]
    fn conditions_name_unready_containers_and_preserve_custom_conditions() {
        let mut pod = pod("Always");
        pod["status"] = json!({"conditions": [{"type": "example.com/gate", "status": "True"}]});
        let status = pod_status(&pod, &view(waiting("ContainerCreating"), None), timestamp_at(9));
        let of = |kind: &str| {
            let all = status.items("/conditions");
            all.iter().find(|entry| entry["type"] == kind).unwrap().clone()
        };
        assert_eq!(of("example.com/gate")["status"], "True");
        assert_eq!(of("Ready")["reason"], "ContainersNotReady");
        assert_eq!(of("Ready")["message"], "containers with unready status: [etcd]");
        assert_eq!(of("PodReadyToStartContainers")["status"], "True");
        assert_eq!(of("Initialized")["status"], "True");
    }

    #[test]
    fn a_pod_waits_for_its_readiness_gates() {
        let mut pod = pod("Always");
        pod["spec"]["readinessGates"] = json!([{"conditionType": "example.com/gate"}]);
        let ready = |pod: &Value| {
            let status = pod_status(pod, &view(running(), None), timestamp_at(9));
            let all = status.items("/conditions");
            all.iter().find(|it| it["type"] == "Ready").unwrap().clone()
        };
        assert_eq!(ready(&pod)["reason"], "ReadinessGatesNotReady");
        assert_eq!(
            ready(&pod)["message"],
            "corresponding condition of pod readiness gate \"example.com/gate\" does not exist."
        );
        pod["status"] = json!({"conditions": [{"type": "example.com/gate", "status": "True"}]});
        assert_eq!(ready(&pod)["status"], "True");
    }

    #[test]
    fn the_quality_of_service_follows_requests_and_limits() {
        let with = |resources: Value| {
            let mut pod = pod("Always");
            pod["spec"]["containers"][0]["resources"] = resources;
            qos_class(&pod)
        };
        assert_eq!(with(json!({})), "BestEffort");
        assert_eq!(with(json!({"requests": {"cpu": "1"}})), "Burstable");
        let both = json!({"cpu": "1", "memory": "1Gi"});
        assert_eq!(with(json!({"limits": both})), "Guaranteed");
        assert_eq!(with(json!({"limits": both, "requests": both})), "Guaranteed");
    }
}
