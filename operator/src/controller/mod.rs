//! The controller: runs watches, leader election and reconciles (observe, validate, plan, execute, report). The planner
//! makes all decisions.
//!
//! Invariants:
//! - No step waits for a periodic timer. A change in Kubernetes triggers a reconcile immediately. A reconcile that
//!   changed something is immediately followed by another.
//! - An operator that loses its Lease drops its reconciles and caches at once. It starts afresh if it leads again.

mod backup_slots;
mod backups;
mod certificates;
mod context;
mod crd_compatibility;
mod desired_state;
mod event_recorder;
mod events;
mod fleet;
pub mod leader_election;
mod member_setup;
mod observation;
mod placement;
mod pruned_bootstrap;
mod queue;
mod reconcile;
mod reconcile_failed;
mod reconcile_state;
mod requeue;
mod round;
mod shard;
mod stale_pods;
mod status_patch;
mod status_writer;
mod stopped_members;
pub(crate) mod users;
mod watches;
mod worker;

use std::{collections::BTreeMap, future::Future, pin::Pin, time::Duration};

use futures::{
    FutureExt,
    future::{Shared, join_all},
};
use kube::Api;
use tracing::{info, warn};

use crate::{
    api::{EtcdCluster, TenantPolicy},
    backend::{Backend, BoxFuture},
    cluster::identity::DEFAULT_DOMAIN,
    k8s::{
        lease_guard::LeaderLeaseGuard, spec_filter::with_oversized_spec_filter,
        timeout::with_body_timeouts,
    },
    memory::{FleetRolloutLimiter, RolloutLimits},
    metrics::{Metrics, OperatorReadinessState},
};
use backup_slots::ScheduledBackupLimiter;
use context::ReconcileContext;
use leader_election::{LeaderElectionConfig, LeaderElector};

pub(crate) use certificates::read_current_certificates;
pub(crate) use desired_state::load_desired_state;
pub(crate) use member_setup::corrected_member_config_if_changed;
pub use reconcile_failed::ReconcileFailed;
pub use shard::ShardSelectors;
pub(crate) use watches::MANAGED_BY_SELECTOR;
use worker::SharedControllerState;

#[derive(Clone, Debug)]
pub struct Options {
    /// Comma-separated namespaces to watch, or `None` for all namespaces.
    pub namespace: Option<String>,
    pub domain: String,
    /// The interval between periodic reconciles of a healthy cluster, which detect failures that cause no Kubernetes
    /// event, such as frozen etcd processes. With the default interval, detection takes at most 15 s. The operator uses
    /// a longer interval if it manages hundreds of clusters.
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
    /// The namespace of the operator's pods. If it is `None`, NetworkPolicies admit operator pods from any namespace.
    pub operator_namespace: Option<String>,
    /// Restrictions on what users may request in an EtcdCluster or EtcdBackup.
    pub policy: TenantPolicy,
    /// Makes this operator one of several shards. Each shard needs its own Lease name in `leadership`.
    pub shard: Option<ShardSelectors>,
    pub rollout: RolloutLimits,
    pub max_concurrent_backups: usize,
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
            operator_namespace: None,
            policy: TenantPolicy::default(),
            shard: None,
            rollout: RolloutLimits::default(),
            max_concurrent_backups: 64,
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

/// Runs the operator as a boxed future. Boxing hides the future's type, so the controller is compiled once in this
/// crate, and not again in each calling crate.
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
    let backend =
        Backend { kube: with_oversized_spec_filter(&with_body_timeouts(&backend.kube)), ..backend };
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
            options.metrics.set_operator_state(OperatorReadinessState::Leading);
            run_controllers(&backend, &options, LeaderLeaseGuard::disabled(), shutdown).await;
        }
    }
}

async fn wait_for_crd(backend: &Backend, options: &Options) {
    let clusters: Api<EtcdCluster> = watches::api_for_watched_namespace(&backend.kube, options);
    let probe = kube::api::ListParams::default().limit(1);
    let (mut last_error, mut pause) = (String::new(), STARTUP_RETRY_DELAY);
    while let Err(error) = clusters.list_metadata(&probe).await {
        let why = crate::error::error_chain_to_string(&StartupError::from(error));
        options.metrics.set_operator_state(OperatorReadinessState::Unable(why.clone()));
        if why != last_error {
            warn!("{why}; retrying");
            last_error = why;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_STARTUP_RETRY_DELAY);
    }
    options.metrics.set_operator_state(OperatorReadinessState::Starting);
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
                options.metrics.set_operator_state(OperatorReadinessState::Unable(lost.to_string()));
                warn!(reason = %lost, "lost leadership");
            }
        }
    }
}

async fn run_controllers<F>(
    backend: &Backend,
    options: &Options,
    lease: LeaderLeaseGuard,
    shutdown: Shared<F>,
) where
    F: Future<Output = ()> + Send + Sync + 'static,
{
    let places = options.split_by_namespace().into_iter();
    let places: Vec<_> =
        places.map(|place| (watches::watch_clusters(&backend.kube, &place), place)).collect();
    let caches = places.iter().map(|(watches, _)| watches.clusters.clone());
    options.metrics.set_cluster_stores(caches.collect());
    let rollout = FleetRolloutLimiter::new(options.rollout);
    let backup_slots = ScheduledBackupLimiter::new(options.max_concurrent_backups);
    let term = SharedControllerState { backend, lease, rollout, backup_slots };
    let work = places.into_iter().map(|(watches, place)| {
        worker::run_controllers_in_namespace(&term, place, watches, shutdown.clone())
    });
    join_all(work).await;
}
