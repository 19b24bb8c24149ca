//! Detects that the external members have bootstrapped a second cluster with the same cluster ID.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::{
    api::{EtcdClusterStatus, SPLIT_BRAIN},
    cluster::identity::ClusterIdentity,
    etcd::{Member, MemberStatusResponse},
    observe::Observed,
};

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

/// How certain it is that the external members have bootstrapped a new cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SplitBrainVerdict {
    /// Dropped once the managed members have stopped, or respond without being ahead.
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
        if recorded?.status == "True" {
            return Some(SplitBrainVerdict::Confirmed);
        }
        // A removed member exits, so one that still runs has only missed this request.
        let is_running_but_silent = observed.pods.iter().any(|(ordinal, pod)| {
            pod.is_running_and_not_deleted()
                && observed.reports.get(ordinal).is_some_and(Result::is_err)
        });
        return is_running_but_silent.then_some(SplitBrainVerdict::Suspected);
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
    unknown
        .filter(|it| !observed.external_members.urls.is_empty() && it.raft_index > last)
        .collect()
}
