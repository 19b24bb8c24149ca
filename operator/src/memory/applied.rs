//! Tracks recent writes, so that they are not repeated while the caches lag, and skips drift checks whose inputs are
//! unchanged.
//!
//! Invariants: a write is suppressed only if its content and the cached `resourceVersion` are both unchanged, and only
//! for [`RECENT_WRITE_TTL`]. External changes are therefore reverted immediately, and deleted objects are recreated
//! soon.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::Memory;
use crate::api::EtcdCluster;

/// How long a write is remembered. Watches normally lag by milliseconds, but much longer on an overloaded API server,
/// which this spares most repeated writes.
const REMEMBERED: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Notes {
    /// Recently applied objects, keyed by `KIND NAME`.
    lately: BTreeMap<String, Applied>,
    /// The recently superseded `resourceVersion` of each object, keyed by `KIND NAME`.
    past: BTreeMap<String, (String, Instant)>,
    /// Fingerprint of the inputs at the last check that found no drift. Rendering and comparing objects is most of the
    /// cost of an idle reconcile.
    unchanged: Option<u64>,
    /// Hashes of object parts to which an admission webhook adds fields on every write, keyed by `KIND NAME`.
    by_rule: BTreeMap<String, u64>,
}

struct Applied {
    content: u64,
    /// The cached `resourceVersion` at the time of the write, or `None` if the object was not in the cache.
    seen: Option<String>,
    at: Instant,
}

impl Notes {
    pub(super) fn forget_old(&mut self) {
        self.lately.retain(|_, it| it.at.elapsed() < REMEMBERED);
        // These expire too, because the API server can report a spurious conflict.
        self.past.retain(|_, (_, at)| at.elapsed() < REMEMBERED);
        give_back(&mut self.lately);
        give_back(&mut self.past);
    }
}

/// Frees an empty map's allocation. An emptied `BTreeMap` keeps a node for eleven entries, and these maps are almost
/// always empty.
fn give_back<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
    }
}

impl Memory {
    /// Whether a webhook is known to add this `part`'s extra fields back as soon as they are removed. `object` is `KIND
    /// NAME`.
    #[must_use]
    pub fn is_added_by_rule(&self, cluster: &EtcdCluster, object: &str, part: &Value) -> bool {
        self.with(cluster, |notes| notes.applied.by_rule.get(object) == Some(&hash(part)))
    }

    /// Records that a webhook added the extra fields in `part` back after their removal.
    pub fn adds_by_rule(&self, cluster: &EtcdCluster, object: String, part: &Value) {
        self.with(cluster, |notes| notes.applied.by_rule.insert(object, hash(part)));
    }

    /// Whether `wanted` was recently applied to `object` and the cache still shows the same `resourceVersion`, `seen`.
    #[must_use]
    pub fn is_applied(
        &self,
        cluster: &EtcdCluster,
        object: &str,
        wanted: &Value,
        seen: Option<&str>,
    ) -> bool {
        self.with(cluster, |notes| {
            let applied = notes.applied.lately.get(object);
            applied.is_some_and(|it| it.seen.as_deref() == seen && it.content == hash(wanted))
        })
    }

    /// Whether `object` (`KIND NAME`) was recently applied, with any content.
    #[must_use]
    pub fn was_applied_lately(&self, cluster: &EtcdCluster, object: &str) -> bool {
        self.with(cluster, |notes| notes.applied.lately.contains_key(object))
    }

    /// Records that `wanted` was applied to `object` while the cache showed the `resourceVersion` `seen`.
    pub fn applied(
        &self,
        cluster: &EtcdCluster,
        object: String,
        wanted: &Value,
        seen: Option<String>,
    ) {
        let applied = Applied { content: hash(wanted), seen, at: Instant::now() };
        self.with(cluster, |notes| notes.applied.lately.insert(object, applied));
    }

    /// Whether this `resourceVersion` of `object` (`KIND NAME`) is known to be superseded.
    #[must_use]
    pub fn is_past(&self, cluster: &EtcdCluster, object: &str, revision: &str) -> bool {
        self.with(cluster, |notes| {
            let past = notes.applied.past.get(object);
            past.is_some_and(|(past, _)| past == revision)
        })
    }

    /// Records that this `resourceVersion` of `object` has been superseded.
    pub fn passed(&self, cluster: &EtcdCluster, object: String, revision: &str) {
        let past = (revision.to_owned(), Instant::now());
        self.with(cluster, |notes| notes.applied.past.insert(object, past));
    }

    /// Whether the last check that found no drift had this input fingerprint.
    #[must_use]
    pub fn is_unchanged(&self, cluster: &EtcdCluster, picture: u64) -> bool {
        self.with(cluster, |notes| notes.applied.unchanged == Some(picture))
    }

    /// Records that no object had drifted for this input fingerprint.
    pub fn nothing_differs(&self, cluster: &EtcdCluster, picture: u64) {
        self.with(cluster, |notes| notes.applied.unchanged = Some(picture));
    }
}

fn hash(content: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    content.to_string().hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use kube::runtime::{reflector, watcher::Event};
    use serde_json::json;

    use super::*;
    use crate::memory::tests::cluster;

    #[tokio::test(start_paused = true)]
    async fn only_the_same_write_to_the_same_object_is_held_back_and_not_for_long() {
        let (store, mut writer) = reflector::store();
        let demo = cluster("demo", "1");
        writer.apply_watcher_event(&Event::Apply(demo.clone()));
        let (memory, one, other) = (Memory::new(store), json!({"a": 1}), json!({"a": 2}));
        memory.applied(&demo, "Service demo".to_owned(), &one, Some("7".to_owned()));
        let holds = |content, seen| memory.is_applied(&demo, "Service demo", content, seen);
        assert!(holds(&one, Some("7")));
        assert!(!holds(&other, Some("7")));
        assert!(!holds(&one, Some("8")), "the object was changed externally");
        assert!(!holds(&one, None), "the object was deleted externally");
        assert!(!memory.is_applied(&demo, "Service else", &one, Some("7")));
        assert!(memory.was_applied_lately(&demo, "Service demo"));
        memory.passed(&demo, "Pod demo-0".to_owned(), "7");
        assert!(memory.is_past(&demo, "Pod demo-0", "7"));
        assert!(!memory.is_past(&demo, "Pod demo-0", "8"));
        tokio::time::advance(REMEMBERED).await;
        assert!(!holds(&one, Some("7")));
        assert!(!memory.was_applied_lately(&demo, "Service demo"));
        assert!(!memory.is_past(&demo, "Pod demo-0", "7"));
    }
}
