//! The controller: runs watches, leader election and reconciles (observe, validate, plan, execute, report). The planner
//! makes all decisions.
//!
//! Invariants:
//! - No step waits for a periodic timer. A change in Kubernetes triggers a reconcile immediately. A reconcile that
//!   changed something is immediately followed by another.
//! - An operator that loses its Lease drops its reconciles and caches at once. It starts afresh if it leads again.

mod backups;
mod certificates;
mod desired_state;
mod events;
pub mod leader_election;
mod member_setup;
mod observation;
mod reconcile;
mod reconcile_failed;
mod reconcile_state;
mod requeue;
mod round;
mod status_patch;
mod status_writer;
mod stopped_members;
pub mod users;
mod watches;

use std::{
    collections::BTreeMap,
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{
    FutureExt, StreamExt,
    future::{Shared, join, join_all},
};
use kube::{
    Api, ResourceExt,
    runtime::{
        Controller,
        controller::Action as Requeue,
        events::{Recorder, Reporter},
        reflector::Store,
    },
};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::{
    api::EtcdCluster,
    backend::{Backend, BoxFuture},
    cluster::identity::DEFAULT_DOMAIN,
    k8s::lease_guard::LeaseGuard,
    memory::ReconcileMemory,
    metrics::{Metrics, OperatorState},
    observe::{CachesSynced, ConnectionPool, ObjectCaches},
    resources::FIELD_MANAGER,
};
use leader_election::{LeaderElectionConfig, LeaderElector};

pub use crate::compat::controller::*;
pub(crate) use certificates::read_current_certificates;
pub(crate) use desired_state::load_desired_state;
pub(crate) use member_setup::detect_setup_change;
pub use reconcile_failed::ReconcileFailed;
use status_patch::CrdCompatibility;
use watches::ClusterWatches;
pub(crate) use watches::MANAGED_BY_SELECTOR;

/// Runtime configuration of the operator.
#[derive(Clone, Debug)]
pub struct Options {
    /// Comma-separated namespaces to watch, or `None` for all namespaces.
    pub namespace: Option<String>,
    pub domain: String,
    /// The maximum interval between reconciles of a healthy cluster. Some quorum losses, such as frozen etcd processes,
    /// cause no Kubernetes event. With the default interval, these are detected within 15 s.
    pub look_every: Duration,
    /// Leader election settings, or `None` if no other operator manages the same clusters.
    pub leadership: Option<LeaderElectionConfig>,
    pub metrics: Metrics,
    /// The operator's own image, in which backup and restore pods run.
    pub agent_image: Option<String>,
    /// The `imagePullPolicy` of backup and restore pods, or `None` for the Kubernetes default.
    pub agent_pull_policy: Option<String>,
    /// Proxy environment variables that backup and restore pods need to reach the backup store.
    pub agent_variables: BTreeMap<String, String>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            namespace: None,
            domain: DEFAULT_DOMAIN.to_owned(),
            look_every: Duration::from_secs(8),
            leadership: None,
            metrics: Metrics::default(),
            agent_image: None,
            agent_pull_policy: None,
            agent_variables: BTreeMap::new(),
        }
    }
}

impl Options {
    fn split_by_namespace(&self) -> Vec<Self> {
        let names = self.namespace.iter().flat_map(|names| names.split(','));
        let names = names.map(str::trim).filter(|name| !name.is_empty());
        let mut places: Vec<Option<String>> = names.map(|name| Some(name.to_owned())).collect();
        if places.is_empty() {
            places.push(None);
        }
        places.into_iter().map(|namespace| Self { namespace, ..self.clone() }).collect()
    }
}

#[derive(Debug, thiserror::Error)]
enum StartupError {
    #[error(
        "failed to list EtcdClusters because the resource does not exist: install the CRD with \
         `operator crd | kubectl apply --server-side -f -`"
    )]
    NoCrd,
    #[error("failed to list EtcdClusters")]
    NoAccess(#[source] kube::Error),
}

impl From<kube::Error> for StartupError {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(answer) if answer.code == 404 => Self::NoCrd,
            other => Self::NoAccess(other),
        }
    }
}

struct ReconcileContext {
    backend: Backend,
    options: Options,
    /// Event recorder. All reconciles share it, so that repeated events are aggregated.
    events: Recorder,
    clusters: Store<EtcdCluster>,
    stores: ObjectCaches,
    filled: CachesSynced,
    connections: ConnectionPool,
    memory: ReconcileMemory,
    /// Confirms leadership before each change to etcd. Kubernetes writes are guarded by the Kubernetes client instead.
    lease: LeaseGuard,
    /// Tracks whether the installed CRD is older than this operator; see [`status_patch`].
    old_crd: CrdCompatibility,
}

