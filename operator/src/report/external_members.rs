//! Computes the status fields about external members: etcd members that this operator does not manage.
//!
//! Invariant: when joining an existing etcd cluster, the operator saves the cluster ID and the external members'
//! endpoints in the same status write. The status is its only record of those endpoints.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::truncate_to_seconds;
use crate::{
    api::{JoinStatus, MemberRole, MemberStatus, version::EtcdVersion},
    etcd::Member,
    observe::{JoinTargetCluster, Observed},
    plan::{Plan, QuorumSafetyChecker, Waiting, is_pre_removal_backup_due},
    validate::Desired,
};

pub(super) fn cluster_being_joined<'a>(
    observed: &'a Observed,
    plan: &Plan,
) -> Option<&'a JoinTargetCluster> {
    let joins = matches!(plan.waiting, Some(Waiting::Joining { .. }));
    observed.external_members.host.as_ref().filter(|_| joins)?.found.as_ref().ok()
}

/// Computes `status.join`, the progress of joining an existing etcd cluster.
///
/// `target` is the cluster to join, whose authentication settings are copied into the status. It is `Some` only in the
/// reconcile that starts the join.
pub(super) fn compute_join_status(
    desired: &Desired,
    observed: &Observed,
    target: Option<&JoinTargetCluster>,
    now: Timestamp,
) -> JoinStatus {
    let mut status = observed.status.join.clone();
    if let Some(host) = target {
        status.authentication = host.authenticates;
        status.users.clone_from(&host.access.managed_users);
    }
    let approved_at = status.removal_approved_at.take().unwrap_or(Time(truncate_to_seconds(now)));
    status.removal_approved_at =
        is_pre_removal_backup_due(desired, observed).then_some(approved_at);
    status
}

/// Returns initial statuses for the members of the cluster being joined, before the operator has observed them.
pub(super) fn member_statuses_of_join_target(
    desired: &Desired,
    target: &JoinTargetCluster,
) -> Vec<MemberStatus> {
    let status = |it: &Member| MemberStatus {
        name: desired.identity.external_member_name(it.id, &it.name),
        id: format!("{:x}", it.id),
        role: MemberRole::Follower,
        healthy: true,
        endpoints: it.client_urls.clone(),
        ..MemberStatus::default()
    };
    target.members.iter().map(status).collect()
}

/// Returns the highest etcd version in the cluster being joined. Edits of `spec.version` are validated against it.
pub(super) fn join_target_version(target: &JoinTargetCluster) -> Option<String> {
    let versions =
        target.says.values().flatten().map(|it| it.report.version.parse::<EtcdVersion>());
    versions.flatten().max().map(|it| it.to_string())
}

fn is_operator_managed(desired: &Desired, member: &Member) -> bool {
    desired.identity.ordinal_of_member(&member.peer_urls).is_some()
}

/// Computes `status.guest`: whether the operator only adds members to an etcd cluster that someone else manages.
///
/// The value becomes true when the operator joins an existing cluster, or when only external members (those that the
/// operator does not manage) remain. It stays true until the last external member is removed.
pub(super) fn has_joined_external_cluster(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> bool {
    let Some(members) = observed.membership.members() else {
        return observed.status.guest || cluster_being_joined(observed, plan).is_some();
    };
    let has_external = members.iter().any(|it| !is_operator_managed(desired, it));
    let ours = members.iter().any(|it| is_operator_managed(desired, it));
    has_external && (observed.status.guest || !ours)
}

pub(super) fn managed_member_count(desired: &Desired, members: &[Member]) -> u32 {
    let ours = members.iter().filter(|it| is_operator_managed(desired, it));
    u32::try_from(ours.count()).unwrap_or(u32::MAX)
}

pub(super) fn count_all_and_healthy_managed_voters(
    desired: &Desired,
    observed: &Observed,
    gate: &QuorumSafetyChecker,
) -> (usize, usize) {
    let members = observed.membership.members().unwrap_or_default().iter();
    let ours = members.filter(|it| !it.learner && is_operator_managed(desired, it));
    (ours.clone().count(), ours.filter(|it| gate.is_healthy(it.id)).count())
}

pub(super) fn has_external_voters(desired: &Desired, observed: &Observed) -> bool {
    let mut members = observed.membership.members().unwrap_or_default().iter();
    members.any(|it| !it.learner && !is_operator_managed(desired, it))
}
