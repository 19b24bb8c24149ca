//! Avoids repeated work. Remembers recent writes, so that they are not sent again while the caches lag. Also skips
//! comparing the live objects with the spec if nothing has changed since the last comparison.
//!
//! Invariants: a repeated write is skipped only if its content and the object's cached `resourceVersion` are unchanged.
//! So an edit by someone else is still reverted immediately. A write is remembered only for [`RECENT_WRITE_TTL`], so an
//! object that was deleted right after the write is soon recreated.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::ReconcileMemory;
use crate::api::EtcdCluster;

/// How long the operator remembers one of its own writes while the caches do not show it. The caches normally lag by
/// milliseconds. This duration also covers most of the longer lags when the API server is overloaded.
const RECENT_WRITE_TTL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct RecentKubernetesWrites {
    /// Recently applied objects, keyed by `KIND NAME`.
    objects: BTreeMap<String, RecentlyAppliedObject>,
    /// For each object, a `resourceVersion` that is known to be outdated because the API server has a newer one, and
    /// when the operator found that out. Keyed by `KIND NAME`.
    superseded: BTreeMap<String, (String, Instant)>,
    /// Hash of the desired and live objects from the last time that they matched. While the hash stays the same, the
    /// operator skips comparing them. That comparison is the most expensive part of an idle reconcile.
    unchanged: Option<u64>,
    /// For each object to which a mutating webhook adds fields: the hash of its pod spec or port list, including those
    /// fields. While the hash matches, the operator does not try to remove the fields. Keyed by `KIND NAME`.
    webhook_additions: BTreeMap<String, u64>,
    /// For each object that admission rewrites: the hash of what the operator applied, and the resulting
    /// `resourceVersion`. While both hold, the same apply would change nothing. Keyed by `KIND NAME`.
    rewritten: BTreeMap<String, (u64, String)>,
}

struct RecentlyAppliedObject {
    content: u64,
    /// The object's `resourceVersion` in the operator's cache at the time the operator applied the object, or `None` if
    /// the object was not cached.
    seen: Option<String>,
    at: Instant,
}

impl RecentKubernetesWrites {
    pub(super) fn prune_expired(&mut self) {
        self.objects.retain(|_, it| it.at.elapsed() < RECENT_WRITE_TTL);
        // These expire too, because the API server can report a spurious conflict.
        self.superseded.retain(|_, (_, at)| at.elapsed() < RECENT_WRITE_TTL);
        free_map_if_empty(&mut self.objects);
        free_map_if_empty(&mut self.superseded);
    }
}

/// Frees the memory of an empty map. An emptied `BTreeMap` keeps a node with room for eleven entries, which is wasteful
/// because the maps in `RecentKubernetesWrites` are almost always empty.
fn free_map_if_empty<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
    }
}

impl ReconcileMemory {
    /// Whether the extra fields in `pod_spec_or_ports` are known to come from a mutating webhook. Removing such fields
    /// is pointless, because the webhook would add them again. `object` has the form `KIND NAME`.
    #[must_use]
    pub(crate) fn are_extra_fields_from_webhook(
        &self,
        cluster: &EtcdCluster,
        object: &str,
        pod_spec_or_ports: &Value,
    ) -> bool {
        self.with_cluster_memory(cluster, |state| {
            state.applied.webhook_additions.get(object) == Some(&content_hash(pod_spec_or_ports))
        })
    }

    /// Records that a mutating webhook adds fields to `object`, so that the operator stops trying to remove them.
    /// `pod_spec_or_ports` is the object's live pod spec or Service ports, including those fields.
    pub(crate) fn record_fields_added_by_webhook(
        &self,
        cluster: &EtcdCluster,
        object: String,
        pod_spec_or_ports: &Value,
    ) {
        self.with_cluster_memory(cluster, |state| {
            state.applied.webhook_additions.insert(object, content_hash(pod_spec_or_ports))
        });
    }

    /// Whether the operator just applied `desired` to `object`, and the cached object has not changed since.
    /// `cached_version` is the object's current `resourceVersion` in the cache.
    #[must_use]
    pub(crate) fn is_already_applied(
        &self,
        cluster: &EtcdCluster,
        object: &str,
        desired: &Value,
        cached_version: Option<&str>,
    ) -> bool {
        self.with_cluster_memory(cluster, |state| {
            let applied = state.applied.objects.get(object);
            let recent = applied.map(|it| (it.content, it.seen.as_deref()));
            let rewritten = state.applied.rewritten.get(object).map(|it| (it.0, Some(&*it.1)));
            (recent.into_iter().chain(rewritten)).any(|(content, version)| {
                version == cached_version && content == content_hash(desired)
            })
        })
    }

