//! The controller: runs watches, leader election and reconciles (observe, validate, plan, execute, report). The planner
//! makes all decisions.
//!
//! Invariants: a change in Kubernetes triggers a reconcile immediately, and so does a reconcile that changed something;
//! no step waits for a fixed tick. An operator that loses its Lease drops its reconciles and caches immediately, and
//! starts from scratch when it leads again.

mod announce;
mod backups;
mod certificates;
mod look;
mod member_setup;
mod progress;
mod put_status;
mod reconcile;
mod reconcile_failed;
mod requeue;
mod round;
mod status_writer;
mod stopped_members;
mod surroundings;
mod users;
mod watches;

use std::{
    collections::BTreeMap,
    future::Future,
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
    backend::Backend,
    identity::DEFAULT_DOMAIN,
    lease::{Leadership, Lease},
    lease_guard::LeaseGuard,
    memory::Memory,
    metrics::{Metrics, Standing},
    observe::{CachesSynced, Connections, Stores},
    resources::FIELD_MANAGER,
};

pub(crate) use certificates::in_force;
pub(crate) use member_setup::other_setup;
use put_status::OldCrd;
pub use reconcile_failed::ReconcileFailed;
pub(crate) use surroundings::{Surroundings, wanted};
pub(crate) use watches::MANAGED_BY_SELECTOR;
use watches::Watches;

/// Runtime configuration of the operator.
#[derive(Clone, Debug)]
pub struct Options {
    /// Comma-separated namespaces to watch, or `None` for all namespaces.
    pub namespace: Option<String>,
    /// DNS domain of the Kubernetes cluster.
    pub domain: String,
    /// The maximum interval between reconciles of a healthy cluster. A silent quorum loss, such as from frozen
    /// processes, is detected by the next one: within 15 s including timeouts.
    pub look_every: Duration,
    /// Leader election settings, or `None` if no other operator manages the same clusters.
    pub leadership: Option<Leadership>,
    /// The operator's Prometheus metrics.
    pub metrics: Metrics,
    /// The operator's own image, in which backup and restore pods run.
    pub agent_image: Option<String>,
    /// The `imagePullPolicy` of backup and restore pods, or `None` for the Kubernetes default.
    pub agent_pull_policy: Option<String>,
    /// Environment variables for backup and restore pods: the proxy settings for backup stores.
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
    /// Returns one copy of the options for each watched namespace.
    fn by_namespace(&self) -> Vec<Self> {
        let names = self.namespace.iter().flat_map(|names| names.split(','));
        let names = names.map(str::trim).filter(|name| !name.is_empty());
        let mut places: Vec<Option<String>> = names.map(|name| Some(name.to_owned())).collect();
        if places.is_empty() {
            places.push(None);
        }
        let options = places.into_iter().map(|namespace| Self { namespace, ..self.clone() });
        options.collect()
    }
}

/// An error that keeps the controller from starting.
#[derive(Debug, thiserror::Error)]
enum NotYet {
    #[error(
        "failed to list EtcdClusters because the resource does not exist: install the CRD with \
         `operator crd | kubectl apply --server-side -f -`"
    )]
    NoCrd,
    #[error("failed to list EtcdClusters")]
    NoAccess(#[source] kube::Error),
}

impl From<kube::Error> for NotYet {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(answer) if answer.code == 404 => Self::NoCrd,
            other => Self::NoAccess(other),
        }
    }
}

struct Context {
    backend: Backend,
    options: Options,
    /// Event recorder. All reconciles share it, so that repeated events are aggregated.
    events: Recorder,
    clusters: Store<EtcdCluster>,
    stores: Stores,
    filled: CachesSynced,
    connections: Connections,
    memory: Memory,
    /// Checked before each change to etcd. The Kubernetes client checks the Lease itself.
    lease: LeaseGuard,
    /// Tracks whether the installed CRD is older than this operator; see [`status_patch`].
    old_crd: OldCrd,
}

/// The maximum number of clusters that are reconciled concurrently. This bounds connections and memory at startup, when
/// every cluster is due. An unreachable member delays its reconcile by 2 s, so a few dozen such clusters do not starve
/// the others.
const RECONCILES_AT_ONCE: u16 = 64;

/// Time that running reconciles get to finish on shutdown. It is short because cancelling a reconcile is safe and the
/// next leader is waiting.
const LAST_RECONCILES: Duration = Duration::from_secs(2);

/// Delay after a failed reconcile, to protect the API server. Unlike a requeue delay, a watch event cannot cut it
/// short.
const SPARED: Duration = Duration::from_millis(100);

/// Initial delay between startup checks. It doubles up to `MAX_STARTUP_RETRY_DELAY`.
const BEGIN_AGAIN: Duration = Duration::from_millis(250);
const BEGIN_AGAIN_AT_MOST: Duration = Duration::from_secs(5);

/// Runs the operator until `shutdown` completes. If the API server is unreachable or the CRD is missing, it waits and
/// reports that through readiness and the log.
pub async fn run(
    backend: Backend,
    options: Options,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let shutdown = shutdown.shared();
    for place in options.by_namespace() {
        tokio::select! {
            () = ready_to_begin(&backend, &place) => {}
            () = shutdown.clone() => return,
        }
    }
    match options.leadership.clone() {
        Some(wanted) => {
            let lease = Lease::new(&backend, wanted, options.metrics.clone());
            lead(&backend, &options, &lease, shutdown).await;
        }
        None => {
            options.metrics.stands(Standing::Leading);
            work(&backend, &options, LeaseGuard::unlimited(), shutdown).await;
        }
    }
}

