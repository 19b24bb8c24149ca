//! The approvals and advice that let the user remove an external member.

use crate::{
    cluster::identity::{ClusterIdentity, REMOVE_MEMBERS_ANNOTATION},
    etcd::Member,
    observe::{Observed, SKIP_BACKUP_ANNOTATION_VALUE_SUFFIX},
    plan::{Approval, ClusterWithKnownMembers, Waiting},
};

fn approval_to_remove_member_ids(
    identity: &ClusterIdentity,
    ids: impl Iterator<Item = String>,
) -> Approval {
    let value = format!("{}/{}", identity.short_uid(), ids.collect::<Vec<_>>().join(","));
    Approval { annotation: REMOVE_MEMBERS_ANNOTATION, value }
}

fn approval_to_remove_members(
    cluster: &ClusterWithKnownMembers<'_>,
    members: &[&Member],
) -> Approval {
    let ids = members.iter().map(|it| format!("{:x}", it.id));
    approval_to_remove_member_ids(&cluster.desired.identity, ids)
}

/// Returns the approval that removes external members without a backup first: the current value of the `remove-members`
/// annotation, with `/anyway` appended.
pub(super) fn approval_to_remove_without_backup(cluster: &ClusterWithKnownMembers<'_>) -> Approval {
    let ids = cluster.observed.external_members.dismissed.iter().map(|id| format!("{id:x}"));
    let mut approval = approval_to_remove_member_ids(&cluster.desired.identity, ids);
    approval.value += SKIP_BACKUP_ANNOTATION_VALUE_SUFFIX;
    approval
}

pub(super) fn command_to_approve_member_removal(
    cluster: &ClusterWithKnownMembers<'_>,
    members: &[&Member],
) -> String {
    approval_to_remove_members(cluster, members).kubectl_command(&cluster.desired.identity)
}

/// If the status message for the wait reason `waiting` asks the user to set the `remove-members` annotation, returns
/// that annotation.
pub(in crate::plan) fn suggested_removal_approval(
    cluster: &ClusterWithKnownMembers<'_>,
    waiting: &Waiting,
) -> Option<Approval> {
    match waiting {
        Waiting::OthersStay { .. }
        | Waiting::OtherMembers { .. }
        | Waiting::RemovalBeforeRollout { command: Some(_), .. } => {
            Some(approval_to_remove_members(cluster, &cluster.external_members))
        }
        // Offered only once a backup has failed, so that approving twice does not waive a backup that would succeed.
        Waiting::BackupBeforeRemoval { trouble: Some(_), .. } => {
            Some(approval_to_remove_without_backup(cluster))
        }
        Waiting::VoterUnhealthy { member, .. } => {
            let external =
                cluster.external_members.iter().find(|it| cluster.member_name(it.id) == *member)?;
            Some(approval_to_remove_members(cluster, &[external]))
        }
        _ => None,
    }
}

pub(in crate::plan) fn advice_to_remove_external_member(
    cluster: &ClusterWithKnownMembers<'_>,
    id: u64,
) -> Option<String> {
    let member = cluster.external_members.iter().find(|it| it.id == id)?;
    let command = command_to_approve_member_removal(cluster, &[member]);
    Some(format!("If this external member is permanently gone, remove it: {command}"))
}

/// Returns the names of the external voters whose removal the user has not approved yet, and an annotation that gives
/// this approval. The annotation lists the already approved voters too, because it overwrites the previous value.
pub(in crate::plan) fn unapproved_voter_names_and_approval(
    identity: &ClusterIdentity,
    observed: &Observed,
) -> Option<(String, Approval)> {
    let voters = || observed.external_members_in_status(identity).filter(|it| !it.learner);
    let unapproved = voters().filter(|it| !observed.external_members.is_removal_approved(it));
    let names: Vec<&str> = unapproved.map(|it| it.name.as_str()).collect();
    let approval = approval_to_remove_member_ids(identity, voters().map(|it| it.id.clone()));
    (!names.is_empty()).then(|| (names.join(", "), approval))
}
