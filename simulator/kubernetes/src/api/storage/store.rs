//! The in-memory object store, with its revision counter and the history that watches replay.
//!
//! Invariants: each change increments the revision by one, and the changed object carries that revision as its
//! `resourceVersion`. The history has no gaps. The store does no validation.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use tokio::sync::watch;

use super::watch_cache::WatchCacheWindow;
use crate::object::Meta;

type ObjectsByName = BTreeMap<String, Arc<Value>>;
type ObjectsByNamespace = BTreeMap<String, ObjectsByName>;

/// How long the store keeps history. Every five minutes, kube-apiserver compacts history older than five minutes.
const HISTORY_RETENTION_PERIOD: SignedDuration = SignedDuration::from_mins(5);

/// The `resourceVersion` of an object that has not changed since [`Store::preload`].
pub(crate) const INITIAL_RESOURCE_VERSION: &str = "1";

/// How long an Event is kept after its last write (`kube-apiserver --event-ttl`).
const EVENT_TTL: SignedDuration = SignedDuration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeType {
    Added,
    Modified,
    Deleted,
}

impl ChangeType {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Added => "ADDED",
            Self::Modified => "MODIFIED",
            Self::Deleted => "DELETED",
        }
    }
}

#[derive(Debug)]
pub(crate) struct HistoryEntry {
    pub(crate) revision: u64,
    at: Timestamp,
    pub(crate) resource: Arc<str>,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) verb: ChangeType,
    /// The object after the change. For a deletion, this is the object's last state, with `resourceVersion` set to the
    /// revision at which it was deleted.
    pub(crate) object: Arc<Value>,
    pub(crate) previous: Option<Arc<Value>>,
    /// The watch event as JSON, encoded on first use and shared by all watches.
    pub(crate) encoded: OnceLock<Bytes>,
}

/// How many times objects with the same resource, namespace and name were created and deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CreateDeleteCounts {
    pub created: u64,
    pub deleted: u64,
}

/// The resource name under which Events are stored. Events are special: they expire, have no watch cache, and are left
/// out of [`CreateDeleteCounts`].
const EVENTS_RESOURCE: &str = "events";

/// All API objects at the current revision, and their recent history.
pub(crate) struct Store {
    collections: BTreeMap<Arc<str>, ObjectsByNamespace>,
    history: VecDeque<Arc<HistoryEntry>>,
    revision: u64,
    compacted: u64,
    last_compaction: Option<Timestamp>,
    /// The expiry queue for Event objects. It holds one entry per write of an Event, oldest first.
    events: VecDeque<Arc<HistoryEntry>>,
    churn: BTreeMap<String, CreateDeleteCounts>,
    /// For each resource, the revisions that its watch cache still holds.
    windows: BTreeMap<Arc<str>, WatchCacheWindow>,
    wake: watch::Sender<u64>,
}

impl Store {
    pub(crate) fn new() -> Self {
        Self {
            collections: BTreeMap::new(),
            history: VecDeque::new(),
            revision: 1,
            compacted: 1,
            last_compaction: None,
            events: VecDeque::new(),
            churn: BTreeMap::new(),
            windows: BTreeMap::new(),
            wake: watch::channel(1).0,
        }
    }

    pub(crate) fn snapshot(&self) -> Self {
        Self {
            collections: self.collections.clone(),
            history: self.history.clone(),
            revision: self.revision,
            compacted: self.compacted,
            last_compaction: self.last_compaction,
            events: self.events.clone(),
            churn: self.churn.clone(),
            windows: self.windows.clone(),
            wake: watch::channel(self.revision).0,
        }
    }

    /// Returns the number of creations and deletions for each object name. Keys have the form
    /// `RESOURCE NAMESPACE/NAME`.
    pub(crate) fn create_delete_counts(&self) -> &BTreeMap<String, CreateDeleteCounts> {
        &self.churn
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the latest compacted revision. The history holds only the changes after it.
    pub(crate) fn compacted_revision(&self) -> u64 {
        self.compacted
    }

    pub(crate) fn subscribe_revisions(&self) -> watch::Receiver<u64> {
        self.wake.subscribe()
    }

    pub(crate) fn get(&self, resource: &str, namespace: &str, name: &str) -> Option<&Arc<Value>> {
        self.collections.get(resource)?.get(namespace)?.get(name)
    }

    /// Returns the objects of `resource` in `namespace` (all namespaces if `None`), ordered by namespace and name.
    pub(crate) fn list<'a>(
        &'a self,
        resource: &str,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Arc<Value>> + use<'a> {
        let namespaces = self.collections.get(resource).into_iter().flatten();
        namespaces
            .filter(move |(name, _)| namespace.is_none_or(|only| only == name.as_str()))
            .flat_map(|(_, names)| names.values())
    }

