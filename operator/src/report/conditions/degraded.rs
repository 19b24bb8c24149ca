//! Computes the `Degraded` condition, which reports the most urgent fault.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    MAX_MESSAGE_CHARS, MEMBER_START_TIMEOUT, change_rejection_reason_and_message,
    condition_from_wait_reason, is_cluster_stopped, is_still_bootstrapping, new_condition,
};
use crate::{
    api::{DEGRADED, Phase, legacy_messages::SPEC_ERROR_SEPARATOR},
    error::abbreviate,
    etcd::{MemberStatusResponse, exit_cause::ExitCause},
    execute::ActionOutcome,
    k8s::quantity,
    observe::{CorruptionVerdict, Observed, PodView, parse_member_id},
    plan::{self, Plan, QuorumSafetyChecker, Waiting},
    report::{nospace::nospace_alarm_message, progress::planned_restart},
    validate::Desired,
};

pub(super) fn degraded_condition(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    outcome: &ActionOutcome,
    gate: &QuorumSafetyChecker,
    now: Timestamp,
) -> Condition {
    if desired.deleting || is_cluster_stopped(desired, observed) {
        return degraded_condition_while_stopped(desired);
    }
    if let Some(waiting @ Waiting::Restoring { fault, .. }) = &plan.waiting {
        return condition_from_wait_reason(DEGRADED, *fault, waiting);
    }
    if is_corrupt_member_unidentified(observed) {
        return new_condition(DEGRADED, true, "DataCorrupt", CORRUPTION_MESSAGE);
    }
    if is_still_bootstrapping(observed, plan) && !observed.membership.is_quorum_confirmed() {
        return degraded_condition_during_bootstrap(observed, plan, now);
    }
    let restarting = restarting_voter(desired, observed, outcome, gate, now);
    if let Some(member) = restarting.as_ref().filter(|_| is_outage_planned(observed, plan)) {
        return restarting_condition(member);
    }
    let starting =
        count_starting_voters(desired, observed, now) + usize::from(restarting.is_some());
    let unhealthy = gate.unhealthy_voters().count().saturating_sub(starting);
    let verb = if unhealthy == 1 { "is" } else { "are" };
    let awaits_new_voter = |waiting: &Waiting| {
        matches!(waiting, Waiting::VoterUnhealthy { .. } | Waiting::QuorumAtRisk { .. })
            && (starting > 0 && unhealthy == 0)
    };
    let fault = plan.waiting.as_ref().filter(|it| it.is_fault() && !awaits_new_voter(it));
    let only_unhealthy = fault.is_none_or(Waiting::awaits_pod);
    if unhealthy > 0 && only_unhealthy && is_in_startup_grace_period(observed, now) {
        let message =
            format!("{unhealthy} of {} initial members {verb} starting", gate.voter_count());
        return new_condition(DEGRADED, false, "Starting", message);
    }
    if let Some(waiting) = fault {
        return condition_from_wait_reason(DEGRADED, true, waiting);
    }
    if let Some(waiting) = plan::deleted_pvc_wait_reason(desired, observed) {
        return condition_from_wait_reason(DEGRADED, true, &waiting);
    }
    if unhealthy > 0 {
        let message = format!("{unhealthy} of {} voters {verb} unhealthy", gate.voter_count());
        return new_condition(DEGRADED, true, "MemberUnhealthy", message);
    }
    if let Some(message) = describe_missing_voters(desired, observed, plan) {
        return new_condition(DEGRADED, true, "TooFewVoters", message);
    }
    if let Some(message) = nospace_alarm_message(desired, observed) {
        return new_condition(DEGRADED, true, "NoSpace", message);
    }
    if let Some((reason, message)) =
        change_rejection_reason_and_message(desired, observed, plan, outcome, now)
    {
        return new_condition(DEGRADED, true, reason, message);
    }
    if let Some(message) = warning_if_quota_exceeds_volume(desired, observed) {
        return new_condition(DEGRADED, true, "QuotaAboveVolume", message);
    }
    match (starting, restarting) {
        (0, _) => new_condition(DEGRADED, false, "AllHealthy", "every voter is healthy"),
        (_, Some(member)) => restarting_condition(&member),
        _ => new_condition(DEGRADED, false, "Starting", "a new voter does not serve clients yet"),
    }
}

