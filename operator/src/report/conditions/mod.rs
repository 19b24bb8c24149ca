//! Computes the status conditions: `Available`, `Progressing`, `Degraded`, `Ready`, and those for backups and
//! certificates.
//!
//! Invariants: `lastTransitionTime` changes with a condition's status, never with its message.

mod certificates;
mod degraded;
pub(super) mod placement;
mod ready;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{
    AVAILABLE, PROGRESSING, external_members, nospace::nospace_alarm_message, truncate_to_seconds,
};
use crate::{
    api::{
        BACKED_UP, EtcdClusterStatus, PAUSED_ANNOTATION, Phase, REASON_BOOTSTRAPPING,
        REASON_JOINING, REASON_MOVED_OUT, REASON_QUORUM_LOST, REASON_RESTORE_REJECTED,
        REASON_RESTORING, REASON_RESUMING, REASON_STOPPED, REASON_UP_TO_DATE, SPLIT_BRAIN,
    },
    backup,
    error::abbreviate,
    etcd::EtcdCallError,
    execute::{ActionDeferralReason, ActionOutcome},
    observe::Observed,
    plan,
    plan::{Plan, QuorumSafetyChecker, SplitBrainVerdict, Waiting},
    validate::Desired,
};
use certificates::certificates_condition;
use degraded::{degraded_condition, with_hidden_spec_error};

pub(super) const REASON_CERTIFICATES_MISSING: &str = "CertificatesMissing";

pub(super) const QUORUM_HEALTHY_MESSAGE: &str = "a majority of voters is responding";

/// The maximum length of a condition's message, which may quote text from users, webhooks and external etcd members.
const MAX_MESSAGE_CHARS: usize = 4096;

/// A member that takes longer than this to start, including the image pull, is reported as a problem.
pub(super) const MEMBER_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

pub(super) fn compute_conditions(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    gate: &QuorumSafetyChecker,
    phase: Phase,
    now: Timestamp,
) -> Vec<Condition> {
    let explained = with_unreachable_pod(desired, observed, plan);
    let plan = explained.as_ref().unwrap_or(plan);
    let available = available_condition(desired, observed, plan, gate, now);
    let ready = ready::ready_condition(desired, observed, plan, outcome, phase, &available, now);
    let degraded = degraded_condition(desired, observed, plan, outcome, gate, now);
    let mut all = vec![
        available,
        with_refused_expansion(progressing_condition(desired, plan, outcome), observed),
        with_hidden_spec_error(degraded, desired, plan),
        ready,
    ];
    all.extend(backed_up_condition(observed, now));
    all.extend(observed.certificates.as_ref().map(|it| certificates_condition(desired, it, now)));
    all.extend(split_brain_condition(desired, observed));
    all.extend(placement::members_spread_condition(desired, observed));
    set_transition_times(&observed.status.conditions, all, desired.generation, now)
}

fn backed_up_condition(observed: &Observed, now: Timestamp) -> Option<Condition> {
    let backups = observed.backups.as_ref()?;
    let (holds, reason, message) = backup::backed_up_condition(backups, now)?;
    let archiver = backups.log.follower.as_ref();
    let Some(archiver) = archiver.filter(|it| holds && (it.is_unreachable || it.is_unseen)) else {
        return Some(new_condition(BACKED_UP, holds, reason, message));
    };
    let message = match archiver.is_unreachable {
        true => message,
        false => format!(
            "the operator cannot reach port 8080 of the continuous backup pod. Allow that in your NetworkPolicy or service mesh. The pod is ready, so probably {message}"
        ),
    };
    Some(with_unknown_status(new_condition(BACKED_UP, false, "ArchiverUnreachable", message)))
}