    /// Adds an object that exists from the first revision on. The history has no entry for it.
    pub(crate) fn preload(&mut self, resource: &str, object: Arc<Value>) {
        let (id, (namespace, name)) = (self.intern_resource_id(resource), object_key(&object));
        self.collections.entry(id).or_default().entry(namespace).or_default().insert(name, object);
    }

    pub(crate) fn put(&mut self, now: Timestamp, resource: &str, mut object: Value) -> Arc<Value> {
        self.revision += 1;
        object["metadata"]["resourceVersion"] = self.revision.to_string().into();
        let (namespace, name) = object_key(&object);
        let object = Arc::new(object);
        let id = self.intern_resource_id(resource);
        let collection = self.collections.entry(id).or_default();
        let previous = collection.entry(namespace).or_default().insert(name, Arc::clone(&object));
        let verb = if previous.is_some() { ChangeType::Modified } else { ChangeType::Added };
        self.record_change(now, resource, verb, &object, previous);
        if resource == EVENTS_RESOURCE {
            self.events.extend(self.history.back().cloned());
            self.expire_events(now);
        }
        object
    }

    /// Removes Events older than `EVENT_TTL`. Runs whenever an Event is written, so that no timer is needed.
    fn expire_events(&mut self, now: Timestamp) {
        let old = |change: &Arc<HistoryEntry>| now.duration_since(change.at) >= EVENT_TTL;
        while self.events.front().is_some_and(old) {
            let Some(written) = self.events.pop_front() else { return };
            let stored = self.get(&written.resource, &written.namespace, &written.name);
            // An Event that has been rewritten since has a later entry in the queue.
            if stored.is_some_and(|stored| Arc::ptr_eq(stored, &written.object)) {
                let last = (*written.object).clone();
                self.remove(now, &written.resource, last);
            }
        }
    }

    pub(crate) fn remove(
        &mut self,
        now: Timestamp,
        resource: &str,
        mut final_state: Value,
    ) -> Option<Arc<Value>> {
        let (namespace, name) = object_key(&final_state);
        let names = self.collections.get_mut(resource)?.get_mut(&namespace)?;
        let previous = names.remove(&name)?;
        self.revision += 1;
        final_state["metadata"]["resourceVersion"] = self.revision.to_string().into();
        let object = Arc::new(final_state);
        self.record_change(now, resource, ChangeType::Deleted, &object, Some(previous));
        Some(object)
    }

    /// Returns the changes after `revision`, or `None` if some of them are compacted.
    pub(crate) fn changes_since(
        &self,
        revision: u64,
    ) -> Option<impl DoubleEndedIterator<Item = &Arc<HistoryEntry>>> {
        let first = self.compacted + 1;
        let skip = (revision + 1).checked_sub(first)?;
        let skip = usize::try_from(skip).unwrap_or(usize::MAX);
        Some(self.history.range(skip.min(self.history.len())..))
    }

    pub(crate) fn oldest_watchable_revision(&self, resource: &str) -> u64 {
        self.windows.get(resource).map_or(0, WatchCacheWindow::oldest_watchable_revision)
    }

    /// Returns the objects of a resource as of `revision`, or `None` if that revision is compacted.
    pub(crate) fn list_at_revision(
        &self,
        resource: &str,
        namespace: Option<&str>,
        revision: u64,
    ) -> Option<Vec<Arc<Value>>> {
        let keyed = self.list(resource, namespace).map(|it| (object_key(it), Arc::clone(it)));
        let mut objects: BTreeMap<(String, String), Arc<Value>> = keyed.collect();
        for change in self.changes_since(revision)?.rev() {
            let elsewhere = namespace.is_some_and(|only| only != change.namespace);
            if &*change.resource != resource || elsewhere {
                continue;
            }
            let key = (change.namespace.clone(), change.name.clone());
            match &change.previous {
                Some(previous) => objects.insert(key, Arc::clone(previous)),
                None => objects.remove(&key),
            };
        }
        Some(objects.into_values().collect())
    }

    /// Discards the history up to and including `revision`.
    pub(crate) fn compact(&mut self, revision: u64) {
        while self.history.front().is_some_and(|change| change.revision <= revision) {
            self.history.pop_front();
        }
        self.compacted = self.compacted.max(revision.min(self.revision));
    }