fn degraded_condition_while_stopped(desired: &Desired) -> Condition {
    // The rejected edit may be the one that was meant to start the cluster.
    if let Some(why) = desired.refused.clone().filter(|_| !desired.deleting) {
        return condition_from_wait_reason(DEGRADED, true, &Waiting::SpecRefused { why });
    }
    let message = match desired.deleting {
        true => "the cluster is being deleted, so stopped members are not a fault",
        false => "the cluster is scaled to 0, so stopped members are not a fault",
    };
    new_condition(DEGRADED, false, "UpToDate", message)
}

fn restarting_condition(member: &str) -> Condition {
    new_condition(DEGRADED, false, "Starting", format!("{member} is restarting as planned"))
}

/// Returns the name of the voter that is down for a planned restart.
fn restarting_voter(
    desired: &Desired,
    observed: &Observed,
    outcome: &ActionOutcome,
    gate: &QuorumSafetyChecker,
    now: Timestamp,
) -> Option<String> {
    let member = planned_restart(desired, observed, outcome, now)?.member;
    let id = parse_member_id(&observed.voter_status(&member)?.id)?;
    (!gate.is_healthy(id)).then_some(member)
}

/// Whether the lack of a quorum is what restarting one of at most two voters must cause.
fn is_outage_planned(observed: &Observed, plan: &Plan) -> bool {
    observed.status.members.iter().filter(|it| !it.learner).count() <= 2
        && matches!(plan.waiting, Some(Waiting::MembershipUnknown { advice: None, .. }))
}

/// Reports fewer voters than `spec.size`, unless the cluster is just growing to that size for the first time.
fn describe_missing_voters(desired: &Desired, observed: &Observed, plan: &Plan) -> Option<String> {
    let change = plan.membership_change.as_ref()?;
    let voters = observed.membership.members()?.iter().filter(|it| !it.learner).count();
    let expected = if change.unscheduled.is_some() { desired.size } else { change.voters };
    let cause = plan.waiting.as_ref().map(|it| format!(". Current state: {it}"));
    (voters < expected as usize).then(|| {
        let size = desired.size;
        format!("the cluster has {voters} of {size} voters{}", cause.unwrap_or_default())
    })
}

/// The lowest rate, in bytes per second, at which a new member is expected to receive the database.
const MIN_SNAPSHOT_TRANSFER_RATE: i64 = 10 << 20;

/// Counts the new voters that do not serve clients yet, and still have time to start.
fn count_starting_voters(desired: &Desired, observed: &Observed, now: Timestamp) -> usize {
    let transfer =
        observed.status.largest_database_bytes().unwrap_or(0) / MIN_SNAPSHOT_TRANSFER_RATE;
    let timeout = MEMBER_START_TIMEOUT.saturating_add(SignedDuration::from_secs(transfer));
    let voters = observed.membership.members().unwrap_or_default().iter().filter(|it| !it.learner);
    let started = voters.filter_map(|voter| {
        let ordinal = desired.identity.ordinal_of_member(&voter.peer_urls)?;
        observed.pod_of_member_yet_to_serve(ordinal, voter.id)?.started
    });
    started.filter(|it| now.duration_since(*it) < timeout).count()
}

/// Returns a warning if the database quota in the spec is larger than the smallest volume. That volume would fill up
/// and crash its member before etcd enforces the quota.
fn warning_if_quota_exceeds_volume(desired: &Desired, observed: &Observed) -> Option<String> {
    let quota = desired.options.quota_backend_bytes?;
    let claims = observed.claims.values();
    let sizes = claims.filter_map(|claim| quantity::parse_as_whole_units(claim.capacity.as_ref()?));
    let smallest = sizes.min().filter(|size| i128::from(quota) > *size)?;
    Some(format!(
        "spec.options.quotaBackendBytes is {} MiB, but the smallest volume has {} MiB. The volume will \
         fill up and crash its member before etcd enforces the quota. Raise spec.storage.size, or lower \
         the quota",
        quota >> 20,
        smallest >> 20
    ))
}

