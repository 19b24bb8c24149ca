//! Derives the state of agent pods, which run backups and restores and are not etcd members.
//!
//! Invariants: a pod that Kubernetes terminated counts as failed, whatever its containers report. For any other pod,
//! only the operator's own containers decide the state: a service mesh sidecar may run forever, or fail after the work
//! is done.

mod reader;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod, PodStatus};
use kube::ResourceExt;

use self::reader::data_dir_read_error;
use crate::{
    observe::views,
    resources::backup::{
        agent_pod::{AGENT_CONTAINER, DATA_DIR_COPY_CONTAINER, ETCDUTL_PATH, RESTORE_CONTAINER},
        image_check::IMAGE_CHECK_CONTAINER_NAME,
    },
};

/// Message for an etcd image that cannot restore backups because it lacks `etcdutl`.
pub(crate) const NO_ETCDUTL_MESSAGE: &str =
    "the image of the members has no etcdutl, which is needed to restore a backup";

/// The observed state of a run-to-completion agent pod, such as a backup or restore pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentPod {
    pub name: String,
    pub uid: String,
    /// The pod's `resourceVersion`.
    pub revision: String,
    pub created: Option<Timestamp>,
    pub terminating: bool,
    /// The pod's `deletionTimestamp`: the time by which the kubelet should have stopped it.
    pub gone_by: Option<Timestamp>,
    pub node: Option<String>,
    pub state: AgentState,
}

/// How long a pod may take to start its first container before it counts as stuck.
const FIRST_CONTAINER_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

