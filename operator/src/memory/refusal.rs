//! Remembers a write that Kubernetes just rejected, so that back-to-back reconciles do not repeat it.

use std::time::Duration;

use tokio::time::Instant;

use super::Memory;
use crate::api::{EtcdCluster, SpecVersion};

/// Delay before a rejected write is retried, in case the policy that rejected it has changed.
const REMEMBERED: Duration = Duration::from_secs(2);

pub(super) struct Refused {
    spec: SpecVersion,
    /// The attempted operation and the API server's message.
    write: (String, String),
    at: Instant,
}

impl Memory {
    /// Returns the operation and message of a write that was recently rejected for this version of the spec.
    #[must_use]
    pub fn refused_lately(&self, cluster: &EtcdCluster) -> Option<(String, String)> {
        self.with(cluster, |notes| {
            let known = notes.refused.as_ref()?;
            let counts = known.spec == SpecVersion::of(cluster) && known.at.elapsed() < REMEMBERED;
            counts.then(|| known.write.clone())
        })
    }

    /// Records a rejected write as its operation and the API server's message.
    pub fn refused(&self, cluster: &EtcdCluster, write: (String, String)) {
        let refused = Refused { spec: SpecVersion::of(cluster), write, at: Instant::now() };
        self.with(cluster, |notes| notes.refused = Some(Box::new(refused)));
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher::Event};

    use super::*;
    use crate::memory::tests::cluster;

    #[tokio::test(start_paused = true)]
    async fn what_was_refused_is_tried_again_after_a_while_or_for_another_spec() {
        let (store, mut writer) = reflector::store();
        let demo = cluster("demo", "1");
        writer.apply_watcher_event(&Event::Apply(demo.clone()));
        let (memory, write) = (Memory::new(store), ("patch c".to_owned(), "small".to_owned()));
        assert_eq!(memory.refused_lately(&demo), None);
        memory.refused(&demo, write.clone());
        assert_eq!(memory.refused_lately(&demo), Some(write));
        let mut edited = demo.clone();
        edited.metadata.generation = Some(2);
        assert_eq!(memory.refused_lately(&edited), None);
        tokio::time::advance(REMEMBERED).await;
        assert_eq!(memory.refused_lately(&demo), None);
    }
}
