//! Tracks the removal of members from the client Service (a drain). If this state is lost, the wait starts over.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// Minimum time before the operator sets a pod's serving label to the same value again. A second operator or another
/// controller may keep reverting the label, and each change triggers a reconcile.
pub(crate) const MIN_SERVING_LABEL_REWRITE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct ServingLabelWrite {
    pod_uid: String,
    is_serving: bool,
    at: Instant,
}

#[derive(Clone)]
pub(crate) struct DrainProgress {
    /// The pods that are drained together.
    pub(crate) pod_uids: BTreeSet<String>,
    pub(crate) began: Instant,
    /// When the operator first saw that none of the pods in `pod_uids` is a ready endpoint of the client Service.
    pub(crate) unlisted_since: Option<Instant>,
}

impl ReconcileMemory {
    pub(crate) fn record_serving_label_write(
        &self,
        cluster: &EtcdCluster,
        pod_uid: &str,
        is_serving: bool,
    ) {
        let write =
            ServingLabelWrite { pod_uid: pod_uid.to_owned(), is_serving, at: Instant::now() };
        self.with_cluster_memory(cluster, |state| state.serving_label_writes.push(write));
    }

    /// Returns the UIDs of the pods whose serving label was set to `is_serving` too recently to do that again.
    pub(crate) fn recently_labelled_pods(
        &self,
        cluster: &EtcdCluster,
        is_serving: bool,
    ) -> Vec<String> {
        self.with_cluster_memory(cluster, |state| {
            let writes = &mut state.serving_label_writes;
            writes.retain(|it| it.at.elapsed() < MIN_SERVING_LABEL_REWRITE_INTERVAL);
            writes.shrink_to_fit();
            let same = writes.iter().filter(|it| it.is_serving == is_serving);
            same.map(|it| it.pod_uid.clone()).collect()
        })
    }

    /// Returns the progress of the drain (the removal of pods from the client Service) that includes the pod
    /// `target_uid`. If there is no such drain, starts tracking a new one for all of `pod_uids`.
    pub(crate) fn get_or_start_drain_progress(
        &self,
        cluster: &EtcdCluster,
        target_uid: &str,
        pod_uids: BTreeSet<String>,
    ) -> DrainProgress {
        self.with_cluster_memory(cluster, |state| {
            let known = state.drain.take().filter(|it| it.pod_uids.contains(target_uid));
            let progress = known.unwrap_or_else(|| {
                Box::new(DrainProgress { pod_uids, began: Instant::now(), unlisted_since: None })
            });
            (**state.drain.insert(progress)).clone()
        })
    }

    pub(crate) fn set_time_removed_from_endpoints(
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

    /// Forgets the current drain (the removal of pods from the client Service) unless its pods have already left the
    /// Service. If the operator drains those pods again later, the timeout then starts from zero.
    pub(crate) fn forget_unfinished_client_drain(&self, cluster: &EtcdCluster) {
        self.with_cluster_memory(cluster, |state| {
            state.drain.take_if(|it| it.unlisted_since.is_none());
        });
    }

    /// Forgets the drain progress of all pods except `pod_uids`.
    pub(crate) fn forget_drain_progress_except(
        &self,
        cluster: &EtcdCluster,
        pod_uids: &BTreeSet<String>,
    ) {
        self.with_cluster_memory(cluster, |state| {
            if let Some(drain) = &mut state.drain {
                drain.pod_uids.retain(|it| pod_uids.contains(it));
            }
            state.drain.take_if(|it| it.pod_uids.is_empty());
        });
    }
}
