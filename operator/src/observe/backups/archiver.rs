//! Observes the log archiver, the pod that streams every etcd write to the backup store.
//!
//! Invariants: the archiver is considered to be working only if its container is ready and its pod is not being
//! deleted. Its own report can overrule that, but cannot replace it.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use kube::ResourceExt;

use super::agents::unschedulable_since;
use crate::{
    agent::protocol::{EXIT_CODE_NEEDS_FULL_BACKUP, EXIT_NEEDS_NEW_POD},
    api::{BACKED_UP, ContinuousStatus, EtcdClusterStatus},
    observe::views::unschedulable_message,
    resources::backup::{agent_pod::AGENT_CONTAINER, archiver_pod::ARCHIVER_POD_HASH_ANNOTATION},
};

/// The shortest time in which a log archiver container can start, become ready and become unready again. If the pod's
/// readiness last changed at least this long after the container started, the container must have been ready.
const MIN_ARCHIVER_READY_PERIOD: SignedDuration = SignedDuration::from_secs(15);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogArchiverPodView {
    pub uid: String,
    /// The pod's `deletionTimestamp`: the time by which the kubelet should have stopped it. On an unreachable node, the
    /// pod outlives this time and may still be reported as ready.
    pub gone_by: Option<Timestamp>,
    /// Hash of the configuration that the running pod was created with, used to detect an outdated pod.
    pub made_from: Option<String>,
    /// When the log archiver stopped copying etcd's writes to the backup store. `None` while the archiver works.
    pub silent_since: Option<Timestamp>,
    /// Why the archiver is not storing writes: its termination message, or the scheduler's message.
    pub why: Option<String>,
    /// Set if the pod is in a terminal phase, as after an eviction, or if the log archiver has exited with
    /// `EXIT_NEEDS_NEW_POD`. Holds the pod's creation time, so that the operator can wait for the pod to reach a minimum
    /// age before recreating it.
    pub outdated_since: Option<Timestamp>,
    /// When the log archiver requested a new full backup, which it does by exiting with `EXIT_CODE_NEEDS_FULL_BACKUP`.
    pub wants_backup: Option<Timestamp>,
    /// The pod's creation time, if it fits on no node.
    pub unschedulable_since: Option<Timestamp>,
    /// The pod's IP address, while the agent container is running.
    pub ip: Option<String>,
    /// When the container last became ready, while it is.
    pub ready_since: Option<Timestamp>,
    /// Whether the pod has stopped answering the operator, although its container is reported as ready.
    pub is_unreachable: bool,
    /// Whether the operator has asked the pod for its report, and has never got one.
    pub is_unseen: bool,
    /// The earliest restorable time that the archiver has found in the store, if it has reported one.
    pub window_start: Option<Timestamp>,
    /// The end of the last interruption, if the archiver has reported one.
    pub uninterrupted_since: Option<Timestamp>,
}