    fn record_change(
        &mut self,
        now: Timestamp,
        resource: &str,
        verb: ChangeType,
        object: &Arc<Value>,
        previous: Option<Arc<Value>>,
    ) {
        let change = HistoryEntry {
            revision: self.revision,
            at: now,
            resource: self.intern_resource_id(resource),
            namespace: object.namespace().to_owned(),
            name: object.name().to_owned(),
            verb,
            object: Arc::clone(object),
            previous,
            encoded: OnceLock::new(),
        };
        self.count_object_creation_or_deletion(&change);
        // Events bypass the watch cache (`DefaultWatchCacheSizes` in kube-apiserver).
        if &*change.resource != EVENTS_RESOURCE {
            let window = self.windows.entry(Arc::clone(&change.resource));
            window.or_default().add(change.revision, now);
        }
        self.history.push_back(Arc::new(change));
        let age = |at: Timestamp| now.duration_since(at);
        if self.last_compaction.is_none_or(|at| age(at) >= HISTORY_RETENTION_PERIOD) {
            self.last_compaction = Some(now);
            let old = |change: &&Arc<HistoryEntry>| age(change.at) > HISTORY_RETENTION_PERIOD;
            if let Some(last) = self.history.iter().take_while(old).last() {
                self.compact(last.revision);
            }
        }
        self.wake.send_replace(self.revision);
    }

    fn count_object_creation_or_deletion(&mut self, change: &HistoryEntry) {
        if change.verb == ChangeType::Modified || &*change.resource == EVENTS_RESOURCE {
            return;
        }
        let name = format!("{} {}/{}", change.resource, change.namespace, change.name);
        let churn = self.churn.entry(name).or_default();
        match change.verb {
            ChangeType::Deleted => churn.deleted += 1,
            ChangeType::Added | ChangeType::Modified => churn.created += 1,
        }
    }

    fn intern_resource_id(&self, resource: &str) -> Arc<str> {
        let known = self.collections.get_key_value(resource);
        known.map_or_else(|| Arc::from(resource), |(id, _)| Arc::clone(id))
    }
}

pub(crate) fn object_key(object: &Value) -> (String, String) {
    (object.namespace().to_owned(), object.name().to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    fn object(name: &str, value: u32) -> Value {
        json!({"metadata": {"namespace": "ns", "name": name}, "value": value})
    }

    #[test]
    fn list_at_returns_the_objects_of_an_old_revision() {
        let mut store = Store::new();
        store.put(at(0), "things", object("a", 1));
        store.put(at(1), "things", object("b", 1));
        let then = store.revision();
        store.put(at(2), "things", object("a", 2));
        store.remove(at(3), "things", object("b", 1));
        store.put(at(4), "things", object("c", 1));
        store.put(at(4), "others", object("d", 1));

        let listed = store.list_at_revision("things", Some("ns"), then).unwrap();
        let seen: Vec<_> = listed.iter().map(|it| (it.name(), it["value"].as_u64())).collect();
        assert_eq!(seen, [("a", Some(1)), ("b", Some(1))]);
    }

    #[test]
    fn history_is_compacted_after_five_minutes() {
        let mut store = Store::new();
        store.put(at(0), "things", object("a", 1));
        let first = store.revision();
        store.put(at(299), "things", object("a", 2));
        assert_eq!(store.changes_since(first).unwrap().count(), 1);
        store.put(at(900), "things", object("a", 3));
        assert!(store.changes_since(first).is_none());
        assert!(store.list_at_revision("things", None, first).is_none());
        assert_eq!(store.changes_since(store.revision()).unwrap().count(), 0);
    }

    #[test]
    fn an_event_is_gone_an_hour_after_it_was_last_written() {
        let mut store = Store::new();
        store.put(at(0), "events", object("a", 1));
        store.put(at(0), "events", object("b", 1));
        store.put(at(0), "things", object("c", 1));
        store.put(at(1800), "events", object("b", 2));
        store.put(at(3600), "events", object("d", 1));
        assert!(store.get("events", "ns", "a").is_none());
        assert!(store.get("events", "ns", "b").is_some());
        assert!(store.get("things", "ns", "c").is_some());
        store.put(at(5400), "events", object("d", 2));
        assert!(store.get("events", "ns", "b").is_none());
    }

    #[test]
    fn a_deletion_has_a_revision_of_its_own() {
        let mut store = Store::new();
        let created = store.put(at(0), "things", object("a", 1));
        let last = store.remove(at(1), "things", (*created).clone()).unwrap();
        assert_eq!(last["metadata"]["resourceVersion"], "3");
        assert_eq!(store.revision(), 3);
        let once = CreateDeleteCounts { created: 1, deleted: 1 };
        assert_eq!(store.create_delete_counts()["things ns/a"], once);
        assert!(store.remove(at(2), "things", (*created).clone()).is_none());
    }
}
