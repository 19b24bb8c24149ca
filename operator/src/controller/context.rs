//! The clients, caches and memory that all reconciles of one watched namespace, or of all namespaces, share.

use std::{sync::Arc, time::Duration};

use kube::runtime::reflector::Store;

use super::{
    Options, backup_slots::ScheduledBackupLimiter, crd_compatibility::CrdCompatibility,
    event_recorder::BoundedEventRecorder, queue::WorkQueue, shard::Shard,
    watches::SecretVersionTracker,
};
use crate::{
    api::EtcdCluster,
    backend::Backend,
    cluster::identity::ClusterKey,
    k8s::lease_guard::LeaderLeaseGuard,
    memory::ReconcileMemory,
    metrics::QueueGauges,
    observe::{ClusterIndexes, ConnectionPool, ObjectCaches},
};

/// The target rate of periodic reconciles, summed over all idle clusters. The rate is limited because each reconcile
/// opens TLS connections. The limit does not delay failure detection, because a failed kubelet probe changes the pod's
/// status, and that change triggers a reconcile.
const IDLE_CLUSTER_RECONCILES_PER_SECOND: f64 = 50.0;
/// The longest interval between reconciles of an idle cluster. Even with jitter, it must stay below the 5 minutes after
/// which the `EtcdReconcileStalled` alert fires.
const MAX_IDLE_RECONCILE_INTERVAL: Duration = Duration::from_secs(200);

pub(super) struct ReconcileContext {
    pub(super) backend: Backend,
    pub(super) options: Options,
    /// Event recorder. All reconciles share it, so that repeated events are aggregated.
    pub(super) events: BoundedEventRecorder,
    pub(super) clusters: Store<EtcdCluster>,
    pub(super) stores: ObjectCaches,
    pub(super) indexes: ClusterIndexes,
    pub(super) secrets: SecretVersionTracker,
    pub(super) queue: WorkQueue,
    pub(super) gauges: Arc<QueueGauges>,
    pub(super) shard: Arc<Shard>,
    pub(super) backup_slots: ScheduledBackupLimiter,
    pub(super) connections: ConnectionPool,
    pub(super) memory: ReconcileMemory,
    /// Checks that this operator still holds the leader election Lease before each change to etcd. The Kubernetes
    /// client makes the same check for its own writes.
    pub(super) lease: LeaderLeaseGuard,
    /// Tracks whether the installed CRD is older than this operator; see [`super::status_patch`].
    pub(super) old_crd: CrdCompatibility,
}

impl ReconcileContext {
    /// Returns the interval between periodic reconciles of an idle cluster in `namespace`.
    pub(super) fn idle_reconcile_interval(&self, namespace: &str) -> Duration {
        let seconds = self.queue.cluster_count_for_poll_interval(namespace) as f64
            / IDLE_CLUSTER_RECONCILES_PER_SECOND;
        let needed = Duration::from_secs_f64(seconds).min(MAX_IDLE_RECONCILE_INTERVAL);
        if needed <= self.options.look_every {
            return self.options.look_every;
        }
        // The jitter spreads out clusters that were all reconciled together at startup.
        needed.mul_f64(0.75 + 0.5 * fastrand::f64()).max(self.options.look_every)
    }

    pub(super) fn forget_cluster(&self, cluster: &ClusterKey) {
        self.memory.forget_cluster(cluster);
        self.backup_slots.release(cluster);
        self.options.metrics.forget_cluster(cluster);
    }
}
