//! The first step of a reconcile: claims or releases a cluster that is moving between shards.

use std::time::Duration;

use tracing::info;

use super::ShardOwnershipDecision::{AwaitRelease, Claim, Ignore, Manage, Release, Unmanaged};
use crate::{
    api::EtcdCluster,
    controller::{ReconcileContext, ReconcileFailed, queue::Requeue},
    memory::cluster_key,
};

const CLUSTER_RELEASE_RETRY_DELAY: Duration = Duration::from_millis(250);

/// Claims or releases `cluster` if it is moving between shards. Returns `None` if this shard manages the cluster, so
/// the caller should reconcile it. Otherwise returns the time to check again.
pub(in crate::controller) async fn reconcile_shard_ownership(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
) -> Result<Option<Requeue>, ReconcileFailed> {
    let (shard, kube, key) = (&context.shard, &context.backend.kube, cluster_key(cluster));
    let ownership = shard.decide_ownership(cluster);
    if ownership != Release {
        shard.clear_pending_cluster_release(&key);
    }
    let is_unmanaged = !matches!(ownership, Manage | Ignore | Release);
    if context.gauges.set_awaiting_shard(&key, is_unmanaged) && ownership == Unmanaged {
        let ((namespace, name), lease) = (&key, cluster.shard_lease_name());
        info!(
            namespace,
            cluster = name,
            lease,
            "this operator does not manage the cluster, because its --cluster-selector or \
             --namespace-selector does not match. No other shard (operator instance) has claimed \
             the cluster. Make sure that another running operator selects it"
        );
    }
    match ownership {
        Manage => return Ok(None),
        Ignore | Unmanaged => {
            context.forget_cluster(&key);
            return Ok(Some(Requeue::OnChange));
        }
        Release => {
            context.forget_cluster(&key);
            shard.release_cluster_if_idle(kube, cluster).await.map_err(ReconcileFailed::Status)?;
            return Ok(Some(Requeue::After(CLUSTER_RELEASE_RETRY_DELAY)));
        }
        Claim | AwaitRelease(_) if shard.is_crd_outdated() => {}
        Claim => shard.claim_cluster(kube, cluster).await.map_err(ReconcileFailed::Status)?,
        AwaitRelease(lease) => shard.takeovers.add(lease, key.clone()),
    }
    let longest = context.idle_reconcile_interval(&key.0);
    let delay = context.memory.next_backoff_delay(cluster, "shard".to_owned(), longest);
    Ok(Some(Requeue::After(delay)))
}
