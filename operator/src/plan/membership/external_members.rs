//! Reports external members (those that this operator does not run), and removes them when the user approves.
//!
//! Invariants:
//! - External members count towards quorum, and no other rule touches them.
//! - When an EtcdCluster [joins](crate::plan::bootstrap::join) an existing etcd cluster, the external members keep
//!   their majority until the user approves their removal. They can therefore keep serving if they lose contact with
//!   the operator's members, or if the EtcdCluster is deleted.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    external_removal::{command_to_approve_member_removal, unapproved_voter_names_and_approval},
    removal_backup, steps,
};
use crate::{
    api::EtcdClusterStatus,
    cluster::identity::ClusterIdentity,
    etcd::{Member, MemberStatusResponse},
    observe::Observed,
    plan::{
        Action, ClusterWithKnownMembers, Waiting, outcome::PlannerRuleOutcome, quorum_size,
        recovery::advice::RecoveryAdvice, text::describe_external_members,
    },
    validate::Desired,
};

/// Returns the external members whose removal the user has not approved.
fn external_members_to_keep<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
) -> impl Iterator<Item = &'a Member> {
    let named = &cluster.observed.others.dismissed;
    cluster.external_members.clone().into_iter().filter(|it| !named.contains(&it.id))
}

/// Whether the healthy external members form a quorum on their own. Those approved for removal do not count.
pub(in crate::plan) fn external_members_have_quorum(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    let healthy = external_members_to_keep(cluster).filter(|it| cluster.gate.is_healthy(it.id));
    healthy.count() >= quorum_size(cluster.gate.voter_count())
}

/// Whether the healthy external voters would be short of a majority if the operator added one more voter of its own.
/// Always false unless this EtcdCluster has joined an existing etcd cluster.
pub(in crate::plan) fn would_external_members_lose_quorum(
    cluster: &ClusterWithKnownMembers<'_>,
) -> bool {
    let healthy = external_members_to_keep(cluster).filter(|it| cluster.gate.is_healthy(it.id));
    let is_guest =
        cluster.observed.status.guest && external_members_to_keep(cluster).next().is_some();
    is_guest && healthy.count() < quorum_size(cluster.gate.voter_count() + 1)
}