async fn ready_to_begin(backend: &Backend, options: &Options) {
    let clusters: Api<EtcdCluster> = watches::api(&backend.kube, options);
    let probe = kube::api::ListParams::default().limit(1);
    let (mut told, mut pause) = (String::new(), BEGIN_AGAIN);
    while let Err(error) = clusters.list_metadata(&probe).await {
        let why = crate::causes::chain(&NotYet::from(error));
        options.metrics.stands(Standing::Unable(why.clone()));
        if why != told {
            warn!("{why}; retrying");
            told = why;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(BEGIN_AGAIN_AT_MOST);
    }
    options.metrics.stands(Standing::Starting);
}

/// Runs the controllers whenever this operator holds the Lease. Losing the Lease cancels all work in progress.
async fn lead<F>(backend: &Backend, options: &Options, lease: &Lease, shutdown: Shared<F>)
where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    loop {
        let mut held = tokio::select! {
            held = lease.acquire() => held,
            () = shutdown.clone() => return,
        };
        info!("leading");
        let guard = held.guard();
        let backend = Backend { kube: guard.guarded(&backend.kube), ..backend.clone() };
        tokio::select! {
            () = work(&backend, options, guard, shutdown.clone()) => {
                return lease.release(held).await;
            }
            lost = lease.keep(&mut held) => {
                options.metrics.stands(Standing::Unable(lost.to_string()));
                warn!(%lost, "lost leadership");
            }
        }
    }
}

async fn work<F>(backend: &Backend, options: &Options, lease: LeaseGuard, shutdown: Shared<F>)
where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let places = options.by_namespace().into_iter();
    let places: Vec<_> =
        places.map(|place| (watches::start(&backend.kube, &place), place)).collect();
    let caches = places.iter().map(|(watches, _)| watches.cluster_store.clone());
    options.metrics.follow(caches.collect());
    let work = places
        .into_iter()
        .map(|(watches, place)| work_in(backend, place, watches, lease.clone(), shutdown.clone()));
    join_all(work).await;
}

async fn work_in<F>(
    backend: &Backend,
    options: Options,
    watches: Watches,
    lease: LeaseGuard,
    shutdown: Shared<F>,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let latest = &watches.stores.latest_backups;
    let backup_watches = watches::backups(&backend.kube, &options, latest);
    let filled = watches.stores.filled();
    let for_backups = backups::Context {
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
        turns: Mutex::default(),
        priority: Default::default(),
    };
    let context = Arc::new(Context {
        filled,
        events: events(backend, &options),
        memory: Memory::new(watches.cluster_store.clone()),
        clusters: watches.cluster_store.clone(),
        backend: backend.clone(),
        options,
        stores: watches.stores,
        connections: Connections::default(),
        lease,
        old_crd: OldCrd::default(),
    });
    let config = kube::runtime::controller::Config::default().concurrency(RECONCILES_AT_ONCE);
    let mut controller = Controller::for_stream(watches.clusters, watches.cluster_store)
        .with_config(config)
        .graceful_shutdown_on(shutdown.clone());
    for stream in watches.owned {
        controller = controller.watches_stream(stream, |object| watches::cluster_of(&object));
    }
    info!("watching EtcdClusters");
    let orphans = users::tell_orphans(Arc::clone(&context));
    let stopped = stopped_members::tell(Arc::clone(&context), watches.touched);
    let clusters = controller.run(reconcile, on_error, context).for_each(|_| async {});
    let backups = backups::run(backup_watches, for_backups, shutdown.clone());
    let reconciles = join(clusters, backups);
    let out_of_patience = shutdown.then(|()| tokio::time::sleep(LAST_RECONCILES));
    tokio::select! {
        _ = reconciles => {}
        () = orphans => {}
        () = stopped => {}
        () = out_of_patience => info!("shutdown deadline reached, cancelling reconciles"),
    }
}

fn events(backend: &Backend, options: &Options) -> Recorder {
    let identity = options.leadership.as_ref().map(|it| it.identity.clone());
    let reporter = Reporter { controller: FIELD_MANAGER.to_owned(), instance: identity };
    Recorder::new(backend.kube.clone(), reporter)
}

async fn reconcile(
    cluster: Arc<EtcdCluster>,
    context: Arc<Context>,
) -> Result<Requeue, ReconcileFailed> {
    let (metrics, began) = (&context.options.metrics, Instant::now());
    metrics.reconcile_began(&cluster);
    let requeue = match reconcile::run(&cluster, &context).await {
        Ok(requeue) => requeue,
        Err(failed) => {
            tokio::time::sleep(SPARED).await;
            return Err(failed);
        }
    };
    metrics.reconcile_succeeded(&cluster, began.elapsed());
    Ok(requeue)
}

/// Requeues a failed reconcile with a delay that grows with consecutive failures.
fn on_error(cluster: Arc<EtcdCluster>, failed: &ReconcileFailed, context: Arc<Context>) -> Requeue {
    let class = failed.class();
    let longest = context.options.look_every;
    let delay = context.memory.pause(&cluster, class.clone(), longest);
    let delay = delay.max(Duration::from_millis(500));
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let error = crate::causes::chain(failed);
    if context.options.metrics.reconcile_failed(&cluster, &class) {
        warn!(namespace, cluster = name, class, error, "reconcile failed, retrying");
    } else {
        debug!(namespace, cluster = name, class, error, ?delay, "reconcile failed again");
    }
    Requeue::requeue(delay)
}
