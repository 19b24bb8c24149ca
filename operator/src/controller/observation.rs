//! Observes a cluster, producing the snapshot from which a reconcile round is planned.
//!
//! Members' responses take precedence over recorded state. Two writes that cannot wait for a plan happen here: updating
//! the owner references of PVCs, and prompting the StatefulSet controller to create missing pods.

use std::{collections::BTreeSet, ops::ControlFlow};

use tokio::time::Instant;

use super::{
    ReconcileFailed,
    member_setup::detect_setup_change,
    reconcile_state::{NextRound, ReconcileRound},
};
use crate::{
    api::RetentionPolicy,
    execute::WriteFailed,
    observe::{ClusterObjects, KubernetesObserver, LiveObjects, Observed, list_live_pods, observe},
    plan::{LEARNER_TIMEOUT, is_window_closed},
    resources::{backup::archiver_pod::pod_hash, stateful_set::RENDERING_VERSION},
};

/// Records in `observed` that the API server rejected a write, and returns whether it did. Such a rejection is reported
/// but does not block the reconcile: an admission policy may be newer than the PVCs, or a webhook may be down.
fn record_rejection(observed: &mut Observed, written: &Result<(), WriteFailed>) -> bool {
    let objection = written.as_ref().err().and_then(WriteFailed::non_transient_error);
    let is_refused = objection.is_some();
    observed.refused_write = observed.refused_write.take().or(objection);
    is_refused
}

/// The state that one reconcile round observed, and when the observation started.
pub(super) struct Observation {
    pub(super) observed: Observed,
    pub(super) live: LiveObjects,
    pub(super) began: Instant,
}

impl ReconcileRound<'_> {
    /// Observes Kubernetes and then every member. Returns `Break` if the result is unfit for planning and the round
    /// must restart.
    pub(super) async fn observe_cluster(
        &mut self,
        mut objects: ClusterObjects,
    ) -> Result<ControlFlow<NextRound, Observation>, ReconcileFailed> {
        let (context, desired) = (self.context, self.desired);
        let began = Instant::now();
        objects.observed.status = self.progress.written.clone();
        objects.observed.certificates = self.certificates.state.clone();
        objects.observed.corruption = context.memory.cached_corruption_verdict(self.cluster);
        let looked_afresh = self.progress.pods.is_some();
        if let Some(pods) = self.progress.pods.take() {
            objects.observed.pods = pods;
        }
        self.observe_kubernetes(&mut objects).await?;
        let ClusterObjects { observed, live } = objects;
        let dial = context.backend.etcd.as_ref();
        let observed = observe(&desired.identity, observed, dial, self.connections).await;
        context.memory.cache_corruption_verdict(self.cluster, &observed.corruption);
        let is_compacting = context.memory.is_compacting(self.cluster, &observed.databases);
        let mut observed = Observed { is_compacting, ..observed };
        if let Some(host) =
            observed.others.host.as_mut().filter(|_| context.old_crd.is_first_release())
        {
            // The older CRD has no field in which to record the external members' endpoints.
            let why = "the CustomResourceDefinition etcdclusters.etcd.etcd.io is from an earlier \
                 release: apply this release's CRD first";
            host.found = Err(why.to_owned());
        }
        let now = context.backend.clock.now();
        if let Some(setup) = detect_setup_change(&self.progress.setup, desired, &observed, now) {
            self.progress.setup = setup;
            self.progress.certificates = None;
            self.progress.pods = looked_afresh.then_some(observed.pods);
            return Ok(ControlFlow::Break(NextRound::Now));
        }
        if !looked_afresh && self.has_newly_unresponsive_member(&observed) {
            let pods = list_live_pods(&context.backend.kube, &desired.identity).await;
            self.progress.pods = pods.ok().filter(|pods| *pods != observed.pods);
            if self.progress.pods.is_some() {
                return Ok(ControlFlow::Break(NextRound::Now));
            }
        }
        Ok(ControlFlow::Continue(Observation { observed, live, began }))
    }

    /// Observes the Kubernetes state that the caches lack. First updates the PVCs' owner references for the retention
    /// policy, before any slow step.
    async fn observe_kubernetes(
        &self,
        objects: &mut ClusterObjects,
    ) -> Result<(), ReconcileFailed> {
        if self.desired.deleting {
            return Ok(());
        }
        let (context, executor) = (self.context, self.executor());
        // Apply `Retain` even while paused: the user may delete the cluster right after setting it.
        let keeps = self.desired.retention == RetentionPolicy::Retain;
        let is_left_alone = self.desired.paused;
        objects.observed.refused_write = context.memory.recent_rejection(self.cluster);
        if objects.observed.refused_write.is_none() && (keeps || !is_left_alone) {
            let owned =
                executor.reconcile_pvc_ownership(&objects.live, &objects.observed.status).await;
            if !record_rejection(&mut objects.observed, &owned) {
                owned?;
            }
            if let Some(write) = &objects.observed.refused_write {
                context.memory.record_rejection(self.cluster, write.clone());
            }
        }
        objects.observed.release_waits = self.rollout_wait_reason(&objects.observed);
        let surroundings = KubernetesObserver {
            backend: &context.backend,
            stores: &context.stores,
            clusters: &context.clusters,
            cluster: self.cluster,
            desired: self.desired,
            has_image: context.options.agent_image.is_some(),
            learner_timeout: LEARNER_TIMEOUT,
            is_ours: &|object| context.memory.was_recently_applied(self.cluster, object),
        };
        let may_be_made =
            surroundings.observe_uncached(objects).await.map_err(ReconcileFailed::Objects)?;
        let follower = executor.desired_archiver_pod(&objects.observed);
        if let Some(backups) = &mut objects.observed.backups {
            backups.log.made_from = follower.as_ref().and_then(pod_hash);
        }
        if let Some(set) =
            objects.live.stateful_set.as_ref().filter(|_| may_be_made && !is_left_alone)
        {
            let asked = executor.resync_stateful_set(set, context.backend.clock.now()).await;
            if !record_rejection(&mut objects.observed, &asked) {
                asked?;
            }
        }
        Ok(())
    }

    /// Returns the reason why this cluster's rollout must wait for other clusters. Applies only when an operator
    /// upgrade alone has made its pods outdated.
    fn rollout_wait_reason(&self, observed: &Observed) -> Option<String> {
        let memory = &self.context.memory;
        let pods = observed.pods.values();
        let outdated =
            pods.filter(|pod| pod.template.as_ref() != Some(&self.desired.template_hash));
        let (mut count, mut by_release) = (0, true);
        for pod in outdated {
            count += 1;
            by_release &= pod.rendering < RENDERING_VERSION;
        }
        let now = self.context.backend.clock.now();
        if count == 0 || self.desired.paused || is_window_closed(self.desired, observed, now) {
            memory.release_rollout_slot(self.cluster);
            return None;
        }
        let edited = !by_release || observed.status.observed_generation != self.desired.generation;
        memory.request_rollout_slot(self.cluster, count, edited)
    }

    /// Whether a member that the status lists as healthy no longer responds.
    fn has_newly_unresponsive_member(&self, observed: &Observed) -> bool {
        let answer = observed.reports.iter().filter(|(_, it)| it.is_ok());
        let answer = answer.map(|(ordinal, _)| self.desired.identity.member(*ordinal));
        let answer: BTreeSet<String> = answer.collect();
        let mut members = self.progress.written.members.iter();
        members.any(|it| it.healthy && it.endpoints.is_empty() && !answer.contains(&it.name))
    }
}
