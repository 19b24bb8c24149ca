//! The table columns of `kubectl get pods`.
//!
//! Invariants: the status of a pod that is being deleted is `Terminating`, or `Unknown` if its reason is `NodeLost`.

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    api::{
        kind_definition::TableColumn,
        kinds::array_items,
        table_cells::{age, non_empty_str_or},
    },
    object::Meta,
};

pub(super) const COLUMNS: &[TableColumn] = &[
    ("Name", 0),
    ("Ready", 0),
    ("Status", 0),
    ("Restarts", 0),
    ("Age", 0),
    ("IP", 1),
    ("Node", 1),
    ("Nominated Node", 1),
    ("Readiness Gates", 1),
];

pub(super) fn table_cells(now: Timestamp, pod: &Value) -> Vec<Value> {
    let (spec, status) = (&pod["spec"], &pod["status"]);
    let total = array_items(&spec["containers"]).count();
    let is_ready = |it: &&Value| it["ready"] == true && it["state"]["running"].is_object();
    let ready = array_items(&status["containerStatuses"]).filter(is_ready).count();
    vec![
        pod.name().into(),
        format!("{ready}/{total}").into(),
        status_text(pod).into(),
        format_restarts(now, status).into(),
        age::age_cell(now, pod),
        non_empty_str_or(&status["podIP"], "<none>").into(),
        non_empty_str_or(&spec["nodeName"], "<none>").into(),
        non_empty_str_or(&status["nominatedNodeName"], "<none>").into(),
        format_readiness_gates(pod).into(),
    ]
}

fn status_text(pod: &Value) -> String {
    let status = &pod["status"];
    if pod.is_terminating() {
        let lost = status["reason"] == "NodeLost";
        return if lost { "Unknown" } else { "Terminating" }.to_owned();
    }
    if let Some(reason) = status_text_for_init_containers(pod) {
        return reason;
    }
    let phase = non_empty_str_or(&status["reason"], non_empty_str_or(&status["phase"], "Unknown"));
    let mut reason = phase.to_owned();
    let mut running = false;
    for container in status.items("/containerStatuses").iter().rev() {
        let state = &container["state"];
        if let Some(waiting) = state["waiting"]["reason"].as_str().filter(|r| !r.is_empty()) {
            waiting.clone_into(&mut reason);
        } else if state["terminated"].is_object() {
            reason = termination_reason(&state["terminated"]);
        } else if container["ready"] == true && state["running"].is_object() {
            running = true;
        }
    }
    let conditions = || array_items(&status["conditions"]);
    if conditions().any(|it| it["type"] == "PodScheduled" && it["reason"] == "SchedulingGated") {
        return "SchedulingGated".to_owned();
    }
    if reason == "Completed" && running {
        let ready = conditions().any(|it| it["type"] == "Ready" && it["status"] == "True");
        return if ready { "Running" } else { "NotReady" }.to_owned();
    }
    reason
}

/// Returns the `Init:...` status text, or `None` if all init containers have succeeded.
fn status_text_for_init_containers(pod: &Value) -> Option<String> {
    let total = array_items(&pod["spec"]["initContainers"]).count();
    for (index, container) in array_items(&pod["status"]["initContainerStatuses"]).enumerate() {
        let state = &container["state"];
        if state["terminated"].is_object() {
            if state["terminated"]["exitCode"] == 0 {
                continue;
            }
            return Some(format!("Init:{}", termination_reason(&state["terminated"])));
        }
        let waiting = state["waiting"]["reason"].as_str().unwrap_or_default();
        return Some(if waiting.is_empty() || waiting == "PodInitializing" {
            format!("Init:{index}/{total}")
        } else {
            format!("Init:{waiting}")
        });
    }
    None
}

fn termination_reason(terminated: &Value) -> String {
    let reason = non_empty_str_or(&terminated["reason"], "");
    let signal = terminated["signal"].as_i64().unwrap_or(0);
    match (reason, signal) {
        ("", 0) => format!("ExitCode:{}", terminated["exitCode"]),
        ("", signal) => format!("Signal:{signal}"),
        (reason, _) => reason.to_owned(),
    }
}

fn format_restarts(now: Timestamp, status: &Value) -> String {
    let containers = || array_items(&status["containerStatuses"]);
    let count: i64 = containers().filter_map(|it| it["restartCount"].as_i64()).sum();
    let ends = containers().filter_map(|it| it["lastState"]["terminated"]["finishedAt"].as_str());
    match ends.max() {
        Some(last) if count > 0 => format!("{count} ({} ago)", age::format_age_since(now, last)),
        _ => count.to_string(),
    }
}

fn format_readiness_gates(pod: &Value) -> String {
    let gates: Vec<&Value> = array_items(&pod["spec"]["readinessGates"]).collect();
    if gates.is_empty() {
        return "<none>".to_owned();
    }
    let conditions = pod.items("/status/conditions");
    let is_true =
        |kind: &Value| conditions.iter().any(|it| it["type"] == *kind && it["status"] == "True");
    let open = gates.iter().filter(|gate| is_true(&gate["conditionType"])).count();
    format!("{open}/{}", gates.len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn row(mut pod: Value) -> Vec<Value> {
        pod["metadata"]["name"] = "demo-0".into();
        pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
        pod["spec"]["containers"] = json!([{"name": "etcd"}]);
        table_cells("2026-01-01T00:05:00Z".parse().unwrap(), &pod)[1..5].to_vec()
    }

    #[test]
    fn pod_row_matches_kubectl_output() {
        let running = json!({"ready": true, "restartCount": 0, "state": {"running": {}}});
        let crashed = json!({
            "ready": false, "restartCount": 3,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"finishedAt": "2026-01-01T00:04:00Z"}},
        });
        let status =
            |container: &Value| json!({"phase": "Running", "containerStatuses": [container]});
        let deleted = json!({"deletionTimestamp": "2026-01-01T00:05:00Z"});
        let terminating = json!({"metadata": deleted, "status": status(&running)});
        for (pod, expected) in [
            (json!({"status": status(&running)}), ["1/1", "Running", "0", "5m"]),
            (json!({"status": status(&crashed)}), ["0/1", "CrashLoopBackOff", "3 (60s ago)", "5m"]),
            (json!({"status": {"phase": "Pending"}}), ["0/1", "Pending", "0", "5m"]),
            (terminating, ["1/1", "Terminating", "0", "5m"]),
        ] {
            assert_eq!(row(pod), expected);
        }
    }
}
