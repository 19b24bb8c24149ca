//! Rechecks preconditions immediately before an irreversible step. The planner decides which ones apply.
//!
//! Invariants: objects are read directly from the API server, because caches may be stale.

use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use tokio::time::Instant;

use super::{ActionDeferralReason, Executor, WriteFailed, new_write_error};
use crate::{
    k8s::object::NamespacedResource,
    observe::{
        Observed, VolumeReachability, is_cordoned_or_under_pressure, lookup_volume_reachability,
        member_ids_approved_for_removal,
    },
    plan::{DataLossEvidence, Plan, Precondition},
    resources::FIELD_MANAGER,
};

/// How long an observation of the members stays valid before it must be repeated.
const MAX_OBSERVATION_AGE: Duration = Duration::from_millis(500);

impl Executor<'_> {
    /// Checks the preconditions in order until one fails. `observed_at` is when the members were observed.
    ///
    /// # Errors
    /// If an API request fails, or if the API server would reject the replacement pod.
    pub(crate) async fn check_preconditions(
        &self,
        preconditions: impl IntoIterator<Item = Precondition>,
        observed_at: Instant,
        observed: &Observed,
    ) -> Result<Result<(), ActionDeferralReason>, WriteFailed> {
        use Precondition::*;
        let require =
            |holds: bool, what| holds.then_some(()).ok_or(ActionDeferralReason::Stale(what));
        for precondition in preconditions {
            let answer = match precondition {
                HaveSameData => self.check_voters_have_same_data(observed).await,
                IsTooMany(id) => self.check_scale_down(id, observed).await,
                IsLost(ordinal, loss) => self.confirm_data_loss(ordinal, loss, observed).await,
                IsDismissed(id) => match self.is_removal_approved(id).await? {
                    true => self.check_voters_see_leader(observed_at, Some(id), observed).await,
                    false => Err(ActionDeferralReason::Stale("the EtcdCluster")),
                },
                OthersAnswer(but) => {
                    let leaving = observed.status_response_by_ordinal(but).map(|it| it.member_id);
                    self.check_voters_see_leader(observed_at, leaving, observed).await
                }
                KeepsVolume(ordinal) => {
                    require(self.is_observed_pvc_intact(ordinal, observed).await?, "the PVC")
                }
                OthersKeepVolumes(id) => self.check_remaining_members_have_pvcs(id, observed).await,
                LacksClaim(ordinal) => {
                    require(self.lacks_usable_pvc(ordinal, observed).await?, "the PVC")
                }
                IsOpen(node) => self.check_node_schedulable(node).await,
                MayBeMade(ordinal) => Ok(self.dry_run_new_pod(ordinal, observed).await?),
                MayStop => self.check_all_pvcs_intact(observed).await,
                MakesRoom => require(
                    self.is_observed_restore_state_current(observed).await?,
                    "the EtcdCluster",
                ),
            };
            if answer.is_err() {
                return Ok(answer);
            }
        }
        Ok(Ok(()))
    }

    /// Whether `plan` would stop the pods although a PVC is no longer intact. This is a last-moment check, because a
    /// PVC may have been deleted since the plan's preconditions were checked.
    pub(super) async fn has_stopping_pods_become_unsafe(
        &self,
        plan: &Plan,
        observed: &Observed,
    ) -> bool {
        plan.preconditions_for_lowering_replicas(self.desired, observed)
            .contains(&Precondition::MayStop)
            && self.check_all_pvcs_intact(observed).await.is_err()
    }

    /// Before a scale-down, checks that the spec is unchanged and that the remaining members have their PVCs.
    async fn check_scale_down(
        &self,
        leaving: u64,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let ask = async || {
            let pvcs = self.check_remaining_members_have_pvcs(leaving, observed);
            tokio::try_join!(pvcs, self.check_spec_unchanged()).map(drop)
        };
        let asked = Instant::now();
        ask().await?;
        // Repeat a slow check once. The operator process may have been suspended, so the result may be outdated.
        if asked.elapsed() < MAX_OBSERVATION_AGE {
            return Ok(());
        }
        ask().await
    }

    /// Checks that every member still has its PVC, so that stopping all pods loses no data. Asks the API server,
    /// because the cache may not show a recent deletion.
    async fn check_all_pvcs_intact(&self, observed: &Observed) -> Result<(), ActionDeferralReason> {
        let members = observed.status.members.iter();
        let identity = &self.desired.identity;
        let ordinals = members.filter_map(|member| identity.ordinal_of_name(&member.name));
        self.check_pvcs_intact(ordinals, observed).await
    }

    async fn check_spec_unchanged(&self) -> Result<(), ActionDeferralReason> {
        match self.is_live_spec_unchanged().await {
            Ok(true) => Ok(()),
            _ => Err(ActionDeferralReason::Stale("the EtcdCluster")),
        }
    }

    /// Before member `leaving` is removed, checks that every other member still has its PVC. Asks the API server
    /// directly, because the cache of a newly started operator may still show a deleted PVC.
    async fn check_remaining_members_have_pvcs(
        &self,
        leaving: u64,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let identity = &self.desired.identity;
        let members = observed.membership.members().unwrap_or_default().iter();
        let staying = members.filter(|member| member.id != leaving);
        let staying = staying.filter_map(|member| identity.ordinal_of_member(&member.peer_urls));
        self.check_pvcs_intact(staying, observed).await
    }

    async fn check_pvcs_intact(
        &self,
        members: impl Iterator<Item = u32>,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let identity = &self.desired.identity;
        let ours = ListParams::default().labels(&identity.label_selector());
        let claims = self.namespaced_api::<PersistentVolumeClaim>().list(&ours).await;
        let claims = claims.map_or_else(|_| Vec::new(), |list| list.items);
        for ordinal in members {
            let seen = observed.claims.get(&ordinal);
            if seen.is_some_and(|seen| seen.terminating) {
                // The planner already accounted for this deletion.
                continue;
            }
            let name = identity.pvc_name(ordinal);
            let live = claims.iter().find(|claim| claim.name_any() == name);
            // A PVC without the operator's label is missing from the list, so get it by name.
            let keeps = match (seen, live) {
                (Some(seen), Some(live)) => has_uid_and_is_not_terminating(live, &seen.uid),
                _ => self.is_observed_pvc_intact(ordinal, observed).await.unwrap_or(false),
            };
            if !keeps {
                return Err(ActionDeferralReason::Stale("the PVC"));
            }
        }
        Ok(())
    }

    /// Confirms with the API server that a member's data is really lost, and that its pod and PVC were not replaced.
    ///
    /// If etcd reported the loss when it exited, the pod must be unchanged since it was observed, because a change may
    /// mean that etcd is running again.
    ///
    /// If the scheduler reported an unreachable volume, the PV and the nodes must confirm that the volume is gone,
    /// because the scheduler cannot tell a lost node from a zone that temporarily has no node.
    async fn confirm_data_loss(
        &self,
        ordinal: u32,
        loss: DataLossEvidence,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        let identity = &self.desired.identity;
        let volume = observed.claims.get(&ordinal).and_then(|it| it.volume.as_ref());
        if let (DataLossEvidence::VolumeUnreachable, Some(volume)) = (loss, volume)
            && lookup_volume_reachability(&self.backend.kube, volume).await
                != VolumeReachability::Gone
        {
            let (claim, pod) = (identity.pvc_name(ordinal), identity.member_name(ordinal));
            let namespace = identity.namespace.clone();
            return Err(ActionDeferralReason::Unproven { claim, pod, namespace });
        }
        let claim = observed.claims.get(&ordinal).map(|claim| claim.uid.clone());
        let (name, pod) = (identity.member_name(ordinal), observed.pods.get(&ordinal));
        let version = pod
            .filter(|_| matches!(loss, DataLossEvidence::Said(_) | DataLossEvidence::NewerFormat));
        let version = version.map(|pod| pod.revision.as_str());
        let uid = pod.map(|pod| pod.uid.clone());
        if !self.is_object_unchanged::<Pod>(&name, uid, version).await {
            return Err(ActionDeferralReason::Stale("the pod"));
        }
        let is_pending =
            observed.claims.get(&ordinal).is_some_and(|it| !it.has_persistent_volume());
        let rests_on_absence =
            claim.is_none() || (is_pending && loss == DataLossEvidence::VolumeGoing);
        if rests_on_absence && !self.lacks_usable_pvc(ordinal, observed).await.unwrap_or(false) {
            return Err(ActionDeferralReason::Stale("the PVC"));
        }
        let name = identity.pvc_name(ordinal);
        if !self.is_object_unchanged::<PersistentVolumeClaim>(&name, claim, None).await {
            return Err(ActionDeferralReason::Stale("the PVC"));
        }
        Ok(())
    }

    /// Checks that every responding voter other than `leaving` still sees a leader. `observed_at` is when the members
    /// were last observed. If less than `MAX_OBSERVATION_AGE` has passed since then, succeeds without asking them
    /// again.
    async fn check_voters_see_leader(
        &self,
        observed_at: Instant,
        leaving: Option<u64>,
        observed: &Observed,
    ) -> Result<(), ActionDeferralReason> {
        if observed_at.elapsed() < MAX_OBSERVATION_AGE {
            return Ok(());
        }
        let voters = observed.responding_voter_endpoints().into_iter();
        let staying = voters.filter(|(_, report)| Some(report.member_id) != leaving);
        let asked = staying.map(async |(endpoint, _)| {
            let dial = self.backend.etcd.as_ref();
            let member = self.connections.connect(dial, endpoint).await.ok()?;
            member.fetch_member_status().await.ok()?.leader
        });
        if join_all(asked).await.iter().all(Option::is_some) {
            return Ok(());
        }
        Err(ActionDeferralReason::Stale("the state of another member"))
    }

    /// Fetches the EtcdCluster, and returns whether its `remove-members` annotation still lists the member `id`.
    async fn is_removal_approved(&self, id: u64) -> Result<bool, WriteFailed> {
        let live = self.read_live_cluster().await?;
        let live = live.filter(|it| it.metadata.uid == self.cluster.metadata.uid);
        Ok(live.is_some_and(|it| member_ids_approved_for_removal(&it).contains(&id)))
    }

    pub(super) async fn is_object_unchanged<K: NamespacedResource>(
        &self,
        name: &str,
        uid: Option<String>,
        version: Option<&str>,
    ) -> bool {
        let Ok(live) = self.namespaced_api::<K>().get_opt(name).await else { return false };
        let now = live.as_ref().and_then(ResourceExt::resource_version);
        live.and_then(|live| live.uid()) == uid
            && version.is_none_or(|seen| now.as_deref() == Some(seen))
    }

    /// Checks that the node takes new pods. Passes if the node cannot be read, for example without RBAC permission.
    async fn check_node_schedulable(&self, node: String) -> Result<(), ActionDeferralReason> {
        let nodes: Api<Node> = Api::all(self.backend.kube.clone());
        let found = nodes.get_opt(&node).await.ok().flatten();
        let is_closed = found.is_some_and(|it| is_cordoned_or_under_pressure(&it, self.desired));
        if is_closed { Err(ActionDeferralReason::NodeClosed(node)) } else { Ok(()) }
    }

    /// Whether the member's observed PVC still exists and is not being deleted, so that its data outlives the pod.
    async fn is_observed_pvc_intact(
        &self,
        ordinal: u32,
        observed: &Observed,
    ) -> Result<bool, WriteFailed> {
        let Some(seen) = observed.claims.get(&ordinal) else { return Ok(true) };
        let name = self.desired.identity.pvc_name(ordinal);
        let live = self.namespaced_api::<PersistentVolumeClaim>().get_opt(&name).await;
        let live =
            live.map_err(|source| new_write_error("read", "PersistentVolumeClaim", name, source))?;
        Ok(live.is_some_and(|live| has_uid_and_is_not_terminating(&live, &seen.uid)))
    }

    /// Whether the member's PVC is missing, terminating or unbound, according to the API server.
    ///
    /// A PVC that the user has recreated, for example from a snapshot, may lack the labels that the operator's cache
    /// selects. In that case, this adds the labels and returns `false`.
    async fn lacks_usable_pvc(
        &self,
        ordinal: u32,
        observed: &Observed,
    ) -> Result<bool, WriteFailed> {
        let (identity, claims) =
            (&self.desired.identity, self.namespaced_api::<PersistentVolumeClaim>());
        let name = identity.pvc_name(ordinal);
        let failed =
            |verb, source| new_write_error(verb, "PersistentVolumeClaim", name.clone(), source);
        let found = claims.get_opt(&name).await.map_err(|source| failed("read", source))?;
        let Some(claim) = found.filter(|it| it.metadata.deletion_timestamp.is_none()) else {
            return Ok(true);
        };
        let labels = identity.labels();
        if labels.iter().all(|(key, value)| claim.labels().get(key) == Some(value)) {
            let seen = observed.claims.get(&ordinal);
            let was_observed =
                seen.is_some_and(|it| has_uid_and_is_not_terminating(&claim, &it.uid));
            return Ok(was_observed && claim.spec.is_none_or(|spec| spec.volume_name.is_none()));
        }
        let patch = Patch::Merge(serde_json::json!({"metadata": {"labels": labels}}));
        let params = PatchParams::apply(FIELD_MANAGER);
        claims.patch(&name, &params, &patch).await.map_err(|source| failed("label", source))?;
        Ok(false)
    }
}

fn has_uid_and_is_not_terminating(live: &PersistentVolumeClaim, expected_uid: &str) -> bool {
    live.metadata.deletion_timestamp.is_none() && live.uid().as_deref() == Some(expected_uid)
}
