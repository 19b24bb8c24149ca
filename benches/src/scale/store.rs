//! The objects of the stand-in API server, with a change log for watches.
//!
//! Invariants: the log is never compacted, so a watch can resume from any version.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use operator::backend::{Clock as _, SystemClock};
use serde_json::{Value, json};
use tokio::sync::watch;

/// One version of an object. It is kept serialized, because parsed JSON takes ten times the memory.
pub(super) struct StoredObject {
    /// The object's key in the store, in the form `NAMESPACE/NAME`.
    pub(super) key: String,
    pub(super) version: u64,
    labels: BTreeMap<String, String>,
    pub(super) json: String,
    /// The object as a `PartialObjectMetadata`.
    pub(super) metadata_json: String,
    /// Whether this is an EtcdCluster or EtcdUser whose status is current and healthy.
    pub(super) is_ready: bool,
}

impl StoredObject {
    fn new(object: &Value, version: u64) -> Self {
        let metadata = &object["metadata"];
        let labels = metadata["labels"].as_object().into_iter().flatten();
        let labels = labels.map(|(key, value)| (key.clone(), str_or_empty(value).to_owned()));
        Self {
            key: object_key(object),
            version,
            labels: labels.collect(),
            json: object.to_string(),
            metadata_json: format!(
                r#"{{"apiVersion":"meta.k8s.io/v1","kind":"PartialObjectMetadata","metadata":{metadata}}}"#
            ),
            is_ready: is_ready(object),
        }
    }

    pub(super) fn parse(&self) -> Value {
        serde_json::from_str(&self.json).unwrap_or_default()
    }

    /// Whether the object's labels match the label selector. The syntax `key in (a, b)` is not supported. The benchmark
    /// does not need it, because only a sharded operator sends such selectors.
    pub(super) fn matches(&self, selector: &str) -> bool {
        let has = |key: &str, value: &str| self.labels.get(key).is_some_and(|it| it == value);
        selector.split(',').filter(|term| !term.is_empty()).all(|term| {
            match (term.split_once("!="), term.split_once('='), term.strip_prefix('!')) {
                (Some((key, value)), _, _) => !has(key, value),
                (_, Some((key, value)), _) => has(key, value),
                (_, _, Some(key)) => !self.labels.contains_key(key),
                _ => self.labels.contains_key(term),
            }
        })
    }
}

fn is_ready(object: &Value) -> bool {
    let status = &object["status"];
    let has = |kind: &str, value: &str| {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        conditions.any(|it| it["type"] == kind && it["status"] == value)
    };
    let is_healthy = match str_or_empty(&object["kind"]) {
        "EtcdUser" => has("Ready", "True"),
        "EtcdCluster" => {
            status["phase"] == "Running"
                && has("Available", "True")
                && has("Progressing", "False")
                && has("Degraded", "False")
                && !has("Ready", "False")
        }
        _ => false,
    };
    is_healthy && status["observedGeneration"] == object["metadata"]["generation"]
}

/// A watch event: its type and its object.
pub(super) type WatchEvent = (&'static str, Arc<StoredObject>);

#[derive(Default)]
struct ResourceCollection {
    objects: BTreeMap<String, Arc<StoredObject>>,
    log: Vec<WatchEvent>,
    changed: watch::Sender<()>,
}

/// All objects, by the plural name of their resource.
#[derive(Default)]
pub(super) struct Store {
    resources: BTreeMap<String, ResourceCollection>,
    version: u64,
}

impl Store {
    pub(super) fn latest_resource_version(&self) -> u64 {
        self.version
    }

    pub(super) fn get(&self, resource: &str, key: &str) -> Option<Arc<StoredObject>> {
        self.resources.get(resource)?.objects.get(key).cloned()
    }

    pub(super) fn objects_after_key(
        &self,
        resource: &str,
        key: &str,
    ) -> impl Iterator<Item = &Arc<StoredObject>> {
        let range = (Bound::Excluded(key), Bound::Unbounded);
        let objects = self.resources.get(resource).map(|it| it.objects.range::<str, _>(range));
        objects.into_iter().flatten().map(|(_, object)| object)
    }

    /// Creates or replaces an object, and fills in the metadata that the API server sets.
    pub(super) fn put(&mut self, resource: &str, mut object: Value) -> Arc<StoredObject> {
        self.version += 1;
        let metadata = &mut object["metadata"];
        metadata["resourceVersion"] = json!(self.version.to_string());
        if metadata["uid"].is_null() {
            metadata["uid"] = json!(format!("{:08x}-0000-4000-8000-000000000000", self.version));
        }
        if metadata["creationTimestamp"].is_null() {
            metadata["creationTimestamp"] = json!(current_timestamp());
            metadata["generation"] = json!(1);
        }
        let stored = Arc::new(StoredObject::new(&object, self.version));
        let collection = self.resources.entry(resource.to_owned()).or_default();
        let before = collection.objects.insert(stored.key.clone(), Arc::clone(&stored));
        let kind = if before.is_some() { "MODIFIED" } else { "ADDED" };
        collection.log.push((kind, Arc::clone(&stored)));
        collection.changed.send_replace(());
        stored
    }

    pub(super) fn delete(&mut self, resource: &str, key: &str) -> Option<Arc<StoredObject>> {
        let collection = self.resources.get_mut(resource)?;
        let mut object = collection.objects.remove(key)?.parse();
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        let stored = Arc::new(StoredObject::new(&object, self.version));
        collection.log.push(("DELETED", Arc::clone(&stored)));
        collection.changed.send_replace(());
        Some(stored)
    }

    pub(super) fn changes_after(&self, resource: &str, version: u64) -> &[WatchEvent] {
        let Some(ResourceCollection { log, .. }) = self.resources.get(resource) else { return &[] };
        &log[log.partition_point(|(_, object)| object.version <= version)..]
    }

    pub(super) fn subscribe(&mut self, resource: &str) -> watch::Receiver<()> {
        self.resources.entry(resource.to_owned()).or_default().changed.subscribe()
    }
}

pub(super) fn object_key(object: &Value) -> String {
    let metadata = &object["metadata"];
    format!("{}/{}", str_or_empty(&metadata["namespace"]), str_or_empty(&metadata["name"]))
}

pub(super) fn str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn current_timestamp() -> String {
    SystemClock.now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_requires_every_term() {
        let object = StoredObject::new(&json!({"metadata": {"labels": {"a": "1"}}}), 1);
        for selector in ["", "a", "a=1,!b", "a!=2"] {
            assert!(object.matches(selector), "{selector}");
        }
        for selector in ["b", "!a", "a=1,b", "a!=1"] {
            assert!(!object.matches(selector), "{selector}");
        }
    }

    #[test]
    fn watch_resumes_after_its_version() {
        let mut store = Store::default();
        let pod = json!({"metadata": {"namespace": "n", "name": "a"}});
        let first = store.put("pods", pod);
        store.put("pods", first.parse());
        store.delete("pods", "n/a");
        let changes = store.changes_after("pods", first.version);
        assert_eq!(changes.iter().map(|it| it.0).collect::<Vec<_>>(), ["MODIFIED", "DELETED"]);
    }
}
