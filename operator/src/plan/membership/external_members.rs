//! Reports external members (those that this operator does not run), and removes them when the user approves.
//!
//! Invariants:
//! - External members count towards quorum, and no other rule touches them.
//! - When an EtcdCluster [joins](crate::plan::bootstrap::join) an existing etcd cluster, the external members keep
//!   their majority until the user approves their removal. They can therefore keep serving if they lose contact with
//!   the operator's members, or if the EtcdCluster is deleted.

use super::{
    external_removal::{command_to_approve_member_removal, unapproved_voter_names_and_approval},
    removal_backup, steps,
};
use crate::{
    cluster::identity::ClusterIdentity,
    etcd::Member,
    observe::Observed,
    plan::{
        Action, ClusterWithKnownMembers, Waiting, outcome::PlannerRuleOutcome, pods::fence,
        quorum_size, recovery::advice::RecoveryAdvice, text::describe_external_members,
    },
    validate::Desired,
};

/// Returns the external members whose removal the user has not approved.
fn external_members_to_keep<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
) -> impl Iterator<Item = &'a Member> {
    let named = &cluster.observed.external_members.dismissed;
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
    let (leader, named) = (cluster.observed.leader(), &cluster.observed.external_members.dismissed);
    let approved = cluster.external_members.iter().filter(|it| named.contains(&it.id));
    // A member that only the operator cannot query, for example after a failed login, may be serving.
    let may_serve = |id: u64| !cluster.observed.external_members.unreached.contains(&id);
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
        return PlannerRuleOutcome::Wait(fence::quorum_at_risk(cluster, step, refusal));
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
    let reported = observed.external_members.reports().map(|it| &it.version);
    let mut versions = recorded.chain(reported).filter_map(|it| it.parse().ok());
    versions.any(|it| {
        desired.version.is_later_minor_than(it) || it.is_later_minor_than(desired.version)
    })
}

fn is_any_external_removal_approved(cluster: &ClusterWithKnownMembers<'_>) -> bool {
    cluster
        .external_members
        .iter()
        .any(|it| cluster.observed.external_members.dismissed.contains(&it.id))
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
    Some(RecoveryAdvice { message, approvals: vec![approval], options: Vec::new() })
}