impl LogArchiverPodView {
    pub(in crate::observe) fn from_pod(pod: &Pod) -> Self {
        let status = pod.status.clone().unwrap_or_default();
        let own = status.container_statuses.iter().flatten().find(|it| it.name == AGENT_CONTAINER);
        let running = own.and_then(|it| it.state.as_ref()?.running.as_ref());
        let gone_by = pod.metadata.deletion_timestamp.as_ref().map(|it| it.0);
        let grace = pod.metadata.deletion_grace_period_seconds.unwrap_or_default();
        let deleted = gone_by.and_then(|it| it.checked_sub(SignedDuration::from_secs(grace)).ok());
        let is_storing = gone_by.is_none() && own.is_some_and(|it| it.ready);
        let changed = status.conditions.iter().flatten().find(|it| it.type_ == "ContainersReady");
        let changed = changed.and_then(|it| it.last_transition_time.as_ref());
        let created = pod.creation_timestamp().map(|it| it.0);
        // The previous container's exit is outdated once the running one has been ready.
        let started = running.and_then(|it| it.started_at.as_ref());
        // If readiness last changed this long after the start, the container must have been ready in between.
        let was_ready = started.zip(changed).is_some_and(|(started, changed)| {
            changed.0.duration_since(started.0) >= MIN_ARCHIVER_READY_PERIOD
        });
        let ended = own.and_then(last_termination).filter(|_| !is_storing && !was_ready);
        let wants_backup =
            ended.filter(|it| it.exit_code == i32::from(EXIT_CODE_NEEDS_FULL_BACKUP));
        let why = ended.and_then(|it| it.message.clone());
        let needs_new_pod = ["Failed", "Succeeded"].map(Some).contains(&status.phase.as_deref())
            || ended.is_some_and(|it| it.exit_code == i32::from(EXIT_NEEDS_NEW_POD));
        Self {
            uid: pod.uid().unwrap_or_default(),
            gone_by,
            unschedulable_since: unschedulable_since(pod),
            ip: status.pod_ip.clone().filter(|_| running.is_some()),
            made_from: pod.annotations().get(ARCHIVER_POD_HASH_ANNOTATION).cloned(),
            ready_since: changed.map(|it| it.0).filter(|_| is_storing),
            silent_since: deleted.or(changed.map(|it| it.0)).or(created).filter(|_| !is_storing),
            why: why.or_else(|| unschedulable_message(&status)).filter(|_| !is_storing),
            outdated_since: created.filter(|_| needs_new_pod),
            wants_backup: wants_backup
                .and_then(|it| it.finished_at.as_ref().or(it.started_at.as_ref()))
                .map(|it| it.0),
            ..Self::default()
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ContinuousBackupView {
    /// The log archiver pod, if it exists.
    pub follower: Option<LogArchiverPodView>,
    /// Hash of the desired configuration of the log archiver pod. `None` while that configuration is not known.
    pub made_from: Option<String>,
    /// The value of `status.backup.continuous` as last written to the EtcdCluster.
    pub known: ContinuousStatus,
    /// When the continuous backup stopped storing etcd's writes. Replacing the archiver pod does not reset this time.
    pub stalled_since: Option<Timestamp>,
    /// Whether the status already reports that continuous backup is falling behind. This lets the report survive an
    /// operator restart, which loses `stalled_since`.
    pub was_behind: bool,
}

impl ContinuousBackupView {
    /// Reason of the `BackedUp` condition while writes are not being stored.
    pub(crate) const FALLING_BEHIND_REASON: &str = "FallingBehind";

    pub(super) fn new(
        archiver: Option<LogArchiverPodView>,
        stalled_since: Option<Timestamp>,
        status: &EtcdClusterStatus,
    ) -> Self {
        let mut conditions = status.conditions.iter();
        Self {
            stalled_since,
            was_behind: conditions
                .any(|it| it.type_ == BACKED_UP && it.reason == Self::FALLING_BEHIND_REASON),
            follower: archiver,
            made_from: None,
            known: status.backup.as_ref().and_then(|it| it.continuous.clone()).unwrap_or_default(),
        }
    }
}

fn last_termination(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let states = [container.state.as_ref(), container.last_state.as_ref()];
    states.into_iter().flatten().find_map(|it| it.terminated.as_ref())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn view(container: Value) -> LogArchiverPodView {
        let mut status = json!({"name": "agent", "image": "", "imageID": "", "restartCount": 1});
        for (field, value) in container.as_object().expect("fields") {
            status[field] = value.clone();
        }
        let time = "2026-12-20T10:03:00Z";
        let pod = json!({
            "metadata": {
                "name": "demo-follow", "uid": "u", "creationTimestamp": "2026-12-20T10:00:00Z",
            },
            "status": {
                "containerStatuses": [status],
                "conditions": [{"type": "ContainersReady", "status": "x", "lastTransitionTime": time}],
            },
        });
        LogArchiverPodView::from_pod(&serde_json::from_value(pod).expect("a pod"))
    }

    #[test]
    fn an_evicted_pod_is_replaced_by_its_age() {
        let created = Timestamp::UNIX_EPOCH;
        let pod =
            json!({"metadata": {"creationTimestamp": created}, "status": {"phase": "Failed"}});
        let view = LogArchiverPodView::from_pod(&serde_json::from_value(pod).expect("a pod"));
        assert_eq!(view.outdated_since, Some(created));
    }

    #[test]
    fn last_exit_counts_until_the_archiver_is_ready_again() {
        let at = |text: &str| text.parse::<Timestamp>().ok();
        let ended = |code: u8| {
            json!({"terminated": {
                "exitCode": code, "message": "a full backup is needed",
                "startedAt": "2026-12-20T10:00:05Z", "finishedAt": "2026-12-20T10:02:00Z",
            }})
        };
        let again = view(json!({"ready": false, "state": {"running": {}}, "lastState": ended(3)}));
        assert_eq!(again.wants_backup, at("2026-12-20T10:02:00Z"));
        assert_eq!(again.silent_since, at("2026-12-20T10:03:00Z"));
        assert_eq!(again.why.as_deref(), Some("a full backup is needed"));
        assert_eq!(view(json!({"ready": false, "state": ended(1)})).wants_backup, None);
        let without_identity = view(json!({"ready": false, "state": ended(4)}));
        assert_eq!(without_identity.outdated_since, at("2026-12-20T10:00:00Z"));
        let ready = view(json!({"ready": true, "state": {"running": {}}, "lastState": ended(3)}));
        assert_eq!((ready.silent_since, ready.why), (None, None));
        assert_eq!(ready.wants_backup, None);
        let running = json!({"running": {"startedAt": "2026-12-20T10:02:10Z"}});
        let was_ready = view(json!({"ready": false, "state": running, "lastState": ended(3)}));
        assert_eq!((was_ready.wants_backup, was_ready.why), (None, None));
    }
}
