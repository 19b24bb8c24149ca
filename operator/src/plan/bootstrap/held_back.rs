//! Chooses which members start from recreated PVCs, until they have formed a quorum.
//!
//! Invariant: at most a quorum of them can run (see [`super::adopt_volumes`]). A held-back member is released for each
//! one that turns out to have no data, cannot start or keeps crashing, so every copy is tried before the status calls
//! quorum lost.

use jiff::{SignedDuration, Timestamp};

use crate::{
    etcd::exit_cause::ExitCause,
    observe::{Observed, PodView, parse_member_id},
    plan::{
        DataLossEvidence, Plan, RestartReason, RestoreStep,
        membership::data_loss::{detect_data_loss, is_crash_looping, last_exit_cause},
        pods::restart::action_to_restart_pod,
        quorum_size,
        recovery::{
            approval::is_force_new_cluster_set,
            ranking::{has_mounted_volume, sort_best_copy_first},
        },
    },
    validate::Desired,
};

/// How long a member may take to start before a held-back one takes its place.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Returns a plan with only the next step of the exchange of a member, for a cluster without quorum.
pub(in crate::plan) fn exchange_held_back_member(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Plan> {
    let voters = observed.status.members.iter().filter(|it| !it.learner);
    let (mut held, mut starting) = (Vec::new(), Vec::new());
    for voter in voters.clone() {
        let ordinal = desired.identity.ordinal_of_name(&voter.name)?;
        match detect_data_loss(observed, ordinal, parse_member_id(&voter.id)?, now) {
            Some(DataLossEvidence::HeldBack) if observed.is_pvc_intact(ordinal) => {
                held.push(ordinal)
            }
            Some(_) => {}
            None => starting.push((ordinal, &voter.id)),
        }
    }
    let pod = |ordinal: &u32| observed.pods.get(ordinal);
    if is_force_new_cluster_set(observed) || held.iter().filter_map(pod).any(|it| it.joined) {
        return None;
    }
    let old_pod = |ordinal: &u32| {
        let is_old = |created| now.duration_since(created) >= START_TIMEOUT;
        pod(ordinal).filter(|it| it.created.is_some_and(is_old))
    };
    // The pod of a member that was exchanged may still have its file. Its new pod also moves it to the back of the queue.
    if let Some(ordinal) = held.iter().find(|it| old_pod(it).is_some_and(has_crashed)) {
        let action = action_to_restart_pod(observed, *ordinal, RestartReason::Exchanged);
        return Some(Plan { action, ..Plan::default() });
    }
    let step = |ordinal, member: Option<&String>| {
        let claim = observed.claims.get(&ordinal)?.uid.clone();
        let step = RestoreStep::HoldBack { ordinal, claim, member: member.cloned() };
        Some(Plan { restoring: Some(step), ..Plan::default() })
    };
    sort_best_copy_first(desired, observed, &mut held, |it| *it);
    let next = *held.first()?;
    if starting.len() < quorum_size(voters.count()) {
        return step(next, None);
    }
    // A member serves only once there has been a quorum. A crashed one may then have writes that no held-back copy has.
    let has_served = observed.reports.values().any(Result::is_ok);
    let is_stuck =
        |pod: &PodView| !pod.has_run() || !has_served && is_crash_looping(pod) && has_crashed(pod);
    let (stuck, id) = starting.into_iter().find(|it| old_pod(&it.0).is_some_and(is_stuck))?;
    step(stuck, Some(id)).filter(|_| has_mounted_volume(observed, next))
}

/// Whether etcd last exited although it had its configuration file.
fn has_crashed(pod: &PodView) -> bool {
    let lacked_file = last_exit_cause(pod) == Some(ExitCause::NoConfiguration);
    pod.last_exit.is_some() && !lacked_file && !pod.terminating
}
