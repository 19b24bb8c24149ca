//! Observes a cluster, producing the snapshot from which the planner decides what to do.
//!
//! If the members' answers differ from the EtcdCluster's status, the answers are used. This module also makes two
//! writes that are too urgent to wait for a plan. It updates the PVCs' owner references, and it prompts the StatefulSet
//! controller to create missing pods.

use std::{collections::BTreeSet, ops::ControlFlow};

use futures::future::join_all;
use tokio::time::Instant;

use super::{
    ReconcileFailed,
    member_setup::corrected_member_config_if_changed,
    reconcile_state::{NextReconcileTiming, ReconcileRound},
};
use crate::{
    api::{Defragmentation, RetentionPolicy},
    execute::WriteFailed,
    observe::{
        ClusterObjects, KubernetesObserver, LiveObjects, LogArchiverPodView, Observed, RestoreView,
        list_live_pods, observe_members_and_authorize_join,
    },
    plan::{LEARNER_NO_PROGRESS_TIMEOUT, why_database_space_is_unmanaged},
    resources::backup::archiver_pod::read_pod_hash_annotation,
};

/// Returns `true` if the API server rejected the write, and records the rejection in `observed` for the status. A
/// rejection does not end the reconcile. Possible causes are a new admission policy or a webhook that is down.
fn record_write_if_rejected(observed: &mut Observed, written: &Result<(), WriteFailed>) -> bool {
    let rejection =
        written.as_ref().err().and_then(WriteFailed::request_and_message_if_not_transient);
    let is_refused = rejection.is_some();
    observed.refused_write = observed.refused_write.take().or(rejection);
    is_refused
}

/// The state that one reconcile round observed, and when the observation started.
pub(super) struct ReconcileObservation {
    pub(super) observed: Observed,
    pub(super) live: LiveObjects,
    pub(super) began: Instant,
}

