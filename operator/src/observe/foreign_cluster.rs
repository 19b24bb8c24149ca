//! Recognizes another etcd cluster that answers at the address of one of our pods.
//!
//! With `hostNetwork` a pod has its node's IP address, and an etcd that already runs on that node answers there.

use super::{Membership, Observed, PodView};
use crate::{cluster::identity::ClusterIdentity, etcd::MemberStatusResponse};

const HOST_NETWORK_PORT_CONFLICT_HINT: &str = "If the pods use hostNetwork, choose nodes on which ports 2379 to \
    2381 are free";

/// Discards the status reports of an unrelated etcd cluster, if the observed member list came from that cluster. With
/// `hostNetwork`, another etcd on the node can answer at a pod's address.
///
/// Returns `true` if any report was discarded. The caller must then read the member list again.
pub(super) fn discard_reports_from_unrelated_cluster(
    identity: &ClusterIdentity,
    observed: &mut Observed,
) -> bool {
    let Membership::Known { cluster_id, members } = &observed.membership else { return false };
    let peer_urls = members.iter().flat_map(|member| &member.peer_urls);
    let is_recorded = observed.is_recorded_cluster_id(*cluster_id);
    if is_recorded || identity.domain_from_peer_urls(peer_urls).is_some() {
        return false;
    }
    let foreign = *cluster_id;
    discard_foreign_member_statuses(observed, |_, report| report.cluster_id == foreign)
}

/// Discards status reports that came from an unrelated etcd on a pod's node (possible with `hostNetwork`).
///
/// A report is discarded if the pod's own etcd has exited and the cluster ID is not ours. This check needs no member
/// list, so it works even if the unrelated etcd has no leader.
pub(super) fn discard_foreign_status_of_exited_pods(observed: &mut Observed) {
    let Some(recorded) = observed.status.cluster_id.clone() else { return };
    // After an in-place restore, the new cluster answers before the status has its ID.
    let current = match observed.membership {
        Membership::Known { cluster_id, .. } => Some(cluster_id),
        _ => None,
    };
    discard_foreign_member_statuses(observed, |pod, report| {
        let is_ours =
            Some(report.cluster_id) == current || format!("{:x}", report.cluster_id) == recorded;
        !is_ours && !pod.running && pod.last_exit.is_some()
    });
}

fn discard_foreign_member_statuses(
    observed: &mut Observed,
    is_foreign: impl Fn(&PodView, &MemberStatusResponse) -> bool,
) -> bool {
    let why = format!(
        "a different etcd cluster answers at this pod's address. {HOST_NETWORK_PORT_CONFLICT_HINT}"
    );
    let mut foreign = Vec::new();
    for (ordinal, pod) in &mut observed.pods {
        if matches!(observed.reports.get(ordinal), Some(Ok(report)) if is_foreign(pod, report)) {
            pod.not_running_reason = Some(why.clone());
            foreign.push(*ordinal);
        }
    }
    for ordinal in &foreign {
        observed.discard_report(*ordinal, &why);
    }
    !foreign.is_empty()
}

/// Returns a message for the user if the pod's etcd exited because its port is in use. An unrelated etcd on the same
/// node may hold the port. If that etcd uses TLS, the operator cannot query it, so the port conflict is the only sign
/// of it.
pub(super) fn describe_port_conflict(pod: &PodView) -> Option<String> {
    let exit = pod.last_exit.as_ref().filter(|_| !pod.running)?;
    let is_in_use = exit.message.contains("bind: address already in use");
    is_in_use.then(|| {
        format!("etcd failed to listen: address already in use. {HOST_NETWORK_PORT_CONFLICT_HINT}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{etcd::Member, observe::ContainerExit};

    fn report(cluster_id: u64) -> MemberStatusResponse {
        MemberStatusResponse { cluster_id, ..MemberStatusResponse::example(1) }
    }

    fn exited_pod(message: &str) -> PodView {
        let exit =
            ContainerExit { code: 1, message: message.to_owned(), ..ContainerExit::default() };
        let trouble = Some("CrashLoopBackOff".into());
        PodView { last_exit: Some(exit), not_running_reason: trouble, ..PodView::default() }
    }

    /// Whether the answer of pod 0 is discarded, if it is the only member of cluster 0xc and has this peer URL.
    fn is_discarded(peer_url: String, recorded: Option<&str>) -> bool {
        let member = Member {
            id: 1,
            name: "a".into(),
            peer_urls: vec![peer_url],
            client_urls: Vec::new(),
            learner: false,
        };
        let mut observed = Observed {
            pods: [(0, PodView::default())].into(),
            reports: [(0, Ok(report(0xc)))].into(),
            membership: Membership::Known { cluster_id: 0xc, members: vec![member] },
            ..Observed::default()
        };
        observed.status.cluster_id = recorded.map(str::to_owned);
        let has_discarded =
            discard_reports_from_unrelated_cluster(&ClusterIdentity::example(), &mut observed);
        assert_eq!(has_discarded, observed.unresponsive_reason(0).contains("ports 2379 to 2381"));
        has_discarded
    }

    #[test]
    fn an_etcd_without_any_of_our_peer_urls_is_not_our_cluster() {
        let foreign = || "http://10.0.0.7:2380".to_owned();
        assert!(is_discarded(foreign(), None));
        assert!(is_discarded(foreign(), Some("d")));
        assert!(!is_discarded(foreign(), Some("c")), "our member, with a changed peer URL");
        assert!(!is_discarded(ClusterIdentity::example().peer_url(0), None));
    }

    #[test]
    fn another_etcd_is_ignored_even_if_it_did_not_supply_the_membership() {
        let known = Membership::Known { cluster_id: 0xc, members: Vec::new() };
        for membership in [known, Membership::Unknown { why: String::new() }] {
            let mut observed = Observed {
                pods: [(0, exited_pod("")), (1, exited_pod(""))].into(),
                reports: [(0, Ok(report(0xc))), (1, Ok(report(0xf)))].into(),
                membership,
                ..Observed::default()
            };
            observed.status.cluster_id = Some("c".into());
            discard_foreign_status_of_exited_pods(&mut observed);
            assert!(observed.status_response_by_ordinal(0).is_some());
            assert!(observed.status_response_by_ordinal(1).is_none());
        }
    }

    #[test]
    fn a_port_conflict_is_reported_from_the_exit_message() {
        let pod = exited_pod("listen tcp 0.0.0.0:2380: bind: address already in use");
        let observed = Observed { pods: [(0, pod)].into(), ..Observed::default() };
        assert!(observed.unresponsive_reason(0).contains("ports 2379 to 2381"));
    }
}
