//! Remembers a write that Kubernetes just rejected, so that back-to-back reconciles do not repeat it.

use std::time::Duration;

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::{DesiredStateFingerprint, EtcdCluster};

/// Delay before a rejected write is retried, in case the policy that rejected it has changed.
const REJECTED_WRITE_RETRY_DELAY: Duration = Duration::from_secs(2);

pub(super) struct RejectedKubernetesWrite {
    spec: DesiredStateFingerprint,
    /// The attempted operation and the API server's message.
    write: (String, String),
    at: Instant,
}

impl ReconcileMemory {
    /// Returns `(attempted operation, error message)` if the API server just rejected a write for this cluster. Returns
    /// `None` if the spec has changed since.
    #[must_use]
    pub(crate) fn recently_rejected_write_and_error(
        &self,
        cluster: &EtcdCluster,
    ) -> Option<(String, String)> {
        self.with_cluster_memory(cluster, |state| {
            let known = state.rejected.as_ref()?;
            let counts = known.spec == DesiredStateFingerprint::from_cluster(cluster)
                && known.at.elapsed() < REJECTED_WRITE_RETRY_DELAY;
            counts.then(|| known.write.clone())
        })
    }

    /// Records that the API server rejected a write. `write` is `(attempted operation, error message)`.
    pub(crate) fn record_rejected_write(&self, cluster: &EtcdCluster, write: (String, String)) {
        let spec = DesiredStateFingerprint::from_cluster(cluster);
        let rejected = RejectedKubernetesWrite { spec, write, at: Instant::now() };
        self.with_cluster_memory(cluster, |state| state.rejected = Some(Box::new(rejected)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::tests::demo_memory;

    #[tokio::test(start_paused = true)]
    async fn rejected_write_is_retried_after_a_delay_or_spec_change() {
        let (memory, demo) = demo_memory();
        let write = ("patch c".to_owned(), "small".to_owned());
        assert_eq!(memory.recently_rejected_write_and_error(&demo), None);
        memory.record_rejected_write(&demo, write.clone());
        assert_eq!(memory.recently_rejected_write_and_error(&demo), Some(write));
        let mut edited = demo.clone();
        edited.metadata.generation = Some(2);
        assert_eq!(memory.recently_rejected_write_and_error(&edited), None);
        tokio::time::advance(REJECTED_WRITE_RETRY_DELAY).await;
        assert_eq!(memory.recently_rejected_write_and_error(&demo), None);
    }
}
