//! Divides the clusters among several operators (shards), each with its own Lease.
//!
//! Label selectors say which shard should manage a cluster. `status.shardLease` names the Lease of the shard that
//! manages it now. If that field is unset, the cluster belongs to the Lease that an unsharded operator uses.
//!
//! To move a cluster, the old shard finishes its work and releases the cluster. Then the new shard claims it. If the
//! old shard is not running, the new shard first acquires the old shard's Lease ([`takeover`]).
//!
//! Invariants: two shards never act on one cluster at the same time, even if their selectors overlap. Every change of
//! `status.shardLease` has the `resourceVersion` as a precondition.

mod ownership;
mod pending_takeovers;
mod takeover;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
    core::{PartialObjectMeta, Selector, SelectorExt},
    runtime::reflector::{ObjectRef, Store},
};
use serde_json::json;
use tokio::time::Instant;
use tracing::{info, warn};

use super::Options;
use crate::{
    api::EtcdCluster,
    cluster::identity::{ClusterKey, DRILL_ANNOTATION},
    memory::cluster_key,
    resources::FIELD_MANAGER,
};
pub(super) use ownership::reconcile_shard_ownership;
use pending_takeovers::ClustersAwaitingTakeover;
pub(super) use takeover::take_over_clusters;

/// The value of `status.shardLease` after one shard has released a cluster and before another has claimed it.
const UNCLAIMED_SHARD_LEASE_VALUE: &str = crate::api::EtcdClusterStatus::NO_SHARD;
/// The field manager of `status.shardLease`. The other status fields use another manager, so that applying them neither
/// sets nor removes `shardLease`.
const SHARD_FIELD_MANAGER: &str = "etcd-operator-shard";
const OUTDATED_CRD_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Selects the clusters of one shard. A cluster must match both selectors.
#[derive(Clone, Debug, Default)]
pub struct ShardSelectors {
    pub clusters: Selector,
    /// Matches the labels of the EtcdCluster's namespace.
    pub namespaces: Option<Selector>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ShardOwnershipDecision {
    Manage,
    /// Another shard manages the cluster.
    Ignore,
    /// This shard must not manage the cluster, and no other shard is known to manage it. For example, the previous
    /// shard has released the cluster, but this shard's selectors do not match it.
    Unmanaged,
    Release,
    Claim,
    /// The cluster matches this shard's selectors, but another shard still owns it. Holds that shard's Lease as
    /// `NAMESPACE/NAME`.
    AwaitRelease(String),
}

pub(super) struct Shard {
    /// The names of two leader election Leases: (this shard's, an unsharded operator's). `None` if leader election is
    /// off. The second is needed because a cluster without `status.shardLease` belongs to the unsharded operator.
    leases: Option<(String, String)>,
    selectors: Option<ShardSelectors>,
    clusters: Store<EtcdCluster>,
    /// The namespaces that match the namespace selector, if there is one.
    namespaces: Option<Store<PartialObjectMeta<Namespace>>>,
    state: Mutex<ShardOwnershipState>,
    takeovers: ClustersAwaitingTakeover,
}

#[derive(Default)]
struct ShardOwnershipState {
    /// The number of [`ClusterOwnershipGuard`]s that are currently held for each cluster.
    permits: BTreeMap<ClusterKey, usize>,
    /// The clusters that this shard is handing over to other shards. The value is the EtcdCluster's `resourceVersion`
    /// when the handover began, which shows whether the cached object predates the handover.
    releasing: BTreeMap<ClusterKey, Option<String>>,
    pruned_at: Option<Instant>,
}

/// A guard that keeps this shard from handing a cluster to another shard while work on the cluster is in progress.
pub(super) struct ClusterOwnershipGuard<'a> {
    shard: &'a Shard,
    cluster: ClusterKey,
}

impl Drop for ClusterOwnershipGuard<'_> {
    fn drop(&mut self) {
        let permits = &mut self.shard.lock().permits;
        if let Some(count) = permits.remove(&self.cluster).filter(|count| *count > 1) {
            permits.insert(self.cluster.clone(), count - 1);
        }
    }
}

impl Shard {
    pub(super) fn new(
        options: &Options,
        clusters: Store<EtcdCluster>,
        namespaces: Option<Store<PartialObjectMeta<Namespace>>>,
    ) -> Arc<Self> {
        let leases = options.leadership.as_ref().map(|lease| {
            let own = format!("{}/{}", lease.namespace, lease.name);
            let unsharded = format!("{}/{FIELD_MANAGER}", lease.namespace);
            (own.clone(), if options.shard.is_some() { unsharded } else { own })
        });
        let selectors = options.shard.clone();
        let (state, takeovers) = (Mutex::default(), ClustersAwaitingTakeover::default());
        Arc::new(Self { leases, selectors, clusters, namespaces, state, takeovers })
    }

    /// Decides whether this shard should manage, claim, release or ignore `cluster`. Pass the latest cached object.
    pub(super) fn decide_ownership(&self, cluster: &EtcdCluster) -> ShardOwnershipDecision {
        let is_selected = self.is_cluster_matched_by_selectors(cluster);
        let Some((own, unsharded)) = &self.leases else {
            return match (is_selected, cluster.shard_lease_name()) {
                (false, _) => ShardOwnershipDecision::Ignore,
                (true, None | Some(UNCLAIMED_SHARD_LEASE_VALUE)) => ShardOwnershipDecision::Manage,
                // Without leader election, this operator cannot tell whether that shard is running.
                (true, Some(_)) => ShardOwnershipDecision::Unmanaged,
            };
        };
        let holder = cluster.shard_lease_name().unwrap_or(unsharded);
        let is_releasing =
            self.lock().releasing.get(&cluster_key(cluster)) == Some(&cluster.resource_version());
        match (holder == own, is_selected) {
            (true, true) if !is_releasing => ShardOwnershipDecision::Manage,
            (true, _) => ShardOwnershipDecision::Release,
            (false, false) if holder == UNCLAIMED_SHARD_LEASE_VALUE || holder == unsharded => {
                ShardOwnershipDecision::Unmanaged
            }
            (false, false) => ShardOwnershipDecision::Ignore,
            (false, true) if holder == UNCLAIMED_SHARD_LEASE_VALUE => ShardOwnershipDecision::Claim,
            (false, true) => ShardOwnershipDecision::AwaitRelease(holder.to_owned()),
        }
    }

