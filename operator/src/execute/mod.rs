//! Executes a plan: writes Kubernetes objects and changes etcd's membership. All decisions are made by the planner.
//! The controllers for certificates, EtcdBackups and EtcdUsers write their own objects.
//!
//! Invariants:
//! - A managed object is written only when it has drifted.
//! - Before the first change of a reconcile, the EtcdCluster is checked against the API server, because the cache may
//!   show an outdated spec, or a request or approval that the user has since withdrawn.
//! - The preconditions of a destructive step are rechecked immediately before it.
//! - All other updates use the observed `resourceVersion` as a precondition. Otherwise a stale cache would repeat the
//!   write in a hot loop.

mod apply;
mod backup;
mod claim_ownership;
mod compare_data;
mod create;
mod drain;
mod manual_edits;
mod other_voter;
mod outcome;
mod preconditions;
mod restart;
mod seed;
#[cfg(test)]
mod stale_cache_tests;
mod volumes;
mod write;

use std::collections::BTreeMap;

use kube::Api;
use tokio::{sync::OnceCell, time::Instant};

pub(crate) use backup::tasks::{BackupTaskResult, with_task_results};
pub(crate) use create::{
    create_agent_pod_if_absent, create_from_json_if_missing, create_if_missing,
};
pub use outcome::{ActionDeferralReason, ActionOutcome, WriteFailed};
use write::ObservedVersion;
pub(crate) use write::{delete_by_uid, force_delete, write_status};

use crate::{
    api::EtcdCluster,
    backend::Backend,
    etcd::{Member, MemberClient},
    k8s::{lease_guard::LeaderLeaseGuard, object::NamespacedResource},
    memory::ReconcileMemory,
    observe::{ConnectionPool, MemberEndpoint, Observed},
    plan::{Action, Plan},
    validate::Desired,
};

/// The result of a step: done, deferred, or a failed Kubernetes request.
type ExecutionStepResult = Result<Result<(), ActionDeferralReason>, WriteFailed>;

fn new_write_error(
    verb: &'static str,
    kind: &str,
    name: String,
    source: kube::Error,
) -> WriteFailed {
    WriteFailed { verb, kind: kind.into(), name: name.into(), source }
}

/// Executes the plan for one cluster during one reconcile.
pub(crate) struct Executor<'a> {
    /// The Kubernetes client, etcd dialer and clock.
    pub backend: &'a Backend,
    pub connections: &'a ConnectionPool,
    /// In-memory state that is kept between reconciles.
    pub memory: &'a ReconcileMemory,
    /// The EtcdCluster as read for this reconcile.
    pub cluster: &'a EtcdCluster,
    pub desired: &'a Desired,
    /// Cached result of [`Executor::is_spec_current`].
    pub latest: &'a OnceCell<bool>,
    /// Checks that this operator still holds the leader election Lease before each change to etcd. The Kubernetes
    /// client makes the same check for its own writes.
    pub(crate) lease: &'a LeaderLeaseGuard,
    /// The namespace in which the operator runs, if known. The cluster's NetworkPolicy needs it to let the operator in.
    pub(crate) operator_namespace: Option<&'a str>,
    /// The operator's image, used for agent pods (backup, restore, log archiver). `None` if unknown.
    pub agent_image: Option<&'a str>,
    pub agent_pull_policy: Option<&'a str>,
    pub agent_variables: &'a BTreeMap<String, String>,
    /// Paths of the manually added fields that the operator removed from the pod template, such as `tolerations`.
    pub taken_out: OnceCell<Vec<String>>,
}

