//! The EtcdBackup controller. Reconciles a backup whenever it or one of its pods changes, and carries out the step from
//! [`next_backup_step`](crate::backup::next_backup_step).
//!
//! Invariants: a pod is created before the status counts it; after a crash in between, the operator finds the pod by
//! name. Each cluster has one backup running at a time.

mod arguments;
mod history;
mod priority;

use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::{StreamExt, future::Shared};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{
        Controller,
        controller::Action as Requeue,
        reflector::{ObjectRef, Store},
    },
};
use serde_json::json;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{put_status::UNKNOWN_FIELD, watches::BackupWatches};
use crate::{
    api::{ASKED_AT, BackupPhase, EtcdBackup, EtcdBackupStatus, EtcdCluster},
    backend::Backend,
    backup::{self, Attempt, SCHEDULED, Seen},
    causes::{chain, refusal_of},
    execute::{create_agent, delete_only, write_status},
    identity::{Identity, domain_of},
    observe::{
        AgentPod, AgentState, BEFORE_RESTORE, BEFORE_UPGRADE, CachesClosed, CachesSynced,
        DrillCluster, Stores, agent_pod, is_owned_by,
    },
    resources::{
        FIELD_MANAGER,
        agent_keys::hand_keys,
        agent_pod::{
            BACKUP_LABEL, BackupSource, backup_pod, backup_pod_name, cluster_of_backup,
            earlier_backup_pod_name, pulled, with_room,
        },
        follow_pod::log_backup_prefix,
        image_check::check_image,
    },
    validate::{BackedUp, for_backups, validate},
};

pub(super) struct Context {
    pub(super) backend: Backend,
    pub(super) image: Option<String>,
    pub(super) pull_policy: Option<String>,
    pub(super) variables: BTreeMap<String, String>,
    pub(super) domain: String,
    pub(super) clusters: Store<EtcdCluster>,
    pub(super) stores: Stores,
    pub(super) filled: CachesSynced,
    pub(super) pods: Store<Pod>,
    pub(super) backups: Store<EtcdBackup>,
    pub(super) turns: Turns,
    pub(super) priority: priority::Priority,
}

/// For each cluster (namespace and name): the backup whose pod was created last, and when. Covers the time until the
/// cache shows that pod.
pub(super) type Turns = Mutex<BTreeMap<[String; 2], (String, Instant)>>;

/// The maximum time that the pod cache is expected to take to show a new pod.
const SHOWN_WITHIN: Duration = Duration::from_secs(10);

/// A retryable error in the reconcile of an EtcdBackup.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failed {
    #[error(transparent)]
    Closed(#[from] CachesClosed),
    #[error("failed to {0}")]
    Kubernetes(&'static str, #[source] kube::Error),
}

impl Failed {
    /// Returns a message for the user if the API server rejected the pod and retrying cannot help.
    fn refusal(&self) -> Option<String> {
        let Self::Kubernetes(_, error) = self else {
            return None;
        };
        // An unavailable admission webhook rejects every request until it is restored.
        let kube::Error::Api(answer) = error else { return None };
        let is_refused = refusal_of(error).is_some() || answer.message.contains(WEBHOOK_AWAY);
        is_refused.then(|| format!("Kubernetes rejected the backup pod: {}", answer.message))
    }
}

/// Text in the API server's error when an admission webhook is unreachable.
const WEBHOOK_AWAY: &str = "failed calling webhook";

/// Requeue delay after an error, or while a cache is stale.
const AGAIN: Duration = Duration::from_secs(5);
/// Requeue delay after a status write fails with a conflict.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

pub(super) async fn run<F>(watches: BackupWatches, context: Context, shutdown: Shared<F>)
where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let of_pod = |pod: Pod| {
        let owner = pod.owner_references().iter().find(|it| it.kind == "EtcdBackup");
        let name = owner.map(|it| it.name.clone())?;
        Some(ObjectRef::new(&name).within(&pod.namespace()?))
    };
    Controller::for_stream(watches.backups, watches.store)
        .graceful_shutdown_on(shutdown)
        .watches_stream(watches.pods, of_pod)
        .run(reconcile, on_error, Arc::new(context))
        .for_each(|_| async {})
        .await;
}

#[expect(clippy::needless_pass_by_value, reason = "the controller requires this signature")]
fn on_error(backup: Arc<EtcdBackup>, failed: &Failed, _: Arc<Context>) -> Requeue {
    let (namespace, backup, error) = (backup.namespace(), backup.name_any(), chain(failed));
    warn!(namespace, backup, error, "failed to reconcile EtcdBackup, retrying");
    Requeue::requeue(AGAIN)
}

