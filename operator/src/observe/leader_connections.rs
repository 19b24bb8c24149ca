//! Reads from the leader's metrics which members it is connected to.
//!
//! A member's own status does not show this: a member that can open connections but cannot accept them sees a leader.

use std::collections::BTreeSet;

use super::{ConnectionPool, Observed, external_members::fetch_metrics_at};
use crate::{
    backend::{Dial, http_get::parse_labelled_metric},
    cluster::identity::{ClusterIdentity, METRICS_PORT},
    etcd::{Member, MemberStatusResponse},
};

/// etcd's metric that shows which peers a member is connected to. It has one series per peer.
const ACTIVE_PEERS_METRIC: &str = "etcd_network_active_peers";

/// Returns the IDs of members that the leader has no connection to, or `None` if the leader's metrics are unreadable.
///
/// Only two kinds of member are checked:
/// - Learners, because etcd would promote a disconnected learner and count it towards quorum.
/// - Unresponsive voters that this operator does not run, because etcd rejects new members while a voter is
///   disconnected.
pub(super) async fn find_members_disconnected_from_leader(
    identity: &ClusterIdentity,
    observed: &Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Option<BTreeSet<u64>> {
    let members = observed.membership.members().unwrap_or_default();
    let is_in_doubt = |member: &&Member| {
        if member.learner {
            return !member.client_urls.is_empty();
        }
        identity.ordinal_of_member(&member.peer_urls).is_none()
            && observed.status_response_by_member_id(member.id).is_none()
    };
    let in_doubt: BTreeSet<u64> = members.iter().filter(is_in_doubt).map(|it| it.id).collect();
    if in_doubt.is_empty() || observed.external_members.urls.is_empty() {
        return Some(BTreeSet::new());
    }
    let page = fetch_leader_metrics(observed, dial, connections).await?;
    Some(in_doubt.into_iter().filter(|id| !is_peer_active(&page, *id)).collect())
}

/// Returns the IDs of the voters that the leader has no connection to now, however recently it connected to the others.
/// Returns `None` if the leader's metrics are unreadable.
pub(crate) async fn voters_inactive_at_leader(
    observed: &Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Option<Vec<u64>> {
    let members = observed.membership.members()?;
    let page = fetch_leader_metrics(observed, dial, connections).await?;
    Some(inactive_followers(&page, members, observed.leader()))
}

fn inactive_followers(leader_metrics: &str, members: &[Member], leader: Option<u64>) -> Vec<u64> {
    let followers = members.iter().filter(|it| !it.learner && Some(it.id) != leader);
    followers.map(|it| it.id).filter(|id| !is_peer_active(leader_metrics, *id)).collect()
}

fn is_peer_active(metrics: &str, peer: u64) -> bool {
    let label = format!("Remote=\"{peer:x}\"");
    parse_labelled_metric(metrics, ACTIVE_PEERS_METRIC, &label).is_some_and(|count| count > 0)
}

async fn fetch_leader_metrics(
    observed: &Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Option<String> {
    let leader = observed.leader();
    let leads = |answer: &Result<MemberStatusResponse, String>| {
        answer.as_ref().is_ok_and(|it| Some(it.member_id) == leader)
    };
    let mut others = observed.external_members.answers.iter();
    if let Some((url, _)) = others.find(|(_, answer)| leads(answer)) {
        return fetch_metrics_at(url, dial, connections).await;
    }
    let (ordinal, _) = observed.reports.iter().find(|(_, answer)| leads(answer))?;
    let ip = observed.pods.get(ordinal)?.ip.as_deref()?;
    dial.page(ip, METRICS_PORT, "/metrics").await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_with_an_inactive_or_missing_series_is_disconnected() {
        let members = [0xa, 0xb, 0xc].map(|id| Member {
            id,
            name: String::new(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
        });
        let are_active = |peers: &[(&str, u8)]| {
            let series = peers.iter().map(|(peer, value)| {
                format!("{ACTIVE_PEERS_METRIC}{{Local=\"a\",Remote=\"{peer}\"}} {value}\n")
            });
            inactive_followers(&series.collect::<Vec<_>>().concat(), &members, Some(0xa)).is_empty()
        };
        assert!(are_active(&[("b", 1), ("c", 1)]));
        assert!(!are_active(&[("b", 1), ("c", 0)]));
        assert!(!are_active(&[("b", 1)]));
    }
}
