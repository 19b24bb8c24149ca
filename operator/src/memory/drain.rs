//! Tracks the removal of a member from the client Service (a drain). If this state is lost, the wait starts over.

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

#[derive(Clone)]
pub(crate) struct DrainProgress {
    pod_uid: String,
    pub(crate) began: Instant,
    /// When the operator first saw that the client Service no longer lists the pod.
    pub(crate) unlisted_since: Option<Instant>,
}

impl ReconcileMemory {
    /// Returns the progress of draining the pod with this UID. The first call for a pod starts the clock.
    pub(crate) fn drain_progress(&self, cluster: &EtcdCluster, pod_uid: &str) -> DrainProgress {
        self.with_cluster_memory(cluster, |state| {
            let known = state.drain.take().filter(|it| it.pod_uid == pod_uid);
            let progress = known.unwrap_or_else(|| {
                let (pod_uid, began) = (pod_uid.to_owned(), Instant::now());
                Box::new(DrainProgress { pod_uid, began, unlisted_since: None })
            });
            (**state.drain.insert(progress)).clone()
        })
    }

    pub(crate) fn set_endpoint_removal_time(
        &self,
        cluster: &EtcdCluster,
        removed_at: Option<Instant>,
    ) {
        self.with_cluster_memory(cluster, |state| {
            if let Some(drain) = &mut state.drain {
                drain.unlisted_since = removed_at;
            }
        });
    }

    pub(crate) fn forget_drain(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |state| state.drain = None);
    }
}
