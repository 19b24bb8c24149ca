//! Bypasses the pod cache from the time it is found stale until it has caught up.
//!
//! Otherwise rounds would alternate between current and older pods, and undo each other's writes.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::timeout;

use super::{ReconcileContext, reconcile_state::StateBetweenReconcileRounds};
use crate::{
    api::EtcdCluster,
    observe::{PodView, list_live_pods},
    validate::cluster_identity,
};

/// Short, because the members are probed only after the pods are listed.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

impl StateBetweenReconcileRounds {
    /// Lists the pods from the API server if the cache is stale, unless the previous round has just listed them.
    pub(super) async fn list_pods_if_cache_is_stale(
        &mut self,
        cluster: &EtcdCluster,
        context: &ReconcileContext,
    ) {
        if self.pods.is_none()
            && context.memory.is_pod_cache_stale(cluster)
            && let Ok(identity) = cluster_identity(cluster, &self.setup.domain)
        {
            let listed = timeout(LIST_TIMEOUT, list_live_pods(&context.backend.kube, &identity));
            self.pods = listed.await.ok().and_then(Result::ok);
        }
    }

    /// Replaces `cached` with the listed pods, and remembers whether they differed. A failed list also ends the bypass,
    /// so that an API server outage does not delay every round.
    pub(super) fn replace_cached_pods(
        &self,
        cluster: &EtcdCluster,
        context: &ReconcileContext,
        cached: &mut BTreeMap<u32, PodView>,
    ) {
        let differing = self.pods.as_ref().filter(|live| {
            live.values().map(|pod| &pod.revision).ne(cached.values().map(|pod| &pod.revision))
        });
        context.memory.set_pod_cache_stale(cluster, differing.is_some());
        if let Some(live) = &self.pods {
            cached.clone_from(live);
        }
    }
}
