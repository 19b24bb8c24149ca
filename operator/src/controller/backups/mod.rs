//! The EtcdBackup controller. Reconciles a backup whenever it or one of its pods changes, and carries out the step that
//! [`next_backup_step`](crate::backup::next_backup_step) chooses.
//!
//! Invariants: each cluster runs one backup at a time. A backup pod is created first, and then recorded as an attempt
//! in the status. If the operator crashes between these two steps, it finds the pod again by name.

mod arguments;
mod failed_node;
mod lost_pod;
mod outdated_pod;
mod pods;
mod priority;

use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::{StreamExt, future::Shared};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{
        Controller,
        controller::Action as Requeue,
        reflector::{ObjectRef, Store},
    },
};
use serde_json::json;
use tokio::time::Instant;
use tracing::warn;

use super::{shard::Shard, status_patch::UNKNOWN_FIELD_ERROR_TEXT, watches::BackupWatches};
use crate::{
    api::{
        BackupPhase, DesiredStateFingerprint, EtcdBackup, EtcdBackupStatus, EtcdCluster,
        REQUESTED_AT_ANNOTATION, TenantPolicy,
    },
    backend::Backend,
    backup::{self, BackupReconcilePlan, ObservedBackup, SCHEDULED_BACKUP_ANNOTATION},
    error::{error_chain_to_string, status_if_permanently_rejected},
    execute::{delete_by_uid, write_status},
    k8s::{indexed_store::IndexedStore, lookup::find_by_name, object::NamespacedResource},
    observe::{
        AgentState, CachesClosed, CachesSynced, ClusterIndexes, ObjectCaches,
        PRE_RESTORE_BACKUP_ANNOTATION, PRE_UPGRADE_BACKUP_ANNOTATION, agent_pod_view,
    },
    resources::{
        FIELD_MANAGER,
        backup::{agent_pod::BACKUP_LABEL, archiver_pod::name_prefix_for_archiver_backups},
    },
    validate::{SpecForBackups, spec_for_backups},
};

pub(super) struct BackupContext {
    pub(super) backend: Backend,
    pub(super) image: Option<String>,
    pub(super) pull_policy: Option<String>,
    pub(super) variables: BTreeMap<String, String>,
    pub(super) domain: String,
    pub(super) policy: TenantPolicy,
    pub(super) clusters: Store<EtcdCluster>,
    pub(super) stores: ObjectCaches,
    pub(super) indexes: ClusterIndexes,
    pub(super) filled: CachesSynced,
    pub(super) shard: Arc<Shard>,
    pub(super) pods: IndexedStore<Pod>,
    pub(super) backups: IndexedStore<EtcdBackup>,
    pub(super) slots: LastStartedBackupByCluster,
    pub(super) priority: priority::PendingOnDemandBackups,
    pub(super) lost_pods: lost_pod::LostBackupPods,
}

/// The name and start time of each cluster's most recently started backup, keyed by `[namespace, cluster name]`. This
/// keeps a second backup from starting before the first backup's pod appears in the cache.
pub(super) type LastStartedBackupByCluster = Mutex<BTreeMap<[String; 2], (String, Instant)>>;