/// The maximum number of clusters reconciled at the same time. The limit bounds connections and memory at startup, when
/// all clusters need a reconcile. It must not be too low: a cluster with an unreachable member occupies a slot for 2 s,
/// and a few dozen such clusters must not block the rest.
const MAX_CONCURRENT_RECONCILES: u16 = 64;

/// Time that running reconciles get to finish on shutdown. It is short because cancelling a reconcile is safe and the
/// next leader is waiting.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Minimum delay after a failed reconcile, to protect the API server. It applies even if a watch event arrives.
const MIN_DELAY_AFTER_ERROR: Duration = Duration::from_millis(100);

/// Initial delay between startup checks. It doubles up to `MAX_STARTUP_RETRY_DELAY`.
const STARTUP_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_STARTUP_RETRY_DELAY: Duration = Duration::from_secs(5);

/// Runs the operator until `shutdown` completes. If the API server is unreachable or the CRD is missing, it waits and
/// reports that through readiness and the log.
pub async fn run(
    backend: Backend,
    options: Options,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    run_boxed(backend, options, Box::pin(shutdown)).await;
}

/// Erases the future's type, so that the controller is compiled here once, and not again in each calling crate.
#[inline(never)]
fn run_boxed(
    backend: Backend,
    options: Options,
    shutdown: ShutdownFuture,
) -> BoxFuture<'static, ()> {
    Box::pin(run_until_shutdown(backend, options, shutdown))
}

type ShutdownFuture = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

async fn run_until_shutdown(backend: Backend, options: Options, shutdown: ShutdownFuture) {
    let shutdown = shutdown.shared();
    for place in options.split_by_namespace() {
        tokio::select! {
            () = wait_for_crd(&backend, &place) => {}
            () = shutdown.clone() => return,
        }
    }
    match options.leadership.clone() {
        Some(config) => {
            let lease = LeaderElector::new(&backend, config, options.metrics.clone());
            run_with_leader_election(&backend, &options, &lease, shutdown).await;
        }
        None => {
            options.metrics.set_operator_state(OperatorState::Leading);
            run_controllers(&backend, &options, LeaseGuard::disabled(), shutdown).await;
        }
    }
}

async fn wait_for_crd(backend: &Backend, options: &Options) {
    let clusters: Api<EtcdCluster> = watches::api_for_watched_namespace(&backend.kube, options);
    let probe = kube::api::ListParams::default().limit(1);
    let (mut last_error, mut pause) = (String::new(), STARTUP_RETRY_DELAY);
    while let Err(error) = clusters.list_metadata(&probe).await {
        let why = crate::error::error_chain_to_string(&StartupError::from(error));
        options.metrics.set_operator_state(OperatorState::Unable(why.clone()));
        if why != last_error {
            warn!("{why}; retrying");
            last_error = why;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_STARTUP_RETRY_DELAY);
    }
    options.metrics.set_operator_state(OperatorState::Starting);
}

/// Runs the controllers whenever this operator holds the Lease. Losing the Lease cancels all work in progress.
async fn run_with_leader_election<F>(
    backend: &Backend,
    options: &Options,
    lease: &LeaderElector,
    shutdown: Shared<F>,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    loop {
        let mut held = tokio::select! {
            held = lease.acquire() => held,
            () = shutdown.clone() => return,
        };
        info!("leading");
        let guard = held.leadership_guard();
        let backend = Backend { kube: guard.wrap_client(&backend.kube), ..backend.clone() };
        tokio::select! {
            () = run_controllers(&backend, options, guard, shutdown.clone()) => {
                return lease.release(held).await;
            }
            lost = lease.renew_until_lost(&mut held) => {
                options.metrics.set_operator_state(OperatorState::Unable(lost.to_string()));
                warn!(%lost, "lost leadership");
            }
        }
    }
}

async fn run_controllers<F>(
    backend: &Backend,
    options: &Options,
    lease: LeaseGuard,
    shutdown: Shared<F>,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let places = options.split_by_namespace().into_iter();
    let places: Vec<_> =
        places.map(|place| (watches::watch_clusters(&backend.kube, &place), place)).collect();
    let caches = places.iter().map(|(watches, _)| watches.cluster_store.clone());
    options.metrics.set_cluster_stores(caches.collect());
    let work = places.into_iter().map(|(watches, place)| {
        run_in_namespace(backend, place, watches, lease.clone(), shutdown.clone())
    });
    join_all(work).await;
}