    /// Returns a guard that keeps the cluster in this shard, or `None` if this operator does not manage the cluster.
    pub(super) fn try_acquire_ownership_guard(
        &self,
        key: ClusterKey,
    ) -> Option<ClusterOwnershipGuard<'_>> {
        // A cluster that is not in the cache always gets a guard. The only work is to report it as missing, which any
        // shard can safely do.
        let cached = self.cached_cluster(&key);
        if cached.is_some_and(|it| self.decide_ownership(&it) != ShardOwnershipDecision::Manage) {
            return None;
        }
        *self.lock().permits.entry(key.clone()).or_default() += 1;
        Some(ClusterOwnershipGuard { shard: self, cluster: key })
    }

    pub(super) fn cached_cluster(
        &self,
        (namespace, name): &ClusterKey,
    ) -> Option<Arc<EtcdCluster>> {
        self.clusters.get(&ObjectRef::new(name).within(namespace))
    }

    /// Clears the record that this shard is handing the cluster over to another shard. Call this once the cached
    /// EtcdCluster shows the new `status.shardLease`, or no longer exists.
    pub(super) fn clear_pending_cluster_release(&self, key: &ClusterKey) {
        self.lock().releasing.remove(key);
    }

    fn is_cluster_matched_by_selectors(&self, cluster: &EtcdCluster) -> bool {
        let Some(selectors) = &self.selectors else { return true };
        let namespace = cluster.namespace().unwrap_or_default();
        // The temporary cluster of a drill (restore test) has no labels, and goes with the cluster that it tests.
        let is_drill = cluster.annotations().contains_key(DRILL_ANNOTATION);
        let owner = cluster.owner_references().first().filter(|_| is_drill);
        let tested =
            owner.and_then(|it| self.cached_cluster(&(namespace.clone(), it.name.clone())));
        let namespaces = self.namespaces.as_ref();
        selectors.clusters.matches(tested.as_deref().unwrap_or(cluster).labels())
            && namespaces.is_none_or(|it| it.get(&ObjectRef::new(&namespace)).is_some())
    }

    async fn claim_cluster(&self, kube: &Client, cluster: &EtcdCluster) -> kube::Result<()> {
        let own = self.leases.as_ref().filter(|(own, unsharded)| own != unsharded);
        let lease = own.map(|(own, _)| own.as_str());
        if write_shard_lease_to_status(kube, cluster, lease).await?
            == ShardLeaseStatusPatchOutcome::Pruned
        {
            self.lock().pruned_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Whether the API server recently pruned `status.shardLease` from a write, because the installed CRD lacks it.
    fn is_crd_outdated(&self) -> bool {
        self.lock().pruned_at.is_some_and(|at| at.elapsed() < OUTDATED_CRD_RETRY_DELAY)
    }

    async fn release_cluster_if_idle(
        &self,
        kube: &Client,
        cluster: &EtcdCluster,
    ) -> kube::Result<()> {
        let key = cluster_key(cluster);
        if self.lock().permits.contains_key(&key) {
            return Ok(());
        }
        self.lock().releasing.insert(key, cluster.resource_version());
        write_shard_lease_to_status(kube, cluster, Some(UNCLAIMED_SHARD_LEASE_VALUE)).await?;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, ShardOwnershipState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(PartialEq, Eq)]
enum ShardLeaseStatusPatchOutcome {
    DoneOrOutdated,
    Pruned,
}

/// Sets `status.shardLease` to `lease`. Writes nothing if the EtcdCluster has changed since `cluster` was read. The
/// caller then retries once its cache has the new version.
async fn write_shard_lease_to_status(
    kube: &Client,
    cluster: &EtcdCluster,
    lease: Option<&str>,
) -> kube::Result<ShardLeaseStatusPatchOutcome> {
    let (namespace, name) = cluster_key(cluster);
    let patch = Patch::Merge(json!({
        "metadata": {"resourceVersion": cluster.resource_version()},
        "status": {"shardLease": lease},
    }));
    let clusters: Api<EtcdCluster> = Api::namespaced(kube.clone(), &namespace);
    match clusters.patch_status(&name, &PatchParams::apply(SHARD_FIELD_MANAGER), &patch).await {
        Ok(written) if written.shard_lease_name() == lease => {
            info!(namespace, cluster = name, lease, "updated status.shardLease");
        }
        Ok(_) => {
            warn!(
                namespace,
                cluster = name,
                "cannot assign the cluster to an operator shard, because the installed CRD lacks \
                 status.shardLease. Apply this release's CRDs"
            );
            return Ok(ShardLeaseStatusPatchOutcome::Pruned);
        }
        Err(kube::Error::Api(answer)) if [404, 409].contains(&answer.code) => {}
        Err(error) => return Err(error),
    }
    Ok(ShardLeaseStatusPatchOutcome::DoneOrOutdated)
}
