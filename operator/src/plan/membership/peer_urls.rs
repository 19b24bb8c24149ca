//! Switches the peer URLs of running members to or from TLS. The rollout sets up the listeners.
//!
//! Invariants: a URL changes only once its listener exists. No member joins meanwhile, because a new member needs a
//! consistent list of URLs. etcd applies a new URL immediately and keeps existing connections (`UpdatePeer` in its
//! `rafthttp`), so no messages are lost.

use crate::{
    cluster::desired::PeerListenerTlsMode,
    etcd::Member,
    plan::{Action, ClusterWithKnownMembers, Waiting, outcome::PlannerRuleOutcome},
};

/// Switches the peer URL of the next member to or from TLS. The leader goes last.
pub(in crate::plan) fn update_peer_url(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if !cluster.external_members.is_empty() {
        // External members cannot follow a change of scheme.
        return PlannerRuleOutcome::Settled;
    }
    let leader = observed.leader();
    let next = members_with_outdated_url(cluster).min_by_key(|(_, it)| Some(it.id) == leader);
    // Before 3.5.31 and 3.6.12, updating a learner's peer URL turns it into a voter.
    let Some((ordinal, member)) = next.filter(|_| cluster.learners().next().is_none()) else {
        return PlannerRuleOutcome::Settled;
    };
    let has_started = members_with_outdated_url(cluster).count() < cluster.members.len();
    let listens = |ordinal: &u32| {
        let pod = observed.pods.get(ordinal);
        pod.is_some_and(|pod| {
            pod.is_running_and_not_deleted() && pod.peers == PeerListenerTlsMode::Both
        })
    };
    let all_listen = cluster.members.iter().all(|(ordinal, _)| listens(ordinal));
    let may_start = all_listen && cluster.gate.unhealthy_voters().next().is_none();
    if !has_started && !may_start {
        return PlannerRuleOutcome::Settled;
    }
    let secure = desired.tls.is_some();
    PlannerRuleOutcome::Act(Action::UpdatePeerUrl { ordinal, id: member.id, secure })
}

/// Reports the rollout as unfinished while any peer URL still has to switch to or from TLS. The URLs switch between two
/// rounds of restarts. At that point every pod is up to date, so the rollout would otherwise look complete.
pub(in crate::plan) fn wait_for_peer_url_updates(
    cluster: &ClusterWithKnownMembers<'_>,
) -> PlannerRuleOutcome {
    let next =
        members_with_outdated_url(cluster).next().filter(|_| cluster.external_members.is_empty());
    let Some((next, _)) = next else {
        return PlannerRuleOutcome::Settled;
    };
    let total = cluster.members.len();
    let updated = total - members_with_outdated_url(cluster).count();
    PlannerRuleOutcome::Wait(Waiting::Rollout {
        change: None,
        done: 0,
        total,
        next: cluster.desired.identity.member_name(next),
        asked: false,
        why: format!(
            "all members are running and their peer URLs are updated (URLs updated: {updated} of \
             {total})"
        ),
    })
}

fn members_with_outdated_url<'a>(
    cluster: &'a ClusterWithKnownMembers<'_>,
) -> impl Iterator<Item = (u32, &'a Member)> {
    let secure = cluster.desired.tls.is_some();
    let members = cluster.members.iter().map(|(ordinal, it)| (*ordinal, *it));
    let is_outdated = move |url: &String| url.starts_with("https://") != secure;
    members.filter(move |(_, member)| member.peer_urls.iter().any(is_outdated))
}
