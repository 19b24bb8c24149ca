//! Read-only queries of [`Observed`], which the planner, the audit and the status report share.

use std::collections::BTreeMap;

use super::{LatestBackup, MemberEndpoint, Observed, PodView, UnownedObject, foreign_cluster};
use crate::{
    api::MemberStatus,
    cluster::{
        desired::Desired,
        identity::{CLIENT_PORT, ClusterIdentity},
    },
    etcd::{Member, MemberStatusResponse, exit_cause::ExitCause},
};

pub(crate) fn advice_for_unbound_pvc(class: Option<&str>) -> String {
    match class {
        Some("") => "spec.storage.storageClassName is empty, which asks for a hand-made \
            PersistentVolume without a class. To use a StorageClass, name it in that field"
            .to_owned(),
        Some(class) => format!("Check that StorageClass {class} exists and can provision volumes"),
        None => "The PVC has no StorageClass, so it needs a default StorageClass or a matching \
            PersistentVolume"
            .to_owned(),
    }
}

impl Observed {
    /// Whether the status records `cluster_id` as the ID of this etcd cluster.
    pub(crate) fn is_recorded_cluster_id(&self, cluster_id: u64) -> bool {
        self.status.cluster_id == Some(format!("{cluster_id:x}"))
    }

    pub(crate) fn latest_backup(&self) -> Option<&LatestBackup> {
        self.backups.as_ref().and_then(|it| it.latest.as_ref()).or(self.standalone_backup.as_ref())
    }

    /// Whether the ConfigMap is missing or has no configuration files.
    pub(crate) fn is_config_missing(&self) -> bool {
        self.config.as_ref().is_none_or(BTreeMap::is_empty)
    }

    pub(crate) fn stateful_set_replicas(&self) -> u32 {
        self.stateful_set.as_ref().map_or(0, |set| set.replicas)
    }

    /// Returns the etcd status response of the member with this ordinal, if any. A response proves that the member is
    /// running, even if the pod's status does not show that yet.
    #[must_use]
    pub fn status_response_by_ordinal(&self, ordinal: u32) -> Option<&MemberStatusResponse> {
        self.reports.get(&ordinal)?.as_ref().ok()
    }

    /// Returns what the EtcdCluster's status records about the member called `name`, unless it is a learner.
    pub(crate) fn voter_status(&self, name: &str) -> Option<&MemberStatus> {
        self.status.members.iter().find(|it| it.name == name && !it.learner)
    }

    /// Returns the etcd image that a new pod gets. This is not the image in the spec while an upgrade is waiting for
    /// the maintenance window or for the pre-upgrade backup.
    pub(crate) fn image_for_new_pods<'a>(&'a self, desired: &'a Desired) -> &'a String {
        self.stateful_set.as_ref().and_then(|set| set.image.as_ref()).unwrap_or(&desired.image)
    }

    /// Returns the MVCC revision from the metrics of the member at `ordinal`. Always `None` while there is a quorum.
    pub(crate) fn revision_from_metrics(&self, ordinal: u32) -> Option<i64> {
        i64::try_from(*self.revisions.get(&ordinal)?).ok()
    }

    #[must_use]
    pub fn status_response_by_member_id(&self, id: u64) -> Option<&MemberStatusResponse> {
        self.all_reports().find(|report| report.member_id == id)
    }

    /// Whether the member with this ordinal responds and reports a leader.
    pub(crate) fn does_member_see_leader(&self, ordinal: u32) -> bool {
        self.status_response_by_ordinal(ordinal).is_some_and(|report| report.leader.is_some())
    }

    /// Whether the member with this ID, which may be an external member, responds and reports a leader.
    pub(crate) fn does_member_with_id_see_leader(&self, id: u64) -> bool {
        self.status_response_by_member_id(id).is_some_and(|report| report.leader.is_some())
    }

    pub(crate) fn has_nospace_alarm(&self) -> bool {
        self.all_reports().any(MemberStatusResponse::has_nospace_alarm)
    }

    /// Returns the status responses of all members, including external ones.
    pub(crate) fn all_reports(&self) -> impl Iterator<Item = &MemberStatusResponse> {
        self.reports.values().flatten().chain(self.external_members.reports())
    }

    /// Returns the pods and status responses of the responding voters that this operator runs. The leader comes first,
    /// because it can serve requests without forwarding them.
    #[must_use]
    pub(crate) fn responding_voters(&self) -> Vec<(&PodView, &MemberStatusResponse)> {
        let leader = self.leader();
        let reports = self.reports.iter();
        let responding =
            reports.filter_map(|(ordinal, it)| Some((self.pods.get(ordinal)?, it.as_ref().ok()?)));
        let mut voters: Vec<_> = responding.filter(|(_, report)| !report.learner).collect();
        voters.sort_by_key(|(_, report)| Some(report.member_id) != leader);
        voters
    }

