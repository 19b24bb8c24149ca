//! Tracks statuses that were written to or read from the API server but that the cache does not show yet.
//!
//! Invariants: a reconcile starts from the last written status until the cache shows another version of the cluster. An
//! API server response counts as current for [`RESPONSE_TTL`], because even a healthy watch can lag that much.

use std::time::Duration;

use kube::ResourceExt;
use tokio::time::Instant;

use super::Memory;
use crate::api::{EtcdCluster, EtcdClusterStatus, SpecVersion};

const FRESH: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Notes {
    written: Option<Written>,
    written_at: Option<Instant>,
    /// Whether `written` came from outside the running reconcile.
    is_told: bool,
    heard: Option<Heard>,
}

struct Written {
    /// The cluster's cached `resourceVersion` at the time of the write.
    seen: Option<String>,
    status: EtcdClusterStatus,
}

/// The EtcdCluster's state in a recent API server response.
struct Heard {
    spec: SpecVersion,
    version: Option<String>,
    status: EtcdClusterStatus,
    at: Instant,
}

impl Notes {
    pub(super) fn forget_old(&mut self) {
        self.heard.take_if(|heard| heard.at.elapsed() >= FRESH);
    }
}

impl Memory {
    /// Returns the status that a reconcile starts from: the last written one if the cache has not caught up, else the
    /// cached one.
    #[must_use]
    pub fn status(&self, cluster: &EtcdCluster) -> EtcdClusterStatus {
        self.with(cluster, |notes| {
            notes.status.is_told = false;
            let written = &mut notes.status.written;
            written.take_if(|it| it.seen != cluster.resource_version());
            let status = written.as_ref().map(|it| &it.status);
            status.or(cluster.status.as_ref()).cloned().unwrap_or_default()
        })
    }

    /// Records the status that was written over this version of the cluster.
    pub fn wrote_status(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        let seen = cluster.resource_version();
        self.with(cluster, |notes| {
            notes.status.written = Some(Written { seen, status });
            notes.status.written_at = Some(Instant::now());
        });
    }

    /// Records a status that was written outside the reconcile loop, possibly while a reconcile is running.
    pub fn told_meanwhile(&self, cluster: &EtcdCluster, status: EtcdClusterStatus) {
        self.wrote_status(cluster, status);
        self.with(cluster, |notes| notes.status.is_told = true);
    }

    /// Returns the status written concurrently with this reconcile, if any, and clears the flag.
    #[must_use]
    pub fn take_told(&self, cluster: &EtcdCluster) -> Option<EtcdClusterStatus> {
        self.with(cluster, |notes| {
            let is_told = std::mem::take(&mut notes.status.is_told);
            let written = notes.status.written.as_ref().filter(|_| is_told);
            written.map(|it| it.status.clone())
        })
    }

    /// Returns the time since the last status write, if there was one.
    #[must_use]
    pub fn since_status(&self, cluster: &EtcdCluster) -> Option<Duration> {
        self.with(cluster, |notes| Some(notes.status.written_at?.elapsed()))
    }

    /// Records an EtcdCluster that the API server just returned.
    pub fn hear(&self, cluster: &EtcdCluster) {
        let heard = Heard {
            spec: SpecVersion::of(cluster),
            version: cluster.resource_version(),
            status: cluster.status.clone().unwrap_or_default(),
            at: Instant::now(),
        };
        self.with(cluster, |notes| notes.status.heard = Some(heard));
    }

    /// Returns the status from a recent API server response, or `None` if there is no such response.
    #[must_use]
    pub fn heard_status(&self, cluster: &EtcdCluster) -> Option<EtcdClusterStatus> {
        self.heard(cluster, |heard| heard.status.clone())
    }

    /// Returns the `resourceVersion` from a recent API server response, or `None` if there is no such response.
    #[must_use]
    pub fn version(&self, cluster: &EtcdCluster) -> Option<String> {
        self.heard(cluster, |heard| heard.version.clone())?
    }

    /// Whether a recent API server response had the same spec version as `cluster`.
    #[must_use]
    pub fn is_latest(&self, cluster: &EtcdCluster) -> bool {
        self.heard(cluster, |heard| heard.spec == SpecVersion::of(cluster)) == Some(true)
    }

    fn heard<T>(&self, cluster: &EtcdCluster, tell: impl FnOnce(&Heard) -> T) -> Option<T> {
        self.with(cluster, |notes| {
            let heard = notes.status.heard.as_ref()?;
            (heard.spec.uid == cluster.metadata.uid).then(|| tell(heard))
        })
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher::Event};

    use super::*;
    use crate::memory::tests::cluster;

    #[test]
    fn what_was_written_counts_until_the_cache_shows_another_version() {
        let memory = Memory::new(alive());
        let status = EtcdClusterStatus { ready_replicas: 3, ..EtcdClusterStatus::default() };
        let nothing = EtcdClusterStatus::default();
        memory.wrote_status(&cluster("demo", "7"), status.clone());
        assert_eq!(memory.status(&cluster("demo", "7")), status);
        assert_eq!(memory.status(&cluster("demo", "8")), nothing);
        assert_eq!(memory.status(&cluster("demo", "7")), nothing);
    }

    fn alive() -> reflector::Store<EtcdCluster> {
        let (store, mut writer) = reflector::store();
        writer.apply_watcher_event(&Event::Apply(cluster("demo", "7")));
        store
    }

    #[tokio::test(start_paused = true)]
    async fn what_the_api_server_said_counts_for_a_moment_and_for_one_cluster() {
        let memory = Memory::new(alive());
        let demo = cluster("demo", "7");
        memory.hear(&demo);
        assert!(memory.is_latest(&demo));
        let mut another = demo.clone();
        another.metadata.uid = Some("another".to_owned());
        assert!(!memory.is_latest(&another));
        tokio::time::advance(FRESH).await;
        assert!(!memory.is_latest(&demo));
    }
}
