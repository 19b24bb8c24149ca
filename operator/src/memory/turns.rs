//! Limits how many clusters restart their members at once for a new operator release.
//!
//! Invariants: no further cluster starts while one is stuck, because the new pod template may be what keeps its members
//! from starting. A rollout caused by a user's edit never waits.

use std::time::Duration;

use tokio::time::Instant;

use super::{Key, Memory, key};
use crate::api::EtcdCluster;

/// Maximum number of clusters that restart for a new operator release at the same time.
const AT_ONCE: usize = 4;
/// A rollout without progress for this long counts as stuck. A member normally restarts within seconds.
const STUCK_AFTER: Duration = Duration::from_secs(300);

pub(super) struct Turn {
    /// Whether a user's edit caused the rollout, in which case it does not count towards the limit.
    edited: bool,
    outdated: usize,
    /// When the number of outdated members last changed.
    since: Instant,
}

impl Memory {
    /// Acquires or updates the cluster's rollout slot. Returns `None` if it may restart its `outdated` members, or else
    /// the reason why it must wait.
    #[must_use]
    pub fn turns_ahead(
        &self,
        cluster: &EtcdCluster,
        outdated: usize,
        edited: bool,
    ) -> Option<String> {
        let mut clusters = self.lock();
        let own = clusters.entry(key(cluster)).or_default();
        if let Some(turn) = &mut own.turn {
            turn.edited |= edited;
            if turn.outdated != outdated {
                (turn.outdated, turn.since) = (outdated, Instant::now());
            }
            return None;
        }
        self.forget_gone(&mut clusters);
        let turns = clusters.iter().filter_map(|(key, notes)| Some((key, notes.turn.as_ref()?)));
        let turns: Vec<_> = turns.filter(|(_, turn)| !turn.edited).collect();
        let name = |(namespace, name): &Key| format!("{namespace}/{name}");
        let stuck = turns.iter().find(|(_, turn)| turn.since.elapsed() >= STUCK_AFTER);
        if let Some((key, _)) = stuck.filter(|_| !edited) {
            return Some(format!("cluster {} has not recovered from the same update", name(key)));
        }
        if turns.len() >= AT_ONCE && !edited {
            let names: Vec<String> = turns.iter().map(|(key, _)| name(key)).collect();
            return Some(format!("clusters {} are being updated first", names.join(", ")));
        }
        let turn = Turn { edited, outdated, since: Instant::now() };
        clusters.entry(key(cluster)).or_default().turn = Some(turn);
        None
    }

    /// Releases the cluster's rollout slot once none of its members is outdated.
    pub fn end_turn(&self, cluster: &EtcdCluster) {
        self.with(cluster, |notes| notes.turn = None);
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher::Event};

    use super::*;

    fn cluster(name: &str) -> EtcdCluster {
        crate::memory::tests::cluster(name, "1")
    }

    #[tokio::test(start_paused = true)]
    async fn few_at_a_time_and_none_after_one_that_does_not_come_back() {
        let (store, mut writer) = reflector::store();
        for name in ["a", "b", "c", "d", "e", "f"] {
            writer.apply_watcher_event(&Event::Apply(cluster(name)));
        }
        let memory = Memory::new(store);
        let ahead = |name: &str, outdated| memory.turns_ahead(&cluster(name), outdated, false);
        for name in ["a", "b", "c", "d"] {
            assert_eq!(ahead(name, 3), None);
        }
        let first = "clusters n/a, n/b, n/c, n/d are being updated first";
        assert_eq!(ahead("e", 3).as_deref(), Some(first));
        let edited = memory.turns_ahead(&cluster("f"), 3, true);
        assert_eq!(edited, None, "a user's edit does not wait");
        memory.end_turn(&cluster("a"));
        writer.apply_watcher_event(&Event::Delete(cluster("b")));
        assert_eq!(ahead("e", 3), None);
        tokio::time::advance(STUCK_AFTER / 2).await;
        assert_eq!((ahead("c", 2), ahead("d", 2)), (None, None));
        tokio::time::advance(STUCK_AFTER / 2).await;
        let stuck = "cluster n/e has not recovered from the same update";
        assert_eq!(ahead("a", 3).as_deref(), Some(stuck));
        memory.end_turn(&cluster("e"));
        assert_eq!(ahead("a", 3), None);
    }
}
