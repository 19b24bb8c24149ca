//! The driver: observe, validate, plan, execute, report.
//!
//! Owns: the watches, the reconcile of one cluster, when to look again, and acting only while it leads.
//! Always holds: a change in Kubernetes wakes the reconcile at once; a reconcile that changed something is
//! followed by another at once; nothing waits for a fixed step of time. An operator that loses its
//! lease drops its reconciles and its caches in the same instant, and begins anew when it leads again.
//! Deliberately does not know: what to do; that is the planner's.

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

/// How the operator runs.
#[derive(Clone, Debug)]
pub struct Options {
    /// The namespace to work in, or several with commas between them; all of them when None.
    pub namespace: Option<String>,
    /// DNS domain of the Kubernetes cluster.
    pub domain: String,
    /// Longest time between two looks at a healthy cluster. A quorum that is lost without a sign,
    /// as when processes freeze, is seen at the next look; with its deadlines that is within 15 s.
    pub look_every: Duration,
    /// The Lease to hold while acting; None when no other operator works on the same clusters.
    pub leadership: Option<Leadership>,
    /// Where numbers are kept.
    pub metrics: Metrics,
    /// Image of the operator: pods that make and fetch backups run in it.
    pub agent_image: Option<String>,
    /// When nodes pull it, where that is not what Kubernetes does by itself.
    pub agent_pull_policy: Option<String>,
    /// Environment variables of these pods: the proxies that lead to stores.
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
    /// One for each namespace that is watched.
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

/// Why the operator cannot begin yet.
#[derive(Debug, thiserror::Error)]
enum NotYet {
    #[error(
        "failed to list EtcdClusters, there is no such resource: install the CRD with `operator crd | kubectl apply --server-side -f -`"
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
    /// One for all reconciles: it remembers what it has told, and counts what it tells again.
    events: Recorder,
    clusters: Store<EtcdCluster>,
    stores: Stores,
    filled: CachesSynced,
    connections: Connections,
    memory: Memory,
    /// Asked before each change of etcd; the client of Kubernetes asks by itself.
    lease: LeaseGuard,
    /// Whether the CRD in the cluster is older than this operator: see [`put_status`].
    old_crd: OldCrd,
}

/// Clusters that are worked on at the same time. Each has connections and objects in memory meanwhile,
/// and an operator that begins has something to do for all. A member that is away holds its reconcile up for
/// two seconds, so a few dozen of such clusters do not hold up the others.
const RECONCILES_AT_ONCE: u16 = 64;

/// Time that reconciles have to come to their end when the operator is stopped. A reconcile that is cut
/// short does no harm, so this is short: the next operator is waiting.
const LAST_RECONCILES: Duration = Duration::from_secs(2);

/// An API server that refuses is spared the next attempt this long, however often the cluster changes
/// meanwhile: a change ends every other pause.
const SPARED: Duration = Duration::from_millis(100);

/// Between two attempts to begin, at first and at most.
const BEGIN_AGAIN: Duration = Duration::from_millis(250);
const BEGIN_AGAIN_AT_MOST: Duration = Duration::from_secs(5);

/// Runs until `shutdown` completes. Where the API server is away, or the CRD is not installed yet,
/// it waits for them; readiness and the log say so.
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
            warn!("{why}; waiting for it");
            told = why;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(BEGIN_AGAIN_AT_MOST);
    }
    options.metrics.stands(Standing::Starting);
}

/// Works while the lease is held. What a lost lease interrupts is dropped wherever it stands.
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
                warn!(%lost, "not leading any more");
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

/// Kubernetes did not take a write: again soon, and later each time it fails in a row.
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
