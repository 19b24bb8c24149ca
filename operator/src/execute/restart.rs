//! Restarts member pods by eviction or deletion, and prompts the kubelet and the StatefulSet controller to resync.
//!
//! Invariants: a rolling update evicts ready pods instead of deleting them. The API server then enforces the
//! PodDisruptionBudget, even during a node drain that the cache does not show yet. As an exception, pods are deleted if
//! the budget can never allow an eviction. A pod that has changed since it was observed is left alone.

use jiff::Timestamp;
use k8s_openapi::{
    api::{apps::v1::StatefulSet, core::v1::Pod},
    apimachinery::pkg::apis::meta::v1::Status,
};
use kube::{Api, ResourceExt, api::PostParams};
use serde_json::json;
use tracing::warn;

use super::{
    ActionDeferralReason, ExecutionStepResult, Executor, ObservedVersion, WriteFailed,
    force_delete, new_write_error,
};
use crate::{
    error::error_chain_to_string,
    observe::{Observed, dry_run_pod_and_claim_admission},
    plan::{Plan, RestartReason, quorum_size},
    resources::{pod, stateful_set},
};

const STATEFUL_SET_RESYNC_SECS: i64 = 30;

/// Fragment of the API server's eviction error when a user's PodDisruptionBudget also selects the pod.
const MULTIPLE_PDBS_MESSAGE: &str = "more than one PodDisruptionBudget";