    /// Records that applying `desired` left `object` unchanged at `version`, although the two differ.
    pub(crate) fn record_rewritten_object(
        &self,
        cluster: &EtcdCluster,
        object: String,
        desired: &Value,
        version: String,
    ) {
        let known = (content_hash(desired), version);
        self.with_cluster_memory(cluster, |state| state.applied.rewritten.insert(object, known));
    }

    /// Whether `object` (`KIND NAME`) was recently applied, with any content.
    #[must_use]
    pub(crate) fn was_recently_applied(&self, cluster: &EtcdCluster, object: &str) -> bool {
        self.with_cluster_memory(cluster, |state| state.applied.objects.contains_key(object))
    }

    /// Records that the operator applied `desired` to `object`, so that the write is not repeated while the cache lags.
    /// `cached_version` is the `resourceVersion` that the cache had for the object before the write.
    pub(crate) fn record_applied_object(
        &self,
        cluster: &EtcdCluster,
        object: String,
        desired: &Value,
        cached_version: Option<String>,
    ) {
        let content = content_hash(desired);
        let applied = RecentlyAppliedObject { content, seen: cached_version, at: Instant::now() };
        self.with_cluster_memory(cluster, |state| state.applied.objects.insert(object, applied));
    }

    /// Whether `version` is known to be a stale `resourceVersion` of `object`, which has the form `KIND NAME`.
    #[must_use]
    pub(crate) fn is_resource_version_stale(
        &self,
        cluster: &EtcdCluster,
        object: &str,
        version: &str,
    ) -> bool {
        self.with_cluster_memory(cluster, |state| {
            state.applied.superseded.get(object).is_some_and(|(old, _)| old == version)
        })
    }

    pub(crate) fn record_stale_resource_version(
        &self,
        cluster: &EtcdCluster,
        object: String,
        version: &str,
    ) {
        let superseded = (version.to_owned(), Instant::now());
        self.with_cluster_memory(cluster, |state| {
            state.applied.superseded.insert(object, superseded)
        });
    }

    /// Whether the live objects are already known to match the spec. `fingerprint` hashes the inputs of the comparison.
    #[must_use]
    pub(crate) fn are_objects_known_to_match_spec(
        &self,
        cluster: &EtcdCluster,
        fingerprint: u64,
    ) -> bool {
        self.with_cluster_memory(cluster, |state| state.applied.unchanged == Some(fingerprint))
    }

    /// Records that the live objects match the spec. `fingerprint` is a hash of the inputs of that comparison.
    pub(crate) fn record_objects_in_sync(&self, cluster: &EtcdCluster, fingerprint: u64) {
        self.with_cluster_memory(cluster, |state| state.applied.unchanged = Some(fingerprint));
    }
}

fn content_hash(content: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    content.to_string().hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::memory::tests::demo_memory;

    #[tokio::test(start_paused = true)]
    async fn only_identical_recent_writes_are_suppressed() {
        let (memory, demo) = demo_memory();
        let (one, other) = (json!({"a": 1}), json!({"a": 2}));
        memory.record_applied_object(&demo, "Service demo".to_owned(), &one, Some("7".to_owned()));
        let is_applied =
            |content, seen| memory.is_already_applied(&demo, "Service demo", content, seen);
        assert!(is_applied(&one, Some("7")));
        assert!(!is_applied(&other, Some("7")));
        assert!(!is_applied(&one, Some("8")), "the object was changed externally");
        assert!(!is_applied(&one, None), "the object was deleted externally");
        assert!(!memory.is_already_applied(&demo, "Service else", &one, Some("7")));
        assert!(memory.was_recently_applied(&demo, "Service demo"));
        memory.record_stale_resource_version(&demo, "Pod demo-0".to_owned(), "7");
        assert!(memory.is_resource_version_stale(&demo, "Pod demo-0", "7"));
        assert!(!memory.is_resource_version_stale(&demo, "Pod demo-0", "8"));
        tokio::time::advance(RECENT_WRITE_TTL).await;
        assert!(!is_applied(&one, Some("7")));
        assert!(!memory.was_recently_applied(&demo, "Service demo"));
        assert!(!memory.is_resource_version_stale(&demo, "Pod demo-0", "7"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_object_that_a_webhook_rewrites_is_applied_again_only_after_a_change() {
        let ((memory, demo), set) = (demo_memory(), "StatefulSet demo");
        let (desired, edited) = (json!({"image": "etcd:1"}), json!({"image": "etcd:2"}));
        memory.record_rewritten_object(&demo, set.to_owned(), &desired, "7".to_owned());
        tokio::time::advance(RECENT_WRITE_TTL * 100).await;
        assert!(memory.is_already_applied(&demo, set, &desired, Some("7")));
        assert!(!memory.is_already_applied(&demo, set, &edited, Some("7")));
        assert!(!memory.is_already_applied(&demo, set, &desired, Some("8")));
    }
}
