//! Runs the watches, the work queue and the controllers for one watched namespace, or for all namespaces.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{
    FutureExt, StreamExt,
    future::{Shared, join},
    stream::select_all,
};
use kube::runtime::events::Reporter;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::{
    Options, ReconcileContext, ReconcileFailed,
    backup_slots::ScheduledBackupLimiter,
    backups,
    crd_compatibility::CrdCompatibility,
    event_recorder::BoundedEventRecorder,
    queue::Requeue,
    reconcile::reconcile_cluster,
    shard::{Shard, reconcile_shard_ownership, take_over_clusters},
    stopped_members::report_stopped_members,
    users::report_orphaned_users,
    watches::{BackupWatches, ClusterWatches, watch_backups},
};
use crate::{
    api::EtcdCluster,
    backend::Backend,
    cluster::identity::ClusterKey,
    error::error_chain_to_string,
    k8s::lease_guard::LeaderLeaseGuard,
    memory::{FleetRolloutLimiter, ReconcileMemory, cluster_key},
    observe::{CachesClosed, CachesSynced, ConnectionPool},
    resources::FIELD_MANAGER,
    validate::cluster_identity,
};

/// Time that running reconciles get to finish on shutdown. It is short because cancelling a reconcile is safe and the
/// next leader is waiting.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The deadline of one reconcile. It allows for the slowest steps, such as a defragmentation, which may take 5 minutes.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Minimum delay after a failed reconcile, to protect the API server. It applies even if a watch event arrives.
const MIN_DELAY_AFTER_ERROR: Duration = Duration::from_millis(100);
const MIN_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The state that the controllers of all watched namespaces share while this operator is the leader.
pub(super) struct SharedControllerState<'a> {
    pub(super) backend: &'a Backend,
    pub(super) lease: LeaderLeaseGuard,
    pub(super) rollout: FleetRolloutLimiter,
    pub(super) backup_slots: ScheduledBackupLimiter,
}

impl ReconcileContext {
    fn new(term: &SharedControllerState<'_>, options: Options, watches: &ClusterWatches) -> Self {
        let instance = options.leadership.as_ref().map(|it| it.identity.clone());
        let reporter = Reporter { controller: FIELD_MANAGER.to_owned(), instance };
        let rollout = term.rollout.clone();
        Self {
            backend: term.backend.clone(),
            events: BoundedEventRecorder::new(term.backend.kube.clone(), reporter),
            clusters: watches.clusters.clone(),
            stores: watches.stores.clone(),
            indexes: watches.indexes.clone(),
            secrets: watches.secrets.clone(),
            queue: watches.queue.clone(),
            gauges: options.metrics.register_work_queue(),
            shard: Shard::new(&options, watches.clusters.clone(), watches.namespaces.clone()),
            backup_slots: term.backup_slots.clone(),
            connections: ConnectionPool::default(),
            memory: ReconcileMemory::with_fleet_rollout(watches.clusters.clone(), rollout),
            lease: term.lease.clone(),
            old_crd: CrdCompatibility::default(),
            options,
        }
    }

    /// Whether the cluster has started and has pods, but none of them is ready.
    fn is_cluster_down(&self, key: &ClusterKey) -> bool {
        let cluster = self.shard.cached_cluster(key);
        let cluster =
            cluster.filter(|it| it.status.as_ref().is_some_and(|it| it.has_cluster_started()));
        let identity = cluster.and_then(|it| cluster_identity(&it, &self.options.domain).ok());
        let pods = identity.map(|it| self.stores.member_pods(&it)).unwrap_or_default();
        !pods.is_empty() && pods.values().all(|pod| !pod.is_served)
    }

    fn build_backup_context(
        &self,
        watches: &BackupWatches,
        caches_synced: CachesSynced,
    ) -> backups::BackupContext {
        backups::BackupContext {
            backend: self.backend.clone(),
            image: self.options.agent_image.clone(),
            pull_policy: self.options.agent_pull_policy.clone(),
            variables: self.options.agent_variables.clone(),
            domain: self.options.domain.clone(),
            policy: self.options.policy.clone(),
            clusters: self.clusters.clone(),
            stores: self.stores.clone(),
            indexes: self.indexes.clone(),
            filled: caches_synced,
            shard: Arc::clone(&self.shard),
            pods: watches.pod_store.clone(),
            backups: watches.store.clone(),
            slots: Mutex::default(),
            priority: Default::default(),
            lost_pods: Default::default(),
        }
    }
}

