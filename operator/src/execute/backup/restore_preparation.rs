//! The steps of an in-place restore before the members stop: dry runs of its pod, and the pod that runs beside the first
//! member.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::Value;

use super::restore::with_facts_of_old_cluster;
use crate::{
    cluster::desired::RestoreSource,
    error::{error_chain_to_string, status_if_permanently_rejected},
    execute::{Executor, create_agent_pod_if_absent},
    k8s::quantity,
    observe::{ClaimView, Observed, why_restore_pod_has_no_node},
    resources::{
        FIELD_MANAGER,
        backup::agent_pod::{
            pod_with_given_requests, preparation_fingerprint, restore_pod_beside_member,
            with_pull_policy,
        },
    },
};

impl Executor<'_> {
    /// Adds to `observed` whether the pod of a requested in-place restore could run beside the first member, and why it
    /// could not run after the members have stopped.
    pub(crate) async fn check_restore_pod(&self, observed: &mut Observed) {
        // The result protects only members that serve, and an emergency restore must not wait for it.
        let may_serve = (observed.status.reports_quorum()
            || observed.pods.values().any(|it| it.ready))
            && observed.stateful_set_replicas() > 0
            && !self.desired.paused;
        let source = observed.restore.as_ref().and_then(|it| it.source.as_ref().ok());
        let Some(source) = source.filter(|it| it.replaces.is_some() && may_serve) else { return };
        let obstacle = self.why_restore_pod_could_not_run(source, observed).await;
        let is_possible = match self.render_pod_beside_member(source, observed) {
            Some(pod) => self.can_pod_run_beside_member(pod, observed).await,
            None => false,
        };
        observed.restore_pod_obstacle = obstacle;
        if let Some(request) = &mut observed.restore_request {
            request.preparation.is_possible = is_possible;
        }
    }

    /// The members may use up the namespace's quota, and the first member's node may not mount the backup volume. After
    /// a transient error the answer is yes, because no would let the members stop.
    async fn can_pod_run_beside_member(&self, pod: Value, observed: &Observed) -> bool {
        let (kube, identity) = (&self.backend.kube, &self.desired.identity);
        match self.dry_run_agent_pod(pod).await {
            Ok(pod) => {
                let spec = pod.spec.unwrap_or_default();
                let obstacle = why_restore_pod_has_no_node(kube, identity, spec, observed).await;
                !obstacle.is_ok_and(|it| it.is_some())
            }
            Err(error) => status_if_permanently_rejected(&error).is_none(),
        }
    }

    /// Returns `None` if the restore needs another volume or another etcd image than the first member has, or could fill
    /// the volume under that member.
    fn render_pod_beside_member(
        &self,
        source: &RestoreSource,
        observed: &Observed,
    ) -> Option<Value> {
        let (desired, request) = (self.desired, observed.restore_request.as_ref()?);
        let claim = observed.claims.get(&0).filter(|it| !it.terminating && it.bound)?;
        let pod = observed.pods.get(&0).filter(|it| it.image.as_ref() == Some(&desired.image))?;
        let source = with_facts_of_old_cluster(source, observed);
        if observed.is_backup_volume_elsewhere
            || !has_room_beside_member(claim, &source, observed)
            || desired.postponed_version.is_some()
            || request.preparation.is_skipped
        {
            return None;
        }
        let fingerprint = preparation_fingerprint(desired, &request.value, &claim.uid, &source);
        let pod = restore_pod_beside_member(
            desired,
            (self.agent_image?, self.agent_variables),
            &source,
            (pod.node.as_ref()?, fingerprint),
            self.backend.clock.now(),
        );
        Some(with_pull_policy(pod, self.agent_pull_policy))
    }

    /// Fails if the first member's PVC has changed since it was observed.
    pub(super) async fn create_restore_pod_beside_member(
        &self,
        observed: &Observed,
    ) -> kube::Result<()> {
        let source = observed.restore.as_ref().and_then(|it| it.source.as_ref().ok());
        let Some((source, claim)) = source.zip(observed.claims.get(&0)) else { return Ok(()) };
        let Some(pod) = self.render_pod_beside_member(source, observed) else { return Ok(()) };
        let change = self.patch_to_start_restore(claim, source, observed);
        let (name, params) = (self.desired.identity.pvc_name(0), PatchParams::apply(FIELD_MANAGER));
        let claims = self.namespaced_api::<PersistentVolumeClaim>();
        claims.patch(&name, &params, &Patch::Merge(change)).await?;
        let pods = self.namespaced_api();
        create_agent_pod_if_absent(&pods, pod, &self.desired.resources).await.map(drop)
    }

    /// An operator that may not read nodes and volumes checks only the pod's admission.
    async fn why_restore_pod_could_not_run(
        &self,
        source: &RestoreSource,
        observed: &Observed,
    ) -> Option<String> {
        // The members free their quota when they stop.
        const INCONCLUSIVE_ERRORS: [&str; 2] = ["exceeded quota", "does not support dry run"];
        let is_inconclusive = |error: &kube::Error| {
            matches!(error, kube::Error::Api(it)
                if it.code == 409 || INCONCLUSIVE_ERRORS.iter().any(|text| it.message.contains(text)))
        };
        let pod = self.render_restore_pod(source, self.agent_image?, observed);
        let describe = |what, error| Some(format!("{what}: {}", error_chain_to_string(&error)));
        let admitted = match self.dry_run_agent_pod(pod.clone()).await {
            Ok(pod) => pod,
            Err(error) if is_inconclusive(&error) => serde_json::from_value(pod).ok()?,
            Err(error) => return describe("Kubernetes would not admit the restore pod", error),
        };
        let (kube, identity) = (&self.backend.kube, &self.desired.identity);
        match why_restore_pod_has_no_node(kube, identity, admitted.spec?, observed).await {
            Ok(obstacle) => obstacle,
            Err(kube::Error::Api(status)) if status.code == 403 => None,
            Err(error) => describe("failed to look for a node for the restore pod", error),
        }
    }

    /// Returns `pod` as admission would change it. Retries like [`create_agent_pod_if_absent`], and returns the last error.
    async fn dry_run_agent_pod(&self, pod: Value) -> kube::Result<Pod> {
        let fallback = pod_with_given_requests(&pod, &self.desired.resources);
        let create = async |pod| {
            let pod: Pod = serde_json::from_value(pod).map_err(kube::Error::SerdeError)?;
            let params = PostParams { dry_run: true, ..PostParams::default() };
            self.namespaced_api::<Pod>().create(&params, &pod).await
        };
        match (create(pod).await, fallback) {
            (Err(kube::Error::Api(it)), Some(pod)) if it.code != 409 => create(pod).await,
            (answer, _) => answer,
        }
    }
}

/// The restored member's two WAL files, and up to six of the serving member, at 64 MB each.
const WAL_BYTES_OF_BOTH_MEMBERS: i64 = 512 << 20;

fn has_room_beside_member(claim: &ClaimView, source: &RestoreSource, observed: &Observed) -> bool {
    // A defragmentation copies the database, and an earlier restore may have left one that has no backup.
    let copies = 2 + i64::from(claim.replaces.is_some() && source.backed_up.is_none());
    let current = observed.status.largest_database_bytes().unwrap_or_default() * copies;
    let needed = source.size.map(|it| i128::from(it + current + WAL_BYTES_OF_BOTH_MEMBERS));
    let capacity = claim.capacity.as_ref().and_then(quantity::parse_as_whole_units);
    needed.zip(capacity).is_some_and(|(needed, capacity)| needed <= capacity)
}
