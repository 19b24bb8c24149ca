//! Recognizes another etcd cluster that answers at the address of one of our pods.
//!
//! With `hostNetwork` a pod has its node's IP address, and an etcd that already runs on that node answers there.

use super::{Membership, Observed};
use crate::identity::Identity;

const PORTS_TAKEN: &str = "a different etcd cluster answers at this pod's address; with hostNetwork, choose nodes on which \
                           ports 2379 to 2381 are free";

/// Discards the answers of pods that belong to the observed membership, if that is not our cluster's. Returns whether it did,
/// in which case the membership has to be read again.
pub(super) fn discard(identity: &Identity, observed: &mut Observed) -> bool {
    let Membership::Known { cluster_id, members } = &observed.membership else {
        return false;
    };
    let peer_urls = members.iter().flat_map(|member| &member.peer_urls);
    let is_recorded = observed.status.cluster_id == Some(format!("{cluster_id:x}"));
    if is_recorded || identity.domain_of_members(peer_urls).is_some() {
        return false;
    }
    let mut has_discarded = false;
    for (ordinal, report) in &mut observed.reports {
        if report.as_ref().is_ok_and(|it| it.cluster_id == *cluster_id) {
            *report = Err(PORTS_TAKEN.to_owned());
            observed.databases.remove(ordinal);
            if let Some(pod) = observed.pods.get_mut(ordinal) {
                pod.trouble = Some(PORTS_TAKEN.to_owned());
            }
            has_discarded = true;
        }
    }
    has_discarded
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        etcd::{Member, MemberReport},
        observe::PodView,
    };

    fn identity() -> Identity {
        Identity {
            name: "demo".into(),
            namespace: "shop".into(),
            uid: "u".into(),
            domain: "cluster.local".into(),
            secure_peers: false,
            volumes: None,
        }
    }

    /// Whether the answer of pod 0 is discarded, if it is the only member of cluster 0xc and has this peer URL.
    fn is_discarded(peer_url: String, recorded: Option<&str>) -> bool {
        let report = MemberReport {
            member_id: 1,
            cluster_id: 0xc,
            leader: Some(1),
            term: 2,
            raft_index: 9,
            applied_index: 9,
            learner: false,
            version: "3.6.17".into(),
            db_size: 1,
            errors: Vec::new(),
        };
        let member = Member {
            id: 1,
            name: "a".into(),
            peer_urls: vec![peer_url],
            client_urls: Vec::new(),
            learner: false,
        };
        let mut observed = Observed {
            pods: [(0, PodView::default())].into(),
            reports: [(0, Ok(report))].into(),
            membership: Membership::Known { cluster_id: 0xc, members: vec![member] },
            ..Observed::default()
        };
        observed.status.cluster_id = recorded.map(str::to_owned);
        let has_discarded = discard(&identity(), &mut observed);
        assert_eq!(has_discarded, observed.silence(0).contains("ports 2379 to 2381"));
        has_discarded
    }

    #[test]
    fn an_etcd_without_any_of_our_peer_urls_is_not_our_cluster() {
        let foreign = || "http://10.0.0.7:2380".to_owned();
        assert!(is_discarded(foreign(), None));
        assert!(is_discarded(foreign(), Some("d")));
        assert!(!is_discarded(foreign(), Some("c")), "our member, with a changed peer URL");
        assert!(!is_discarded(identity().peer_url(0), None));
    }
}
