//! The operator's Prometheus metrics and readiness state.
//!
//! Invariants: a cluster's time series are removed when the cluster is deleted or this operator loses the leader
//! election. An unknown value is omitted, so that it cannot be mistaken for a healthy value.

mod clusters;
mod controllers;
mod requests;

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use kube::runtime::reflector::Store;
use prometheus_client::{
    encoding::{EncodeLabelSet, prometheus_text},
    metrics::{
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
    registry::Registry,
};

use crate::{
    api::{EtcdCluster, EtcdClusterStatus},
    cluster::identity::ClusterKey,
    observe::Observed,
    plan::Plan,
    validate::Desired,
};

use clusters::ClusterMetricsCollector;
use controllers::QueueAndCacheMetricsCollector;
pub(crate) use controllers::{CacheSyncState, QueueGauges};

/// The operator's overall state, as reported by `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub enum OperatorReadinessState {
    /// The operator has not reached the API server yet.
    #[default]
    Starting,
    /// Another operator is the leader.
    StandingBy,
    /// This operator is the leader and reconciles clusters.
    Leading,
    /// The operator cannot work. Holds the reason.
    Unable(String),
}

impl OperatorReadinessState {
    #[must_use]
    pub fn is_ready(&self) -> bool {
        matches!(self, Self::StandingBy | Self::Leading)
    }
}