const MAX_POD_CACHE_LAG: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub(super) enum BackupError {
    #[error(transparent)]
    Closed(#[from] CachesClosed),
    #[error("failed to {0}")]
    Kubernetes(&'static str, #[source] kube::Error),
}

impl BackupError {
    /// Returns a message for the user if the API server rejected the pod and retrying cannot help.
    fn describe_pod_rejection(&self) -> Option<String> {
        let Self::Kubernetes(_, error @ kube::Error::Api(answer)) = self else { return None };
        // An unavailable admission webhook rejects every request until it is restored.
        let is_refused = status_if_permanently_rejected(error).is_some()
            || answer.message.contains(WEBHOOK_FAILURE_TEXT);
        is_refused.then(|| format!("Kubernetes rejected the backup pod: {}", answer.message))
    }
}

const WEBHOOK_FAILURE_TEXT: &str = "failed calling webhook";

/// Requeue delay after an error, or while a cache is stale.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const CONFLICT_RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) async fn run<F>(watches: BackupWatches, context: BackupContext, shutdown: Shared<F>)
where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let of_pod = |pod: Pod| {
        let owner = pod.owner_references().iter().find(|it| it.kind == "EtcdBackup");
        let name = owner.map(|it| it.name.clone())?;
        Some(ObjectRef::new(&name).within(&pod.namespace()?))
    };
    Controller::for_stream(watches.backups.map(Ok), watches.store.store)
        .graceful_shutdown_on(shutdown)
        .watches_stream(watches.pods.map(Ok), of_pod)
        .run(reconcile, requeue_after_error, Arc::new(context))
        .for_each(|_| async {})
        .await;
}

#[expect(clippy::needless_pass_by_value, reason = "the controller requires this signature")]
fn requeue_after_error(
    backup: Arc<EtcdBackup>,
    failed: &BackupError,
    _: Arc<BackupContext>,
) -> Requeue {
    let (namespace, backup, error) =
        (backup.namespace(), backup.name_any(), error_chain_to_string(failed));
    warn!(namespace, backup, error, "failed to reconcile EtcdBackup, retrying");
    Requeue::requeue(RETRY_DELAY)
}

async fn reconcile(
    mut backup: Arc<EtcdBackup>,
    context: Arc<BackupContext>,
) -> Result<Requeue, BackupError> {
    if backup.metadata.deletion_timestamp.is_some() {
        return Ok(Requeue::await_change());
    }
    let namespace = backup.namespace().unwrap_or_default();
    context.filled.clone().await?;
    let name = &backup.spec.cluster_ref.name;
    let is_finished = backup.status.as_ref().is_some_and(|it| it.phase.is_final());
    let key = (namespace.clone(), name.clone());
    let Some(_permit) = context.shard.try_acquire_ownership_guard(key) else {
        // The cluster may move to this shard before the backup is finished.
        let retry = (!is_finished).then_some(RETRY_DELAY);
        return Ok(retry.map_or_else(Requeue::await_change, Requeue::requeue));
    };
    let written = context.clusters.get(&ObjectRef::new(name).within(&namespace));
    let set = context.stores.stateful_set(name, &namespace);
    let effective = written.as_deref().map(|cluster| {
        let claims = |it: &_| context.stores.member_claims(&context.indexes.claims, it, cluster);
        spec_for_backups(cluster, set.as_deref(), claims, &context.policy)
    });
    let cluster = effective.as_ref().map(|it| &*it.cluster);
    let pod = context.last_attempt_pod(&backup, cluster).await;
    if !is_finished {
        context.force_delete_stuck_pods(&backup).await;
    }
    let cluster_id = context.current_etcd_cluster_id(&backup, cluster).await?;
    let now = context.backend.clock.now();
    let seen = ObservedBackup {
        backup: &backup,
        cluster,
        cluster_id: cluster_id.as_ref(),
        pod: pod.as_ref(),
        pod_lost_at: context.find_when_pod_was_lost(&backup, pod.as_ref(), now).await?,
        has_image: context.image.is_some(),
    };
    if context.is_failed_upgrade_backup_obsolete(&seen).await? {
        return context.delete_backup(&backup).await.map(|()| Requeue::await_change());
    }
    let step = backup::next_backup_step(&seen, now);
    let Some(step) =
        context.start_planned_backup_attempt(step, &seen, effective.as_ref(), now).await?
    else {
        return Ok(Requeue::requeue(RETRY_DELAY));
    };
    if step.status.phase.is_final() && !is_finished {
        backup = context.finalize_backup(backup, &step).await?;
    }
    let is_written = backup.status.as_ref() == Some(&step.status);
    if !is_written && !context.write_backup_status_unless_stale(&backup, &step.status).await? {
        return Ok(Requeue::requeue(CONFLICT_RETRY_DELAY));
    }
    let obsolete = context.deletable_pods_of_backup_attempts(&backup, &step.status);
    for pod in pod.filter(|_| step.clean_up).into_iter().chain(obsolete) {
        context.delete_pod(&namespace, &pod).await?;
    }
    Ok(step.again.map_or_else(Requeue::await_change, |it| Requeue::requeue(it.unsigned_abs())))
}

impl BackupContext {
    /// Creates the backup pod if `step` plans a new backup attempt. Returns the step to record in the EtcdBackup's
    /// status, which says why if the attempt is blocked. Returns `None`, and creates no pod, if the cached EtcdBackup
    /// or EtcdCluster is out of date.
    async fn start_planned_backup_attempt(
        &self,
        mut step: BackupReconcilePlan,
        seen: &ObservedBackup<'_>,
        effective: Option<&SpecForBackups<'_>>,
        now: Timestamp,
    ) -> Result<Option<BackupReconcilePlan>, BackupError> {
        let (Some(attempt), Some(effective)) = (&step.start, effective) else {
            return Ok(Some(step));
        };
        let backup = seen.backup;
        // If the pod exists, the attempt has started already and only needs to be recorded.
        if self.cached_pod_for_attempt(backup, attempt.number).is_none()
            && let Err(other) = self.acquire_backup_slot(backup)
        {
            let why = format!("waiting for EtcdBackup {other} to finish");
            return Ok(Some(backup::step_for_blocked_backup(seen, why, false, now)));
        }
        if !self.is_cached_backup_current(backup).await?
            || !self.is_cluster_spec_current(&effective.cluster).await?
        {
            return Ok(None);
        }
        match self.ensure_backup_pod(backup, effective, attempt).await {
            Ok(store) => step.status.store = Some(store),
            Err(failed) => {
                self.release_backup_slot(backup);
                let why = failed.describe_pod_rejection().ok_or(failed)?;
                step = backup::step_for_blocked_backup(seen, why, true, now);
            }
        }
        Ok(Some(step))
    }

    fn namespaced_api<K: NamespacedResource>(&self, namespace: &str) -> Api<K> {
        Api::namespaced(self.backend.kube.clone(), namespace)
    }

    async fn read_live_backup(
        &self,
        backup: &EtcdBackup,
    ) -> Result<Option<EtcdBackup>, BackupError> {
        let backups: Api<EtcdBackup> = self.namespaced_api(&backup.namespace().unwrap_or_default());
        backups.get_opt(&backup.name_any()).await.map_err(wrap_kube_error("read the EtcdBackup"))
    }

    /// Whether the cached `backup` has the same `resourceVersion` as the one on the API server. This matters because a
    /// stale cache can show a completed backup as still running, and its deleted pod would then seem to be lost.
    async fn is_cached_backup_current(&self, backup: &EtcdBackup) -> Result<bool, BackupError> {
        let live = self.read_live_backup(backup).await?;
        Ok(live.is_some_and(|live| live.resource_version() == backup.resource_version()))
    }

    /// Whether the `cached` EtcdCluster has the same spec and `etcd.etcd.io/` annotations as the one on the API server.
    /// Otherwise a backup could be stored unencrypted, or could prune backups that the user wants to keep or restore.
    async fn is_cluster_spec_current(&self, cached: &EtcdCluster) -> Result<bool, BackupError> {
        let namespace = cached.namespace().unwrap_or_default();
        let live = self.read_live_cluster(&namespace, &cached.name_any()).await?;
        let version = |it: &EtcdCluster| {
            (DesiredStateFingerprint::from_cluster(it), it.hash_request_annotations())
        };
        Ok(live.is_some_and(|live| version(&live) == version(cached)))
    }

    async fn read_live_cluster(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<EtcdCluster>, BackupError> {
        let live = find_by_name(&self.namespaced_api(namespace), name).await;
        live.map_err(wrap_kube_error("read the EtcdCluster"))
    }

    /// Whether this is a failed pre-upgrade backup that dates from before a restore of the cluster. A restore changes
    /// the etcd cluster ID, so this compares the backup's cluster ID with the current one.
    async fn is_failed_upgrade_backup_obsolete(
        &self,
        seen: &ObservedBackup<'_>,
    ) -> Result<bool, BackupError> {
        let cached = seen.backup;
        let has_failed = cached.status.as_ref().is_some_and(|it| it.phase == BackupPhase::Failed);
        if !has_failed || !cached.annotations().contains_key(PRE_UPGRADE_BACKUP_ANNOTATION) {
            return Ok(false);
        }
        // The cache omits the cluster ID of finished backups.
        let live = self.read_live_backup(cached).await?;
        Ok(live.is_some_and(|it| {
            backup::is_obsolete_upgrade_backup(&ObservedBackup { backup: &it, ..*seen })
        }))
    }

    /// Returns the current etcd cluster ID, normally from the cached `cluster`. If `backup` is unfinished and does not
    /// record that same ID, reads the EtcdCluster from the API server instead, because the cache may be stale.
    async fn current_etcd_cluster_id(
        &self,
        backup: &EtcdBackup,
        cluster: Option<&EtcdCluster>,
    ) -> Result<Option<String>, BackupError> {
        let id = |cluster: &EtcdCluster| cluster.status.as_ref()?.cluster_id.clone();
        let (cached, status) = (cluster.and_then(id), backup.status.as_ref());
        let noted = status.and_then(|it| it.cluster_id.as_ref());
        if noted == cached.as_ref() || status.is_some_and(|it| it.phase.is_final()) {
            return Ok(cached);
        }
        let namespace = backup.namespace().unwrap_or_default();
        // The unfinished backup and the cache disagree. A restore changes the ID, and the cache may not show that yet.
        let live = self.read_live_cluster(&namespace, &backup.spec.cluster_ref.name).await?;
        Ok(live.as_ref().and_then(id))
    }

    /// Reserves the cluster for `backup`, so that only one backup runs at a time. Returns `Err` with the name of the
    /// backup that must run first. A backup taken just before a restore never has to wait.
    fn acquire_backup_slot(&self, backup: &EtcdBackup) -> Result<(), String> {
        if backup.annotations().contains_key(PRE_RESTORE_BACKUP_ANNOTATION) {
            return Ok(());
        }
        let (own, of) = (backup.name_any(), cluster_namespace_and_name(backup));
        let is_scheduled = backup.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION)
            && !own.starts_with(&name_prefix_for_archiver_backups(&of[1]));
        self.priority.check_backup_may_start(&of, &own, is_scheduled)?;
        let pods = self.pods.objects_by_index_key(&of[0], &of[1]);
        for pod in &pods {
            let Some(other) = pod.labels().get(BACKUP_LABEL).filter(|it| **it != own) else {
                continue;
            };
            let pod = agent_pod_view(pod);
            if !pod.terminating && matches!(pod.state, AgentState::Running { .. }) {
                return Err(other.clone());
            }
        }
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|_, (_, since)| since.elapsed() < MAX_POD_CACHE_LAG);
        match slots.get(&of) {
            Some((other, _)) if *other != own => Err(other.clone()),
            _ => {
                slots.insert(of, (own, Instant::now()));
                Ok(())
            }
        }
    }

    fn release_backup_slot(&self, backup: &EtcdBackup) {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let (own, of) = (backup.name_any(), cluster_namespace_and_name(backup));
        slots.retain(|key, (name, _)| *key != of || *name != own);
    }

    /// Records in an annotation when the EtcdBackup was requested. Unlike the creation timestamp, the annotation
    /// survives if the object is copied. A 403 is ignored, because the ClusterRole of earlier releases forbids this
    /// patch.
    async fn annotate_request_time(
        &self,
        backup: Arc<EtcdBackup>,
        status: &EtcdBackupStatus,
    ) -> Result<Arc<EtcdBackup>, BackupError> {
        // A backup that was found in the store predates this object.
        let found = status.completed.as_ref().map(|it| it.0);
        let time = backup.requested_at().into_iter().chain(found).min();
        let is_annotated = backup.annotations().contains_key(REQUESTED_AT_ANNOTATION);
        let Some(time) = time.filter(|_| !is_annotated) else { return Ok(backup) };
        let patch = Patch::Merge(json!({"metadata": {
            "uid": backup.uid(),
            "resourceVersion": backup.resource_version(),
            "annotations": {REQUESTED_AT_ANNOTATION: time.to_string()},
        }}));
        let backups: Api<EtcdBackup> = self.namespaced_api(&backup.namespace().unwrap_or_default());
        let params = PatchParams::apply(FIELD_MANAGER);
        match backups.patch(&backup.name_any(), &params, &patch).await {
            Ok(noted) => Ok(Arc::new(noted)),
            Err(kube::Error::Api(answer)) if [403, 404].contains(&answer.code) => Ok(backup),
            Err(error) => {
                Err(wrap_kube_error("annotate the EtcdBackup with its request time")(error))
            }
        }
    }

    /// Writes the backup's status, and returns `false` if the EtcdBackup has changed since it was read. This
    /// `resourceVersion` check keeps an operator with a stale cache from overwriting the status of a finished backup.
    async fn write_backup_status_unless_stale(
        &self,
        backup: &EtcdBackup,
        status: &EtcdBackupStatus,
    ) -> Result<bool, BackupError> {
        let seen = json!({"uid": backup.uid(), "resourceVersion": backup.resource_version()});
        let backups: Api<EtcdBackup> = self.namespaced_api(&backup.namespace().unwrap_or_default());
        match write_status(&backups, &backup.name_any(), seen, status).await {
            Err(kube::Error::Api(answer)) if answer.code == 409 => Ok(false),
            // The installed CRD is older and lacks these fields. Omit them rather than fail the backup.
            Err(kube::Error::Api(answer))
                if answer.message.contains(UNKNOWN_FIELD_ERROR_TEXT)
                    && (status.reason.is_some() || status.cluster_id.is_some()) =>
            {
                let status = match status.reason {
                    Some(_) => EtcdBackupStatus { reason: None, ..status.clone() },
                    None => EtcdBackupStatus { cluster_id: None, ..status.clone() },
                };
                Box::pin(self.write_backup_status_unless_stale(backup, &status)).await
            }
            Ok(_) => Ok(true),
            Err(error) => Err(wrap_kube_error("update the EtcdBackup's status")(error)),
        }
    }

    /// Cleans up after a finished backup. Call this before marking the backup as finished in its status. If the
    /// operator crashes during the cleanup, the backup then still looks unfinished, and the cleanup runs again.
    async fn finalize_backup(
        &self,
        backup: Arc<EtcdBackup>,
        step: &BackupReconcilePlan,
    ) -> Result<Arc<EtcdBackup>, BackupError> {
        self.delete_obsolete_backups(&backup, &step.pruned).await?;
        self.release_backup_slot(&backup);
        match step.status.phase {
            BackupPhase::Completed => self.annotate_request_time(backup, &step.status).await,
            _ => Ok(backup),
        }
    }

    /// Deletes the cluster's scheduled EtcdBackup objects that are no longer useful: those whose data was deleted from
    /// the store (`pruned`), and those that failed and are older than `backup`.
    async fn delete_obsolete_backups(
        &self,
        backup: &EtcdBackup,
        pruned: &[String],
    ) -> Result<(), BackupError> {
        let namespace = backup.namespace().unwrap_or_default();
        let is_obsolete = |other: &EtcdBackup| {
            let phase = other.status.as_ref().map(|it| it.phase);
            // Keep a failed copy: it records where its data may be.
            let is_copy = || {
                let cluster = ObjectRef::new(&other.spec.cluster_ref.name).within(&namespace);
                let cluster = self.clusters.get(&cluster);
                cluster.is_some_and(|it| backup::is_copy_from_earlier_cluster(other, &it, None))
            };
            let is_older = other.creation_timestamp() < backup.creation_timestamp();
            pruned.contains(&other.name_any())
                || (phase == Some(BackupPhase::Failed) && is_older && !is_copy())
        };
        let known = self.backups.objects_by_index_key(&namespace, &backup.spec.cluster_ref.name);
        let gone =
            known.iter().filter(|it| it.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION));
        for other in gone.filter(|it| it.uid() != backup.uid() && is_obsolete(it)) {
            self.delete_backup(other).await?;
        }
        Ok(())
    }

    async fn delete_backup(&self, backup: &EtcdBackup) -> Result<(), BackupError> {
        let backups: Api<EtcdBackup> = self.namespaced_api(&backup.namespace().unwrap_or_default());
        let deleted = delete_by_uid(&backups, &backup.name_any(), backup.uid()).await;
        deleted.map_err(wrap_kube_error("delete an earlier EtcdBackup"))
    }
}

fn cluster_namespace_and_name(backup: &EtcdBackup) -> [String; 2] {
    let name = backup.spec.cluster_ref.name.clone();
    [backup.namespace().unwrap_or_default(), name]
}

fn wrap_kube_error(operation: &'static str) -> impl FnOnce(kube::Error) -> BackupError {
    move |error| BackupError::Kubernetes(operation, error)
}