/// Returns a reason to delay a learner's promotion until a backup has succeeded, if the promotion would take the
/// majority away from the external voters.
///
/// Afterwards, neither the external nor the managed voters would have quorum on their own. The operator ends that
/// fragile state by removing the external voters, which it may do only after a successful backup.
pub(super) fn why_promotion_must_wait_for_backup(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Waiting> {
    let (others, voters) = (cluster.external_voters().count(), cluster.gate.voter_count());
    let ends_majority = others >= quorum_size(voters) && others < quorum_size(voters + 1);
    let is_approved = external_members_to_keep(cluster).next().is_none();
    // The first promotion never waits, because the backup must be taken from a managed voter.
    let has_source = cluster.voters().next().is_some();
    removal_backup::why_removal_must_wait_for_backup(cluster)
        .filter(|_| ends_majority && is_approved && has_source)
}

/// Removes the next external member whose removal the user has approved. Unhealthy members go first and the leader
/// last. A healthy member is removed only while all managed voters are healthy.
pub(in crate::plan) fn remove_external_member_if_approved(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    let (leader, named) = (cluster.observed.leader(), &cluster.observed.others.dismissed);
    let approved = cluster.external_members.iter().filter(|it| named.contains(&it.id));
    // A member that only the operator cannot query, for example after a failed login, may be serving.
    let may_serve = |id: u64| !cluster.observed.others.unreached.contains(&id);
    let next = approved.min_by_key(|it| {
        (cluster.gate.is_healthy(it.id), may_serve(it.id), Some(it.id) == leader, it.id)
    });
    let Some(member) = next.filter(|_| cluster.desired.size > 0) else {
        return PlannerRuleOutcome::Settled;
    };
    let (name, is_healthy) = (cluster.member_name(member.id), cluster.gate.is_healthy(member.id));
    // If all external members are leaving, the healthy ones stay until any resize has finished.
    if is_healthy && external_members_to_keep(cluster).next().is_none() && cluster.is_resizing() {
        return PlannerRuleOutcome::Settled;
    }
    let mut ours = cluster.voters();
    if let Some((_, voter)) = ours.find(|(_, it)| is_healthy && !cluster.gate.is_healthy(it.id)) {
        let reason = cluster.why_member_is_unhealthy(voter.id);
        let why = format!(
            "{reason}. You approved the removal of external member {name}, but the operator waits \
             until all of this EtcdCluster's own voters are healthy"
        );
        let member = cluster.member_name(voter.id);
        return PlannerRuleOutcome::Wait(Waiting::VoterUnhealthy { member, why });
    }
    if let Some(waiting) =
        removal_backup::why_removal_must_wait_for_backup(cluster).filter(|_| may_serve(member.id))
    {
        return PlannerRuleOutcome::Wait(waiting);
    }
    if let Err(refusal) = steps::check_can_remove(cluster, member.id) {
        let step = format!("remove {name}");
        return PlannerRuleOutcome::Wait(Waiting::QuorumAtRisk { step, refusal });
    }
    if Some(member.id) == leader
        && let Some((to, id)) = steps::next_leader_ordinal_and_id(cluster, member.id)
    {
        let to = cluster.desired.identity.member_name(to);
        return PlannerRuleOutcome::Act(Action::PassLeadership { from: name, to, id });
    }
    PlannerRuleOutcome::Act(Action::RemoveOther { id: member.id, name })
}

/// Returns a reason to postpone a scale-down to 0 while the managed voters outnumber the external voters. For example,
/// with three managed voters and one external voter, the scale-down would leave a single copy of the data.
pub(in crate::plan) fn why_external_voters_block_scale_to_zero(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Waiting> {
    let (ours, others) = (cluster.voters().count(), cluster.external_voters().count());
    let is_too_few = cluster.desired.size == 0 && others < ours;
    is_too_few.then_some(Waiting::OthersTooFew { others, ours })
}

/// Whether the external members have bootstrapped a new cluster, for example after losing their volumes. Comparing
/// cluster IDs would not detect this: etcd derives the ID from its flags, so the new cluster has the same ID.
pub(in crate::plan) fn external_members_formed_new_cluster(
    identity: &ClusterIdentity,
    observed: &Observed,
    members: &[Member],
) -> bool {
    !unlisted_members_with_newer_data(observed, members).is_empty()
        || detect_split_brain(identity, observed).is_some()
}

/// The type of the condition that remembers a [`SplitBrainVerdict`]. It is absent if there is none.
pub(crate) const SPLIT_BRAIN: &str = "SplitBrain";

/// How certain it is that the external members have bootstrapped a new cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SplitBrainVerdict {
    /// Dropped unless the next observation confirms it.
    Suspected,
    /// Holds even if the managed members stop responding, or the new cluster overtakes their Raft index.
    Confirmed,
}

pub(crate) fn recorded_split_brain_condition(status: &EtcdClusterStatus) -> Option<&Condition> {
    status.conditions.iter().find(|it| it.type_ == SPLIT_BRAIN)
}

/// Returns a verdict if the observed member list seems to come from a new cluster of the external members. The verdict
/// ends once etcd lists a managed member again, or no recorded member has its PVC any more.
pub(crate) fn detect_split_brain(
    identity: &ClusterIdentity,
    observed: &Observed,
) -> Option<SplitBrainVerdict> {
    let members = observed.membership.members()?;
    let lists_ours = members.iter().any(|it| identity.ordinal_of_member(&it.peer_urls).is_some());
    let has_data = observed.claims.values().any(|claim| {
        !claim.terminating
            && observed.status.members.iter().any(|it| it.volume.as_ref() == Some(&claim.uid))
    });
    if lists_ours || !has_data {
        return None;
    }
    let recorded = recorded_split_brain_condition(&observed.status);
    let ahead = unlisted_members_with_newer_data(observed, members);
    if ahead.is_empty() {
        return recorded
            .is_some_and(|it| it.status == "True")
            .then_some(SplitBrainVerdict::Confirmed);
    }
    // Members answer at different moments, so one that is being removed can look ahead once, while it still has a leader.
    // A learner never campaigns, and so keeps reporting a lost leader: only a second observation confirms that case.
    let is_confirmed = recorded.is_some() || ahead.iter().any(|it| it.leader.is_none());
    Some(if is_confirmed { SplitBrainVerdict::Confirmed } else { SplitBrainVerdict::Suspected })
}

/// Returns the responses of the managed members that are missing from `members`, yet have a higher Raft index than all of
/// them. Empty if there are no external members.
fn unlisted_members_with_newer_data<'a>(
    observed: &'a Observed,
    members: &[Member],
) -> Vec<&'a MemberStatusResponse> {
    let ours = observed.reports.values().flatten();
    let unknown = ours.filter(|it| members.iter().all(|member| member.id != it.member_id));
    let known =
        observed.all_reports().filter(|it| members.iter().any(|its| its.id == it.member_id));
    let last = known.map(|it| it.raft_index).max().unwrap_or_default();
    unknown.filter(|it| !observed.others.urls.is_empty() && it.raft_index > last).collect()
}

