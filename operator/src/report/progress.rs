//! Computes `status.membershipChange` and `status.plannedRestart`.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::{
    api::{MembershipChange, PlannedRestart},
    execute::ActionOutcome,
    k8s::time::truncate_to_seconds,
    observe::Observed,
    plan::{Action, Plan, RestartReason, Waiting},
    validate::Desired,
};

/// Covers the old pod's grace period and the new pod's start.
const RESTART_TIMEOUT: SignedDuration = SignedDuration::from_secs(90);

/// A change outlasts an outage, but not a stop. Only its goal outlasts a restore or a quorum recovery, which remove voters
/// outside the membership procedure.
pub(super) fn membership_change(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> Option<MembershipChange> {
    let recorded = observed.status.membership_change.as_ref();
    let goal = || {
        let tolerance = recorded.map(|it| it.tolerance).or(observed.status.failure_tolerance)?;
        Some(MembershipChange { tolerance, ..MembershipChange::default() })
    };
    if matches!(plan.waiting, Some(Waiting::Restoring { .. })) {
        return goal();
    }
    let Some(members) = observed.membership.members() else {
        return plan.membership_change.as_ref().or(recorded).filter(|_| desired.size > 0).cloned();
    };
    let is_short = members.len() < desired.size as usize;
    plan.membership_change.clone().or_else(|| goal().filter(|_| is_short))
}

/// Returns the restart of a healthy member, from its pod's deletion until it is back, has failed or is late.
pub(super) fn planned_restart(
    desired: &Desired,
    observed: &Observed,
    outcome: &ActionOutcome,
    now: Timestamp,
) -> Option<PlannedRestart> {
    use RestartReason::{MarkedInactive, Outdated, Requested};
    if let ActionOutcome::Done(Action::RestartPod { ordinal, uid, why }) = outcome
        && matches!(why, Outdated | Requested | MarkedInactive)
        && observed.is_member_ready_and_responding(*ordinal)
    {
        let deadline = now.checked_add(RESTART_TIMEOUT).ok().map(truncate_to_seconds).map(Time);
        let member = desired.identity.member_name(*ordinal);
        return Some(PlannedRestart { member, pod: uid.clone(), deadline });
    }
    let restart = observed.status.planned_restart.as_ref()?;
    let ordinal = desired.identity.ordinal_of_name(&restart.member)?;
    let new_pod = observed.pods.get(&ordinal).filter(|it| it.uid != restart.pod);
    let is_over = new_pod.is_some_and(|pod| {
        let is_back = observed.is_member_ready_and_responding(ordinal)
            && observed.membership.is_quorum_confirmed();
        is_back || pod.last_exit.is_some() || pod.has_start_problem()
    });
    (!is_over && now < restart.deadline.as_ref()?.0).then(|| restart.clone())
}
