//! Tracks statuses that were written to or read from the API server but that the cache does not show yet.
//!
//! Invariants: a reconcile starts from the last written status until the cache shows another version of the cluster. An
//! API server response counts as current for [`RESPONSE_TTL`], because even a healthy watch can lag that much.

use std::time::Duration;

use kube::ResourceExt;
use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::{EtcdCluster, EtcdClusterStatus, SpecVersion};

const RESPONSE_TTL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct StatusMemory {
    written: Option<WrittenStatus>,
    written_at: Option<Instant>,
    /// Whether `written` came from outside the running reconcile.
    is_told: bool,
    heard: Option<RecentResponse>,
}

struct WrittenStatus {
    /// The cluster's cached `resourceVersion` at the time of the write.
    seen: Option<String>,
    status: EtcdClusterStatus,
}

/// The EtcdCluster's state in a recent API server response.
struct RecentResponse {
    spec: SpecVersion,
    version: Option<String>,
    status: EtcdClusterStatus,
    at: Instant,
}

impl StatusMemory {
    pub(super) fn prune_expired(&mut self) {
        self.heard.take_if(|heard| heard.at.elapsed() >= RESPONSE_TTL);
    }
}

impl ReconcileMemory {
    /// Returns the status that a reconcile starts from: the last written one if the cache has not caught up, else the
    /// cached one.
    #[must_use]
    pub fn starting_status(&self, cluster: &EtcdCluster) -> EtcdClusterStatus {
        self.with_cluster(cluster, |notes| {
            notes.status.is_told = false;
            let written = &mut notes.status.written;
            written.take_if(|it| it.seen != cluster.resource_version());
            let status = written.as_ref().map(|it| &it.status);
            status.or(cluster.status.as_ref()).cloned().unwrap_or_default()
        })
    }

    /// Records the status that was written over this version of the cluster.
    pub fn record_status_write(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        let seen = cluster.resource_version();
        self.with_cluster(cluster, |notes| {
            notes.status.written = Some(WrittenStatus { seen, status });
            notes.status.written_at = Some(Instant::now());
        });
    }

    /// Records a status that was written outside the reconcile loop, possibly while a reconcile is running.
    pub fn record_concurrent_status(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        self.record_status_write(cluster, status);
        self.with_cluster(cluster, |notes| notes.status.is_told = true);
    }

    /// Returns the status written concurrently with this reconcile, if any, and clears the flag.
    #[must_use]
    pub fn take_concurrent_status(&self, cluster: &EtcdCluster) -> Option<EtcdClusterStatus> {
        self.with_cluster(cluster, |notes| {
            let is_told = std::mem::take(&mut notes.status.is_told);
            let written = notes.status.written.as_ref().filter(|_| is_told);
            written.map(|it| it.status.clone())
        })
    }

    /// Returns the time since the last status write, if there was one.
    #[must_use]
    pub fn time_since_status_write(&self, cluster: &EtcdCluster) -> Option<Duration> {
        self.with_cluster(cluster, |notes| Some(notes.status.written_at?.elapsed()))
    }

    /// Records an EtcdCluster that the API server just returned.
    pub fn record_live_cluster(&self, cluster: &EtcdCluster) {
        let heard = RecentResponse {
            spec: SpecVersion::from_cluster(cluster),
            version: cluster.resource_version(),
            status: cluster.status.clone().unwrap_or_default(),
            at: Instant::now(),
        };
        self.with_cluster(cluster, |notes| notes.status.heard = Some(heard));
    }

    /// Returns the status from a recent API server response, or `None` if there is no such response.
    #[must_use]
    pub fn recent_live_status(&self, cluster: &EtcdCluster) -> Option<EtcdClusterStatus> {
        self.with_recent_response(cluster, |heard| heard.status.clone())
    }

    /// Returns the `resourceVersion` from a recent API server response, or `None` if there is no such response.
    #[must_use]
    pub fn recent_resource_version(&self, cluster: &EtcdCluster) -> Option<String> {
        self.with_recent_response(cluster, |heard| heard.version.clone())?
    }

    /// Whether a recent API server response had the same spec version as `cluster`.
    #[must_use]
    pub fn is_spec_confirmed(&self, cluster: &EtcdCluster) -> bool {
        self.with_recent_response(cluster, |heard| heard.spec == SpecVersion::from_cluster(cluster))
            == Some(true)
    }

    fn with_recent_response<T>(
        &self,
        cluster: &EtcdCluster,
        tell: impl FnOnce(&RecentResponse) -> T,
    ) -> Option<T> {
        self.with_cluster(cluster, |notes| {
            let heard = notes.status.heard.as_ref()?;
            (heard.spec.uid == cluster.metadata.uid).then(|| tell(heard))
        })
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher::Event};

    use super::*;
    use crate::memory::tests::test_cluster;

    #[test]
    fn written_status_is_used_until_the_cache_catches_up() {
        let memory = ReconcileMemory::new(store_with_demo_cluster());
        let status = EtcdClusterStatus { ready_replicas: 3, ..EtcdClusterStatus::default() };
        let nothing = EtcdClusterStatus::default();
        memory.record_status_write(&test_cluster("demo", "7"), status.clone());
        assert_eq!(memory.starting_status(&test_cluster("demo", "7")), status);
        assert_eq!(memory.starting_status(&test_cluster("demo", "8")), nothing);
        assert_eq!(memory.starting_status(&test_cluster("demo", "7")), nothing);
    }

    fn store_with_demo_cluster() -> reflector::Store<EtcdCluster> {
        let (store, mut writer) = reflector::store();
        writer.apply_watcher_event(&Event::Apply(test_cluster("demo", "7")));
        store
    }

    #[tokio::test(start_paused = true)]
    async fn live_response_expires_and_is_tied_to_the_uid() {
        let memory = ReconcileMemory::new(store_with_demo_cluster());
        let demo = test_cluster("demo", "7");
        memory.record_live_cluster(&demo);
        assert!(memory.is_spec_confirmed(&demo));
        let mut another = demo.clone();
        another.metadata.uid = Some("another".to_owned());
        assert!(!memory.is_spec_confirmed(&another));
        tokio::time::advance(RESPONSE_TTL).await;
        assert!(!memory.is_spec_confirmed(&demo));
    }
}