/// Returns a reason to delay a version change while an external member's minor version differs from the spec's. The
/// cluster would otherwise run two minor versions, and members on the older version could no longer restart.
pub(in crate::plan) fn why_version_change_must_wait(
    cluster: &ClusterWithKnownMembers<'_>,
) -> Option<Waiting> {
    let is_blocked = !cluster.external_members.is_empty()
        && is_any_external_member_on_other_minor(cluster.desired, cluster.observed);
    is_blocked.then(|| Waiting::RemovalBeforeRollout {
        members: external_member_names(cluster),
        // Unless this cluster joined them, the external members may be the destination of a migration.
        command: (cluster.observed.status.guest && !is_any_external_removal_approved(cluster))
            .then(|| command_to_approve_member_removal(cluster, &cluster.external_members)),
    })
}

/// Whether an external member's minor version differs from the spec's. The versions in the status count too, so that
/// the result does not change while the external members are unreachable.
pub(in crate::plan) fn is_any_external_member_on_other_minor(
    desired: &Desired,
    observed: &Observed,
) -> bool {
    let recorded =
        observed.external_members_in_status(&desired.identity).filter_map(|it| it.version.as_ref());
    let reported = observed.others.reports().map(|it| &it.version);
    let mut versions = recorded.chain(reported).filter_map(|it| it.parse().ok());
    versions.any(|it| {
        desired.version.is_later_minor_than(it) || it.is_later_minor_than(desired.version)
    })
}

fn is_any_external_removal_approved(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    cluster.external_members.iter().any(|it| cluster.observed.others.dismissed.contains(&it.id))
}

/// Reports the external members and how to remove them, unless a removal is already approved.
pub(in crate::plan) fn report_external_members(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    if cluster.external_members.is_empty() || is_any_external_removal_approved(cluster) {
        return PlannerRuleOutcome::Settled;
    }
    let (others, word) = (
        external_member_names(cluster),
        command_to_approve_member_removal(cluster, &cluster.external_members),
    );
    PlannerRuleOutcome::Wait(if cluster.observed.status.guest {
        let votes = cluster.voters().next().is_some();
        let alone = external_members_have_quorum(cluster);
        Waiting::OthersStay { others, word, votes, alone }
    } else {
        Waiting::OtherMembers { others, word }
    })
}

fn external_member_names(cluster: &ClusterWithKnownMembers<'_>) -> String {
    let names = cluster.external_members.iter().map(|it| cluster.member_name(it.id));
    names.collect::<Vec<_>>().join(", ")
}

/// If this EtcdCluster has joined an existing etcd cluster, returns advice to check for a network partition between the
/// operator's members and that cluster's own (external) members.
///
/// The advice does not suggest a quorum recovery, because the external members may still be serving, and would shut
/// down once they reached the recovered cluster.
pub(in crate::plan) fn advice_on_possible_network_partition(
    identity: &ClusterIdentity,
    observed: &Observed,
) -> Option<RecoveryAdvice> {
    let (names, approval) = unapproved_voter_names_and_approval(identity, observed)
        .filter(|_| observed.status.guest)?;
    let command = approval.kubectl_command(identity);
    let (members, those) = describe_external_members(&names);
    let message = format!(
        "{members} may still be serving behind a network partition, so a recovery is unsafe. Check \
         the network. Only if you are certain that {those} will never start again, run this \
         command as is to approve the removal of {those}: {command}"
    );
    Some(RecoveryAdvice { message, approvals: vec![approval] })
}
