//! Remembers versions of an EtcdCluster's status that are newer than the one in the cache.
//!
//! Invariants: after a status write, reconciles use the written status until the cache shows a new `resourceVersion`.
//! An API server response is reused for at most [`LIVE_STATUS_REUSE_PERIOD`]. That is safe, because even a healthy watch
//! cache can be that far out of date.

use std::time::Duration;

use kube::ResourceExt;
use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::{DesiredStateFingerprint, EtcdCluster, EtcdClusterStatus};

const LIVE_STATUS_REUSE_PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct RememberedStatus {
    written: Option<LastWrittenStatus>,
    written_at: Option<Instant>,
    /// Whether a background task stored `written` during the current reconcile, and the reconcile has not yet picked it
    /// up.
    is_concurrent: bool,
    response: Option<RecentEtcdClusterResponse>,
    /// The EtcdCluster's UID, and a status that was used to annotate the PVCs but has not been written to the API
    /// server. If that write fails, the next reconcile uses this status, because the stored one would revert the
    /// annotations.
    annotated: Option<Box<(Option<String>, EtcdClusterStatus)>>,
}

struct LastWrittenStatus {
    /// The `resourceVersion` that the cached EtcdCluster had when `status` was written.
    seen: Option<String>,
    status: EtcdClusterStatus,
}

struct RecentEtcdClusterResponse {
    spec: DesiredStateFingerprint,
    annotations_hash: u64,
    version: Option<String>,
    status: EtcdClusterStatus,
    received_at: Instant,
}

impl RememberedStatus {
    pub(super) fn prune_expired(&mut self) {
        self.response
            .take_if(|response| response.received_at.elapsed() >= LIVE_STATUS_REUSE_PERIOD);
    }
}

impl ReconcileMemory {
    /// Returns the status at the start of a reconcile. This is the status of the cached `cluster`, unless the operator
    /// has written a newer status that the cache does not show yet.
    #[must_use]
    pub(crate) fn status_at_reconcile_start(&self, cluster: &EtcdCluster) -> EtcdClusterStatus {
        self.with_cluster_memory(cluster, |state| {
            state.status.is_concurrent = false;
            let written = &mut state.status.written;
            written.take_if(|it| it.seen != cluster.resource_version());
            let status = written.as_ref().map(|it| &it.status);
            status.or(cluster.status.as_ref()).cloned().unwrap_or_default()
        })
    }

    /// Remembers the `status` that the operator just wrote. Later reconciles use this copy until the watch cache has a
    /// newer version of `cluster`.
    pub(crate) fn record_status_write(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        let seen = cluster.resource_version();
        self.with_cluster_memory(cluster, |state| {
            state.status.written = Some(LastWrittenStatus { seen, status });
            state.status.written_at = Some(Instant::now());
        });
    }

    /// Remembers a `status` that was read from the API server because the cached one is stale, so that later reconciles
    /// do not return to the cached one. Keeps a status that a background task has just written, which may be newer.
    pub(crate) fn record_reloaded_status(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        let seen = cluster.resource_version();
        self.with_cluster_memory(cluster, |state| {
            if !state.status.is_concurrent {
                state.status.written = Some(LastWrittenStatus { seen, status });
            }
        });
    }

    /// Remembers `status` as the source of the PVCs' annotations, or forgets it if `None`. The PVCs are annotated
    /// before the status is written. If that write fails, the next reconcile would otherwise revert them to the older
    /// status.
    pub(crate) fn set_status_annotated_on_pvcs(
        &self,
        cluster: &EtcdCluster,
        status: Option<&EtcdClusterStatus>,
    ) {
        let annotated = status.map(|it| Box::new((cluster.uid(), it.clone())));
        self.with_cluster_memory(cluster, |state| state.status.annotated = annotated);
    }

    /// Returns the status from which the PVC annotations were last computed, if the write of that status to the
    /// EtcdCluster then failed. The caller uses it because the older, stored status would revert those annotations.
    pub(crate) fn unwritten_status_recorded_on_pvcs(
        &self,
        cluster: &EtcdCluster,
    ) -> Option<EtcdClusterStatus> {
        self.with_cluster_memory(cluster, |state| {
            let (uid, status) = state.status.annotated.as_deref()?;
            (*uid == cluster.metadata.uid).then(|| status.clone())
        })
    }

    /// Records a status that a background task wrote. A running reconcile may have read the status before this write,
    /// so it calls [`Self::take_status_written_in_background`] to replace its stale copy.
    pub(crate) fn record_status_from_background_task(
        &self,
        cluster: &EtcdCluster,
        status: EtcdClusterStatus,
    ) {
        self.record_status_write(cluster, status);
        self.with_cluster_memory(cluster, |state| state.status.is_concurrent = true);
    }

    /// Returns the status that a background task wrote during the current reconcile, if any. Later calls return `None`.
    #[must_use]
    pub(crate) fn take_status_written_in_background(
        &self,
        cluster: &EtcdCluster,
    ) -> Option<EtcdClusterStatus> {
        self.with_cluster_memory(cluster, |state| {
            let is_concurrent = std::mem::take(&mut state.status.is_concurrent);
            let written = state.status.written.as_ref().filter(|_| is_concurrent);
            written.map(|it| it.status.clone())
        })
    }

    #[must_use]
    pub(crate) fn time_since_status_write(&self, cluster: &EtcdCluster) -> Option<Duration> {
        self.with_cluster_memory(cluster, |state| Some(state.status.written_at?.elapsed()))
    }