/// A missing or outdated CRD that limits what the operator can do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CrdProblem {
    /// Description of the problem and how to fix it.
    pub why: String,
    /// Whether a CRD is missing entirely, which makes the operator unready.
    pub is_missing: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CrdLabels {
    crd: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ActionLabels {
    action: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabels {
    class: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: String,
    code: String,
}

/// Handle to all of the operator's metrics. Clones share the same series.
#[derive(Clone, Debug)]
pub struct Metrics(Arc<MetricsInner>);

#[derive(Debug)]
struct MetricsInner {
    clusters: Arc<ClusterMetricsCollector>,
    controllers: Arc<QueueAndCacheMetricsCollector>,
    actions: Family<ActionLabels, Histogram>,
    reconciles: Histogram,
    errors: Family<ErrorLabels, Counter>,
    requests: Family<RequestLabels, Counter>,
    leading: Gauge,
    crds: Family<CrdLabels, Gauge>,
    crd_problem: Mutex<Option<CrdProblem>>,
    state: Mutex<OperatorReadinessState>,
    registry: Registry,
}

/// Returns a histogram with buckets from 5 ms to 40 s. The upper bound is high enough for a reconcile in which every
/// request times out.
fn duration_histogram() -> Histogram {
    Histogram::new(exponential_buckets(0.005, 2.0, 14))
}

impl Default for Metrics {
    fn default() -> Self {
        let clusters = Arc::<ClusterMetricsCollector>::default();
        let actions = Family::new_with_constructor(duration_histogram as fn() -> Histogram);
        let (reconciles, errors, requests) =
            (duration_histogram(), Family::default(), Family::default());
        let leading = Gauge::default();
        let mut registry = Registry::with_prefix("etcd_operator");
        registry.register_collector(Box::new(Arc::clone(&clusters)));
        let controllers = Arc::<QueueAndCacheMetricsCollector>::default();
        registry.register_collector(Box::new(Arc::clone(&controllers)));
        let help = "Time taken by each operator action, such as adding a member";
        registry.register("action_duration_seconds", help, actions.clone());
        registry.register("pass_duration_seconds", "Duration of reconciles", reconciles.clone());
        let help = "Failed reconciles and actions, by error class";
        registry.register("errors", help, errors.clone());
        let help = "Requests to the API server, by method and status code";
        registry.register("api_requests", help, requests.clone());
        registry.register("leading", "1 while this operator is the leader", leading.clone());
        let crds = Family::default();
        let help = "1 if the CustomResourceDefinition is installed and up to date, otherwise 0";
        registry.register("crd_up_to_date", help, crds.clone());
        Self(Arc::new(MetricsInner {
            clusters,
            controllers,
            actions,
            reconciles,
            errors,
            requests,
            leading,
            crds,
            crd_problem: Mutex::default(),
            state: Mutex::default(),
            registry,
        }))
    }
}

impl Metrics {
    pub fn encode_text(&self) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.0.registry)?;
        Ok(text)
    }

    #[must_use]
    pub fn operator_state(&self) -> OperatorReadinessState {
        self.lock_state().clone()
    }

    #[must_use]
    pub(crate) fn crd_problem(&self) -> Option<CrdProblem> {
        self.0.crd_problem.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_crd_problem(&self, problem: Option<CrdProblem>) {
        *self.0.crd_problem.lock().unwrap_or_else(PoisonError::into_inner) = problem;
    }

    pub(crate) fn set_crd_up_to_date(&self, crd: &str, is_current: bool) {
        self.0.crds.get_or_create(&CrdLabels { crd: crd.to_owned() }).set(i64::from(is_current));
    }

    pub(crate) fn set_operator_state(&self, state: OperatorReadinessState) {
        let leading = state == OperatorReadinessState::Leading;
        self.0.leading.set(i64::from(leading));
        if !leading {
            self.0.clusters.clear();
        }
        *self.lock_state() = state;
    }

    /// Sets the caches that list the existing EtcdClusters. The metrics of a cluster that is in none of them are
    /// dropped.
    pub(crate) fn set_cluster_stores(&self, clusters: Vec<Store<EtcdCluster>>) {
        self.0.clusters.set_cluster_caches(clusters);
    }

    pub(crate) fn register_work_queue(&self) -> Arc<QueueGauges> {
        self.0.controllers.register_work_queue()
    }

    /// Registers the watch cache for `resource`. The operator is not ready until that cache has synced.
    pub(crate) fn register_watch_cache(&self, resource: String) -> Arc<CacheSyncState> {
        self.0.controllers.register_watch_cache(resource)
    }

    /// Returns the resources, such as `pods`, whose caches have not synced. The operator is not ready while there are any.
    #[must_use]
    pub fn unsynced_caches(&self) -> Vec<String> {
        self.0.controllers.unsynced_caches().into_iter().collect()
    }

    /// Removes the series of a cluster that was deleted or has moved to another shard.
    pub(crate) fn forget_cluster(&self, cluster: &ClusterKey) {
        self.0.clusters.remove_cluster(cluster);
    }

    pub(crate) fn record_reconcile_start(&self, cluster: &EtcdCluster) {
        self.0.clusters.register_cluster(cluster);
    }

    /// Updates a cluster's gauges from the latest observation, plan and status.
    pub(crate) fn record_observation(
        &self,
        desired: &Desired,
        observed: &Observed,
        plan: &Plan,
        status: &EtcdClusterStatus,
    ) {
        self.0.clusters.record_observation(desired, observed, plan, status);
    }

    pub(crate) fn record_reconcile_success(&self, cluster: &EtcdCluster, took: Duration) {
        self.0.reconciles.observe(took.as_secs_f64());
        self.0.clusters.record_successful_reconcile(cluster);
    }

    /// Records a failed reconcile. Returns `true` if the failure is new, or `false` if the cluster's previous reconcile
    /// failed with the same error `class`.
    pub(crate) fn record_reconcile_failure(&self, cluster: &EtcdCluster, class: &str) -> bool {
        self.count_error(class);
        self.0.clusters.record_failure_and_check_if_new(cluster, class)
    }

    pub(crate) fn count_error(&self, class: &str) {
        self.0.errors.get_or_create(&ErrorLabels { class: class.to_owned() }).inc();
    }

    pub(crate) fn record_action(&self, action: &'static str, took: Duration) {
        self.0.actions.get_or_create(&ActionLabels { action }).observe(took.as_secs_f64());
    }

    fn lock_state(&self) -> MutexGuard<'_, OperatorReadinessState> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
