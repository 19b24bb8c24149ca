//! A watch cache whose objects can be looked up by group, such as by the cluster that they belong to.
//!
//! Invariants: a lookup costs time in proportion to its result, not to the size of the cache.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use kube::runtime::{
    reflector::{self, Lookup, ObjectRef, Store, store::Writer},
    watcher::Event,
};

/// Maps `(namespace, group)` to object names. The caller defines the groups, for example one per cluster.
type ObjectNamesByGroup = BTreeMap<(String, String), BTreeSet<Box<str>>>;

pub(crate) struct IndexedStore<K: Lookup<DynamicType = ()> + Clone + 'static> {
    pub(crate) store: Store<K>,
    index: Arc<Mutex<ObjectNamesByGroup>>,
    group_of: fn(&K) -> String,
}

/// Updates an [`IndexedStore`] from watch events.
pub(crate) struct IndexedStoreWriter<K: Lookup<DynamicType = ()> + Clone + 'static> {
    writer: Writer<K>,
    reader: IndexedStore<K>,
}

impl<K: Lookup<DynamicType = ()> + Clone> Clone for IndexedStore<K> {
    fn clone(&self) -> Self {
        Self { store: self.store.clone(), index: Arc::clone(&self.index), group_of: self.group_of }
    }
}

impl<K: Lookup<DynamicType = ()> + Clone> IndexedStore<K> {
    pub(crate) fn new_store_and_writer(
        group_of: fn(&K) -> String,
    ) -> (Self, IndexedStoreWriter<K>) {
        let (store, writer) = reflector::store();
        let reader = Self { store, index: Arc::default(), group_of };
        (reader.clone(), IndexedStoreWriter { writer, reader })
    }

    /// Indexes the objects that are in `store` now. The index does not follow later changes.
    pub(crate) fn from_current_objects(store: &Store<K>, group_of: fn(&K) -> String) -> Self {
        let indexed = Self { store: store.clone(), index: Arc::default(), group_of };
        indexed.rebuild_index();
        indexed
    }

    /// Returns the objects of `group` in `namespace`, sorted by name.
    pub(crate) fn objects_by_index_key(&self, namespace: &str, group: &str) -> Vec<Arc<K>> {
        let index = self.lock();
        let names = index.get(&(namespace.to_owned(), group.to_owned())).into_iter().flatten();
        names.filter_map(|name| self.store.get(&ObjectRef::new(name).within(namespace))).collect()
    }

    fn index_key(&self, object: &K) -> (String, String) {
        (object.namespace().unwrap_or_default().into_owned(), (self.group_of)(object))
    }

    fn insert(&self, object: &K) {
        let name = object.name().unwrap_or_default().into();
        self.lock().entry(self.index_key(object)).or_default().insert(name);
    }

    fn remove(&self, object: &K) {
        let (key, mut index) = (self.index_key(object), self.lock());
        let Some(names) = index.get_mut(&key) else { return };
        names.remove(&*object.name().unwrap_or_default());
        if names.is_empty() {
            index.remove(&key);
        }
    }

    fn rebuild_index(&self) {
        self.lock().clear();
        self.store.state().iter().for_each(|object| self.insert(object));
    }

    fn lock(&self) -> MutexGuard<'_, ObjectNamesByGroup> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Lookup<DynamicType = ()> + Clone> IndexedStoreWriter<K> {
    /// Applies `event`. Returns the previous version of an object that was modified or deleted.
    pub(crate) fn apply(&mut self, event: &Event<K>) -> Option<Arc<K>> {
        let previous = match event {
            Event::Apply(object) | Event::Delete(object) => {
                self.reader.store.get(&object.to_object_ref(()))
            }
            Event::Init | Event::InitApply(_) | Event::InitDone => None,
        };
        previous.iter().for_each(|object| self.reader.remove(object));
        self.writer.apply_watcher_event(event);
        match event {
            Event::Apply(object) => self.reader.insert(object),
            Event::InitDone => self.reader.rebuild_index(),
            Event::Delete(_) | Event::Init | Event::InitApply(_) => {}
        }
        previous
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::ResourceExt;
    use serde_json::json;

    use super::*;

    fn object(namespace: &str, name: &str, group: &str) -> ConfigMap {
        let metadata = json!({"namespace": namespace, "name": name, "labels": {"group": group}});
        serde_json::from_value(json!({"metadata": metadata})).unwrap()
    }

    #[test]
    fn the_index_follows_moves_deletions_and_relists() {
        let (store, mut writer) =
            IndexedStore::new_store_and_writer(|it: &ConfigMap| it.labels()["group"].clone());
        let names = |group| -> Vec<String> {
            store.objects_by_index_key("n", group).iter().map(|it| it.name_any()).collect()
        };
        for (namespace, name) in [("n", "b"), ("n", "a"), ("other", "c")] {
            writer.apply(&Event::Apply(object(namespace, name, "one")));
        }
        assert_eq!(names("one"), ["a", "b"]);
        writer.apply(&Event::Apply(object("n", "a", "two")));
        writer.apply(&Event::Delete(object("n", "b", "relabelled")));
        assert_eq!((names("one"), names("two")), (vec![], vec!["a".to_owned()]));
        writer.apply(&Event::Init);
        writer.apply(&Event::InitApply(object("n", "d", "two")));
        assert_eq!(names("two"), ["a"], "the old objects stay until the list is complete");
        writer.apply(&Event::InitDone);
        assert_eq!(names("two"), ["d"]);
        assert_eq!(store.lock().len(), 1);
    }
}
