//! Diagnoses a failed restore from an existing etcd data directory, which an etcd sidecar in the restore pod reads.
//!
//! The kubelet restarts a failed sidecar, so the failure never shows in the pod's phase.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, PodStatus};
use serde_json::Value;

use super::{is_running, terminated_state};
use crate::{
    etcd::exit_cause::ExitCause,
    resources::{backup::agent_pod::AGENT_CONTAINER, pod::ETCD_CONTAINER},
};

/// After more restarts than this, the restore pod's etcd sidecar is reported as failing, even while it is running.
const MAX_SIDECAR_RESTARTS: i32 = 2;

/// Log fragments that show that etcd 3.6 rejected a data directory because it contains v2 API keys.
const V2_KEY_LOG_PATTERNS: [&str; 2] = [
    // Keys in the WAL. This is a stack frame, because the termination message is too short to include the error itself.
    "etcdserver.v2ToV3Request",
    // Keys in a Raft snapshot.
    "custom content in v2store",
];

/// Returns the error of the restore pod's etcd sidecar, if it cannot read the data directory that is being imported.
/// Returns `None` while the sidecar may still succeed, and once the pod's agent container has finished.
pub(super) fn data_dir_read_error(status: &PodStatus) -> Option<String> {
    let container =
        |name: &str| status.init_container_statuses.iter().flatten().find(|it| it.name == name);
    let reader = container(ETCD_CONTAINER)?;
    let may_succeed = is_running(reader) && reader.restart_count <= MAX_SIDECAR_RESTARTS;
    if may_succeed || container(AGENT_CONTAINER).and_then(terminated_state).is_some() {
        return None;
    }
    let exit =
        terminated_state(reader).or_else(|| reader.last_state.as_ref()?.terminated.as_ref())?;
    Some(format!("etcd cannot read the data dir: {}", describe_exit(exit)))
}

fn describe_exit(exit: &ContainerStateTerminated) -> String {
    let log = exit.message.as_deref().unwrap_or_default();
    if exit.reason.as_deref() == Some("OOMKilled") {
        return "etcd ran out of memory. Raise spec.resources.limits.memory".to_owned();
    }
    if V2_KEY_LOG_PATTERNS.iter().any(|it| log.contains(it)) {
        return "the data contains v2 API keys, which etcd 3.6 and later reject. Set spec.version \
            to a 3.5 release"
            .to_owned();
    }
    let known = ExitCause::from_message(log).map(ExitCause::describe_for_setup_pod);
    known.or_else(|| log.lines().find_map(parse_fatal_log_message)).unwrap_or_else(|| {
        let code = exit.exit_code;
        format!(
            "etcd exited with code {code}. See the log of the container {ETCD_CONTAINER} in \
            the restore pod"
        )
    })
}

/// The message of a Go panic, or of a fatal line of etcd's JSON log.
fn parse_fatal_log_message(line: &str) -> Option<String> {
    if line.starts_with("panic: ") {
        return Some(line.to_owned());
    }
    let entry: Value = serde_json::from_str(line).ok()?;
    let message =
        entry["msg"].as_str().filter(|_| entry["level"] == "fatal" || entry["level"] == "panic")?;
    let error = entry["error"].as_str();
    Some(error.map_or_else(|| message.to_owned(), |why| format!("{message}: {why}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read_error_for(state: &Value, last_state: &Value, agent: &Value) -> Option<String> {
        let container = |name: &str, state: &Value, last_state: &Value| {
            json!({
                "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0,
                "state": state, "lastState": last_state,
            })
        };
        let all = [container("etcd", state, last_state), container("agent", agent, &json!({}))];
        let status = serde_json::from_value(json!({"initContainerStatuses": all}));
        data_dir_read_error(&status.expect("a status"))
    }

    fn terminated_with_log(log: &str) -> Value {
        json!({"terminated": {"exitCode": 2, "message": log}})
    }

    #[test]
    fn the_first_exit_is_reported_with_its_cause() {
        let downgrade = r#"{"level":"fatal","msg":"invalid downgrade; server version is lower than determined cluster version"}"#;
        let v2 =
            "go.etcd.io/etcd/server/v3/etcdserver.v2ToV3Request(_, _)\n\tapply_v2.go:31 +0x252";
        let no_wal = r#"{"level":"fatal","msg":"failed to open WAL","error":"EOF"}"#;
        for (log, cause) in [
            (downgrade, "holds data of such a release. To fix this, set spec.version"),
            (v2, "v2 API keys"),
            ("panic: removed all voters\n\ngoroutine 1 [running]:", "panic: removed all voters"),
            (no_wal, "failed to open WAL: EOF"),
            ("\tschedule.go:101 +0x16f", "exited with code 2"),
        ] {
            let (exited, running) = (terminated_with_log(log), json!({"running": {}}));
            let message = read_error_for(&exited, &json!({}), &running).expect(cause);
            assert!(message.contains(cause), "{message}");
        }
    }

    #[test]
    fn an_exit_is_not_reported_during_the_next_attempt_or_after_the_snapshot() {
        let (running, waiting) = (json!({"running": {}}), json!({"waiting": {}}));
        assert!(read_error_for(&waiting, &terminated_with_log(""), &running).is_some());
        assert_eq!(read_error_for(&running, &terminated_with_log(""), &running), None);
        let done = json!({"terminated": {"exitCode": 0}});
        assert_eq!(read_error_for(&terminated_with_log(""), &json!({}), &done), None);
    }
}