    /// Remembers the EtcdCluster that the API server just returned, because it may be newer than the copy in the watch
    /// cache.
    pub(crate) fn record_cluster_from_api_server(&self, cluster: &EtcdCluster) {
        let response = RecentEtcdClusterResponse {
            spec: DesiredStateFingerprint::from_cluster(cluster),
            annotations_hash: cluster.hash_request_annotations(),
            version: cluster.resource_version(),
            status: cluster.status.clone().unwrap_or_default(),
            received_at: Instant::now(),
        };
        self.with_cluster_memory(cluster, |state| state.status.response = Some(response));
    }

    /// Returns the status of the EtcdCluster as the API server last returned it. Returns `None` if there has been no
    /// such response within `LIVE_STATUS_REUSE_PERIOD`.
    #[must_use]
    pub(crate) fn recent_status_from_api_server(
        &self,
        cluster: &EtcdCluster,
    ) -> Option<EtcdClusterStatus> {
        self.read_recent_api_response(cluster, |response| response.status.clone())
    }

    /// Returns the `resourceVersion` from the last API server response, unless that is older than `LIVE_STATUS_REUSE_PERIOD`.
    #[must_use]
    pub(crate) fn recent_resource_version(&self, cluster: &EtcdCluster) -> Option<String> {
        self.read_recent_api_response(cluster, |response| response.version.clone())?
    }

    /// Whether a recent API server response confirms that the spec, the `etcd.etcd.io/` annotations and the operator
    /// shard of the cached `cluster` are still current.
    #[must_use]
    pub(crate) fn is_cached_spec_current(&self, cluster: &EtcdCluster) -> bool {
        let spec = DesiredStateFingerprint::from_cluster(cluster);
        let annotations_hash = cluster.hash_request_annotations();
        let is_same = |it: &RecentEtcdClusterResponse| {
            it.spec == spec
                && it.annotations_hash == annotations_hash
                && it.status.shard_lease.as_deref() == cluster.shard_lease_name()
        };
        self.read_recent_api_response(cluster, is_same) == Some(true)
    }

    /// Whether the `cached` EtcdCluster has the same spec and operator shard as `live`, which the API server just
    /// returned. Also remembers `live` for later checks.
    pub(crate) fn record_live_and_check_cached_spec(
        &self,
        cached: &EtcdCluster,
        live: &EtcdCluster,
    ) -> bool {
        self.record_cluster_from_api_server(live);
        let version = DesiredStateFingerprint::from_cluster;
        version(live) == version(cached) && live.shard_lease_name() == cached.shard_lease_name()
    }

    fn read_recent_api_response<T>(
        &self,
        cluster: &EtcdCluster,
        read: impl FnOnce(&RecentEtcdClusterResponse) -> T,
    ) -> Option<T> {
        self.with_cluster_memory(cluster, |state| {
            let response = state.status.response.as_ref()?;
            (response.spec.uid == cluster.metadata.uid).then(|| read(response))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::tests::{demo_memory, test_cluster};

    #[test]
    fn written_status_is_used_until_the_cache_catches_up() {
        let (memory, _) = demo_memory();
        let status = EtcdClusterStatus { ready_replicas: 3, ..EtcdClusterStatus::default() };
        let nothing = EtcdClusterStatus::default();
        memory.record_status_write(&test_cluster("demo", "7"), status.clone());
        assert_eq!(memory.status_at_reconcile_start(&test_cluster("demo", "7")), status);
        assert_eq!(memory.status_at_reconcile_start(&test_cluster("demo", "8")), nothing);
        assert_eq!(memory.status_at_reconcile_start(&test_cluster("demo", "7")), nothing);
    }

    #[tokio::test(start_paused = true)]
    async fn live_response_expires_and_is_tied_to_the_uid() {
        let (memory, demo) = demo_memory();
        memory.record_cluster_from_api_server(&demo);
        assert!(memory.is_cached_spec_current(&demo));
        let mut another = demo.clone();
        another.metadata.uid = Some("another".to_owned());
        assert!(!memory.is_cached_spec_current(&another));
        tokio::time::advance(LIVE_STATUS_REUSE_PERIOD).await;
        assert!(!memory.is_cached_spec_current(&demo));
    }

    #[test]
    fn a_reloaded_status_outlasts_the_reconcile_unless_a_background_task_wrote_one() {
        let (memory, mut demo) = demo_memory();
        let status = |recoveries| EtcdClusterStatus { recoveries, ..EtcdClusterStatus::default() };
        memory.record_reloaded_status(&demo, status(1));
        assert_eq!(memory.status_at_reconcile_start(&demo), status(1));
        memory.record_status_from_background_task(&demo, status(3));
        memory.record_reloaded_status(&demo, status(2));
        assert_eq!(memory.status_at_reconcile_start(&demo), status(3));
        demo.metadata.resource_version = Some("2".to_owned());
        assert_eq!(memory.status_at_reconcile_start(&demo), status(0), "the cache has caught up");
    }

    #[test]
    fn a_response_with_another_request_or_shard_does_not_confirm_the_cached_cluster() {
        let ((memory, _), cached) = (demo_memory(), test_cluster("demo", "7"));
        let (mut annotated, mut moved) = (cached.clone(), cached.clone());
        annotated.annotations_mut().insert("etcd.etcd.io/fenced".to_owned(), "demo-0".to_owned());
        moved.status.get_or_insert_default().shard_lease = Some("other".to_owned());
        for (live, is_current) in [(&cached, true), (&annotated, false), (&moved, false)] {
            memory.record_cluster_from_api_server(live);
            assert_eq!(memory.is_cached_spec_current(&cached), is_current);
        }
    }
}
