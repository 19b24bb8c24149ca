//! Takes a member out of the client Service before it is stopped or removed. Puts it back if that action is cancelled.
//!
//! The operator changes a pod label that the Service selects on. It then waits for the EndpointSlices to drop the pod,
//! and for kube-proxy to update its rules. Draining only avoids a delay for clients, so the action goes ahead anyway
//! after a timeout.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::api::{core::v1::Pod, discovery::v1::EndpointSlice};
use kube::api::ListParams;
use tokio::time::Instant;
use tracing::debug;

use super::{ActionDeferralReason, ExecutionStepResult, Executor};
use crate::{
    error::error_chain_to_string,
    observe::{Observed, PodView},
    plan::{Action, Plan},
    resources::pod,
};

/// The time for kube-proxy to apply a changed EndpointSlice, which no API reports. By default, kube-proxy syncs its
/// rules at most once a second (`minSyncPeriod`).
const KUBE_PROXY_SYNC_DELAY: Duration = Duration::from_millis(1500);
/// How long to wait for a pod to leave the EndpointSlices before its member is stopped anyway. The EndpointSlice
/// controller may be down, or another controller may keep resetting the pod's serving label.
const ENDPOINT_UPDATE_TIMEOUT: Duration = Duration::from_secs(10);
const ENDPOINT_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Executor<'_> {
    /// If `action` will stop a member, takes that member out of the client Service. Defers `action` until the change
    /// has taken effect.
    pub(super) async fn drain_member_from_client_service(
        &self,
        action: &Action,
        observed: &Observed,
    ) -> ExecutionStepResult {
        let Some(target) = action.member_to_drain(observed) else { return Ok(Ok(())) };
        let Some(pod) = observed.pods.get(&target) else { return Ok(Ok(())) };
        let draining = |retry_in| Err(ActionDeferralReason::Draining { retry_in });
        let to_drain = pod_uids(&action.members_to_drain(self.desired, observed), observed);
        let progress = self.memory.get_or_start_drain_progress(self.cluster, &pod.uid, to_drain);
        let is_overdue = progress.began.elapsed() >= ENDPOINT_UPDATE_TIMEOUT;
        if is_overdue && progress.unlisted_since.is_none() {
            return Ok(Ok(()));
        }
        match self.update_serving_labels(&progress.pod_uids, observed).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Ok(draining(ENDPOINT_POLL_INTERVAL)),
            // For example, an admission policy forbids changing a pod's labels.
            Err(failed) if failed.request_and_message_if_not_transient().is_some() => {
                debug!(
                    error = error_chain_to_string(&failed),
                    "failed to take a member out of the client Service before stopping it. The \
                     operator stops the member anyway"
                );
                return Ok(Ok(()));
            }
            Err(failed) => return Err(failed),
        }
        let Some(since) = progress.unlisted_since else {
            if self.is_any_ready_in_endpoint_slices(&progress.pod_uids).await {
                return Ok(draining(ENDPOINT_POLL_INTERVAL));
            }
            self.memory.set_time_removed_from_endpoints(self.cluster, Some(Instant::now()));
            return Ok(draining(KUBE_PROXY_SYNC_DELAY));
        };
        match KUBE_PROXY_SYNC_DELAY.saturating_sub(since.elapsed()) {
            Duration::ZERO => Ok(Ok(())),
            left => Ok(draining(left)),
        }
    }

    /// Takes the pods in `uids_to_drain` out of the client Service by labelling them as not serving. Before that,
    /// labels the remaining pods as serving if they have no such label yet. Each call patches at most one pod, so the
    /// caller must retry until all labels are right.
    async fn update_serving_labels(
        &self,
        uids_to_drain: &BTreeSet<String>,
        observed: &Observed,
    ) -> ExecutionStepResult {
        let stays = |pod: &PodView| !uids_to_drain.contains(&pod.uid);
        let pods = || observed.pods.iter().filter(|(_, pod)| !pod.terminating);
        // Pods from an earlier release have no serving label. Label them as serving first.
        let unlabelled = pods().find(|(_, pod)| stays(pod) && pod.serving_label.is_none());
        let undrained = || pods().rfind(|(_, pod)| !stays(pod) && pod.serving_label != Some(false));
        let Some((&ordinal, pod)) = unlabelled.or_else(undrained) else { return Ok(Ok(())) };
        self.memory.set_time_removed_from_endpoints(self.cluster, None);
        let written = self.set_serving_label(ordinal, pod, stays(pod)).await?;
        Ok(written.and(Err(ActionDeferralReason::Stale("the pod"))))
    }

    /// Returns drained members to the client Service if `plan` no longer needs them drained. Failures are only logged,
    /// so that they do not block the plan; the next reconcile retries.
    pub(crate) async fn undrain_members(&self, plan: &Plan, observed: &Observed) {
        if plan.action.as_ref().and_then(|it| it.member_to_drain(observed)).is_none() {
            self.memory.forget_unfinished_client_drain(self.cluster);
        }
        let keep_drained = plan.members_to_keep_out_of_service(self.desired, observed);
        self.memory.forget_drain_progress_except(self.cluster, &pod_uids(&keep_drained, observed));
        for ordinal in plan.members_to_undrain(self.desired, observed) {
            let Some(pod) = observed.pods.get(&ordinal) else { continue };
            if let Err(failed) = self.set_serving_label(ordinal, pod, true).await {
                let error = error_chain_to_string(&failed);
                debug!(error, "failed to put a member back into the client Service");
            }
        }
    }

    async fn set_serving_label(
        &self,
        ordinal: u32,
        observed_pod: &PodView,
        is_serving: bool,
    ) -> ExecutionStepResult {
        if self.memory.recently_labelled_pods(self.cluster, is_serving).contains(&observed_pod.uid)
        {
            return Ok(Err(ActionDeferralReason::Stale("the pod")));
        }
        if !self.is_spec_current().await? {
            return Ok(Err(ActionDeferralReason::Stale("the EtcdCluster")));
        }
        let change =
            pod::patch_to_set_serving_label(&observed_pod.uid, &observed_pod.revision, is_serving);
        let name = self.desired.identity.member_name(ordinal);
        let written = self.strategic_patch::<Pod>(name, change, "the pod").await?;
        if written.is_ok() {
            self.memory.record_serving_label_write(self.cluster, &observed_pod.uid, is_serving);
        }
        Ok(written)
    }

    /// Whether the client Service may still list one of these pods as ready. Returns `false` if RBAC forbids listing
    /// EndpointSlices, as an earlier release's role does. The caller then only waits for [`KUBE_PROXY_SYNC_DELAY`].
    async fn is_any_ready_in_endpoint_slices(&self, pod_uids: &BTreeSet<String>) -> bool {
        let service = self.desired.identity.client_service_name();
        let params = ListParams::default().labels(&format!("kubernetes.io/service-name={service}"));
        let slices = match self.namespaced_api::<EndpointSlice>().list(&params).await {
            Ok(list) => list.items,
            Err(error) => return !matches!(error, kube::Error::Api(it) if it.code == 403),
        };
        slices.iter().flat_map(|slice| &slice.endpoints).any(|endpoint| {
            let uid = endpoint.target_ref.as_ref().and_then(|it| it.uid.as_ref());
            uid.is_some_and(|it| pod_uids.contains(it))
                && endpoint.conditions.as_ref().is_none_or(|it| it.ready != Some(false))
        })
    }
}

fn pod_uids(ordinals: &BTreeSet<u32>, observed: &Observed) -> BTreeSet<String> {
    ordinals.iter().filter_map(|it| observed.pods.get(it)).map(|pod| pod.uid.clone()).collect()
}
