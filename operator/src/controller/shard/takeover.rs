//! Takes over clusters from an operator shard that is not running and therefore cannot release them.
//!
//! This operator waits for the other shard's Lease to expire and acquires it, as a standby replica would. It then
//! claims the clusters and releases the Lease. The other shard cannot act without its Lease, and starts with fresh
//! caches when it next leads.
//!
//! A running shard keeps renewing its Lease, so no takeover happens. That shard releases the clusters itself.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use kube::Client;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::{Shard, ShardOwnershipDecision};
use crate::{
    api::EtcdCluster,
    controller::{
        ReconcileContext,
        leader_election::{LeaderElectionConfig, LeaderElector},
    },
    error::error_chain_to_string,
    metrics::Metrics,
};

const TAKEOVER_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for another shard to release a cluster before logging a warning. It normally takes seconds.
const TAKEOVER_WARNING_DELAY: Duration = Duration::from_secs(60);
const MAX_CONCURRENT_CLUSTER_TAKEOVERS: usize = 16;

impl Shard {
    /// Returns the clusters that this shard is waiting to take over from the shard that uses `lease`. Also drops
    /// pending takeovers that are no longer needed.
    fn clusters_awaiting_takeover_from(&self, lease: &str) -> Vec<Arc<EtcdCluster>> {
        let (mut pending, mut held) = (self.takeovers.lock(), Vec::new());
        let awaited = ShardOwnershipDecision::AwaitRelease(lease.to_owned());
        let mut keys = pending.remove(lease).unwrap_or_default();
        keys.retain(|key| {
            let cluster =
                self.cached_cluster(key).filter(|it| self.decide_ownership(it) == awaited);
            cluster.map(|cluster| held.push(cluster)).is_some()
        });
        if !keys.is_empty() {
            pending.insert(lease.to_owned(), keys);
        }
        held
    }
}

/// Takes over this shard's clusters from shards that are not running, by acquiring their Leases. Never returns.
pub(in crate::controller) async fn take_over_clusters(context: &ReconcileContext) {
    let (pending, mut attempts) = (&context.shard.takeovers, FuturesUnordered::new());
    let mut contested = BTreeSet::new();
    loop {
        let leases: Vec<String> = pending.lock().keys().cloned().collect();
        for lease in leases.into_iter().filter(|lease| contested.insert(lease.clone())) {
            attempts.push(async move {
                take_over_from_shard(&lease, context).await;
                lease
            });
        }
        tokio::select! {
            biased;
            Some(lease) = attempts.next() => drop(contested.remove(&lease)),
            () = pending.added.notified() => {}
        }
    }
}

async fn take_over_from_shard(lease: &str, context: &ReconcileContext) {
    let (shard, options) = (&*context.shard, &context.options);
    let (Some(own), Some((namespace, name))) = (&options.leadership, lease.split_once('/')) else {
        return wait_until_released(shard, lease).await;
    };
    // Each watched namespace competes on its own, and must not mistake another one's hold on the Lease for its own.
    let identity =
        format!("{}/takeover/{}", own.identity, options.namespace.as_deref().unwrap_or("all"));
    let config =
        LeaderElectionConfig { namespace: namespace.to_owned(), name: name.to_owned(), identity };
    // Separate metrics, so that this election does not change the operator's readiness.
    let elector = LeaderElector::new(&context.backend, config, Metrics::default());
    let mut held = tokio::select! {
        biased;
        () = wait_until_released(shard, lease) => return,
        held = elector.acquire() => held,
    };
    let kube = held.leadership_guard().wrap_client(&context.backend.kube);
    tokio::select! {
        biased;
        lost = elector.renew_until_lost(&mut held) => debug!(lease, reason = %lost, "the takeover \
            of another shard's clusters was interrupted, and will be retried. This operator must \
            hold that shard's Lease during the takeover, but lost it"),
        () = take_over_clusters_from_shard(shard, lease, &kube) => elector.release(held).await,
    }
}

async fn wait_until_released(shard: &Shard, lease: &str) {
    let (began, mut is_logged) = (Instant::now(), false);
    while let Some(example) = shard.clusters_awaiting_takeover_from(lease).first() {
        if began.elapsed() >= TAKEOVER_WARNING_DELAY && !std::mem::replace(&mut is_logged, true) {
            let (namespace, cluster) = (&example.metadata.namespace, &example.metadata.name);
            warn!(
                namespace,
                cluster,
                lease,
                "cannot take over the cluster yet, because another shard (operator instance) still \
                 owns it. If that shard is running, make sure that its selectors no longer match \
                 the cluster. If it is stopped, this operator must acquire its Lease: grant this \
                 operator permission to update that Lease"
            );
        }
        sleep(TAKEOVER_POLL_INTERVAL).await;
    }
}

/// Assigns to this shard the clusters that are waiting to be taken over from another shard. `lease` names that other
/// shard's Lease. If a cluster cannot be assigned, its next reconcile queues the takeover again.
async fn take_over_clusters_from_shard(shard: &Shard, lease: &str, kube: &Client) {
    let clusters = shard.clusters_awaiting_takeover_from(lease);
    shard.takeovers.lock().remove(lease);
    let claim = |cluster: Arc<EtcdCluster>| async move {
        if !shard.is_crd_outdated()
            && let Err(error) = shard.claim_cluster(kube, &cluster).await
        {
            let error = error_chain_to_string(&error);
            debug!(lease, error, "failed to take over a cluster from another shard");
        }
    };
    futures::stream::iter(clusters)
        .for_each_concurrent(MAX_CONCURRENT_CLUSTER_TAKEOVERS, claim)
        .await;
}
