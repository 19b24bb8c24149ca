//! What the status says of members that this operator does not run.
//!
//! Owns: whether the members here are guests, and who was there before, where a cluster joins one that runs.
//! Always holds: from the moment when the status has the ID of such a cluster, it says where its members are: nobody else
//! would know the way back to them.

use crate::{
    api::{MemberRole, MemberStatus},
    etcd::Member,
    observe::{HostCluster, Observed},
    plan::{Gate, Plan, Waiting},
    validate::Desired,
    version::EtcdVersion,
};

/// The cluster that is joined from now on.
pub(super) fn joined<'a>(observed: &'a Observed, plan: &Plan) -> Option<&'a HostCluster> {
    let joins = matches!(plan.waiting, Some(Waiting::Joining { .. }));
    observed.others.host.as_ref().filter(|_| joins)?.found.as_ref().ok()
}

/// Its members, as nobody has seen them yet.
pub(super) fn members(desired: &Desired, host: &HostCluster) -> Vec<MemberStatus> {
    let members = host.members.iter();
    members
        .map(|it| MemberStatus {
            name: desired.identity.name_of_other(it.id, &it.name),
            id: format!("{:x}", it.id),
            role: MemberRole::Follower,
            healthy: true,
            endpoints: it.client_urls.clone(),
            ..MemberStatus::default()
        })
        .collect()
}

/// The latest version that its members run. Once the status has it, an edit of `spec.version` is checked against it.
pub(super) fn version(host: &HostCluster) -> Option<String> {
    let versions = host.says.values().flatten().map(|it| it.report.version.parse::<EtcdVersion>());
    versions.flatten().max().map(|it| it.to_string())
}

fn is_ours(desired: &Desired, member: &Member) -> bool {
    desired.identity.ordinal_of_member(&member.peer_urls).is_some()
}

/// Whether the members here are guests: they have joined others, or have left the cluster to them, and those are there
/// still.
pub(super) fn is_guest(desired: &Desired, observed: &Observed, plan: &Plan) -> bool {
    let Some(members) = observed.membership.members() else {
        return observed.status.guest || joined(observed, plan).is_some();
    };
    let others = members.iter().any(|it| !is_ours(desired, it));
    let ours = members.iter().any(|it| is_ours(desired, it));
    others && (observed.status.guest || !ours)
}

/// Members here, those without a vote too.
pub(super) fn own_members(desired: &Desired, members: &[Member]) -> u32 {
    let ours = members.iter().filter(|it| is_ours(desired, it));
    u32::try_from(ours.count()).unwrap_or(u32::MAX)
}

/// Voters here, and those of them that were seen healthy.
pub(super) fn own_voters(desired: &Desired, observed: &Observed, gate: &Gate) -> (usize, usize) {
    let members = observed.membership.members().unwrap_or_default().iter();
    let ours = members.filter(|it| !it.learner && is_ours(desired, it));
    (ours.clone().count(), ours.filter(|it| gate.is_healthy(it.id)).count())
}

/// Whether somebody else runs voters of the cluster.
pub(super) fn have_votes(desired: &Desired, observed: &Observed) -> bool {
    let mut members = observed.membership.members().unwrap_or_default().iter();
    members.any(|it| !it.learner && !is_ours(desired, it))
}
