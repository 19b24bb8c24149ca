//! Chooses which members start from recreated PVCs, until they have formed a quorum.
//!
//! Invariant: at most a quorum of them can run (see [`super::adopt_volumes`]). A held-back member is released for each
//! one that turns out to have no data or cannot start, so every copy is tried before the status calls quorum lost.

use jiff::{SignedDuration, Timestamp};

use crate::{
    observe::{Observed, PodView, parse_member_id},
    plan::{
        DataLossEvidence, RestoreStep, membership::data_loss::detect_data_loss, quorum_size,
        recovery::approval::is_force_new_cluster_set,
    },
    validate::Desired,
};

/// How long a member may take to start before a held-back one takes its place.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Returns the next exchange of a member, for a cluster without quorum.
pub(in crate::plan) fn exchange_held_back_member(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<RestoreStep> {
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
    let step = |ordinal, member: Option<&String>| {
        let claim = observed.claims.get(&ordinal)?.uid.clone();
        Some(RestoreStep::HoldBack { ordinal, claim, member: member.cloned() })
    };
    // The container of a held-back member exits at once, but its start shows that the volume can be mounted.
    let can_start = |ordinal: &u32| pod(ordinal).is_some_and(PodView::has_run);
    let next = held.into_iter().rev().max_by_key(can_start)?;
    if starting.len() < quorum_size(voters.count()) {
        return step(next, None);
    }
    let is_stuck = |pod: &PodView| {
        !pod.has_run() && pod.created.is_some_and(|it| now.duration_since(it) >= START_TIMEOUT)
    };
    let (stuck, id) = starting.into_iter().find(|it| pod(&it.0).is_some_and(is_stuck))?;
    step(stuck, Some(id)).filter(|_| can_start(&next))
}
