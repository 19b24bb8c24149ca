//! Computes the `Ready` condition.
//!
//! Invariants: observed facts decide whether it is True, and the plan only explains why not. A brief outage of one
//! member affects only `Degraded`.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    MEMBER_START_TIMEOUT, certificates::certificate_mismatch, change_rejection_reason_and_message,
    new_condition,
};
use crate::{
    api::{Phase, READY, REASON_RESTORE_REJECTED, RestorePhase},
    execute::ActionOutcome,
    observe::{Observed, PodView},
    plan::{self, Plan, Waiting},
    report::mismatch::SpecMismatch,
    validate::{Desired, describe_kept_settings},
};

/// A condition's reason and message.
type Cause = (String, String);

pub(super) fn ready_condition(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    phase: Phase,
    available: &Condition,
    now: Timestamp,
) -> Condition {
    let rejection = change_rejection_reason_and_message(desired, observed, plan, outcome, now);
    let blocker = || find_blocker(desired, observed, plan, outcome, now);
    let of_phase = || cause((&phase.to_string(), describe_phase(phase, observed, plan)));
    let why_not = match phase {
        Phase::Deleting => Some(of_phase()),
        // The rejected edit may be the one that was meant to start the cluster.
        Phase::Stopped => Waiting::for_rejected_spec(desired).as_ref().map(cause_of_wait),
        Phase::Running => rejection
            .map(cause)
            .or_else(|| unapplied_request(desired, observed, plan, now))
            .or_else(|| {
                let mismatch = SpecMismatch::find(desired, observed)?;
                Some(blocker().unwrap_or_else(|| cause(mismatch.reason_and_message())))
            })
            .or_else(|| {
                (available.status != "True").then(|| cause((&available.reason, &available.message)))
            }),
        // During an outage, `Degraded` has the recovery advice and cannot report a rejected restore.
        _ => rejection
            .filter(|(reason, _)| phase == Phase::Failed && *reason == REASON_RESTORE_REJECTED)
            .map(cause)
            .or_else(blocker)
            .or_else(|| Some(of_phase())),
    };
    let is_ready = why_not.is_none();
    let (reason, message) = why_not.unwrap_or_else(of_phase);
    // The cause may be a setting that the user cannot see in the spec.
    let message = match (!is_ready).then(|| describe_kept_settings(desired)).flatten() {
        Some(kept) => format!("{}. {kept}", message.trim_end_matches('.')),
        None => message,
    };
    new_condition(READY, is_ready, &reason, message)
}

/// Returns what the user has asked for, and an otherwise running cluster does not have.
fn unapplied_request(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    now: Timestamp,
) -> Option<Cause> {
    // A script that waits for Ready must not restart its clients just before all members stop.
    let restore = (plan.waiting.clone())
        .filter(|it| matches!(it, Waiting::RestorePending { .. } | Waiting::Restoring { .. }));
    let waiting = Waiting::for_unappliable_spec(desired, observed)
        .or_else(|| plan::deleted_pvc_wait_reason(desired, observed))
        .or(restore);
    let certificates = || certificate_mismatch(desired, observed, now);
    waiting.as_ref().map(cause_of_wait).or_else(certificates)
}

/// Returns what keeps the operator from making progress, or `None` if it is in a normal step.
fn find_blocker(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    now: Timestamp,
) -> Option<Cause> {
    let has_quorum = observed.membership.is_quorum_confirmed();
    if desired.paused && (has_quorum || !observed.status.has_cluster_started()) {
        let message = "the cluster is paused, so the operator does not apply the spec: see the \
            condition Progressing";
        return Some(cause(("Paused", message)));
    }
    if let ActionOutcome::NotNow { action, why } = outcome
        && why.may_need_user()
    {
        let message = super::deferred_step_message(&action.describe(&desired.identity), why);
        return Some(cause((why.label(), message)));
    }
    let waiting = plan.waiting.as_ref()?;
    let is_blocked = waiting.is_fault() && !waiting.awaits_pod()
        || waiting.awaits_maintenance_window()
        || !plan.approvals.is_empty()
        || has_stuck_pod(observed, now);
    is_blocked.then(|| cause_of_wait(waiting))
}

/// Whether Kubernetes reports a problem with a member's or seed pod, or a member has had time to start and is not up.
fn has_stuck_pod(observed: &Observed, now: Timestamp) -> bool {
    let has_problem = PodView::has_start_problem;
    let is_late = |pod: &PodView| {
        pod.created.is_some_and(|it| now.duration_since(it) >= MEMBER_START_TIMEOUT)
    };
    let mut members = observed.pods.iter().filter(|(_, pod)| !pod.terminating);
    members.any(|(ordinal, pod)| {
        has_problem(pod) || is_late(pod) && !observed.is_member_ready_and_responding(*ordinal)
    }) || (observed.seeds.values())
        .any(|seed| seed.failure.is_some() || has_problem(&seed.pod) || is_late(&seed.pod))
}

fn describe_phase(phase: Phase, observed: &Observed, plan: &Plan) -> &'static str {
    // The restore counts as completed once the first member serves, while the others still have to join.
    let restore = observed.status.restore.as_ref().map(|it| it.phase);
    let is_restoring = matches!(plan.waiting, Some(Waiting::Restoring { .. }))
        || matches!(restore, Some(RestorePhase::Restoring | RestorePhase::Completed));
    match phase {
        Phase::Running if plan.waiting.as_ref().is_some_and(Waiting::awaits_maintenance_window) => {
            "the cluster matches its spec, and routine work is waiting for its maintenance window: \
             see the condition Progressing"
        }
        Phase::Running => "the cluster matches its spec",
        Phase::Stopped => "the cluster is scaled to 0",
        Phase::Creating if restore == Some(RestorePhase::Reverting) => {
            "a restore from a backup was cancelled, so the members are being recreated from the \
             cluster's previous data"
        }
        Phase::Creating if is_restoring => "the cluster is being restored from a backup",
        Phase::Creating => "the cluster is being created",
        Phase::Scaling => "members are being added or removed",
        Phase::Upgrading => "members are being restarted",
        Phase::Failed => "too few voters are healthy: see the condition Degraded",
        Phase::Deleting => "the cluster is being deleted",
    }
}

fn cause((reason, message): (&str, impl Into<String>)) -> Cause {
    (reason.to_owned(), message.into())
}

fn cause_of_wait(waiting: &Waiting) -> Cause {
    cause((waiting.reason(), waiting.to_string()))
}