async fn reconcile(backup: Arc<EtcdBackup>, context: Arc<Context>) -> Result<Requeue, Failed> {
    if backup.metadata.deletion_timestamp.is_some() {
        return Ok(Requeue::await_change());
    }
    let namespace = backup.namespace().unwrap_or_default();
    context.filled.clone().await?;
    let name = &backup.spec.cluster_ref.name;
    let written = context.clusters.get(&ObjectRef::new(name).within(&namespace));
    let set = context.stores.stateful_set(name, &namespace);
    let goes_by = written.as_deref().map(|it| for_backups(it, set.as_deref()));
    let cluster = goes_by.as_ref().map(|it| &*it.cluster);
    let pod = context.pod_of(&backup, &namespace, cluster);
    let cluster_id = context.cluster_id(&backup, cluster).await?;
    let seen = Seen {
        backup: &backup,
        cluster,
        cluster_id: cluster_id.as_ref(),
        pod: pod.as_ref(),
        has_image: context.image.is_some(),
    };
    if context.is_superseded(&seen).await? {
        return context.discard(&backup).await.map(|()| Requeue::await_change());
    }
    let now = context.backend.clock.now();
    let mut step = backup::next(&seen, now);
    if let (Some(attempt), Some(goes_by)) = (&step.start, &goes_by) {
        let is_missing = pod.is_none() && attempt.number > 1;
        if let Err(other) = context.take_turn(&backup) {
            let why = format!("waiting for EtcdBackup {other} to finish");
            step = backup::held_up(&seen, why, false, now);
        } else if !context.is_latest(&backup).await?
            || (is_missing && context.is_there(&backup, attempt.number - 1).await?)
        {
            return Ok(Requeue::requeue(AGAIN));
        } else if let Err(failed) = context.start(&backup, goes_by, attempt).await {
            context.end_turn(&backup);
            let why = failed.refusal().ok_or(failed)?;
            step = backup::held_up(&seen, why, true, now);
        }
    }
    let mut backup = backup;
    if step.status.phase.is_final() && !backup.status.as_ref().is_some_and(|it| it.phase.is_final())
    {
        backup = context.finish(backup, &step).await?;
    }
    let is_written = backup.status.as_ref() == Some(&step.status);
    if !is_written && !context.write(&backup, &step.status).await? {
        return Ok(Requeue::requeue(LOOK_AGAIN));
    }
    let earlier = context.earlier_pods(&backup, step.status.attempts);
    for pod in pod.filter(|_| step.clean_up).into_iter().chain(earlier) {
        context.delete(&namespace, &pod).await?;
    }
    Ok(match step.again {
        Some(again) => Requeue::requeue(again.unsigned_abs()),
        None => Requeue::await_change(),
    })
}