    /// Returns the one of [`Self::responding_voters`] whose etcd container started last.
    pub(crate) fn newest_responding_voter(&self) -> Option<(&PodView, &MemberStatusResponse)> {
        self.responding_voters().into_iter().max_by_key(|(pod, _)| pod.started)
    }

    /// Returns all voters that responded, including external ones, with their endpoints. The leader comes first.
    #[must_use]
    pub(crate) fn responding_voter_endpoints(
        &self,
    ) -> Vec<(MemberEndpoint<'_>, &MemberStatusResponse)> {
        let ours = self.responding_voters().into_iter();
        let ours = ours.map(|(pod, report)| (MemberEndpoint::Pod(pod), report));
        let others = self.external_members.answers.iter().filter_map(|(url, answer)| {
            let report = answer.as_ref().ok().filter(|report| !report.learner)?;
            Some((MemberEndpoint::Url(url), report))
        });
        let leader = self.leader();
        let mut all: Vec<_> = ours.chain(others).collect();
        all.sort_by_key(|(_, report)| Some(report.member_id) != leader);
        all
    }

    #[must_use]
    pub(crate) fn member_status_by_id(&self, id: u64) -> Option<&MemberStatus> {
        let id = format!("{id:x}");
        self.status.members.iter().find(|member| member.id == id)
    }

    /// Whether the PVC with this ordinal exists and is not being deleted.
    pub(crate) fn is_pvc_intact(&self, ordinal: u32) -> bool {
        self.claims.get(&ordinal).is_some_and(|claim| !claim.terminating)
    }

    /// Whether the pod has the desired CA bundle, or another one that verifies the certificates in use.
    pub(crate) fn does_pod_trust_active_cas(&self, desired: &Desired, pod: &PodView) -> bool {
        let state_and_bundle = self.certificates.as_ref().zip(pod.accepted.as_ref());
        pod.accepted == desired.accepted
            || state_and_bundle.is_some_and(|(state, bundle)| !state.useless.contains(bundle))
    }

    /// Whether the pod has a CA bundle that contains none of the cluster's current CAs.
    pub(crate) fn has_obsolete_ca_bundle(&self, pod: &PodView) -> bool {
        let state_and_bundle = self.certificates.as_ref().zip(pod.accepted.as_ref());
        state_and_bundle.is_some_and(|(state, bundle)| state.useless.contains(bundle))
    }

    /// Whether the member's pod is ready, and the member responded, if only to ask for a login. A pod stays ready for a
    /// while after its node has failed.
    pub(crate) fn is_member_ready_and_responding(&self, ordinal: u32) -> bool {
        let has_responded = self.needs_login.contains(&ordinal)
            || self.status_response_by_ordinal(ordinal).is_some();
        has_responded && self.pods.get(&ordinal).is_some_and(|pod| pod.ready && !pod.terminating)
    }

    /// Returns the external members listed in `status.members`, whether or not they currently respond.
    pub(crate) fn external_members_in_status(
        &self,
        identity: &ClusterIdentity,
    ) -> impl Iterator<Item = &MemberStatus> {
        self.status.members.iter().filter(|it| identity.ordinal_of_name(&it.name).is_none())
    }

    /// Whether the status lists an external voter, that is, one that this operator does not run.
    ///
    /// If no external member responds, ignores the voters that the user has approved for removal. They are still listed
    /// only because etcd cannot remove a member without quorum.
    #[must_use]
    pub fn has_external_voters(&self, identity: &ClusterIdentity) -> bool {
        let mut urls = self.external_members_in_status(identity).flat_map(|it| &it.endpoints);
        let any_answers = self.external_members.reports().next().is_some()
            || urls.any(|url| self.external_members.locked.contains(url));
        self.external_members_in_status(identity).any(|it| {
            !it.learner && (any_answers || !self.external_members.is_removal_approved(it))
        })
    }

