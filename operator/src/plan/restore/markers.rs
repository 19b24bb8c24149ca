//! Waits for the pods that leave the markers of an in-place restore (`agent/restore_marker.rs`), and deletes them.

use jiff::{SignedDuration, Timestamp};

use crate::{
    api::RestorePhase,
    observe::{AgentPod, AgentState, Observed},
    plan::{Task, Waiting},
};

/// How long the restored member waits for the markers. A full or unreachable store must not block a restore.
const MARKER_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// How long a marker pod may keep trying after that.
const MAX_MARKER_POD_AGE: SignedDuration = SignedDuration::from_mins(5);

fn is_trying(pod: &AgentPod, timeout: SignedDuration, now: Timestamp) -> bool {
    matches!(pod.state, AgentState::Running { .. })
        && !pod.terminating
        && pod.created.is_some_and(|it| now.duration_since(it).abs() < timeout)
}

pub(super) fn are_markers_awaited(observed: &Observed, now: Timestamp) -> bool {
    observed.marker_pods.iter().any(|it| is_trying(it, MARKER_TIMEOUT, now))
}

pub(in crate::plan) fn task_to_delete_marker_pod(
    observed: &Observed,
    waiting: Option<&Waiting>,
    now: Timestamp,
) -> Option<Task> {
    let is_discarded = matches!(waiting, Some(Waiting::Restoring { is_cancelled: false, .. }))
        || observed.status.restore.iter().any(|it| it.phase == RestorePhase::Completed);
    let mut pods = observed.marker_pods.iter();
    let pod = pods.find(|it| !is_discarded || !is_trying(it, MAX_MARKER_POD_AGE, now))?;
    let why = match &pod.state {
        AgentState::Succeeded { .. } => "it has recorded the restore in the store".to_owned(),
        AgentState::Failed { message, .. } => format!("it failed to record the restore: {message}"),
        AgentState::Running { .. } => "it has not recorded the restore in time".to_owned(),
    };
    Some(Task::ForceDeletePod { pod: pod.name.clone(), uid: pod.uid.clone(), why })
}