impl Context {
    fn api<K>(&self, namespace: &str) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.backend.kube.clone(), namespace)
    }

    /// Whether the cached backup has the API server's current `resourceVersion`. In a stale cache, a completed backup
    /// can look like one that lost its pod.
    async fn is_latest(&self, backup: &EtcdBackup) -> Result<bool, Failed> {
        let backups: Api<EtcdBackup> = self.api(&backup.namespace().unwrap_or_default());
        let live = backups.get_opt(&backup.name_any()).await;
        let live = live.map_err(failed_to("read the backup"))?;
        Ok(live.is_some_and(|live| live.resource_version() == backup.resource_version()))
    }

    /// Whether a restore has made a failed pre-upgrade backup obsolete. Reads it from the API server, because the cache
    /// drops the cluster ID of finished backups.
    async fn is_superseded(&self, seen: &Seen<'_>) -> Result<bool, Failed> {
        let cached = seen.backup;
        let has_failed = cached.status.as_ref().is_some_and(|it| it.phase == BackupPhase::Failed);
        if !has_failed || !cached.annotations().contains_key(BEFORE_UPGRADE) {
            return Ok(false);
        }
        let backups: Api<EtcdBackup> = self.api(&cached.namespace().unwrap_or_default());
        let live = backups.get_opt(&cached.name_any()).await;
        let live = live.map_err(failed_to("read the backup"))?;
        Ok(live.is_some_and(|it| backup::is_superseded(&Seen { backup: &it, ..*seen })))
    }

    /// Returns the current etcd cluster ID. If the cached ID differs from the one in the backup's status, it may
    /// predate a restore, so the API server is queried.
    async fn cluster_id(
        &self,
        backup: &EtcdBackup,
        cluster: Option<&EtcdCluster>,
    ) -> Result<Option<String>, Failed> {
        let id = |cluster: &EtcdCluster| cluster.status.as_ref()?.cluster_id.clone();
        let (cached, status) = (cluster.and_then(id), backup.status.as_ref());
        let noted = status.and_then(|it| it.cluster_id.as_ref());
        if noted == cached.as_ref() || status.is_some_and(|it| it.phase.is_final()) {
            return Ok(cached);
        }
        let clusters: Api<EtcdCluster> = self.api(&backup.namespace().unwrap_or_default());
        let live = clusters.get_opt(&backup.spec.cluster_ref.name).await;
        let live = live.map_err(failed_to("read the cluster"))?;
        Ok(live.as_ref().and_then(id))
    }

    /// Claims the cluster's single backup slot, or fails with the name of the backup that holds it. A pre-restore
    /// backup never waits.
    fn take_turn(&self, backup: &EtcdBackup) -> Result<(), String> {
        if backup.annotations().contains_key(BEFORE_RESTORE) {
            return Ok(());
        }
        let (own, of) = (backup.name_any(), cluster_of(backup));
        let is_scheduled = backup.annotations().contains_key(SCHEDULED)
            && !own.starts_with(&log_backup_prefix(&of[1]));
        self.priority.ask(&of, &own, is_scheduled)?;
        let pods = self.pods.state();
        let others = pods.iter().filter_map(|pod| {
            let works_for = pod.labels().get(BACKUP_LABEL)?;
            let is_theirs =
                pod.namespace().as_ref() == Some(&of[0]) && cluster_of_backup(pod) == Some(&of[1]);
            (is_theirs && *works_for != own).then(|| (works_for, agent_pod(pod)))
        });
        let mut at_work = others
            .filter(|(_, pod)| !pod.terminating && matches!(pod.state, AgentState::Running { .. }));
        if let Some((other, _)) = at_work.next() {
            return Err(other.clone());
        }
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        turns.retain(|_, (_, since)| since.elapsed() < SHOWN_WITHIN);
        match turns.get(&of) {
            Some((other, _)) if *other != own => Err(other.clone()),
            _ => {
                turns.insert(of, (own, Instant::now()));
                Ok(())
            }
        }
    }

    fn end_turn(&self, backup: &EtcdBackup) {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        let (own, of) = (backup.name_any(), cluster_of(backup));
        turns.retain(|key, (name, _)| *key != of || *name != own);
    }

    /// Whether the API server has a pod for `attempt` that the cache does not show yet. Treating it as lost would start
    /// one attempt after another.
    async fn is_there(&self, backup: &EtcdBackup, attempt: u32) -> Result<bool, Failed> {
        let pods: Api<Pod> = self.api(&backup.namespace().unwrap_or_default());
        let name = backup_pod_name(&backup.name_any(), attempt);
        let pod = pods.get_opt(&name).await.map_err(failed_to("read the pod"))?;
        let uid = backup.uid().unwrap_or_default();
        let own = pod.filter(|pod| is_owned_by(pod, &uid));
        Ok(own.is_some_and(|pod| pod.metadata.deletion_timestamp.is_none()))
    }

    /// Returns the pod of the last attempt that the status records.
    fn pod_of(
        &self,
        backup: &EtcdBackup,
        namespace: &str,
        cluster: Option<&EtcdCluster>,
    ) -> Option<AgentPod> {
        let attempts = backup.status.as_ref().map_or(0, |status| status.attempts);
        let uid = backup.metadata.uid.as_deref()?;
        let own = pod_names(backup, attempts).into_iter().find_map(|name| {
            let pod = self.pods.get(&ObjectRef::new(&name).within(namespace))?;
            is_owned_by(&*pod, uid).then_some(pod)
        });
        own.map(|pod| history::view(&pod, cluster))
    }

    /// Returns the pods of all attempts before the last. Their results are already in the status.
    fn earlier_pods(&self, backup: &EtcdBackup, attempts: u32) -> Vec<AgentPod> {
        let last = pod_names(backup, attempts);
        let uid = backup.uid().unwrap_or_default();
        let pods = self.pods.state();
        let own = pods.iter().filter(|pod| is_owned_by(&***pod, &uid));
        let own = own.map(|pod| agent_pod(pod));
        own.filter(|pod| !last.contains(&pod.name) && !pod.terminating).collect()
    }

    async fn start(
        &self,
        backup: &EtcdBackup,
        goes_by: &BackedUp<'_>,
        attempt: &Attempt,
    ) -> Result<(), Failed> {
        let cluster = &*goes_by.cluster;
        let identity = Identity {
            name: cluster.name_any(),
            namespace: cluster.namespace().unwrap_or_default(),
            uid: cluster.uid().unwrap_or_default(),
            domain: domain_of(cluster).unwrap_or(&self.domain).to_owned(),
            secure_peers: false,
            volumes: None,
        };
        let spare = self.spare(cluster, &identity).await?;
        let way_back = arguments::way_back(backup, &self.api(&identity.namespace)).await;
        let way_back = way_back.map_err(failed_to("read the backup that is to be restored"))?;
        let members = cluster.status.iter().flat_map(|it| &it.members);
        let size = members.filter_map(|it| it.db_size).max();
        let source = BackupSource {
            image: self.image.as_deref().unwrap_or_default(),
            variables: &self.variables,
            cluster: &identity,
            member: identity.ordinal_of_name(&attempt.member).unwrap_or_default(),
            store: &attempt.store,
            template: &cluster.spec.pod_template,
            resources: &with_room(&cluster.spec.resources, size),
            tls: serves_tls(cluster).then(|| identity.tls_secret()),
            more: [arguments::of(backup, goes_by, attempt), spare, way_back].concat(),
        };
        let mut pod = backup_pod(backup, attempt.number, &source);
        history::record(&mut pod, cluster);
        if backup.annotations().contains_key(BEFORE_RESTORE) {
            let options = cluster.spec.backup.as_ref();
            hand_keys(&mut pod, options.and_then(|it| it.identity_secret_ref.as_ref()));
            if let Ok(desired) = validate(cluster, &identity.domain) {
                check_image(&mut pod, &desired.image);
            }
        }
        let pod = pulled(pod, self.pull_policy.as_deref());
        let made = create_agent(&self.api(&identity.namespace), pod, &cluster.spec.resources).await;
        if made.map_err(failed_to("create the pod"))? {
            let (namespace, member) = (identity.namespace, &attempt.member);
            let pod = backup_pod_name(&backup.name_any(), attempt.number);
            info!(namespace, pod, member, "backing up");
        }
        Ok(())
    }

    /// Returns the agent arguments that protect a running drill's backup from pruning. Queries the API server, because
    /// the cache may not show a new drill.
    async fn spare(
        &self,
        cluster: &EtcdCluster,
        identity: &Identity,
    ) -> Result<Vec<String>, Failed> {
        if cluster.spec.backup.as_ref().is_none_or(|it| it.drill.is_none()) {
            return Ok(Vec::new());
        }
        let clusters: Api<EtcdCluster> = self.api(&identity.namespace);
        let drill = clusters.get_opt(&identity.drill()).await;
        let drill = drill.map_err(failed_to("read the restore drill's EtcdCluster"))?;
        let drill = drill.and_then(|it| DrillCluster::of(&it, identity));
        Ok(drill.map(|it| vec!["--spare".to_owned(), it.backup]).unwrap_or_default())
    }

    /// Records the backup's request time in an annotation, so that copies of the object can be recognized. Does nothing
    /// if the ClusterRole of an earlier release forbids the patch.
    async fn note_time(
        &self,
        backup: Arc<EtcdBackup>,
        status: &EtcdBackupStatus,
    ) -> Result<Arc<EtcdBackup>, Failed> {
        // A backup that was found in the store predates this object.
        let found = status.completed.as_ref().map(|it| it.0);
        let time = backup.asked_at().into_iter().chain(found).min();
        let Some(time) = time.filter(|_| !backup.annotations().contains_key(ASKED_AT)) else {
            return Ok(backup);
        };
        let patch = Patch::Merge(json!({"metadata": {
            "uid": backup.uid(),
            "resourceVersion": backup.resource_version(),
            "annotations": {ASKED_AT: time.to_string()},
        }}));
        let backups: Api<EtcdBackup> = self.api(&backup.namespace().unwrap_or_default());
        let params = PatchParams::apply(FIELD_MANAGER);
        match backups.patch(&backup.name_any(), &params, &patch).await {
            Ok(noted) => Ok(Arc::new(noted)),
            Err(kube::Error::Api(answer)) if [403, 404].contains(&answer.code) => Ok(backup),
            Err(error) => Err(failed_to("record the time of the backup")(error)),
        }
    }

    /// Writes the status with a `resourceVersion` precondition, and returns `false` on a conflict. This keeps an
    /// operator with a stale copy from overwriting a final phase.
    async fn write(&self, backup: &EtcdBackup, status: &EtcdBackupStatus) -> Result<bool, Failed> {
        let seen = json!({"uid": backup.uid(), "resourceVersion": backup.resource_version()});
        let backups: Api<EtcdBackup> = self.api(&backup.namespace().unwrap_or_default());
        match write_status(&backups, &backup.name_any(), seen, status).await {
            Err(kube::Error::Api(answer)) if answer.code == 409 => Ok(false),
            // The installed CRD is older and lacks these fields. Omit them rather than fail the backup.
            Err(kube::Error::Api(answer))
                if answer.message.contains(UNKNOWN_FIELD) && status.reason.is_some() =>
            {
                let status = EtcdBackupStatus { reason: None, ..status.clone() };
                Box::pin(self.write(backup, &status)).await
            }
            Err(kube::Error::Api(answer))
                if answer.message.contains(UNKNOWN_FIELD) && status.cluster_id.is_some() =>
            {
                let status = EtcdBackupStatus { cluster_id: None, ..status.clone() };
                Box::pin(self.write(backup, &status)).await
            }
            written => written.map(|_| true).map_err(failed_to("write the status of the backup")),
        }
    }

    /// Cleans up after a finished backup. Runs before the final phase is written, so that it is repeated if the
    /// operator crashes in between.
    async fn finish(
        &self,
        backup: Arc<EtcdBackup>,
        step: &backup::Step,
    ) -> Result<Arc<EtcdBackup>, Failed> {
        self.tidy(&backup, &step.pruned).await?;
        self.end_turn(&backup);
        match step.status.phase {
            BackupPhase::Completed => self.note_time(backup, &step.status).await,
            _ => Ok(backup),
        }
    }

    /// Deletes the cluster's obsolete scheduled EtcdBackups: those pruned from the store, and failed ones older than
    /// `backup`.
    async fn tidy(&self, backup: &EtcdBackup, pruned: &[String]) -> Result<(), Failed> {
        let namespace = backup.namespace().unwrap_or_default();
        let is_sibling = |other: &EtcdBackup| {
            other.spec.cluster_ref == backup.spec.cluster_ref
                && other.namespace() == backup.namespace()
                && other.uid() != backup.uid()
        };
        let stands_for_nothing = |other: &EtcdBackup| {
            let phase = other.status.as_ref().map(|it| it.phase);
            // Keep a failed copy: it records where its data may be.
            let is_copy = || {
                let cluster = ObjectRef::new(&other.spec.cluster_ref.name).within(&namespace);
                let cluster = self.clusters.get(&cluster);
                cluster.is_some_and(|it| backup::is_of_before(other, &it, None))
            };
            let is_older = other.creation_timestamp() < backup.creation_timestamp();
            pruned.contains(&other.name_any())
                || (phase == Some(BackupPhase::Failed) && is_older && !is_copy())
        };
        let known = self.backups.state();
        let gone = known.iter().filter(|it| it.annotations().contains_key(SCHEDULED));
        for other in gone.filter(|it| is_sibling(it) && stands_for_nothing(it)) {
            self.discard(other).await?;
        }
        Ok(())
    }

    async fn discard(&self, backup: &EtcdBackup) -> Result<(), Failed> {
        let backups: Api<EtcdBackup> = self.api(&backup.namespace().unwrap_or_default());
        let deleted = delete_only(&backups, &backup.name_any(), backup.uid()).await;
        deleted.map_err(failed_to("delete an earlier EtcdBackup"))
    }

    async fn delete(&self, namespace: &str, pod: &AgentPod) -> Result<(), Failed> {
        let uid = Some(pod.uid.clone());
        let deleted = delete_only::<Pod>(&self.api(namespace), &pod.name, uid).await;
        deleted.map_err(failed_to("delete the pod"))
    }
}

/// Returns the possible names of an attempt's pod: the current format, and that of earlier builds.
fn pod_names(backup: &EtcdBackup, attempt: u32) -> [String; 2] {
    let name = backup.name_any();
    [backup_pod_name(&name, attempt), earlier_backup_pod_name(&name, attempt)]
}

/// Namespace and name of the cluster that is backed up.
fn cluster_of(backup: &EtcdBackup) -> [String; 2] {
    let name = backup.spec.cluster_ref.name.clone();
    [backup.namespace().unwrap_or_default(), name]
}

fn failed_to(what: &'static str) -> impl FnOnce(kube::Error) -> Failed {
    move |error| Failed::Kubernetes(what, error)
}

/// Whether the cluster's client endpoints use TLS.
fn serves_tls(cluster: &EtcdCluster) -> bool {
    let endpoints = cluster.status.iter().flat_map(|it| &it.endpoints);
    endpoints.into_iter().any(|url| url.starts_with("https://"))
}