pub(super) async fn run_controllers_in_namespace<F>(
    term: &SharedControllerState<'_>,
    options: Options,
    watches: ClusterWatches,
    shutdown: Shared<F>,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let backup_watches =
        watch_backups(&term.backend.kube, &options, &watches, term.backup_slots.clone());
    let filled = wait_until_synced(&watches);
    let context = Arc::new(ReconcileContext::new(term, options, &watches));
    let for_backups = context.build_backup_context(&backup_watches, filled.clone());
    info!("watching EtcdClusters");
    let clusters = async {
        tokio::select! {
            biased;
            () = shutdown.clone() => {}
            Ok(()) = filled => {
                let (work, is_down) = (|key| reconcile(key, &context), |key: &_| context.is_cluster_down(key));
                context.queue.run(&context.gauges, work, is_down, shutdown.clone()).await;
            }
        }
    };
    let reconciles = join(clusters, backups::run(backup_watches, for_backups, shutdown.clone()));
    let deadline = shutdown.clone().then(|()| sleep(SHUTDOWN_GRACE_PERIOD));
    tokio::select! {
        biased;
        // The watches come first, so that a reconcile sees every event that has arrived.
        () = select_all(watches.streams).for_each(|()| async {}) => {}
        _ = reconciles => {}
        () = report_stopped_members(Arc::clone(&context), watches.touched) => {}
        () = take_over_clusters(&context) => {}
        () = deadline => info!("shutdown deadline reached, cancelling reconciles"),
    }
}

/// Returns a future that completes once every cache that a reconcile depends on has synced.
fn wait_until_synced(watches: &ClusterWatches) -> CachesSynced {
    let (owned, clusters) = (watches.stores.wait_until_synced(), watches.clusters.clone());
    let namespaces = watches.namespaces.clone();
    let filled = async move {
        clusters.wait_until_ready().await.map_err(|_| CachesClosed)?;
        if let Some(namespaces) = namespaces {
            namespaces.wait_until_ready().await.map_err(|_| CachesClosed)?;
        }
        owned.await
    };
    filled.boxed().shared()
}

async fn reconcile(key: ClusterKey, context: &ReconcileContext) -> Requeue {
    let Some(cluster) = context.shard.cached_cluster(&key) else {
        return clean_up_missing_cluster(&key, context).await;
    };
    let result = timeout(RECONCILE_TIMEOUT, reconcile_if_managed(&cluster, context).boxed()).await;
    match result.unwrap_or(Err(ReconcileFailed::TimedOut(RECONCILE_TIMEOUT))) {
        Ok(requeue) => requeue,
        Err(failed) => {
            sleep(MIN_DELAY_AFTER_ERROR).await;
            requeue_after_error(&cluster, &failed, context)
        }
    }
}

async fn reconcile_if_managed(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
) -> Result<Requeue, ReconcileFailed> {
    if let Some(requeue) = reconcile_shard_ownership(cluster, context).await? {
        return Ok(requeue);
    }
    let (metrics, began) = (&context.options.metrics, Instant::now());
    metrics.record_reconcile_start(cluster);
    let requeue = reconcile_cluster(cluster, context).await?;
    metrics.record_reconcile_success(cluster, began.elapsed());
    Ok(requeue)
}

async fn clean_up_missing_cluster(key: &ClusterKey, context: &ReconcileContext) -> Requeue {
    context.forget_cluster(key);
    context.shard.clear_pending_cluster_release(key);
    context.gauges.set_awaiting_shard(key, false);
    let Err(failed) = report_orphaned_users(context, key).await else { return Requeue::OnChange };
    let ((namespace, cluster), error) = (key, error_chain_to_string(&failed));
    warn!(
        namespace,
        cluster, error, "failed to reconcile the EtcdUsers of a missing cluster, retrying"
    );
    Requeue::After(context.idle_reconcile_interval(namespace))
}

/// Requeues a failed reconcile with a delay that grows with consecutive failures.
fn requeue_after_error(
    cluster: &EtcdCluster,
    failure: &ReconcileFailed,
    context: &ReconcileContext,
) -> Requeue {
    let (class, (namespace, name)) = (failure.metric_label(), cluster_key(cluster));
    let longest = context.idle_reconcile_interval(&namespace);
    let delay = context.memory.next_backoff_delay(cluster, class.clone(), longest);
    let delay = delay.max(MIN_RETRY_DELAY);
    let error = error_chain_to_string(failure);
    if context.options.metrics.record_reconcile_failure(cluster, &class) {
        warn!(namespace, cluster = name, class, error, "reconcile failed, retrying");
    } else {
        debug!(namespace, cluster = name, class, error, ?delay, "reconcile failed again");
    }
    Requeue::After(delay)
}
