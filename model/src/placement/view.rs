//! Converts a state of the placement model into the planner's input.

use jiff::SignedDuration;
use operator::{
    etcd::{self, MemberStatusResponse},
    observe::{
        ClaimView, ContainerExit, DroppedMemberDataRetention, Membership, Observed, PodView,
        StatefulSetView,
    },
    validate::Desired,
};

use super::{
    PlacementBounds,
    cluster::{Claim, Cluster, Container, Member, Pod},
};

const CLUSTER_ID: u64 = 0xc;
/// The default toleration of an unreachable node, and the grace period.
const EVICTION_DELAY: SignedDuration = SignedDuration::from_secs(330);

impl Cluster {
    pub(super) fn desired(&self, base: &Desired) -> Desired {
        Desired { size: self.size, template_hash: self.template.to_string(), ..base.clone() }
    }

    pub(super) fn observe(&self, desired: &Desired, bounds: &PlacementBounds<'_>) -> Observed {
        let zones = (0..bounds.zones.len()).map(|it| (it.to_string(), bounds.zone_of(it).into()));
        let mut observed = Observed {
            stateful_set: Some(StatefulSetView {
                replicas: self.replicas as u32,
                template: Some(self.applied_template.to_string()),
                up_to_date: true,
                owned: true,
                ..StatefulSetView::default()
            }),
            config: Some(self.config.clone()),
            zones: zones.collect(),
            status: (*self.status).clone(),
            ..Observed::default()
        };
        let mut members = Vec::new();
        for (ordinal, slot) in (0..).zip(&self.slots) {
            observed.pods.extend(slot.pod.as_ref().map(|it| (ordinal, self.pod_view(it))));
            observed.claims.extend(slot.claim.as_ref().map(|it| (ordinal, claim_view(it))));
            let Some(member) = &slot.member else { continue };
            members.push(listed_member(desired, ordinal, member));
            if self.is_running(ordinal as usize) {
                observed.reports.insert(ordinal, Ok(self.report(desired, member)));
            }
        }
        observed.membership = match self.has_quorum() {
            true => Membership::Known { cluster_id: CLUSTER_ID, members },
            false => Membership::Unknown { why: "no leader".into() },
        };
        observed
    }

    fn report(&self, desired: &Desired, member: &Member) -> MemberStatusResponse {
        let leader = self.slots[self.leader].member.as_ref().filter(|_| self.has_quorum());
        MemberStatusResponse {
            member_id: member.id,
            cluster_id: CLUSTER_ID,
            leader: leader.map(|it| it.id),
            term: 2,
            raft_index: 100,
            applied_index: 100,
            learner: member.is_learner,
            version: desired.version.to_string(),
            db_size: 20480,
            errors: Vec::new(),
        }
    }

    fn pod_view(&self, pod: &Pod) -> PodView {
        let exit = match pod.container {
            Container::Waiting | Container::Running => None,
            Container::ExitedNoConfig => {
                Some("failed to verify flags\",\"error\":\"open demo.yaml")
            }
            Container::ExitedNoData => Some("has already been bootstrapped"),
            Container::ExitedRemoved => Some("stopped"),
        };
        let problem = match pod.node {
            Some(_) => exit.map(|_| "CrashLoopBackOff: back-off"),
            None => Some("Unschedulable: 0/9 nodes are available: 9 Insufficient memory."),
        };
        let running = pod.container == Container::Running;
        PodView {
            uid: pod.uid.to_string(),
            ip: pod.node.map(|_| "10.0.0.1".into()),
            created: Some(pod.created),
            terminating: pod.deleted.is_some(),
            gone_by: pod.deleted.map(|it| it + EVICTION_DELAY),
            running,
            not_running_reason: problem.map(str::to_owned),
            ready: running,
            is_served: running && pod.node != self.dead_node,
            refreshed: true,
            started: running.then_some(pod.created),
            joined: running,
            node: pod.node.map(|it| it.to_string()),
            restarts: u32::from(exit.is_some()),
            last_exit: exit.map(|it| ContainerExit {
                code: 1,
                message: it.into(),
                ..Default::default()
            }),
            template: Some(pod.template.to_string()),
            ..PodView::default()
        }
    }
}

fn claim_view(claim: &Claim) -> ClaimView {
    let annotation = claim.data.map(|id| format!("{CLUSTER_ID:x}/{id:x}/{}/3.6.17", claim.uid));
    ClaimView {
        uid: claim.uid.to_string(),
        created: Some(claim.created),
        terminating: claim.is_deleted,
        bound: claim.home.is_some(),
        kept: claim.is_retained.then_some(DroppedMemberDataRetention::Volume),
        data_of: annotation.and_then(|it| it.parse().ok()),
        ..ClaimView::default()
    }
}

fn listed_member(desired: &Desired, ordinal: u32, member: &Member) -> etcd::Member {
    let identity = &desired.identity;
    etcd::Member {
        id: member.id,
        name: if member.has_started { identity.member_name(ordinal) } else { String::new() },
        peer_urls: vec![identity.peer_url(ordinal)],
        client_urls: Vec::from_iter(member.has_started.then(|| identity.client_url(ordinal))),
        learner: member.is_learner,
    }
}