impl Executor<'_> {
    /// Executes `action`, which is the action of `plan` or its fallback.
    pub(crate) async fn execute_action_of_plan(
        &self,
        action: Option<Action>,
        plan: &Plan,
        observed: &Observed,
    ) -> Result<ActionOutcome, WriteFailed> {
        let Some(action) = action else { return Ok(ActionOutcome::Nothing) };
        if !self.is_spec_current().await? {
            let why = ActionDeferralReason::Stale("the EtcdCluster");
            return Ok(ActionOutcome::NotNow { action, why });
        }
        let (pods, claims) = (&observed.pods, &observed.claims);
        let pod =
            |ordinal, uid| ObservedVersion::new(uid, pods.get(ordinal).map(|it| &it.revision));
        let claim =
            |ordinal, uid| ObservedVersion::new(uid, claims.get(ordinal).map(|it| &it.revision));
        let result = match &action {
            Action::DeleteClaim { ordinal, uid } => {
                let preconditions = action.preconditions(observed);
                match self.check_preconditions(preconditions, Instant::now(), observed).await? {
                    Ok(()) => {
                        self.delete_member_pvc(*ordinal, claim(ordinal, uid), observed).await?
                    }
                    Err(why) => Err(why),
                }
            }
            Action::RestartPod { ordinal, uid, why } => {
                let pod = pod(ordinal, uid);
                match self.check_preconditions_and_drain(&action, Instant::now(), observed).await? {
                    Ok(()) => self.restart_pod(*ordinal, pod, *why, plan, observed).await?,
                    Err(why) => Err(why),
                }
            }
            Action::GrowVolume { ordinal, uid, size } => {
                self.expand_volume(*ordinal, claim(ordinal, uid), size).await?
            }
            Action::UpdateImage { ordinal, uid } => {
                let image = observed.image_for_new_pods(self.desired);
                self.update_image(*ordinal, pod(ordinal, uid), image).await?
            }
            Action::WakeKubelet { ordinal, uid } => {
                let name = self.desired.identity.member_name(*ordinal);
                self.trigger_kubelet_pod_sync(name, pod(ordinal, uid)).await?
            }
            Action::KeepVolume { ordinal, uid, volume } => {
                self.retain_volume(*ordinal, claim(ordinal, uid), volume, observed).await?
            }
            Action::RecreateStatefulSet { uid } => {
                let version = observed.stateful_set.as_ref().map(|it| &it.revision);
                self.delete_stateful_set_keeping_pods(ObservedVersion::new(uid, version)).await?
            }
            _ => self.execute_etcd_action(&action, observed).await?,
        };
        Ok(match result {
            Ok(()) => ActionOutcome::Done(action),
            Err(why) => ActionOutcome::NotNow { action, why },
        })
    }

    async fn execute_etcd_action(
        &self,
        action: &Action,
        observed: &Observed,
    ) -> ExecutionStepResult {
        let began = Instant::now();
        let member = match self.connect_to_voter_for_action(action, observed).await {
            Ok(member) => member,
            Err(why) => return Ok(Err(why)),
        };
        if let Err(why) = self.check_preconditions_and_drain(action, began, observed).await? {
            return Ok(Err(why));
        }
        let result = self.send_action_to_member(&member, action).await;
        Ok(self.retry_on_another_voter(action, result, observed).await)
    }

    /// Checks the preconditions of `action`. If they hold and `action` stops a member, also drains that member: takes
    /// it out of the client Service.
    ///
    /// Draining takes several calls of this method. Every call checks the preconditions again, so they are last checked
    /// immediately before `action` runs.
    async fn check_preconditions_and_drain(
        &self,
        action: &Action,
        observed_at: Instant,
        observed: &Observed,
    ) -> ExecutionStepResult {
        let preconditions = action.preconditions(observed);
        match self.check_preconditions(preconditions, observed_at, observed).await? {
            Ok(()) => self.drain_member_from_client_service(action, observed).await,
            deferred => Ok(deferred),
        }
    }

    async fn send_action_to_member(
        &self,
        member: &MemberClient,
        action: &Action,
    ) -> Result<(), ActionDeferralReason> {
        self.lease.ensure_lease_held()?;
        use Action::*;
        match action {
            AddLearner { ordinal } => {
                let url = self.desired.identity.peer_url(*ordinal);
                member.add_learner(&url).await.map(drop)?;
            }
            Promote { id, .. } => member.promote_learner(*id).await?,
            MoveLeader { id, .. } | PassLeadership { id, .. } => member.move_leader(*id).await?,
            RemoveMember { id, .. } | RemoveOther { id, .. } => member.remove_member(*id).await?,
            UpdatePeerUrl { ordinal, id, secure } => {
                let url = self.desired.identity.peer_url_for_tls_mode(*ordinal, *secure);
                member.update_peer_url(*id, &url).await?;
            }
            DisarmAlarm { id } => member.disarm_corrupt_alarm(*id).await?,
            DisarmSpaceAlarm { id } => member.disarm_space_alarm(*id).await?,
            Defragment { .. } => member.defragment().await?,
            EnableDowngrade { to } => member.enable_downgrade(*to).await?,
            CancelDowngrade => member.cancel_downgrade().await?,
            DeleteClaim { .. }
            | RestartPod { .. }
            | UpdateImage { .. }
            | WakeKubelet { .. }
            | KeepVolume { .. }
            | RecreateStatefulSet { .. }
            | GrowVolume { .. } => {}
        }
        Ok(())
    }

    /// Whether this reconcile uses the latest spec and `etcd.etcd.io/` annotations, and not outdated ones from a stale
    /// cache. The answer is computed once per reconcile.
    ///
    /// # Errors
    /// If the EtcdCluster cannot be read from the API server.
    pub(crate) async fn is_spec_current(&self) -> Result<bool, WriteFailed> {
        // Acting on an outdated spec is the "time travel" bug of the Sieve paper on testing Kubernetes controllers.
        let ask = || async {
            // Skip the read if a recent API server response already confirmed this version.
            if self.memory.is_cached_spec_current(self.cluster) {
                return Ok(true);
            }
            Ok(self.read_live_cluster().await?.is_some_and(|live| {
                self.memory.record_live_and_check_cached_spec(self.cluster, &live)
                    && live.hash_request_annotations() == self.cluster.hash_request_annotations()
            }))
        };
        self.latest.get_or_try_init(ask).await.copied()
    }

    /// Whether this reconcile may write the status and the PVCs' metadata. False if the EtcdCluster is gone, or its spec
    /// or shard has changed. A changed annotation does not count, because a later restore relies on these records to
    /// tell whether it would erase writes.
    pub(crate) async fn can_record_observations(&self) -> Result<bool, WriteFailed> {
        Ok(self.is_spec_current().await? || self.is_live_spec_unchanged().await?)
    }

    async fn read_live_cluster(&self) -> Result<Option<EtcdCluster>, WriteFailed> {
        let name = &self.desired.identity.name;
        let live = self.namespaced_api::<EtcdCluster>().get_opt(name).await;
        live.map_err(|source| new_write_error("read", "EtcdCluster", name.clone(), source))
    }

    /// Fetches the EtcdCluster, and returns whether it still exists with the spec that this reconcile started from.
    /// Ignores annotations other than `paused`.
    async fn is_live_spec_unchanged(&self) -> Result<bool, WriteFailed> {
        let live = self.read_live_cluster().await?;
        Ok(live
            .is_some_and(|live| self.memory.record_live_and_check_cached_spec(self.cluster, &live)))
    }

    /// Connects to a voter that can perform `action`, preferring the leader, which saves forwarding the request. For a
    /// defragmentation, connects to the target member. For a removal, connects to any member but the target.
    async fn connect_to_voter_for_action(
        &self,
        action: &Action,
        observed: &Observed,
    ) -> Result<MemberClient, ActionDeferralReason> {
        let is_eligible = |member: u64| match action {
            Action::RemoveMember { id, .. } | Action::RemoveOther { id, .. } => member != *id,
            Action::Defragment { id, .. } => member == *id,
            // A follower of etcd 3.5 forwards a promotion without the caller's identity, and the call times out.
            Action::Promote { .. } if observed.status.join.authentication => {
                Some(member) == observed.leader()
            }
            _ => true,
        };
        let mut last = "no member that can handle the request is responding".to_owned();
        let voters = observed.responding_voter_endpoints().into_iter();
        for (endpoint, report) in voters.filter(|(_, report)| is_eligible(report.member_id)) {
            match self.connections.connect(self.backend.etcd.as_ref(), endpoint).await {
                Ok(client)
                    if matches!(endpoint, MemberEndpoint::Pod(_))
                        || has_expected_member_list(&client, observed).await =>
                {
                    return Ok(client);
                }
                Ok(_) => {
                    last = format!(
                        "the request would go to external member {:x}, which did not return this \
                         cluster's member list. Check that the member's client URL points to this \
                         etcd cluster",
                        report.member_id
                    );
                }
                Err(why) => last = format!("the operator cannot send the request to etcd: {why}"),
            }
        }
        Err(ActionDeferralReason::NobodyToAsk(last))
    }

    pub(crate) fn namespaced_api<K: NamespacedResource>(&self) -> Api<K> {
        Api::namespaced(self.backend.kube.clone(), &self.desired.identity.namespace)
    }
}

/// Whether `member` reports the same member list that the plan was based on. The URL of an external member could point
/// to a different etcd cluster. This check keeps the operator from changing a cluster that it has not verified.
async fn has_expected_member_list(member: &MemberClient, observed: &Observed) -> bool {
    let peers = |members: &[Member]| -> BTreeMap<u64, Vec<String>> {
        members.iter().map(|it| (it.id, it.peer_urls.clone())).collect()
    };
    let listed = member.local_member_list().await;
    listed.is_ok_and(|it| observed.membership.members().map(peers) == Some(peers(&it)))
}