    /// Returns a user-facing explanation of why the member with this ordinal is not responding.
    #[must_use]
    pub(crate) fn unresponsive_reason(&self, ordinal: u32) -> String {
        let Some(pod) = self.pods.get(&ordinal) else {
            let (mut unowned, suffix) = (self.unowned_objects.iter(), format!("-{ordinal}"));
            let in_the_way = unowned.find(|it| it.kind == "Pod" && it.name.ends_with(&suffix));
            return match (in_the_way, self.refused_pods.get(&ordinal)) {
                (Some(UnownedObject { name, owner, .. }), _) => format!(
                    "its own pod cannot be created, because a pod named {name} already exists and \
                     belongs to {owner}"
                ),
                (None, Some(why)) => format!("Kubernetes rejected its pod: {why}"),
                (None, None) => "it has no pod".to_owned(),
            };
        };
        if pod.terminating {
            return match &pod.node {
                Some(node) => format!("its pod is being deleted from node {node}"),
                None => "its pod is being deleted".to_owned(),
            };
        }
        if let Some(conflict) = foreign_cluster::describe_port_conflict(pod) {
            return conflict;
        }
        if let Some(problem) = &pod.not_running_reason {
            let cause = pod.last_exit.as_ref().filter(|_| !pod.running);
            let cause = cause.and_then(|exit| ExitCause::from_message(&exit.message));
            return match cause {
                Some(cause) => format!("{cause}. Pod status: {problem}"),
                None => match self.describe_unbound_pvc(ordinal, problem) {
                    Some(advice) => format!("{advice}. Pod status: {problem}"),
                    None => problem.clone(),
                },
            };
        }
        match self.reports.get(&ordinal) {
            Some(Err(why)) if self.is_ready_pod_unreachable(ordinal) => format!(
                "{why}. Its pod is Ready, so unless its node has just failed, check whether a \
                 NetworkPolicy, firewall or service mesh keeps the operator from port {CLIENT_PORT}"
            ),
            Some(Err(why)) => why.clone(),
            Some(Ok(_)) => "its pod responds with a different member ID".to_owned(),
            None => "its pod has no IP address yet".to_owned(),
        }
    }

    /// The scheduler's message is the same for a missing StorageClass and for a slow provisioner, and names neither.
    fn describe_unbound_pvc(&self, ordinal: u32, pod_problem: &str) -> Option<String> {
        let claim = self.claims.get(&ordinal).filter(|it| !it.bound)?;
        let advice = advice_for_unbound_pvc(claim.class.as_deref());
        let is_cause = pod_problem.contains("unbound immediate PersistentVolumeClaims");
        is_cause.then(|| format!("its PVC is not bound yet. {advice}"))
    }

    /// Whether the kubelet reaches the member with this ordinal, but the operator gets no answer from it.
    pub(crate) fn is_ready_pod_unreachable(&self, ordinal: u32) -> bool {
        self.pods.get(&ordinal).is_some_and(|pod| pod.is_served && !pod.terminating)
            && self.reports.get(&ordinal).is_some_and(Result::is_err)
            && !self.needs_login.contains(&ordinal)
    }

    /// Returns the pod of a member that takes part in Raft but has never answered. That is normal for some seconds
    /// after a promotion, which does not wait until the learner serves clients.
    pub(crate) fn pod_of_member_yet_to_serve(&self, ordinal: u32, id: u64) -> Option<&PodView> {
        let has_answered = self.status_response_by_member_id(id).is_some()
            || self.member_status_by_id(id).is_some_and(|it| it.version.is_some());
        let pod = self.pods.get(&ordinal).filter(|pod| pod.joined && pod.restarts == 0)?;
        (pod.is_running_and_not_deleted() && !has_answered).then_some(pod)
    }

    /// Returns a user-facing explanation of why a voter is unhealthy although it responded with `report`. `pod` is
    /// `None` for an external member.
    pub(crate) fn responding_voter_problem(
        &self,
        report: &MemberStatusResponse,
        pod: Option<&PodView>,
    ) -> &'static str {
        if self.corruption.is_member_corrupt(report.member_id) {
            "its data differs from that of the other members"
        } else if pod.is_some_and(|pod| pod.terminating) {
            "its pod is terminating"
        } else if pod.is_some_and(|pod| pod.unready_since.is_some()) {
            "it responds, but fails linearizable reads"
        } else if report.leader.is_none() {
            "it has no leader"
        } else {
            "it reports a different leader than the other members"
        }
    }

    /// Returns a user-facing explanation of why an external member is not responding.
    #[must_use]
    pub(crate) fn why_external_member_is_unresponsive(&self, member: &Member) -> String {
        let mut answers =
            member.client_urls.iter().map(|url| (url, self.external_members.answers.get(url)));
        match answers.next() {
            None => "it advertises no client URL".to_owned(),
            Some((url, Some(Err(why)))) => format!("{url}: {why}"),
            Some((url, Some(Ok(report)))) => format!(
                "its client URL {url} is served by a different member, with ID {:x} instead of \
                 {:x}",
                report.member_id, member.id
            ),
            Some((url, None)) => format!("{url} has not been queried yet"),
        }
    }

    /// Returns the ID of the leader reported in the highest term.
    #[must_use]
    pub(crate) fn leader(&self) -> Option<u64> {
        let leaders = self.all_reports().filter_map(|report| Some((report.term, report.leader?)));
        leaders.max_by_key(|(term, _)| *term).map(|(_, leader)| leader)
    }
}