/// Computes `Degraded` during the first start. It turns true if the plan reports a fault, a member takes longer than
/// `MEMBER_START_TIMEOUT` to start, a member exits with a known error, or a seed pod fails.
fn degraded_condition_during_bootstrap(
    observed: &Observed,
    plan: &Plan,
    now: Timestamp,
) -> Condition {
    let has_known_error = |pod: &PodView| {
        let exit = pod.last_exit.as_ref().filter(|_| !pod.running);
        exit.is_some_and(|exit| ExitCause::from_message(&exit.message).is_some())
    };
    let is_old = |created: Option<Timestamp>| {
        created.is_some_and(|created| now.duration_since(created) >= MEMBER_START_TIMEOUT)
    };
    let is_stuck = observed.pods.values().any(|pod| is_old(pod.created) || has_known_error(pod))
        || observed.seeds.values().any(|seed| seed.failure.is_some())
        // A seed pod that fails is replaced, so only its PVC shows how long the bootstrap has been trying.
        || observed.status.cluster_id.is_none()
            && observed.claims.values().any(|it| it.first_seed.is_some() && is_old(it.created));
    match plan.waiting.as_ref().filter(|it| it.is_fault() || is_stuck) {
        Some(waiting) => condition_from_wait_reason(DEGRADED, true, waiting),
        None => new_condition(
            DEGRADED,
            false,
            "Starting",
            "the initial members are starting, which is normal for a new cluster",
        ),
    }
}

/// Whether a `CORRUPT` alarm is raised, but the operator cannot tell which member is corrupt and so cannot replace it.
fn is_corrupt_member_unidentified(observed: &Observed) -> bool {
    use CorruptionVerdict::{Disputed, NotAsked, Unclear};
    let is_unclear = matches!(observed.corruption, NotAsked | Unclear | Disputed(_));
    is_unclear && observed.all_reports().any(MemberStatusResponse::has_any_corrupt_alarm)
}

/// The message for members whose data differs, when no majority shows which one is corrupt. Any member may have the
/// correct data, so the user must delete none.
const CORRUPTION_MESSAGE: &str = "etcd rejects writes because the members' data differs. The \
    operator cannot tell yet which copy is correct, so do not delete any member. If this \
    condition persists, follow the steps in `kubectl etcd manual DataCorrupt`";

/// Whether the cluster is being created and all its pods are younger than `MEMBER_START_TIMEOUT`. In that period it is
/// normal that a majority responds while the remaining members are still starting.
fn is_in_startup_grace_period(observed: &Observed, now: Timestamp) -> bool {
    let mut created = observed.pods.values().map(|pod| pod.created);
    observed.status.phase == Phase::Creating
        && created.all(|it| it.is_some_and(|it| now.duration_since(it) < MEMBER_START_TIMEOUT))
}

/// Adds the spec's error to `degraded` if that reports a more urgent fault instead. The advice for that fault may be to
/// edit the spec, which has no effect until the spec is valid.
pub(super) fn with_hidden_spec_error(
    mut degraded: Condition,
    desired: &Desired,
    plan: &Plan,
) -> Condition {
    let is_hidden = degraded.status == "True"
        && plan.waiting.as_ref().is_some_and(|it| it.is_fault() && !it.is_spec_rejected());
    if let Some(why) = desired.refused.as_ref().filter(|_| is_hidden) {
        degraded.message = abbreviate(
            &format!("{}{SPEC_ERROR_SEPARATOR}{why}", degraded.message),
            MAX_MESSAGE_CHARS,
        );
    }
    degraded
}
