//! Plans the part of an in-place restore that runs while the members serve: the restore pod fills the first member's volume.
//!
//! Invariant: serving members do not stop while that pod is running or has failed. They stop without its result only if
//! it cannot run beside the first member.

use jiff::{SignedDuration, Timestamp};

use super::{MIN_RETRY_DELAY, POD_START_TIMEOUT, is_deletion_overdue};
use crate::{
    agent::protocol::split_failure_text_and_restorable_revision,
    observe::{AgentPod, AgentState, Membership, Observed, PreRestoreBackupProgress, PreparedData},
    plan::{Task, Waiting, membership::data_loss::VOLUME_AFFINITY_CONFLICTS, text::trim_full_stop},
    resources::backup::agent_pod::restore_pod_name,
    validate::Desired,
};

/// How long the pod may be unschedulable before the members stop to make room for it.
const SCHEDULING_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// How the agent's standard library reports `EACCES`.
const FILE_ACCESS_ERROR: &str = "(os error 13)";

const SKIP_ADVICE: &str = "If it fails only because it runs beside the member, append /anyway to the \
    value of the annotation etcd.etcd.io/restore, and the members stop first";

/// A preparation that the members' stop has to wait for.
pub(in crate::plan) struct UnfinishedPreparation {
    pub task: Option<Task>,
    pub waiting: Waiting,
}

pub(in crate::plan) fn unfinished_preparation(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<UnfinishedPreparation> {
    let (view, state) =
        (observed.restore.as_ref()?, &observed.restore_request.as_ref()?.preparation);
    let current = view.pod.as_ref().filter(|it| is_current(it, observed));
    // A short outage is no reason to stop the members, and stopping them would not make the pod any faster.
    let serves = observed.membership.is_quorum_confirmed() || observed.status.reports_quorum();
    if !serves && current.is_none() || observed.stateful_set_replicas() == 0 || view.source.is_err()
    {
        return None;
    }
    let name = restore_pod_name(&desired.identity);
    let wait = |task, problem: Option<&str>| {
        let why = match problem.map(trim_full_stop) {
            Some(problem) => format!(
                "pod {name} cannot write the backup to the volume: {problem}. {SKIP_ADVICE}"
            ),
            None => format!("pod {name} must write the backup to the volume first"),
        };
        let waiting = Waiting::RestorePending { why, fault: problem.is_some() };
        Some(UnfinishedPreparation { task, waiting })
    };
    let Some(pod) = current else {
        let is_saved = state.has_safety_backup || view.first == PreRestoreBackupProgress::Done;
        let is_old_cluster = matches!(observed.membership, Membership::Known { cluster_id, .. }
            if observed.is_recorded_cluster_id(cluster_id));
        let task = (view.pod.is_none() && is_old_cluster)
            .then(|| Task::PrepareRestore { pod: name.clone() });
        return wait(task, None).filter(|_| state.is_possible && is_saved);
    };
    let age = pod.created.map(|it| now.duration_since(it)).unwrap_or_default();
    match &pod.state {
        AgentState::Succeeded { .. } => None,
        AgentState::Running { trouble: Some(why) }
            if needs_room(pod, why) && age >= SCHEDULING_TIMEOUT =>
        {
            None
        }
        AgentState::Running { trouble } => {
            wait(None, trouble.as_deref().filter(|_| age >= POD_START_TIMEOUT))
        }
        // With SELinux, the volume may be labelled for the member's pod alone.
        AgentState::Failed { message, .. } if message.contains(FILE_ACCESS_ERROR) => None,
        AgentState::Failed { message, finished } => {
            let retry = is_retry_due(observed, *finished, now).then(|| stop(pod));
            wait(retry, Some(split_failure_text_and_restorable_revision(message).0))
        }
    }
}

/// Whether the pod may find a node once the members have stopped. That would not bring its volumes closer together.
fn needs_room(pod: &AgentPod, why: &str) -> bool {
    pod.node.is_none() && !VOLUME_AFFINITY_CONFLICTS.iter().any(|it| why.contains(it))
}

fn is_current(pod: &AgentPod, observed: &Observed) -> bool {
    !pod.terminating && observed.prepared_data().is_some_and(|it| it != PreparedData::Outdated)
}

/// The delay doubles, until a failure blocks the request for so long that it expires.
fn is_retry_due(observed: &Observed, failed_at: Option<Timestamp>, now: Timestamp) -> bool {
    let requested_at = observed.status.restore.as_ref().and_then(|it| it.requested_at.as_ref());
    failed_at.is_none_or(|failed_at| {
        let took = requested_at.map(|it| failed_at.duration_since(it.0)).unwrap_or_default();
        now.duration_since(failed_at) >= took.max(MIN_RETRY_DELAY)
    })
}

fn stop(pod: &AgentPod) -> Task {
    Task::StopRestore { pod: pod.name.clone(), uid: pod.uid.clone() }
}

/// Returns the task that deletes the restore pod if its restore was withdrawn, or waits again with outdated data.
pub(in crate::plan) fn task_to_stop_restore_pod(
    observed: &Observed,
    waiting: Option<&Waiting>,
    now: Timestamp,
) -> Option<Task> {
    let is_useless = |pod: &&AgentPod| match waiting {
        // At once, because an earlier release would accept a rehearsal's data after a rollback.
        Some(Waiting::Restoring { .. }) => {
            observed.stateful_set_replicas() == 0 && observed.must_restore_pod_run_again()
        }
        // The pod would keep a PVC that rules out the adoption.
        Some(Waiting::EarlierCluster { .. }) => true,
        _ => observed.restore_request.is_some() && !is_current(pod, observed),
    };
    let pod = observed.restore.as_ref().and_then(|it| it.pod.as_ref()).filter(is_useless);
    let pod = observed.leftover_restore_pod.as_ref().or(pod)?;
    if is_deletion_overdue(pod.gone_by, now) && !observed.is_pvc_intact(0) {
        let why = "its node is unreachable, and it holds the PVC of a removed member".to_owned();
        return Some(Task::ForceDeletePod { pod: pod.name.clone(), uid: pod.uid.clone(), why });
    }
    (!pod.terminating).then(|| stop(pod))
}
