//! Finds a node and a volume for a new member.
//!
//! etcd exits if it starts before its member exists, so the operator first adds the learner and then its pod. If that
//! pod gets no node, the operator withdraws the learner. The pod stays as a *candidate*, which an autoscaler can see, and
//! joins once it has a node and a volume. A candidate also shows whether the successor of a dead voter has room.
//!
//! Invariant: a new member yields. It gives up a node that a voter may need, and delays neither a repair nor a restart.

use jiff::{SignedDuration, Timestamp};

use super::{
    data_loss::last_exit_cause,
    failed_nodes::{failed_node_of, recorded_failed_nodes},
    spread, steps,
    target::{Departure, Target},
};
use crate::{
    etcd::exit_cause::ExitCause,
    observe::{ClaimView, DroppedMemberDataRetention, PodView, VolumeReachability},
    plan::{
        Action, ClusterWithKnownMembers, RestartReason, Waiting,
        pods::{displacing_pod, fence, restart, rollout},
        storage::outdated_volumes,
        text::trim_full_stop,
    },
};

/// A PVC that is this much older than its pod was bound for an earlier pod, perhaps to a node that a voter now has.
const MAX_CANDIDATE_PVC_HEAD_START: SignedDuration = SignedDuration::from_secs(10);

const RELAXED_RULE_ADVICE: &str = "The other members keep their anti-affinity until they restart, which \
    waits for a maintenance window. To start now, approve maintenance-approved-at";

/// Returns the vacancy, if its pod must have a node before anything else happens.
pub(super) fn candidate(cluster: &ClusterWithKnownMembers<'_>, target: &Target<'_>) -> Option<u32> {
    let unscheduled = cluster.recorded_unscheduled_ordinal();
    // The node that the spare gets may also let the member restart, and then no data has to move.
    let cannot_restart = target.replaced.is_some_and(|it| it.why == Departure::CannotRestart);
    let is_probe = |it| cannot_restart && it == cluster.desired.size;
    target.vacancy.filter(|it| target.down.is_some() || unscheduled == Some(*it) || is_probe(*it))
}

/// Returns the number of pods: one for each member, and the candidate unless it has to yield or to be recreated.
pub(in crate::plan) fn replicas(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    now: Timestamp,
) -> u32 {
    let has_node = |it| cluster.observed.pods.get(it).is_some_and(|it| it.node.is_some());
    let may_compete = |ordinal| {
        cluster.gate.unhealthy_voters().next().is_none()
            && (has_node(ordinal) || !rollout::is_restart_due(cluster, now))
    };
    let candidate = candidate(cluster, target);
    let candidate = candidate
        .iter()
        .find(|it| is_blank(cluster, **it, now) && (target.down.is_some() || may_compete(*it)));
    cluster.replicas_to_cover_all_members().max(candidate.map_or(0, |it| it + 1))
}

/// Whether the pod and the PVC with this ordinal, as far as they exist, are unused and suit a new member.
pub(super) fn is_blank(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    now: Timestamp,
) -> bool {
    let observed = cluster.observed;
    let is_pod_blank = |pod: &PodView| {
        let is_unused = !pod.joined
            && (pod.last_exit.is_none()
                || last_exit_cause(pod) == Some(ExitCause::NoConfiguration));
        is_unused
            && !pod.terminating
            && failed_node_of(pod, now).is_none()
            // Also before the StatefulSet controller has seen a change, or lowering the replicas would undo itself.
            && observed.stateful_set.as_ref().is_none_or(|it| it.template == pod.template)
    };
    observed.pods.get(&ordinal).is_none_or(is_pod_blank)
        && observed
            .claims
            .get(&ordinal)
            .is_none_or(|it| is_claim_blank(cluster, (ordinal, it), now))
}

fn is_claim_blank(
    cluster: &ClusterWithKnownMembers<'_>,
    (ordinal, claim): (u32, &ClaimView),
    now: Timestamp,
) -> bool {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    // A missing pod would be created now, unless Kubernetes rejects it.
    let next_pod = (!observed.refused_pods.contains_key(&ordinal)).then_some(now);
    let times = claim.created.zip(observed.pods.get(&ordinal).map_or(next_pod, |it| it.created));
    let is_used = claim.data_of.is_some()
        || times
            .is_some_and(|(claim, pod)| pod.duration_since(claim) > MAX_CANDIDATE_PVC_HEAD_START);
    let is_unsuitable = claim.home == VolumeReachability::Gone
        || outdated_volumes::is_unbound_with_old_storage_class(desired, observed, claim)
        || spread::is_volume_rejected(cluster, ordinal);
    // The operator never deletes a PVC that it keeps.
    let is_kept = claim.kept == Some(DroppedMemberDataRetention::Claim);
    !claim.terminating && (is_kept || !is_used && !is_unsuitable)
}