async fn run_in_namespace<F>(
    backend: &Backend,
    options: Options,
    watches: ClusterWatches,
    lease: LeaseGuard,
    shutdown: Shared<F>,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let latest = &watches.stores.latest_backups;
    let backup_watches = watches::watch_backups(&backend.kube, &options, latest);
    let filled = watches.stores.wait_until_synced();
    let for_backups = backups::BackupContext {
        backend: backend.clone(),
        image: options.agent_image.clone(),
        pull_policy: options.agent_pull_policy.clone(),
        variables: options.agent_variables.clone(),
        domain: options.domain.clone(),
        clusters: watches.cluster_store.clone(),
        stores: watches.stores.clone(),
        filled: filled.clone(),
        pods: backup_watches.pod_store.clone(),
        backups: backup_watches.store.clone(),
        slots: Mutex::default(),
        priority: Default::default(),
    };
    let context = Arc::new(ReconcileContext {
        filled,
        events: new_event_recorder(backend, &options),
        memory: ReconcileMemory::new(watches.cluster_store.clone()),
        clusters: watches.cluster_store.clone(),
        backend: backend.clone(),
        options,
        stores: watches.stores,
        connections: ConnectionPool::default(),
        lease,
        old_crd: CrdCompatibility::default(),
    });
    let config =
        kube::runtime::controller::Config::default().concurrency(MAX_CONCURRENT_RECONCILES);
    let mut controller = Controller::for_stream(watches.clusters, watches.cluster_store)
        .with_config(config)
        .graceful_shutdown_on(shutdown.clone());
    for stream in watches.owned {
        controller =
            controller.watches_stream(stream, |object| watches::owning_cluster_ref(&object));
    }
    info!("watching EtcdClusters");
    let orphans = users::report_orphaned_users(Arc::clone(&context));
    let stopped = stopped_members::report_stopped_members(Arc::clone(&context), watches.touched);
    let clusters = controller.run(reconcile, requeue_after_error, context).for_each(|_| async {});
    let backups = backups::run(backup_watches, for_backups, shutdown.clone());
    let reconciles = join(clusters, backups);
    let deadline = shutdown.then(|()| tokio::time::sleep(SHUTDOWN_GRACE_PERIOD));
    tokio::select! {
        _ = reconciles => {}
        () = orphans => {}
        () = stopped => {}
        () = deadline => info!("shutdown deadline reached, cancelling reconciles"),
    }
}

fn new_event_recorder(backend: &Backend, options: &Options) -> Recorder {
    let identity = options.leadership.as_ref().map(|it| it.identity.clone());
    let reporter = Reporter { controller: FIELD_MANAGER.to_owned(), instance: identity };
    Recorder::new(backend.kube.clone(), reporter)
}

async fn reconcile(
    cluster: Arc<EtcdCluster>,
    context: Arc<ReconcileContext>,
) -> Result<Requeue, ReconcileFailed> {
    let (metrics, began) = (&context.options.metrics, Instant::now());
    metrics.record_reconcile_start(&cluster);
    let result = reconcile::reconcile_cluster(&cluster, &context).await;
    if result.is_ok() {
        metrics.record_reconcile_success(&cluster, began.elapsed());
    } else {
        tokio::time::sleep(MIN_DELAY_AFTER_ERROR).await;
    }
    result
}

/// Requeues a failed reconcile with a delay that grows with consecutive failures.
fn requeue_after_error(
    cluster: Arc<EtcdCluster>,
    failed: &ReconcileFailed,
    context: Arc<ReconcileContext>,
) -> Requeue {
    let class = failed.metric_label();
    let longest = context.options.look_every;
    let delay = context.memory.next_backoff_delay(&cluster, class.clone(), longest);
    let delay = delay.max(Duration::from_millis(500));
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let error = crate::error::error_chain_to_string(failed);
    if context.options.metrics.record_reconcile_failure(&cluster, &class) {
        warn!(namespace, cluster = name, class, error, "reconcile failed, retrying");
    } else {
        debug!(namespace, cluster = name, class, error, ?delay, "reconcile failed again");
    }
    Requeue::requeue(delay)
}