impl Executor<'_> {
    /// Evicts or deletes a member's pod so that the StatefulSet recreates it. Defers the restart if the pod has changed
    /// since it was observed, because a member that was down may have recovered and need no restart.
    pub(super) async fn restart_pod(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        reason: RestartReason,
        plan: &Plan,
        observed: &Observed,
    ) -> ExecutionStepResult {
        if reason == RestartReason::NodeUnreachable {
            let name = self.desired.identity.member_name(ordinal);
            return self.force_delete_pod(&name, seen.uid).await;
        }
        let serves = observed.pods.get(&ordinal).is_some_and(|pod| pod.ready);
        let members = observed.membership.members();
        let voters = members.map_or(usize::MAX, |all| all.iter().filter(|it| !it.learner).count());
        if reason.can_be_postponed()
            && serves
            && pdb_allows_eviction(plan.protected_voters, voters)
            && let Some(evicted) = self.evict_pod_if_api_usable(ordinal, seen).await?
        {
            return Ok(evicted);
        }
        let name = self.desired.identity.member_name(ordinal);
        self.delete_if_unchanged::<Pod>(name, seen, "the pod").await
    }

    pub(super) async fn force_delete_pod(&self, name: &str, uid: &str) -> ExecutionStepResult {
        match force_delete(&self.namespaced_api::<Pod>(), name, uid.to_owned()).await {
            Err(kube::Error::Api(it)) if [404, 409].contains(&it.code) => {
                Ok(Err(ActionDeferralReason::Stale("the pod")))
            }
            done => {
                done.map(Ok).map_err(|it| new_write_error("delete", "Pod", name.to_owned(), it))
            }
        }
    }

    /// Checks with a dry run that Kubernetes would accept the pod that replaces member `ordinal`'s current pod. Skips
    /// the check if a pod with the new template already exists, which shows that the template is accepted. Ignores
    /// quota errors, because deleting the old pod frees quota.
    pub(super) async fn dry_run_new_pod(
        &self,
        ordinal: u32,
        observed: &Observed,
    ) -> Result<(), WriteFailed> {
        let template = Some(&self.desired.template_hash);
        let mut pods = observed.pods.values();
        if pods.any(|pod| pod.template.as_ref() == template) {
            return Ok(());
        }
        let (identity, kube) = (&self.desired.identity, &self.backend.kube);
        let sets: Api<StatefulSet> = self.namespaced_api();
        let Ok(Some(set)) = sets.get_opt(&identity.name).await else { return Ok(()) };
        let answer = dry_run_pod_and_claim_admission(kube, identity, &set, ordinal, true).await;
        match answer.filter(|answer| !answer.message.contains("exceeded quota")) {
            Some(answer) => {
                let (name, answer) = (identity.member_name(ordinal), kube::Error::Api(answer));
                Err(new_write_error("create", "Pod", name, answer))
            }
            None => Ok(()),
        }
    }

    /// Evicts a member's pod. Returns `None` if the Eviction API cannot be used. That happens if the operator's RBAC
    /// role is from an earlier release and forbids evictions, or if two PodDisruptionBudgets select the pod.
    async fn evict_pod_if_api_usable(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
    ) -> Result<Option<Result<(), ActionDeferralReason>>, WriteFailed> {
        let name = self.desired.identity.member_name(ordinal);
        // Check the pod first. The API server charges an eviction to the budget before it checks preconditions, and
        // refunds a failed one only after two minutes.
        let uid = Some(seen.uid.to_owned());
        if !self.is_object_unchanged::<Pod>(&name, uid, Some(seen.version)).await {
            return Ok(Some(Err(ActionDeferralReason::Stale("the pod"))));
        }
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name, "namespace": self.desired.identity.namespace},
            "deleteOptions": {"preconditions": {"uid": seen.uid}},
        });
        let (pods, params) = (self.namespaced_api::<Pod>(), PostParams::default());
        let answer: kube::Result<Status> =
            pods.create_subresource("eviction", &name, &params, &eviction).await;
        match answer {
            Ok(_) => Ok(Some(Ok(()))),
            Err(kube::Error::Api(status)) => match status.code {
                429 => Ok(Some(Err(ActionDeferralReason::BudgetSpent(status.message.clone())))),
                404 | 409 => Ok(Some(Err(ActionDeferralReason::Stale("the pod")))),
                403 => Ok(None),
                500 if status.message.contains(MULTIPLE_PDBS_MESSAGE) => Ok(None),
                _ => Err(new_write_error("evict", "Pod", name, kube::Error::Api(status))),
            },
            Err(source) => Err(new_write_error("evict", "Pod", name, source)),
        }
    }

    pub(super) async fn update_image(
        &self,
        ordinal: u32,
        seen: ObservedVersion<'_>,
        image: &str,
    ) -> ExecutionStepResult {
        let name = self.desired.identity.member_name(ordinal);
        let change = pod::patch_to_change_etcd_image(seen.uid, seen.version, image);
        self.strategic_patch::<Pod>(name, change, "the pod").await
    }

    /// Annotates pod `name`, so that the kubelet retries mounting its volumes at once.
    ///
    /// A rejection is not an error, and is not retried for this pod. The kubelet retries by itself, and a lasting error
    /// in the status would hide the reason why the pod is stuck.
    pub(super) async fn trigger_kubelet_pod_sync(
        &self,
        name: String,
        seen: ObservedVersion<'_>,
    ) -> ExecutionStepResult {
        let change = pod::patch_to_trigger_kubelet_sync(seen.uid, seen.version);
        match self.strategic_patch::<Pod>(name, change, "the pod").await {
            Err(failed) if failed.wait_reason_if_permanent().is_some() => {
                warn!(
                    namespace = self.desired.identity.namespace,
                    cluster = self.desired.identity.name,
                    error = error_chain_to_string(&failed),
                    "failed to annotate a stuck pod; the kubelet will retry the mount by itself"
                );
                self.memory.record_rejected_pod_annotation(self.cluster, seen.uid);
                Ok(Err(ActionDeferralReason::AnnotationRejected))
            }
            result => result,
        }
    }

    /// Annotates the StatefulSet so that its controller retries creating missing pods immediately. After failures, that
    /// controller backs off for up to 1000 s, and does not notice a deleted PVC or a raised quota.
    pub(crate) async fn resync_stateful_set(
        &self,
        set: &StatefulSet,
        now: Timestamp,
    ) -> Result<(), WriteFailed> {
        let round = now.as_second() - now.as_second().rem_euclid(STATEFUL_SET_RESYNC_SECS);
        let time = Timestamp::from_second(round).unwrap_or(now).to_string();
        let recorded = set.annotations().get(stateful_set::POD_MISSING_AT_ANNOTATION);
        if recorded == Some(&time) || !self.is_spec_current().await? {
            return Ok(());
        }
        let (name, change) =
            (set.name_any(), stateful_set::patch_to_trigger_stateful_set_sync(set, &time));
        let asked = self.strategic_patch::<StatefulSet>(name, change, "the StatefulSet");
        // A conflict is harmless: any other change also triggers the controller.
        asked.await.map(drop)
    }
}

/// Whether the PodDisruptionBudget for `protected` voters can allow an eviction while the cluster has `voters`. It cannot
/// with one or two voters, or early in a scale-up. The operator then restarts a pod by deleting it.
fn pdb_allows_eviction(protected: u32, voters: usize) -> bool {
    let protected = usize::try_from(protected).unwrap_or(usize::MAX);
    quorum_size(protected) < protected.min(voters)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_disruption_budget_allows_an_eviction_from_three_voters_on() {
        let allows = |voters| super::pdb_allows_eviction(voters, voters as usize);
        assert_eq!([1, 2, 3, 5].map(allows), [false, false, true, true]);
        assert!(!super::pdb_allows_eviction(5, 3), "a scale-up from 3 to 5");
    }
}
