//! Computes `status.restore`.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::truncate_to_seconds;
use crate::{
    agent::protocol::AgentSuccessMessage,
    api::{RestorePhase, RestoreStatus},
    observe::{AgentState, Observed},
    plan::{Plan, Waiting, is_restore_being_aborted, restore::request},
    validate::Desired,
};

pub(super) fn compute_restore_status(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    cluster_id: Option<&String>,
    now: Timestamp,
) -> Option<RestoreStatus> {
    let (previous, time) = (observed.status.restore.clone(), Some(Time(truncate_to_seconds(now))));
    // A restore gives the cluster a new ID, or its first one.
    let has_new_id = cluster_id != observed.status.cluster_id.as_ref();
    let running = previous.clone().filter(|it| it.phase == RestorePhase::Restoring);
    if has_new_id && let Some(restore) = running {
        let message = restore.message.filter(|_| restore.revision.is_some());
        return Some(RestoreStatus { phase: RestorePhase::Completed, message, ..restore });
    }
    let request = observed.restore_request.as_ref().map(|it| it.value.clone());
    let new = RestoreStatus { request, requested_at: time.clone(), ..RestoreStatus::default() };
    if let Some(why) = request::why_restore_request_is_rejected(desired, observed, now) {
        let restore = request::current_restore_request_status(observed).cloned().unwrap_or(new);
        let message = Some(why);
        return Some(RestoreStatus { phase: RestorePhase::Rejected, message, ..restore });
    }
    // A restore that has started outlives its annotation.
    let has_started =
        |it: &RestoreStatus| matches!(it.phase, RestorePhase::Restoring | RestorePhase::Reverting);
    let started = previous.clone().filter(|it| has_started(it) && new.request.is_none());
    let recorded = request::current_restore_request_status(observed).cloned();
    let mut current = recorded.or(started.clone()).unwrap_or(new);
    current.revision_at_request =
        current.revision_at_request.or_else(|| request::cluster_revision_if_below_target(observed));
    let runs = observed.stateful_set_replicas() > 0;
    match &plan.waiting {
        Some(Waiting::Restoring { .. }) if !(desired.paused && runs) || has_started(&current) => {
            Some(status_for_restore_in_progress(desired, observed, plan, current))
        }
        Some(Waiting::RestorePending { why, fault: true }) => {
            let blocked_since = current.blocked_since.clone().or(time);
            let message = Some(why.clone());
            Some(RestoreStatus { blocked_since, message, ..reset_to_pending(current) })
        }
        _ if observed.restore_request.is_some() => Some(reset_to_pending(current)),
        // A new cluster is waiting for something other than its restore.
        _ if cluster_id.is_none() => started,
        // After an interrupted adoption, the members supply the cluster ID, and the request is observed only later.
        _ if has_new_id && previous.iter().any(|it| it.phase == RestorePhase::Rejected) => previous,
        _ => previous.filter(|it| it.phase == RestorePhase::Completed),
    }
}

/// Returns the etcd version that restored a new cluster's data, so that later edits must follow the upgrade path.
/// A pod of another version than the desired one is observed as failed, so a mistyped version is never returned.
pub(super) fn version_of_restored_data(desired: &Desired, observed: &Observed) -> Option<String> {
    let pod = observed.restore.as_ref()?.pod.as_ref()?;
    matches!(pod.state, AgentState::Succeeded { .. }).then(|| desired.version.to_string())
}

fn reset_to_pending(restore: RestoreStatus) -> RestoreStatus {
    let RestoreStatus { request, requested_at, revision_at_request, .. } = restore;
    RestoreStatus { request, requested_at, revision_at_request, ..RestoreStatus::default() }
}

fn status_for_restore_in_progress(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    restore: RestoreStatus,
) -> RestoreStatus {
    let is_aborted = is_restore_being_aborted(desired, observed);
    let phase = if is_aborted { RestorePhase::Reverting } else { RestorePhase::Restoring };
    let restore = RestoreStatus { phase, blocked_since: None, ..restore };
    let pod = observed.restore.as_ref().and_then(|it| it.pod.as_ref());
    let reached =
        pod.filter(|_| !observed.must_restore_pod_run_again()).and_then(|pod| match &pod.state {
            AgentState::Succeeded { message } => {
                serde_json::from_str::<AgentSuccessMessage>(message).ok()?.reached
            }
            _ => None,
        });
    match reached {
        Some(reached) => RestoreStatus {
            revision: Some(reached.revision),
            time: reached.time.map(|it| Time(truncate_to_seconds(it))),
            message: (!reached.skipped.is_empty()).then(|| {
                let (names, revision) = (reached.skipped.join(", "), reached.revision);
                let noun = if reached.skipped.len() == 1 { "backup" } else { "backups" };
                format!(
                    "the store has no snapshot of {noun} {names}. The restore used an older \
                     backup instead, and replayed the later writes from the continuous backup up \
                     to revision {revision}"
                )
            }),
            ..restore
        },
        None if restore.revision.is_some() && pod.is_none() => restore,
        None => RestoreStatus {
            message: plan.restore_failure.clone(),
            revision: None,
            time: None,
            ..restore
        },
    }
}
