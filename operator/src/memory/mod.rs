//! Per-cluster in-memory state that is kept between reconciles and dropped when the cluster is deleted.
//!
//! Invariants: losing this state only makes the next reconcile slower or costs extra requests. The exception is
//! [`bootstrap`]: a new process cannot tell that an older CRD pruned `spec.bootstrap` while no operator was running.
//!
//! | module | contents |
//! |---|---|
//! | [`status`] | the last written status, and the latest API server response |
//! | [`applied`] | recent writes that the caches do not show yet, and the last check without drift |
//! | [`archiver`] | whether the log archiver answers the operator |
//! | [`backoff`] | how long the cluster has been waiting for the same thing |
//! | [`bootstrap`] | `spec.bootstrap` of a cluster that is not bootstrapped yet |
//! | [`compaction`] | when a database's in-use size last decreased |
//! | [`corruption`] | which members' data differs, after a CORRUPT alarm |
//! | [`drain`] | when a member left the client Service |
//! | [`kubelet_retry`] | pods whose annotation the API server rejected |
//! | [`pod_cache`] | whether the cached pods are behind the API server |
//! | [`quorum`] | whether the cluster had quorum, or since when it has had none |
//! | [`certificates`] | the cluster's certificates, reread when their Secrets change |
//! | [`placement`] | the zones of nodes, and where members could move or restart |
//! | [`data_comparison`] | whether the voters had the same data before a planned removal |
//! | [`users`] | when etcd's users and roles were last checked |
//! | [`fleet_rollout`] | which clusters are restarting for a new operator release |

mod applied;
mod archiver;
mod backoff;
mod bootstrap;
mod certificates;
mod compaction;
mod corruption;
mod data_comparison;
mod drain;
mod fleet_rollout;
mod kubelet_retry;
mod placement;
mod pod_cache;
mod quorum;
mod rejected_write;
mod status;
mod users;

pub(crate) use archiver::ArchiverContact;
pub use corruption::CorruptionVerdict;
pub(crate) use drain::MIN_SERVING_LABEL_REWRITE_INTERVAL;
pub use fleet_rollout::RolloutLimits;
pub(crate) use fleet_rollout::{FleetRolloutLimiter, RestartedMemberAwaitingHealth};
pub(crate) use users::UserSyncOutcome;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use kube::{
    ResourceExt,
    runtime::reflector::{ObjectRef, Store},
};
use tokio::{sync::OnceCell, time::Instant};

use crate::{api::EtcdCluster, cluster::identity::ClusterKey};

/// In-memory state of all clusters, kept between reconciles to avoid repeated requests.
pub(crate) struct ReconcileMemory {
    alive: Store<EtcdCluster>,
    /// The state of each cluster, boxed to save memory, because about half of a `BTreeMap`'s slots are empty.
    clusters: Mutex<BTreeMap<ClusterKey, Box<ClusterReconcileMemory>>>,
    pub(crate) rollout: FleetRolloutLimiter,
    /// Whether the API server accepts the `sleep` action in a `preStop` hook. Empty until the first check.
    pub(crate) supports_sleep_hooks: OnceCell<bool>,
    zones: Mutex<BTreeMap<String, placement::ZoneOfNode>>,
}

#[derive(Default)]
struct ClusterReconcileMemory {
    status: status::RememberedStatus,
    applied: applied::RecentKubernetesWrites,
    archiver: Option<Box<ArchiverContact>>,
    wait: Option<backoff::BackoffState>,
    bootstrap: Option<Box<bootstrap::RememberedBootstrapSpec>>,
    is_rollout_edited: bool,
    is_pod_cache_stale: bool,
    quorum: quorum::LastObservedQuorum,
    certificates: Option<certificates::CachedCertificates>,
    users: Option<users::LastUserSync>,
    compaction: compaction::CompactionTracker,
    corruption: Option<Box<corruption::CachedCorruptionVerdict>>,
    rejected: Option<Box<rejected_write::RejectedKubernetesWrite>>,
    drain: Option<Box<drain::DrainProgress>>,
    serving_label_writes: Vec<drain::ServingLabelWrite>,
    pods_with_rejected_annotation: BTreeSet<String>,
    data_comparison: Option<Box<data_comparison::DataComparison>>,
    free_places: Option<(usize, Instant)>,
    restart_room: BTreeMap<u32, placement::KnownRestartRoom>,
}

impl ReconcileMemory {
    /// Creates an empty memory. A cluster's state is dropped once the cluster is no longer in `cluster_cache`.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn new(cluster_cache: Store<EtcdCluster>) -> Self {
        Self::with_fleet_rollout(cluster_cache, FleetRolloutLimiter::default())
    }

    pub(crate) fn with_fleet_rollout(
        cluster_cache: Store<EtcdCluster>,
        rollout: FleetRolloutLimiter,
    ) -> Self {
        Self {
            alive: cluster_cache,
            clusters: Mutex::default(),
            rollout,
            supports_sleep_hooks: OnceCell::new(),
            zones: Mutex::default(),
        }
    }

    /// Drops the state of a cluster that was deleted or has moved to another shard.
    pub(crate) fn forget_cluster(&self, cluster: &ClusterKey) {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner).remove(cluster);
        self.rollout.release_slot(cluster);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, Box<ClusterReconcileMemory>>> {
        let mut clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        if clusters.len() > self.alive.len() {
            clusters.retain(|(namespace, name), _| {
                self.alive.get(&ObjectRef::new(name).within(namespace)).is_some()
            });
        }
        clusters
    }

    fn with_cluster_memory<T>(
        &self,
        cluster: &EtcdCluster,
        f: impl FnOnce(&mut ClusterReconcileMemory) -> T,
    ) -> T {
        let mut clusters = self.lock();
        let state = clusters.entry(cluster_key(cluster)).or_default();
        state.status.prune_expired();
        state.applied.prune_expired();
        f(state)
    }
}

pub(crate) fn cluster_key(cluster: &EtcdCluster) -> ClusterKey {
    (cluster.namespace().unwrap_or_default(), cluster.name_any())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kube::runtime::{reflector, watcher::Event};

    use super::*;

    pub(super) fn test_cluster(name: &str, version: &str) -> EtcdCluster {
        let cluster = serde_json::json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdCluster",
            "metadata": {"name": name, "namespace": "n", "uid": name, "resourceVersion": version},
            "spec": {},
        });
        serde_json::from_value(cluster).expect("a cluster")
    }

    pub(super) fn demo_memory() -> (ReconcileMemory, EtcdCluster) {
        let (store, mut writer) = reflector::store();
        let demo = test_cluster("demo", "1");
        writer.apply_watcher_event(&Event::Apply(demo.clone()));
        (ReconcileMemory::new(store), demo)
    }

    #[tokio::test(start_paused = true)]
    async fn state_of_deleted_clusters_is_pruned() {
        let (memory, _) = demo_memory();
        for name in ["demo", "gone", "gone-too"] {
            let longest = Duration::from_secs(8);
            let _ = memory.next_backoff_delay(&test_cluster(name, "1"), "etcd".to_owned(), longest);
        }
        assert_eq!(memory.lock().len(), 1);
    }
}