/// Returns `plan` with a Ready pod that the operator cannot reach as the cause of its wait, if it names no other.
fn with_unreachable_pod(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<Plan> {
    let ordinal = *observed.pods.keys().find(|it| observed.is_ready_pod_unreachable(**it))?;
    let mut plan = plan.clone();
    if let Some(
        Waiting::FirstMembers { trouble, .. } | Waiting::MembershipUnknown { trouble, .. },
    ) = &mut plan.waiting
    {
        let member = desired.identity.member_name(ordinal);
        trouble.get_or_insert(format!("{member}: {}", observed.unresponsive_reason(ordinal)));
    }
    Some(plan)
}

/// Computes `SplitBrain`, which the planner reads back. Without a member list, the condition stays as it is.
fn split_brain_condition(desired: &Desired, observed: &Observed) -> Option<Condition> {
    if observed.membership.members().is_none() {
        return plan::recorded_split_brain_condition(&observed.status).cloned();
    }
    let verdict = plan::detect_split_brain(&desired.identity, observed)?;
    // The plugin finds an approval's advice by its reason, so this condition must not share one.
    let message = Waiting::ExternalClusterRecreated.to_string();
    let condition = new_condition(SPLIT_BRAIN, true, "ExternalClusterRecreated", message);
    Some(if verdict == SplitBrainVerdict::Suspected {
        with_unknown_status(condition)
    } else {
        condition
    })
}

fn change_rejection_reason_and_message(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    now: Timestamp,
) -> Option<(&'static str, String)> {
    if let Some(why) =
        plan::restore::request::why_restore_request_is_rejected(desired, observed, now)
    {
        return Some((REASON_RESTORE_REJECTED, why));
    }
    if let ActionOutcome::NotNow { why: why @ ActionDeferralReason::VolumeNotGrown(_), .. } =
        outcome
    {
        return Some((why.label(), why.to_string()));
    }
    if let Some(why) = observed.refused_expansion.clone().map(ActionDeferralReason::VolumeNotGrown)
    {
        return Some((why.label(), why.to_string()));
    }
    let describe = |waiting: &Waiting| (waiting.reason(), waiting.to_string());
    let waiting = plan.waiting.as_ref().filter(|it| it.is_spec_rejected());
    waiting.map(describe).or_else(|| {
        let (what, why) = observed.refused_write.clone()?;
        Some(describe(&Waiting::KubernetesRefuses { what, why }))
    })
}

/// Whether the status should report the cluster as scaled to 0.
///
/// True if `spec.size` is 0, unless a pause keeps the members running, one still runs on a deleted PVC, or this
/// operator's pods are still handing the cluster over to external voters.
fn is_cluster_stopped(desired: &Desired, observed: &Observed) -> bool {
    let leaves =
        external_members::has_external_voters(desired, observed) && !observed.pods.is_empty();
    desired.size == 0
        && plan::name_of_member_with_deleted_pvc(desired, observed).is_none()
        && !leaves
        && !(desired.paused && observed.stateful_set_replicas() > 0)
}

fn available_condition(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    gate: &QuorumSafetyChecker,
    now: Timestamp,
) -> Condition {
    if desired.deleting {
        return new_condition(AVAILABLE, false, "Deleting", "the cluster is being deleted");
    }
    if is_cluster_stopped(desired, observed) {
        // Members that were stopped without quorum are still in the membership.
        let have_left = observed.membership.is_quorum_confirmed()
            || observed.external_members_in_status(&desired.identity).count()
                == observed.status.members.len();
        if observed.status.guest && have_left {
            let endpoints = observed.status.members.iter().flat_map(|it| it.endpoints.clone());
            let endpoints = endpoints.collect::<Vec<_>>().join(", ");
            let message = format!(
                "spec.size is 0, so the members that this operator ran have left the etcd cluster. \
                 Only external members (not run by this operator) remain. Clients can reach them \
                 at {endpoints}"
            );
            return new_condition(AVAILABLE, false, REASON_MOVED_OUT, message);
        }
        let mut claims = observed.claims.values();
        let has_data = claims.any(|claim| !claim.terminating) || observed.status.members.is_empty();
        let message = if has_data {
            "the cluster is scaled to 0, and its data is kept"
        } else {
            "spec.size is 0, and the PVCs are gone, so the data is lost unless there is a backup"
        };
        return new_condition(AVAILABLE, false, REASON_STOPPED, message);
    }
    let (voters, healthy) =
        external_members::count_all_and_healthy_managed_voters(desired, observed, gate);
    if external_members::has_external_voters(desired, observed) && healthy == 0 {
        let message = no_healthy_managed_voter_message(observed, voters > 0);
        return new_condition(AVAILABLE, false, REASON_JOINING, message);
    }
    // The membership is known because a majority has just confirmed a read.
    if observed.membership.is_quorum_confirmed() {
        if let Some(message) = nospace_alarm_message(desired, observed) {
            return new_condition(AVAILABLE, false, "NoSpace", message);
        }
        return match observed.client_service_problem {
            Some(why) => {
                let message = format!("etcd has quorum, but clients have no endpoint: {why}");
                new_condition(AVAILABLE, false, EtcdClusterStatus::NO_ENDPOINTS, message)
            }
            None => new_condition(AVAILABLE, true, "QuorumHealthy", QUORUM_HEALTHY_MESSAGE),
        };
    }
    let reason = match observed.status.cluster_id {
        Some(_) if matches!(plan.waiting, Some(Waiting::Restoring { .. })) => REASON_RESTORING,
        Some(_) if is_still_bootstrapping(observed, plan) => REASON_BOOTSTRAPPING,
        Some(_) if is_scaling_up_from_zero(observed, now) => REASON_RESUMING,
        Some(_) => REASON_QUORUM_LOST,
        None => REASON_BOOTSTRAPPING,
    };
    let message = match plan.waiting.as_ref() {
        Some(waiting) => waiting.to_string(),
        None => "no member can confirm that the cluster has quorum".to_owned(),
    };
    new_condition(AVAILABLE, false, reason, message)
}

fn no_healthy_managed_voter_message(observed: &Observed, has_managed_voters: bool) -> String {
    let problem = match has_managed_voters {
        true => "none of this operator's voters is healthy",
        false => "none of this operator's members is a voter",
    };
    let service = match observed.membership.is_quorum_confirmed() {
        true => "Only the external members (not run by this operator) serve requests",
        false => "The operator cannot confirm that the cluster has quorum",
    };
    format!("{problem}. {service}. For the next step, see the condition Progressing")
}

/// Whether the cluster is still bootstrapping: it has no cluster ID yet, or is waiting for its initial members. A
/// cluster that has permanently lost quorum, or is in a quorum recovery, no longer counts as waiting.
fn is_still_bootstrapping(observed: &Observed, plan: &Plan) -> bool {
    let is_lost =
        matches!(plan.waiting, Some(Waiting::QuorumLost { .. } | Waiting::Recovering { .. }));
    observed.status.cluster_id.is_none() || observed.status.is_awaiting_first_members() && !is_lost
}

/// Whether the cluster is scaling up from 0 and all its pods are younger than `MEMBER_START_TIMEOUT`. While this is
/// true, the status does not report quorum as lost, because the members are still starting.
fn is_scaling_up_from_zero(observed: &Observed, now: Timestamp) -> bool {
    let mut conditions = observed.status.conditions.iter();
    let stopped = conditions.any(|it| {
        it.type_ == AVAILABLE && [REASON_STOPPED, REASON_RESUMING].contains(&it.reason.as_str())
    });
    let mut created = observed.pods.values().filter_map(|pod| pod.created);
    stopped && created.all(|it| now.duration_since(it) < MEMBER_START_TIMEOUT)
}

fn progressing_condition(desired: &Desired, plan: &Plan, outcome: &ActionOutcome) -> Condition {
    if desired.paused && !desired.deleting {
        return paused_condition(desired, plan);
    }
    let identity = &desired.identity;
    let busy = |reason: &str, message: String| new_condition(PROGRESSING, true, reason, message);
    match (outcome, &plan.waiting) {
        (ActionOutcome::NotNow { action, why }, _) => {
            busy(why.label(), deferred_step_message(&action.describe(identity), why))
        }
        (ActionOutcome::Done(action), _) => {
            busy(action.event_reason(), action.describe_as_finished(identity))
        }
        (ActionOutcome::Nothing, Some(waiting)) => busy(waiting.reason(), waiting.to_string()),
        (ActionOutcome::Nothing, None) => match &plan.action {
            Some(it) => busy(it.event_reason(), format!("about to {}", it.describe(identity))),
            None => {
                new_condition(PROGRESSING, false, REASON_UP_TO_DATE, "the cluster matches its spec")
            }
        },
    }
}

/// Adds a rejected volume expansion to the message about a blocked action. `Degraded` may not show the rejection,
/// because a member that is down with a full disk comes first there.
fn with_refused_expansion(progressing: Condition, observed: &Observed) -> Condition {
    let Some(answer) = observed.refused_expansion.clone() else { return progressing };
    let why = ActionDeferralReason::VolumeNotGrown(answer);
    let message = format!("{}. {why}", progressing.message.trim_end_matches('.'));
    Condition { message: abbreviate(&message, MAX_MESSAGE_CHARS), ..progressing }
}

fn deferred_step_message(step: &str, why: &ActionDeferralReason) -> String {
    match why {
        ActionDeferralReason::Etcd(EtcdCallError::UnhealthyCluster) => format!(
            "the operator will {step} once etcd accepts it. etcd first waits until the voters are up, \
             and have been connected for 5 s"
        ),
        ActionDeferralReason::Etcd(_) => {
            format!("the operator tried to {step}, but {why}. The operator will retry if necessary")
        }
        ActionDeferralReason::AnnotationRejected | ActionDeferralReason::VolumeNotGrown(_) => {
            format!("the operator tried to {step}, but {why}")
        }
        _ => format!("the operator plans to {step}. However, {why}"),
    }
}

/// Computes `Progressing` for a paused cluster. The message names the next action, so that the user can decide whether
/// to resume.
fn paused_condition(desired: &Desired, plan: &Plan) -> Condition {
    let next = plan.on_hold.as_ref().map(|next| next.describe(&desired.identity));
    let next = next.map(|next| format!(". Without the pause, the operator would {next}"));
    let next = next.or_else(|| plan.waiting.as_ref().map(|it| format!(". Current state: {it}")));
    let message = format!(
        "the cluster is paused: the operator changes no members until you remove the annotation \
         {PAUSED_ANNOTATION}{}",
        next.as_deref().unwrap_or_default()
    );
    new_condition(PROGRESSING, next.is_some(), "Paused", message)
}

pub(super) fn condition_from_wait_reason(
    kind: &str,
    is_true: bool,
    waiting: &Waiting,
) -> Condition {
    new_condition(kind, is_true, waiting.reason(), waiting.to_string())
}

pub(crate) fn new_condition(
    kind: &str,
    is_true: bool,
    reason: &str,
    message: impl Into<String>,
) -> Condition {
    Condition {
        type_: kind.to_owned(),
        status: if is_true { "True" } else { "False" }.to_owned(),
        reason: reason.to_owned(),
        message: abbreviate(&message.into(), MAX_MESSAGE_CHARS),
        last_transition_time: Time(Timestamp::UNIX_EPOCH),
        observed_generation: None,
    }
}

pub(super) fn with_unknown_status(condition: Condition) -> Condition {
    Condition { status: "Unknown".to_owned(), ..condition }
}

/// Sets `observedGeneration` and `lastTransitionTime` on the conditions. The time is kept from `previous` unless the
/// condition's status changed, or an outage follows `NoEndpoints`: the planner times outages from `Available`.
pub(crate) fn set_transition_times(
    previous: &[Condition],
    mut conditions: Vec<Condition>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let now = truncate_to_seconds(now);
    for new in &mut conditions {
        let has_quorum =
            |it: &Condition| it.type_ == AVAILABLE && it.reason == EtcdClusterStatus::NO_ENDPOINTS;
        let before = previous.iter().find(|old| old.type_ == new.type_ && old.status == new.status);
        let before = before.filter(|old| !has_quorum(old) || has_quorum(new));
        new.last_transition_time = before.map_or(Time(now), |old| old.last_transition_time.clone());
        new.observed_generation = generation;
    }
    conditions
}
