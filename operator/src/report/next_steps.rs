//! Computes `status.nextSteps` and `status.deadline`.
//!
//! Invariant: a cluster that is not Ready has a step or a deadline, and never both.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde_json::json;

use super::conditions::{MEMBER_START_TIMEOUT, placement::step_to_spread_members};
use crate::{
    api::{
        AVAILABLE, BACKED_UP, CERTIFICATES_VALID, DEGRADED, EtcdClusterStatus, MEMBERS_SPREAD,
        Need, NextStep, PAUSED_ANNOTATION, PROGRESSING, READY, REASON_RESTORE_REJECTED, StepAction,
        StepLoss,
    },
    cluster::defaults::{
        MAX_DEFAULT_QUOTA_BYTES, default_backend_quota_bytes, required_volume_bytes,
    },
    error::abbreviate,
    execute::{ActionDeferralReason, ActionOutcome},
    k8s::quantity,
    observe::{Observed, PodView},
    plan::{self, Plan, Waiting, next_steps},
    resources::{backup::archiver_pod::archiver_pod_name, seed_pod::seed_pod_name},
    validate::Desired,
};

/// Covers a pod eviction, the kubelet's longest back-off and the learner timeout, which take five minutes each.
const READY_TIMEOUT: SignedDuration = SignedDuration::from_mins(20);

const MAX_TEXT_CHARS: usize = 512;

/// Returns the steps for the problems that `conditions` report.
pub(super) fn find_steps(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    conditions: &[Condition],
    now: Timestamp,
) -> Vec<NextStep> {
    if desired.deleting {
        return Vec::new();
    }
    let mut steps =
        Vec::from_iter(step_for_unschedulable_agent(desired, observed, plan, conditions, now));
    steps.extend(next_steps::steps_for_plan(desired, observed, plan));
    steps.extend(step_for_deferred_action(observed, outcome));
    for condition in conditions {
        let found = steps_for_condition(desired, observed, condition).into_iter();
        let is_new = steps.iter().all(|it| it.reason != condition.reason);
        steps.extend(found.filter(|_| is_new).map(|it| it.for_reason(&condition.reason)));
    }
    let progressing = conditions.iter().find(|it| it.type_ == PROGRESSING && it.status == "True");
    if let Some(Condition { reason, .. }) = progressing {
        let found = steps_for_failing_upgrade_backup(observed).into_iter();
        let found = found.chain(step_for_unschedulable_pod(desired, observed, now));
        steps.extend(found.map(|it| it.for_reason(reason)));
    }
    let find = |kind, status| conditions.iter().find(|it| it.type_ == kind && it.status == status);
    if let Some(crowded) = find(READY, "True").and(find(MEMBERS_SPREAD, "False")) {
        let step = step_to_spread_members(desired, observed).filter(|_| !desired.paused);
        steps.extend(step.map(|it| it.for_reason(&crowded.reason)));
    }
    steps.into_iter().map(with_bounded_text).collect()
}

/// External members choose their own names, which can be of any length.
fn with_bounded_text(mut step: NextStep) -> NextStep {
    step.goal = abbreviate(&step.goal, MAX_TEXT_CHARS);
    for action in &mut step.actions {
        if let StepAction::Provide { subject: Some(subject), .. } = action {
            *subject = abbreviate(subject, MAX_TEXT_CHARS);
        }
    }
    step
}

/// Gives a status that is not Ready and has no step a deadline, or a last step if that deadline has passed.
pub(super) fn with_deadline(mut status: EtcdClusterStatus, now: Timestamp) -> EtcdClusterStatus {
    let ready = status.conditions.iter().find(|it| it.type_ == READY && it.status != "True");
    status.deadline = None;
    if let Some(ready) = ready.filter(|_| status.next_steps.is_empty()) {
        let replacement = status.membership_change.as_ref().and_then(|it| it.replace_at.as_ref());
        let from = replacement
            .map_or(ready.last_transition_time.0, |it| it.0.max(ready.last_transition_time.0));
        let deadline = from.checked_add(READY_TIMEOUT).unwrap_or(now);
        if now < deadline {
            status.deadline = Some(Time(deadline));
        } else {
            let goal = "find out why the cluster is still not Ready";
            let step = NextStep::harmless(goal, Need::Diagnosis.action());
            status.next_steps.push(step.for_reason(&ready.reason));
        }
    }
    status
}

fn step_for_deferred_action(observed: &Observed, outcome: &ActionOutcome) -> Option<NextStep> {
    let refused = observed.refused_expansion.clone().map(ActionDeferralReason::VolumeNotGrown);
    let why = match outcome {
        ActionOutcome::NotNow { why, .. } if refused.is_none() => why,
        _ => refused.as_ref()?,
    };
    let step = match why {
        ActionDeferralReason::Unproven { claim, pod, .. } => NextStep::new(
            format!("replace {pod}, if its volume is permanently lost"),
            StepLoss::OneCopy,
            [StepAction::delete("pvc", claim), StepAction::delete("pod", pod)],
        ),
        ActionDeferralReason::NodeClosed(node) => {
            NextStep::harmless("let the pod restart", Need::UncordonedNode.action_for(node))
        }
        ActionDeferralReason::VolumeNotGrown(_) => {
            let patch = json!({"storage": {"size": plan::largest_volume_size(observed)?}});
            NextStep::harmless("keep the size of the volumes", StepAction::patch_spec(&patch))
        }
        _ => return None,
    };
    Some(step.for_reason(why.label()))
}