pub(super) fn has_candidate_run(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    now: Timestamp,
) -> bool {
    is_blank(cluster, ordinal, now)
        && cluster.observed.pods.get(&ordinal).is_some_and(PodView::has_run)
}

/// Recreates the pod of a vacancy between two members, which no number of replicas can remove, or the pod of another
/// such vacancy that keeps it from a node.
pub(super) fn restart_unsuitable_candidate(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    now: Timestamp,
) -> Option<Action> {
    let ordinal = candidate(cluster, target).filter(|it| cluster.highest_ordinal() > Some(*it))?;
    let observed = cluster.observed;
    observed.stateful_set.as_ref().filter(|it| it.up_to_date)?;
    if is_blank(cluster, ordinal, now) {
        let has_precedence = |it| it == ordinal || cluster.members.contains_key(&it);
        // The restart guard protects a deleted PVC that still matters.
        return displacing_pod::restart_pod_on_node_of(observed, has_precedence, |_| true, now);
    }
    restart::action_to_restart_pod(observed, ordinal, RestartReason::EarlierMember)
        .filter(|_| !cluster.is_pod_terminating(ordinal))
}

/// Returns why no learner can be added at the free `ordinal` now.
pub(super) fn why_member_cannot_join(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    ordinal: u32,
    now: Timestamp,
) -> Option<Waiting> {
    let observed = cluster.observed;
    let no_quorum = || {
        let (why, trouble, advice) = ("too few voters are healthy".to_owned(), None, None);
        (!cluster.gate.has_quorum()).then_some(Waiting::MembershipUnknown { why, trouble, advice })
    };
    let obstacle = fence::why_fence_delays_scaling(cluster).or_else(no_quorum);
    if let Some(waiting) = obstacle.or_else(|| steps::why_external_voter_blocks_member_add(cluster))
    {
        return Some(waiting);
    }
    if [cluster.recorded_unscheduled_ordinal(), candidate(cluster, target)].contains(&Some(ordinal))
    {
        let has_node = observed.pods.get(&ordinal).is_some_and(|pod| {
            let has_failed = |it| recorded_failed_nodes(observed).contains(it) && !pod.has_run();
            pod.node.as_ref().is_some_and(|it| !has_failed(it))
        });
        let has_volume =
            observed.claims.get(&ordinal).is_some_and(ClaimView::has_persistent_volume);
        let has_place = has_node && has_volume && is_blank(cluster, ordinal, now);
        let is_free = displacing_pod::voter_that_may_need_node_of(cluster, ordinal).is_none();
        return (!has_place || !is_free).then(|| wait_for_room(cluster, target, ordinal));
    }
    // An ordinal between two members needs no wait: its old PVC disappears when its pod is restarted.
    if cluster.highest_ordinal() > Some(ordinal) {
        return None;
    }
    let pod = observed.pods.get(&ordinal).map(|_| "pod");
    let volume = observed.claims.get(&ordinal).filter(|it| it.terminating).map(|_| "volume");
    let member = cluster.desired.identity.member_name(ordinal);
    pod.or(volume).map(|what| Waiting::Leftovers { member, what })
}

fn wait_for_room(
    cluster: &ClusterWithKnownMembers<'_>,
    target: &Target<'_>,
    ordinal: u32,
) -> Waiting {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let pod = observed.pods.get(&ordinal).filter(|it| it.is_unschedulable());
    let recorded = cluster.recorded_unscheduled_member().map(|it| it.message.clone());
    let why = recorded.filter(|_| pod.is_none());
    let why = why.unwrap_or_else(|| observed.unresponsive_reason(ordinal));
    let why = match pod.is_some_and(PodView::is_repelled_by_other_pods)
        && desired.maintenance.is_some()
    {
        true => format!("{}. {RELAXED_RULE_ADVICE}", trim_full_stop(&why)),
        false => trim_full_stop(&why).to_owned(),
    };
    let member = desired.identity.member_name(ordinal);
    match target.replaced {
        Some(it) if it.why == Departure::VolumeOutdated && ordinal == desired.size => {
            Waiting::NoRoomForSpare {
                why: format!("the operator withdrew {member}, which cannot run ({why})"),
            }
        }
        Some(it) if it.why == Departure::CannotRestart && ordinal == desired.size => {
            let stuck = desired.identity.member_name(it.ordinal);
            let cause = format!("no node that can mount the volume of {stuck} fits its new pod");
            Waiting::NoRoom {
                member: member.clone(),
                why: format!("{why}. {member} is a spare, because {cause}"),
            }
        }
        _ => Waiting::NoRoom { member, why },
    }
}