impl AgentPod {
    /// Marks the pod as stuck if no container has started in time. This covers causes that the pod's status does not
    /// show: the kubelet reports a volume that it cannot attach or mount only in events.
    pub(crate) fn mark_stuck_if_not_started_in_time(&mut self, pod: &Pod, now: Timestamp) {
        let mut containers = pod.status.iter().flat_map(container_statuses);
        let has_started = containers.any(|it| is_running(it) || terminated_state(it).is_some());
        let is_late =
            self.created.is_some_and(|it| now.duration_since(it) >= FIRST_CONTAINER_START_TIMEOUT);
        if let AgentState::Running { trouble: trouble @ None } = &mut self.state
            && is_late
            && !has_started
        {
            *trouble = Some(format!(
                "no container of pod {} has started. Check the pod's events for a volume or Secret \
                 that cannot be mounted, or for a slow image pull",
                self.name
            ));
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgentState {
    /// The pod is pending or running. `trouble` says why it is blocked, if it is.
    Running { trouble: Option<String> },
    /// The agent completed successfully, with this termination message.
    Succeeded { message: String },
    /// The agent failed, or Kubernetes terminated the pod.
    Failed {
        /// The agent's termination message, or Kubernetes' reason for terminating the pod.
        message: String,
        /// When the last of the operator's containers terminated. If none ran, when the pod was created.
        finished: Option<Timestamp>,
    },
}

#[must_use]
pub(crate) fn agent_pod_view(pod: &Pod) -> AgentPod {
    let created = pod.creation_timestamp().map(|it| it.0);
    let state = pod.status.as_ref().map(|it| agent_state(it, created));
    AgentPod {
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        revision: pod.resource_version().unwrap_or_default(),
        created,
        terminating: pod.metadata.deletion_timestamp.is_some(),
        gone_by: pod.metadata.deletion_timestamp.as_ref().map(|it| it.0),
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        state: state.unwrap_or(AgentState::Running { trouble: None }),
    }
}

fn agent_state(status: &PodStatus, created: Option<Timestamp>) -> AgentState {
    let phase = status.phase.as_deref();
    let main = status.container_statuses.iter().flatten();
    let mut main = main.filter(|it| is_operator_defined_container(it)).filter_map(terminated_state);
    let is_done = main.any(|it| it.exit_code == 0);
    let mut own = container_statuses(status).filter(|it| is_operator_defined_container(it));
    let has_failed = own.any(|it| terminated_state(it).is_some_and(|it| it.exit_code != 0));
    let from_outside = phase == Some("Failed") && status.reason.is_some();
    if phase == Some("Succeeded") || is_done && !from_outside {
        AgentState::Succeeded { message: agent_termination_message(status) }
    } else if phase == Some("Failed") || has_failed {
        // The delay before the next attempt counts from this time, also if the kubelet has rejected the pod.
        let finished = finish_time(status).or(created);
        AgentState::Failed { message: pod_failure_message(status), finished }
    } else {
        AgentState::Running { trouble: why_pod_is_stuck(status) }
    }
}

/// Returns all container statuses in execution order, init containers first.
fn container_statuses(status: &PodStatus) -> impl DoubleEndedIterator<Item = &ContainerStatus> {
    let first = status.init_container_statuses.iter().flatten();
    first.chain(status.container_statuses.iter().flatten())
}

fn is_operator_defined_container(container: &ContainerStatus) -> bool {
    [DATA_DIR_COPY_CONTAINER, AGENT_CONTAINER, RESTORE_CONTAINER, IMAGE_CHECK_CONTAINER_NAME]
        .contains(&container.name.as_str())
        || container.name == crate::resources::wal_commit::COMMIT_WAL_CONTAINER
}

fn is_running(container: &ContainerStatus) -> bool {
    container.state.as_ref().is_some_and(|it| it.running.is_some())
}

fn terminated_state(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.as_ref()?.terminated.as_ref()
}

/// Whether the pod's `agent` container, which takes the backup, is running. If so, it may be reading a snapshot.
/// A terminating pod does not count, because on a failed node it is reported as running indefinitely.
pub(in crate::observe) fn is_agent_running(pod: &Pod) -> bool {
    let mut all = pod.status.iter().flat_map(container_statuses);
    pod.metadata.deletion_timestamp.is_none()
        && all.any(|it| it.name == AGENT_CONTAINER && is_running(it))
}

/// Returns the creation time of `pod` if the scheduler finds no node for it.
pub(super) fn unschedulable_since(pod: &Pod) -> Option<Timestamp> {
    views::unschedulable_message(pod.status.as_ref()?)?;
    pod.creation_timestamp().filter(|_| pod.metadata.deletion_timestamp.is_none()).map(|it| it.0)
}

fn agent_termination_message(status: &PodStatus) -> String {
    let own = container_statuses(status).filter(|it| it.name == AGENT_CONTAINER);
    let mut text = own.filter_map(|it| terminated_state(it)?.message.clone());
    text.find(|it| !it.is_empty()).unwrap_or_default()
}

/// Explains why the pod failed. Uses the first of these that exists: the reason in the pod's status, such as an
/// eviction or a deadline; the error of one of the operator's containers; the error of any other container.
fn pod_failure_message(status: &PodStatus) -> String {
    let by_kubernetes = status.reason.as_ref().map(|reason| {
        let message = status.message.clone().unwrap_or_default();
        format!("{reason}: {message}")
    });
    let (own, others): (Vec<_>, Vec<_>) =
        container_statuses(status).partition(|it| is_operator_defined_container(it));
    let mut by_itself = own.into_iter().chain(others).filter_map(container_failure_message);
    by_kubernetes
        .or_else(|| by_itself.next())
        .unwrap_or_else(|| "the pod has failed without reporting a reason".to_owned())
}

fn container_failure_message(container: &ContainerStatus) -> Option<String> {
    let ended = terminated_state(container).filter(|it| it.exit_code != 0)?;
    let message = ended.message.as_deref().unwrap_or_default().trim();
    Some(match message {
        "" => format!(
            "container {} ended with exit code {} ({})",
            container.name,
            ended.exit_code,
            ended.reason.as_deref().unwrap_or("no reason given")
        ),
        message => add_hint_if_etcdutl_is_missing(message.to_owned()),
    })
}

/// Whether a message quotes the container runtime's error for an image without etcdutl. Each runtime words it
/// differently.
pub(crate) fn is_missing_etcdutl_error(message: &str) -> bool {
    message.contains(ETCDUTL_PATH)
        && ["no such file", "not found"].iter().any(|it| message.contains(it))
}

fn add_hint_if_etcdutl_is_missing(message: String) -> String {
    if is_missing_etcdutl_error(&message) {
        return format!(
            "{NO_ETCDUTL_MESSAGE}. Set spec.image to an image that includes etcdutl, such as the \
             official etcd image. Container error: {message}"
        );
    }
    message
}

fn finish_time(status: &PodStatus) -> Option<Timestamp> {
    let own = container_statuses(status).filter(|it| is_operator_defined_container(it));
    let times = own.filter_map(|it| Some(terminated_state(it)?.finished_at.as_ref()?.0));
    times.max()
}

/// Returns why a backup or restore pod is stuck, for example because it is unschedulable or a container cannot start.
/// Returns `None` if the pod is starting or running normally.
fn why_pod_is_stuck(status: &PodStatus) -> Option<String> {
    if let Some(why) = data_dir_read_error(status) {
        return Some(why);
    }
    if container_statuses(status).any(|it| is_operator_defined_container(it) && is_running(it)) {
        return None;
    }
    let waiting = container_statuses(status)
        .filter_map(|it| views::describe_why_container_waits(it.state.as_ref()?));
    let normal = ["ContainerCreating", "PodInitializing"];
    let mut waiting = waiting.filter(|it| !normal.contains(&it.as_str()));
    views::unschedulable_message(status)
        .or_else(|| waiting.next().map(add_hint_if_etcdutl_is_missing))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn state_from_json(status: Value) -> AgentState {
        let pod = json!({"metadata": {"name": "a"}, "spec": {"containers": []}, "status": status});
        agent_pod_view(&serde_json::from_value(pod).expect("a pod")).state
    }

    #[test]
    fn a_pod_counts_as_stuck_only_if_no_container_has_started_in_time() {
        let is_stuck = |state: Value, age| {
            let created = Timestamp::UNIX_EPOCH;
            let status = json!({"initContainerStatuses": [container(AGENT_CONTAINER, state)]});
            let pod = json!({"metadata": {"creationTimestamp": created}, "status": status});
            let pod = serde_json::from_value(pod).expect("a pod");
            let mut view = agent_pod_view(&pod);
            view.mark_stuck_if_not_started_in_time(&pod, created + age);
            matches!(view.state, AgentState::Running { trouble: Some(_) })
        };
        let waiting = json!({"waiting": {"reason": "PodInitializing"}});
        assert!(is_stuck(waiting.clone(), FIRST_CONTAINER_START_TIMEOUT));
        assert!(!is_stuck(waiting, FIRST_CONTAINER_START_TIMEOUT / 2));
        assert!(!is_stuck(json!({"running": {}}), FIRST_CONTAINER_START_TIMEOUT));
    }

    #[test]
    fn a_pod_that_the_kubelet_rejected_has_a_time_of_failure() {
        let created = Timestamp::UNIX_EPOCH;
        let status = json!({"phase": "Failed", "reason": "Evicted", "message": "DiskPressure"});
        let pod = json!({"metadata": {"creationTimestamp": created}, "status": status});
        let state = agent_pod_view(&serde_json::from_value(pod).expect("a pod")).state;
        assert!(matches!(state, AgentState::Failed { finished, .. } if finished == Some(created)));
    }

    fn container(name: &str, state: Value) -> Value {
        json!({
            "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0,
            "state": state,
        })
    }

    #[test]
    fn mesh_sidecar_does_not_affect_the_agent_state() {
        let ended = |code: i32, message: &str| json!({"terminated": {"exitCode": code, "message": message}});
        let runs = json!({"running": {}});
        let with = |phase: &str, own: Value, proxy: Value| {
            let all = [container("istio-proxy", proxy), container("agent", own)];
            state_from_json(json!({"phase": phase, "containerStatuses": all}))
        };
        let done = AgentState::Succeeded { message: "{}".to_owned() };
        let failed = AgentState::Failed { message: "no bucket".to_owned(), finished: None };
        let works = AgentState::Running { trouble: None };
        assert_eq!(with("Running", ended(0, "{}"), runs.clone()), done);
        assert_eq!(with("Failed", ended(0, "{}"), ended(137, "")), done);
        assert_eq!(with("Running", ended(1, "no bucket"), runs.clone()), failed);
        assert_eq!(with("Failed", ended(1, "no bucket"), ended(2, "x")), failed);
        assert_eq!(with("Running", runs, ended(0, "")), works);
        // A restore pod has two of the operator's containers, and the second does the work.
        let fetched = json!({
            "phase": "Running", "initContainerStatuses": [container("agent", ended(0, "{}"))],
            "containerStatuses": [container("restore", json!({"running": {}}))],
        });
        assert_eq!(state_from_json(fetched), works);
    }

    #[test]
    fn missing_etcdutl_is_reported_as_the_cause() {
        let text = "exec: \"/usr/local/bin/etcdutl\": stat /usr/local/bin/etcdutl: no such file or directory";
        let exit = json!({"exitCode": 128, "reason": "StartError", "message": text});
        let ended = container("restore", json!({"terminated": exit}));
        let state = state_from_json(json!({"phase": "Failed", "containerStatuses": [ended]}));
        let AgentState::Failed { message, .. } = state else {
            panic!("expected the pod to have failed")
        };
        assert!(message.starts_with(NO_ETCDUTL_MESSAGE), "{message}");
    }

    #[test]
    fn agent_state_reports_failure_or_blocked_reason() {
        let ended = |code: i32, message: &str| {
            let exit = json!({"exitCode": code, "message": message, "reason": "Error"});
            json!([container("agent", json!({"terminated": exit}))])
        };
        let failed = |status: Value| match state_from_json(status) {
            AgentState::Failed { message, .. } => message,
            other => panic!("{other:?}"),
        };
        let done = json!({"phase": "Succeeded", "containerStatuses": ended(0, "{}")});
        assert_eq!(state_from_json(done), AgentState::Succeeded { message: "{}".to_owned() });
        let status = json!({"phase": "Failed", "initContainerStatuses": ended(1, "no bucket\n")});
        assert_eq!(failed(status), "no bucket");
        let status = json!({"phase": "Failed", "containerStatuses": ended(137, "")});
        assert_eq!(failed(status), "container agent ended with exit code 137 (Error)");
        let status = json!({"phase": "Failed", "reason": "Evicted", "message": "full"});
        assert_eq!(failed(status), "Evicted: full");
        let waiting = |reason: &str| {
            let state = json!({"waiting": {"reason": reason}});
            json!({"phase": "Pending", "containerStatuses": [container("agent", state)]})
        };
        let trouble =
            |trouble: Option<&str>| AgentState::Running { trouble: trouble.map(str::to_owned) };
        assert_eq!(state_from_json(waiting("PodInitializing")), trouble(None));
        assert_eq!(state_from_json(waiting("ErrImagePull")), trouble(Some("ErrImagePull")));
    }
}