fn steps_for_condition(
    desired: &Desired,
    observed: &Observed,
    Condition { type_, reason, .. }: &Condition,
) -> Vec<NextStep> {
    match (type_.as_str(), reason.as_str()) {
        (AVAILABLE, "NoSpace") => steps_for_full_database(desired, observed),
        (PROGRESSING, "Paused") => {
            let resume = StepAction::remove_annotation(PAUSED_ANNOTATION);
            vec![NextStep::harmless("resume the cluster", resume)]
        }
        (DEGRADED, "DataCorrupt") => vec![next_steps::step_to_restore_trusted_copy()],
        (DEGRADED | READY, REASON_RESTORE_REJECTED) => vec![next_steps::step_to_cancel_restore()],
        (CERTIFICATES_VALID, "Refused") => vec![next_steps::step_to_correct_spec()],
        _ => Vec::new(),
    }
}

fn steps_for_full_database(desired: &Desired, observed: &Observed) -> Vec<NextStep> {
    let quota = plan::enforced_quota_bytes(desired, observed).saturating_mul(2);
    let volume = quantity::parse_as_whole_units(&desired.storage_size).unwrap_or_default();
    let current = desired.options.effective_quota_bytes();
    let (mut patch, needed) = (json!({}), required_volume_bytes(quota));
    if volume < needed {
        patch["storage"] = json!({"size": format!("{}Gi", (needed + (1 << 30) - 1) >> 30)});
    }
    // A quota that follows the volumes rises only once they have grown, so it cannot fill them.
    if current != default_backend_quota_bytes(volume) {
        patch["options"] = json!({"quotaBackendBytes": quota});
    }
    let raise = NextStep::harmless("allow more data", StepAction::patch_spec(&patch));
    let free = NextStep::harmless("free space", Need::FreeSpace.action());
    let may_raise = current < quota && i128::from(quota) <= MAX_DEFAULT_QUOTA_BYTES;
    if may_raise { vec![raise, free] } else { vec![free] }
}

fn steps_for_failing_upgrade_backup(observed: &Observed) -> Vec<NextStep> {
    let backups = observed.backups.as_ref().filter(|it| it.before_upgrade.is_some());
    if backups.and_then(|it| it.latest.as_ref()?.failing.as_ref()).is_none() {
        return Vec::new();
    }
    let repair = NextStep::harmless("complete the backup", Need::BackupStore.action());
    let running = observed.status.version.as_ref().and_then(|it| it.parse().ok());
    [repair].into_iter().chain(running.map(NextStep::to_run)).collect()
}

/// Returns the step for a backup or log archiver pod that fits on no node. A cluster that is not Ready gets it only if it
/// waits for the backup, because a step would replace the deadline for its own problem.
fn step_for_unschedulable_agent(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    conditions: &[Condition],
    now: Timestamp,
) -> Option<NextStep> {
    let find = |kind| conditions.iter().find(|it| it.type_ == kind);
    let (ready, backups) = (find(READY)?, observed.backups.as_ref());
    let mut pod = observed.unschedulable_backup_pod.clone();
    let reason = match &plan.waiting {
        Some(
            waiting @ (Waiting::RestorePending { fault: false, .. }
            | Waiting::BackupBeforeRemoval { .. }),
        ) => waiting.reason(),
        _ if backups.is_some_and(|it| it.before_upgrade.is_some()) => {
            find(PROGRESSING).filter(|it| it.status == "True")?.reason.as_str()
        }
        _ if ready.status == "True" => {
            let since = backups.and_then(|it| it.log.follower.as_ref()?.unschedulable_since);
            pod = pod.or(since.map(|it| (archiver_pod_name(&desired.identity), it)));
            find(BACKED_UP).unwrap_or(ready).reason.as_str()
        }
        _ => return None,
    };
    let (pod, _) = pod.filter(|(_, since)| now.duration_since(*since) >= MEMBER_START_TIMEOUT)?;
    let step = NextStep::harmless(format!("schedule pod {pod}"), Need::Node.action_for(pod));
    Some(step.for_reason(reason))
}

fn step_for_unschedulable_pod(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<NextStep> {
    let is_stuck = |pod: &PodView| {
        pod.is_unschedulable()
            && pod.created.is_some_and(|it| now.duration_since(it) >= MEMBER_START_TIMEOUT)
    };
    let identity = &desired.identity;
    let member = observed.pods.iter().find(|(_, pod)| is_stuck(pod));
    let seed = || observed.seeds.iter().find(|(_, seed)| is_stuck(&seed.pod));
    let pod = member.map(|(ordinal, _)| identity.member_name(*ordinal));
    let pod = pod.or_else(|| seed().map(|(ordinal, _)| seed_pod_name(identity, *ordinal)))?;
    Some(NextStep::harmless(format!("schedule pod {pod}"), Need::Node.action_for(pod)))
}