impl ReconcileRound<'_> {
    /// Observes the cluster's Kubernetes objects and then every member.
    ///
    /// Returns `Break` if the observation used outdated inputs, such as stale cached pods or the wrong DNS domain. The
    /// caller must then start the round again.
    pub(super) async fn observe_cluster(
        &mut self,
        mut objects: ClusterObjects,
    ) -> Result<ControlFlow<NextReconcileTiming, ReconcileObservation>, ReconcileFailed> {
        let began = Instant::now();
        self.copy_remembered_state_into(&mut objects.observed);
        let has_live_pods = self.progress.pods.take().is_some();
        if !self.desired.deleting {
            self.apply_pvc_retention_policy(&mut objects).await?;
            let can_create_pods = self.read_uncached_kubernetes_state(&mut objects).await?;
            self.observe_placement(&mut objects.observed).await;
            self.observe_restart_room(&mut objects).await;
            if can_create_pods {
                self.trigger_pod_creation(&mut objects).await?;
            }
        }
        let ClusterObjects { observed, live } = objects;
        let observed = self.observe_members(observed).await;
        Ok(match self.discard_observation_if_stale(observed, has_live_pods).await {
            Some(mut observed) => {
                self.mark_pods_with_rejected_annotation(&mut observed);
                self.recall_data_comparison(&mut observed);
                ControlFlow::Continue(ReconcileObservation { observed, live, began })
            }
            None => ControlFlow::Break(NextReconcileTiming::Now),
        })
    }

    /// Copies what the operator already knows into `observed`: the status, certificates and corruption check result.
    fn copy_remembered_state_into(&self, observed: &mut Observed) {
        observed.status = self.progress.written.clone();
        if !observed.status.join.users.is_empty() {
            // An EtcdUser takes over the joined cluster's user of its name, so deleting it later revokes the access.
            let own = self.context.indexes.etcd_users_within_cluster_limit(&self.desired.identity);
            let own = own.unwrap_or_default();
            let is_own =
                |name: &String| own.iter().any(|it| it.metadata.name.as_ref() == Some(name));
            observed.status.join.users.retain(|name| !is_own(name));
        }
        observed.certificates = self.certificates.state.clone();
        observed.corruption = self.context.memory.cached_corruption_verdict(self.cluster);
    }

    /// Treats a pod as annotated if the API server rejected its annotation. Otherwise the planner would choose that
    /// action in every round, ahead of more useful ones.
    fn mark_pods_with_rejected_annotation(&self, observed: &mut Observed) {
        let seeds = observed.seeds.values_mut().map(|seed| &mut seed.pod);
        let pods: Vec<_> = observed.pods.values_mut().chain(seeds).collect();
        let exists = |uid: &str| pods.iter().any(|pod| pod.uid == uid);
        let rejected = self.context.memory.pods_with_rejected_annotation(self.cluster, exists);
        for pod in pods {
            pod.resynced |= rejected.contains(&pod.uid);
        }
    }

    async fn observe_members(&self, observed: Observed) -> Observed {
        let context = self.context;
        let (backend, policy) = (&context.backend, &context.options.policy);
        let (desired, pool) = (self.desired, self.connections);
        let archiver = observed.backups.as_ref().and_then(|it| it.log.follower.clone());
        let (mut observed, archiver) = futures::join!(
            observe_members_and_authorize_join(backend, policy, desired, observed, pool),
            self.ask_archiver_for_report(archiver),
        );
        if let Some((backups, archiver)) = observed.backups.as_mut().zip(archiver) {
            backups.update_archiver(archiver, &context.stores.latest_backups, &desired.identity);
        }
        context.memory.store_corruption_verdict(self.cluster, &observed.corruption);
        observed.is_compacting =
            context.memory.track_sizes_and_detect_compaction(self.cluster, &observed.databases);
        self.refresh_sizes_of_full_databases(&observed).await;
        let host = observed.external_members.host.as_mut();
        if let Some(host) = host.filter(|_| context.old_crd.is_crd_from_first_operator_release()) {
            // The older CRD has no field in which to record the external members' endpoints.
            let why = "the CustomResourceDefinition etcdclusters.etcd.etcd.io is from an earlier \
                 release: apply this release's CRD first";
            host.found = Err(why.to_owned());
        }
        observed
    }

    async fn ask_archiver_for_report(
        &self,
        pod: Option<LogArchiverPodView>,
    ) -> Option<LogArchiverPodView> {
        let (mut pod, memory) = (pod?, &self.context.memory);
        let mut contact = memory.contact_with_archiver(self.cluster, &pod.uid);
        pod.ask_for_report(&self.context.backend, &mut contact).await;
        memory.store_contact_with_archiver(self.cluster, contact);
        Some(pod)
    }

    /// Lets the next observation see the space that a compaction has freed. etcd counts freed pages only after a further
    /// commit, and a `NOSPACE` alarm blocks the writes that would cause one.
    async fn refresh_sizes_of_full_databases(&self, observed: &Observed) {
        let (context, desired) = (self.context, self.desired);
        let mut voters = observed.responding_voters();
        voters.retain(|(_, report)| report.has_nospace_alarm());
        if voters.is_empty()
            || desired.paused
            || desired.defragmentation == Defragmentation::Disabled
            || why_database_space_is_unmanaged(desired, observed).is_some()
            || !context.memory.start_size_refresh_if_due(self.cluster)
        {
            return;
        }
        let dial = context.backend.etcd.as_ref();
        // After a failure, the next refresh tries again.
        join_all(voters.into_iter().map(async |(pod, _)| {
            self.connections.connect_to_pod(dial, pod).await.ok()?.commit_database().await.ok()
        }))
        .await;
    }

    /// Returns `observed`, or `None` if the cluster must be observed again because the pod cache was stale or an
    /// assumed member setting (such as the DNS domain) was wrong. Saves the correct values for the retry.
    /// `has_live_pods` means that the pods in `observed` came directly from the API server, not from the cache.
    async fn discard_observation_if_stale(
        &mut self,
        observed: Observed,
        has_live_pods: bool,
    ) -> Option<Observed> {
        let (context, desired) = (self.context, self.desired);
        let now = context.backend.clock.now();
        if let Some(setup) =
            corrected_member_config_if_changed(&self.progress.setup, desired, &observed, now)
        {
            self.progress.setup = setup;
            self.progress.certificates = None;
            self.progress.pods = has_live_pods.then_some(observed.pods);
            return None;
        }
        if !has_live_pods && self.has_newly_unresponsive_member(&observed) {
            let pods = list_live_pods(&context.backend.kube, &desired.identity).await;
            self.progress.pods = pods.ok().filter(|pods| *pods != observed.pods);
            if self.progress.pods.is_some() {
                return None;
            }
        }
        Some(observed)
    }

    /// Updates the PVCs' owner references to match the retention policy.
    ///
    /// A user may set `Retain` and delete the cluster right away. Kubernetes would then delete any PVC that the cluster
    /// still owns. So this runs before any slow step, and applies `Retain` even while the cluster is paused.
    async fn apply_pvc_retention_policy(
        &self,
        objects: &mut ClusterObjects,
    ) -> Result<(), ReconcileFailed> {
        let (context, executor) = (self.context, self.executor());
        let keeps = self.desired.retention == RetentionPolicy::Retain;
        objects.observed.refused_write =
            context.memory.recently_rejected_write_and_error(self.cluster);
        if objects.observed.refused_write.is_none() && (keeps || !self.desired.paused) {
            // After a failed status write, the stored status would revert the newer annotations.
            let annotated = context.memory.unwritten_status_recorded_on_pvcs(self.cluster);
            let status = annotated.as_ref().unwrap_or(&objects.observed.status);
            let owned = executor.reconcile_pvc_ownership(&objects.live, status).await;
            if !record_write_if_rejected(&mut objects.observed, &owned) {
                owned?;
            }
            if let Some(write) = &objects.observed.refused_write {
                context.memory.record_rejected_write(self.cluster, write.clone());
            }
        }
        Ok(())
    }

    /// Adds to `objects` the state that the caches do not hold, by reading it from the API server. Returns `true` if
    /// member pods are missing even though the API server would accept their creation.
    async fn read_uncached_kubernetes_state(
        &self,
        objects: &mut ClusterObjects,
    ) -> Result<bool, ReconcileFailed> {
        let context = self.context;
        let observer = KubernetesObserver {
            backend: &context.backend,
            stores: &context.stores,
            clusters: &context.clusters,
            cluster: self.cluster,
            desired: self.desired,
            has_image: context.options.agent_image.is_some(),
            learner_timeout: LEARNER_NO_PROGRESS_TIMEOUT,
            is_ours: &|object| context.memory.was_recently_applied(self.cluster, object),
        };
        let can_create_pods =
            observer.add_uncached_state(objects).await.map_err(ReconcileFailed::Objects)?;
        let (policy, namespace) = (&context.options.policy, &self.desired.identity.namespace);
        if let Some(RestoreView { source, .. }) = &mut objects.observed.restore
            && let Ok(found) = source
            // A cluster that ran with this store before restricted mode was turned on must stay restorable.
            && self.cluster.spec.backup.as_ref().is_none_or(|it| it.store != found.store)
            && let Err(why) = policy.check_restore_store(&found.store, namespace)
        {
            *source = Err(why);
        }
        self.executor().check_restore_pod(&mut objects.observed).await;
        let archiver = self.executor().desired_archiver_pod(&objects.observed);
        if let Some(backups) = &mut objects.observed.backups {
            backups.log.made_from = archiver.as_ref().and_then(read_pod_hash_annotation);
        }
        Ok(can_create_pods)
    }

    /// Makes the StatefulSet controller retry creating missing pods now. After failures, it would wait for minutes.
    async fn trigger_pod_creation(
        &self,
        objects: &mut ClusterObjects,
    ) -> Result<(), ReconcileFailed> {
        if let Some(set) = objects.live.stateful_set.as_ref().filter(|_| !self.desired.paused) {
            let result =
                self.executor().resync_stateful_set(set, self.context.backend.clock.now()).await;
            if !record_write_if_rejected(&mut objects.observed, &result) {
                result?;
            }
        }
        Ok(())
    }

    /// Whether a member that the status lists as healthy no longer responds.
    fn has_newly_unresponsive_member(&self, observed: &Observed) -> bool {
        let answer = observed.reports.iter().filter(|(_, it)| it.is_ok());
        let answer = answer.map(|(ordinal, _)| self.desired.identity.member_name(*ordinal));
        let answer: BTreeSet<String> = answer.collect();
        let mut members = self.progress.written.members.iter();
        members.any(|it| it.healthy && it.endpoints.is_empty() && !answer.contains(&it.name))
    }
}
